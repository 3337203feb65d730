"""What the ordinary name refuses is refused under the global name too, from every cluster."""

import json
import time
from collections import Counter
from contextlib import ExitStack, contextmanager
from typing import NamedTuple

import pytest

from tests.real import faults, sample
from tests.real.clusters import SYSTEM, until
from tests.real.pods import named, pod_spec, running
from tests.real.with_istiod import shop
from tests.real.with_istiod.shop import BEHIND_WAYPOINT, GATEWAY_API, SCOPE, ordinary, policy, to_service

CLOSED = 0
KEYS = json.dumps({"keys": [{"kty": "oct", "alg": "HS256", "k": "a" * 43}]})
REFUSE = """function envoy_on_request(request)
  if request:headers():get(":path") == "/extension/admin" then
    request:respond({[":status"] = "403"}, "no")
  end
end"""


class Row(NamedTuple):
    """A Service with one policy, which forbids `/<name>/admin`."""

    tree: dict
    needs_fix: bool = True
    refusal: int = 403
    explained: str = "failed"  # what `explain` says of the forbidden request
    headers: tuple = ()

    @property
    def name(self):
        return self.tree["metadata"]["name"]

    def requests(self, host):
        return [(host, f"/{self.name}/admin", dict(self.headers)), (host, f"/{self.name}/open", {})]


def _attached(api_version, kind, name, **spec):
    return named(api_version, kind, name) | {"spec": {"targetRefs": [to_service(name)], **spec}}


def _rows(cluster):
    waypoint = {"group": GATEWAY_API, "kind": "Gateway", "name": shop.WAYPOINT}
    of_class = {"group": GATEWAY_API, "kind": "GatewayClass", "name": "istio-waypoint"}
    custom = policy("custom", "CUSTOM", paths=["/custom/admin"])
    custom["spec"]["provider"] = {"name": "absent"}  # without its provider, it refuses all that it matches
    issuer = {"issuer": "example.com", "jwks": KEYS}
    token = _attached("security.istio.io/v1", "RequestAuthentication", "token", jwtRules=[issuer])
    yield Row(policy("deny", "DENY", paths=["/deny/admin"]))
    yield Row(policy("allow", "ALLOW", paths=["/allow/open"]))
    yield Row(custom, explained="unknown")
    yield Row(policy("audit", "AUDIT", paths=["/audit/admin"]), refusal=200, explained="ok")
    yield Row(token, refusal=401, explained="unknown", headers=(("authorization", "Bearer forged"),))
    yield Row(policy("hosts", "DENY", waypoint, hosts=[ordinary("hosts")], paths=["/hosts/admin"]))
    yield Row(policy("of-waypoint", "DENY", waypoint, paths=["/of-waypoint/admin"]), needs_fix=False)
    yield Row(policy("of-class", "DENY", of_class, SYSTEM, paths=["/of-class/admin"]), needs_fix=False)
    if cluster.get("crd", "trafficextensions.extensions.istio.io"):
        lua = _attached(
            "extensions.istio.io/v1alpha1", "TrafficExtension", "extension", lua={"inlineCode": REFUSE}
        )
        yield Row(lua, explained="unknown")


@contextmanager
def _served(pair, server, names, scope="global"):
    """West serves the Services *names* behind its waypoint. East calls them, also by their ordinary names."""
    east, west = pair
    pod = shop.pod(server, "west", dict.fromkeys(names, "yes"))
    with (
        west.applied(pod, *(shop.service(each, BEHIND_WAYPOINT | {SCOPE: scope}) for each in names)),
        east.applied(*(shop.service(each, shop.EVERYWHERE) for each in names)),
    ):
        shop.ready(west, server)
        yield


def _check_cells(callers, rows, host_of, *, is_fixed):
    requests, statuses, verdicts = [], [], []
    for row in rows:
        is_open = is_fixed or not row.needs_fix
        requests += row.requests(host_of(row.name))
        statuses += [row.refusal, 200] if is_open else [CLOSED, CLOSED]
        allowed = "unknown" if row.name == "extension" else "ok"
        verdicts += [row.explained, allowed] if is_open else ["failed", "failed"]
    shop.expect(callers[0], requests, statuses)
    for request, status, verdict in zip(requests, statuses, verdicts, strict=True):
        report = shop.explain(callers, *request)
        print(f"{callers[0]}  {request[0] + request[1]:<66}{status or 'closed':<8}{report['result']}")
        assert report["result"] == verdict, report["verdict"]


@pytest.mark.timeout(1200)
def test_each_kind_of_policy_holds_for_each_caller_and_name(pair):
    east, west = pair
    rows, both = list(_rows(west)), ([west], [east, west])
    with west.applied(*(row.tree for row in rows)), _served(pair, "table", [row.name for row in rows]):
        print()
        for callers in both:
            _check_cells(callers, rows, ordinary, is_fixed=True)
            _check_cells(callers, rows, sample.host, is_fixed=False)
        closed = [row for row in rows if row.needs_fix]
        for row in closed:
            shop.follow_advice(west, row.name, row.tree)
        print("after the fixes that the status names:")
        for callers in both:
            _check_cells(callers, closed, sample.host, is_fixed=True)
        assert {path for path in shop.seen(west, "table") if "admin" in path} == {"/audit/admin"}


@contextmanager
def _streams(pair, name):
    """From both clusters and by both names, ask for `/admin` ten times a second."""
    with ExitStack() as stack:
        programs = [stack.enter_context(running(each, pod_spec("ask", resources={}))) for each in pair]
        for program in programs:
            program.order(900, requests=[(host(name), "/admin", {}) for host in (ordinary, sample.host)])
            program.first_line()
        yield programs


@pytest.mark.timeout(900)
def test_no_forbidden_request_passes_during_the_label_and_restarts(pair):
    east, west = pair
    deny = policy("stream", "DENY", paths=["/admin"])

    def restart():
        west.roll_out(west.peerd())
        west.kubectl("delete", "pod", f"--selector={GATEWAY_API}/gateway-name={shop.WAYPOINT}", "--now")
        west.settle(west.get("deployment", shop.WAYPOINT))

    with west.applied(deny), _served(pair, "stream", ["stream"], scope="cluster"):
        shop.expect(west, [(ordinary("stream"), "/admin", {})], [403])
        with _streams(pair, "stream") as programs:
            west.kubectl("label", "service", "stream", f"{SCOPE}=global", "--overwrite")
            shop.expect(east, [(ordinary("stream"), "/", {})], [200])
            restart()
            shop.follow_advice(west, "stream", deny)
            shop.expect(east, [(sample.host("stream"), "/", {})], [200])
            restart()
            shop.expect(east, [(sample.host("stream"), "/", {})], [200])
        for cluster, program in zip(pair, programs, strict=True):
            counts = Counter((line["host"], line["status"]) for line in program.lines)
            print(f"\n{cluster}: {dict(counts)}")
            assert counts[sample.host("stream"), 403]
        assert "/admin" not in shop.seen(west, "stream")


def test_a_policy_that_comes_later_closes_the_name(pair):
    _, west = pair
    deny, request = policy("late", "DENY", paths=["/admin"]), (sample.host("late"), "/admin", {})

    def everybody_gets(status):
        for cluster in pair:
            shop.expect(cluster, [request], [status])

    with _served(pair, "late", ["late"]):
        everybody_gets(200)
        with _streams(pair, "late") as programs, ExitStack() as stack:
            until(lambda: all(each.lines[-1]["status"] == 200 for each in programs), "the streams pass")
            stack.enter_context(west.applied(deny))
            applied = time.monotonic()
            time.sleep(5)
            lines = [(each.our_time(line["began"]), line) for each in programs for line in list(each.lines)]
        last = {
            line["host"]: round(at - applied, 2)
            for at, line in sorted(lines, key=lambda e: e[0])
            if line["status"] == 200
        }
        print(f"\nseconds from the policy to the last request that passed: {last}")
        assert last[sample.host("late")] < 3
        everybody_gets(200)
        with ExitStack() as later:
            with faults.peerd_stopped(west):
                later.enter_context(west.applied(deny))
            everybody_gets(CLOSED)


def test_an_ingress_gateway_and_a_waypoint_of_the_caller_pass_no_policy(pair):
    east, west = pair
    deny = policy("front", "DENY", paths=["/admin"])
    ingress = shop.gateway("ingress", "istio", name="http", port=80, protocol="HTTP")
    backends = {
        "ordinary": {"name": "front"},
        "global": {"group": "networking.istio.io", "kind": "Hostname", "name": sample.host("front")},
    }
    route = named(f"{GATEWAY_API}/v1", "HTTPRoute", "ingress")
    route["spec"] = {
        "parentRefs": [{"name": "ingress"}],
        "rules": [
            {"matches": [{"headers": [{"name": "by", "value": by}]}], "backendRefs": [backend | {"port": 80}]}
            for by, backend in backends.items()
        ],
    }

    def requests(by, host):
        return [(each, path, {"by": by}) for each in ("ingress-istio", host) for path in ("/admin", "/")]

    with west.applied(deny), _served(pair, "front", ["front"]), east.applied(ingress, route):
        east.kubectl("label", "service", "front", f"istio.io/use-waypoint={shop.WAYPOINT}")
        shop.expect(east, requests("ordinary", ordinary("front")), [403, 200] * 2)
        shop.expect(east, requests("global", sample.host("front")), [503] * 4)
        shop.follow_advice(west, "front", deny)
        shop.expect(east, requests("global", sample.host("front")), [403, 200] * 2)
        assert "/admin" not in shop.seen(west, "front")


def test_a_route_to_the_service_brings_no_policy_and_opens_no_closed_name(pair):
    _, west = pair
    host = sample.host("gap")
    route = named("networking.istio.io/v1", "VirtualService", "gap")
    mark = {"request": {"set": {"x-route": "routed"}}}
    route["spec"] = {
        "hosts": [host],
        "http": [{"route": [{"destination": {"host": "gap"}}], "headers": mark}],
    }
    with west.applied(policy("gap", "DENY", paths=["/admin"]), route), _served(pair, "gap", ["gap"]):
        annotation = shop.in_status(west, "gap", r"peering.peerd.io/policy-gaps=\w+")[0]
        assert [shop.ask(each, [(host, "/admin", {})])[0][0] for each in pair] == [CLOSED, CLOSED]
        west.kubectl("annotate", "service", "gap", annotation)
        for cluster in pair:
            shop.expect(cluster, [(host, "/admin", {}), (ordinary("gap"), "/admin", {})], [200, 403])
            assert shop.ask(cluster, [(host, "/admin", {})]) == [(200, "west routed")]


def test_a_sidecars_rule_for_hosts_holds_under_the_global_name(pair):
    _, west = pair
    injected = {"side": "yes", "sidecar.istio.io/inject": "true", "istio.io/dataplane-mode": "none"}
    pod = shop.pod("side", "west", injected)
    pod["metadata"]["annotations"] = {"sidecar.istio.io/proxyCPU": "10m"}
    deny = policy("side", "DENY", hosts=[ordinary("side")], paths=["/admin"])
    deny["spec"] = {
        "selector": {"matchLabels": {"side": "yes"}},
        "action": "DENY",
        "rules": deny["spec"]["rules"],
    }
    requests = [(host("side"), path, {}) for host in (ordinary, sample.host) for path in ("/admin", "/")]
    with west.applied(deny, pod, shop.service("side", {SCOPE: "global"})):
        shop.ready(west, "side")
        shop.expect(west, requests, [403, 200, CLOSED, CLOSED])
        shop.follow_advice(west, "side", deny)
        shop.expect(west, requests, [403, 200] * 2)
        assert "/admin" not in shop.seen(west, "side")
