"""Machines join east as docs/optional/machines.md says. The tests share one machine, and run in this order.

Its first token lasts for ten minutes, which is the least that Kubernetes allows. The tests in the middle use
that time.
"""

import json
import re
import time
from collections import Counter
from contextlib import ExitStack, contextmanager, nullcontext

import grpc
import pytest
import yaml
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from peerd.api.istio.ca_pb2 import IstioCertificateRequest, IstioCertificateResponse
from tests.real import sample
from tests.real.clusters import NAMESPACE, SYSTEM, at_once, conditions, until
from tests.real.empty import helm
from tests.real.hop import hop_in_use
from tests.real.joined import machines
from tests.real.joined.machines import adapted, expect, follow, machine_of, run
from tests.real.joined.streams import Stream, contexts, streaming
from tests.real.joined.team import LOCAL, REMOTE, ROOT, SERVERS, istiod, start
from tests.real.joined.waypoints import applied_in
from tests.real.pods import named, programs
from tests.real.with_istiod import shop
from tests.real.with_istiod.shop import EVERYWHERE, GATEWAY_API, WITH_GLOBAL_NAME, ordinary
from tests.support.rigs.documented import blocks, commands, comparable

pytestmark = pytest.mark.skipif(
    not (machines.LAN and machines.ZTUNNEL), reason="needs MACHINES=BRIDGE,ADDRESS and ZTUNNEL=PATH"
)

PAGE = "docs/optional/machines.md"
EXPOSE, ADD, INSTALL, CALL, SHARE = commands(PAGE, "Connect a machine")
ADDED, REMOVED = (text for language, text in blocks(PAGE) if language == "text")
WAYPOINT = "machine-waypoint"
GUARDED = {"istio.io/use-waypoint": WAYPOINT}
NAMES = ordinary, sample.host
CERTIFICATE_SECONDS = 240
RESET = 0
WEIGHTS, NEIGHBOUR = "peering.peerd.io/weights", f"{NAMESPACE}-neighbour"


def denial(name, target, *rules):
    spec = {**target, "action": "DENY", "rules": list(rules)}
    return named("security.istio.io/v1", "AuthorizationPolicy", name) | {"spec": spec}


def from_account(account):
    return {"from": [{"source": {"principals": [f"cluster.local/ns/{NAMESPACE}/sa/{account}"]}}]}


def to_path(path):
    return {"to": [{"operation": {"paths": [path]}}]}


@pytest.fixture(scope="module")
def _shop(team):
    """West has the Pods of `reviews`. The Services that end in `-guarded` have a waypoint where they run."""
    both = team.east, team.west
    waypoint = shop.gateway(WAYPOINT, "istio-waypoint", name="mesh", port=15008, protocol="HBONE")
    at_waypoint = {"targetRefs": [{"group": GATEWAY_API, "kind": "Gateway", "name": WAYPOINT}]}
    stranger = shop.pod("stranger", "")
    stranger["spec"]["serviceAccountName"] = "stranger"
    common = (
        waypoint,
        named("v1", "ServiceAccount", "stranger"),
        stranger,
        shop.service("reviews", WITH_GLOBAL_NAME, {REMOTE: "yes"}),
        denial(WAYPOINT, at_waypoint, to_path("/admin"), from_account("legacy") | to_path("/for-pods")),
        denial("legacy", {"selector": {"matchLabels": {"app": "legacy"}}}, from_account("stranger")),
    )
    with (
        applied_in(both, *common),
        team.east.applied(
            shop.service("legacy-guarded", WITH_GLOBAL_NAME | GUARDED, {"app": "legacy"}),
            shop.service("reviews-guarded", WITH_GLOBAL_NAME),
        ),
        team.west.applied(
            shop.service("legacy-guarded", WITH_GLOBAL_NAME),
            shop.service("reviews-guarded", WITH_GLOBAL_NAME | GUARDED, {REMOTE: "yes"}),
        ),
    ):
        at_once(lambda cluster: (start(cluster, waypoint, WAYPOINT), shop.ready(cluster, "stranger")), both)
        yield


@pytest.fixture(scope="module")
def legacy(team, _shop):
    with ExitStack() as stack:
        stack.callback(clean_up, team)
        machine = stack.enter_context(machine_of(team, "legacy"))
        follow(team, machine, EXPOSE)
        assert comparable(follow(team, machine, ADD)) == comparable(adapted(ADDED, machine))
        shorten_lifetimes(team, team.operator.folder / "legacy")
        follow(team, machine, INSTALL + SHARE)
        for cluster in (team.east, team.west):
            cluster.kubectl("label", "service", "legacy", f"{shop.SCOPE}=global")
        yield machine


def shorten_lifetimes(team, folder):
    audiences = json.loads((folder / "token-request.json").read_text())["spec"]["audiences"]
    options = "--duration=10m", *(f"--audience={each}" for each in audiences)
    token = team.east.kubectl("create", "token", "legacy", *options).strip()
    for name in ("token", "first-token"):
        (folder / name).write_text(token)
    with (folder / "ztunnel.env").open("a") as settings:
        settings.write(f"SECRET_TTL={CERTIFICATE_SECONDS}s\n")


def clean_up(team):
    kinds = "services,workloadentries,rolebindings,roles,serviceaccounts"
    team.east.kubectl("delete", kinds, "--selector=peerd.io/machine")
    team.east.kubectl("label", "namespace", NAMESPACE, "peerd.io/machines-")
    team.east.kubectl("delete", "service", "machines", "--ignore-not-found", namespace=SYSTEM)
    team.west.kubectl("delete", "service", "legacy", "--ignore-not-found")


def by_both_names(service, answers):
    return {(name(service), path): answer for name in NAMES for path, answer in answers.items()}


@pytest.fixture(scope="module")
def calls(team, legacy):
    """The right answer to each call from and to the machine, by caller."""
    east, west, answer = team.east, team.west, f"{team.east} legacy"
    to_machine = by_both_names("legacy", {"/": answer})
    to_machine |= by_both_names("legacy-guarded", {"/": answer, "/admin": 403})
    return {
        legacy: {(ordinary(LOCAL), "/"): east.context}
        | by_both_names("reviews", {"/": west.context})
        | by_both_names("reviews-guarded", {"/": west.context, "/admin": 403, "/for-pods": 403}),
        (east, "one"): to_machine | by_both_names("reviews-guarded", {"/for-pods": west.context}),
        (west, "one"): to_machine,
        (east, "stranger"): by_both_names("legacy", {"/": RESET}),
        (west, "stranger"): by_both_names("legacy", {"/": RESET}),
    }


def test_calls_pass_in_both_directions_and_policies_hold(team, legacy, calls):
    expect(calls)
    assert follow(team, legacy, CALL) == team.west.context


def test_that_holds_after_each_of_ten_restarts_of_its_ztunnel(legacy, calls):
    for _ in range(10):
        run(legacy, "systemctl try-restart ztunnel.service")
        expect(calls, seconds=0)


def test_the_machine_takes_the_current_roots(legacy, calls):
    roots = legacy.root / "etc/ztunnel/root-cert.pem"
    current = roots.read_text()
    roots.write_text(current + roots.with_name("api-root-cert.pem").read_text())
    assert "ztunnel restarts" in run(legacy, "systemctl start ztunnel-token.service")
    assert roots.read_text() == current
    assert not run(legacy, "systemctl start ztunnel-token.service")
    expect(calls, seconds=0)


def neighbour(cluster):
    """Return another namespace. Its Service `web` has no waypoint, both names and a shared selector."""
    labels = cluster.get("namespace", NAMESPACE)["metadata"]["labels"]
    del labels["kubernetes.io/metadata.name"]
    pod = shop.pod("web", cluster.context, {"web": "yes"})
    pod["spec"]["serviceAccountName"] = "web"
    services = shop.service("web", WITH_GLOBAL_NAME), shop.service("twin", {}, {"web": "yes"})
    trees = programs(), named("v1", "ServiceAccount", "web"), pod, *services
    for tree in trees:
        tree["metadata"]["namespace"] = NEIGHBOUR
    return {
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {"name": NEIGHBOUR, "labels": labels},
    }, *trees


def test_a_waypoints_deny_holds_for_its_address_while_another_namespace_has_weights(team, legacy):
    """The weights come last, because a ztunnel takes the later of two entries with one address."""
    east, west, name, address = team.east, team.west, "address-waypoint", f"{legacy.address}:8080"
    waypoint = shop.gateway(name, "istio-waypoint", name="mesh", port=15008, protocol="HBONE")
    waypoint["metadata"]["labels"] = {"istio.io/waypoint-for": "all"}
    deny = shop.policy(
        name, "DENY", {"group": GATEWAY_API, "kind": "Gateway", "name": name}, paths=["/admin"]
    )
    guarded = {(east, "one"): {(address, "/"): f"{east} legacy", (address, "/admin"): 403}}

    def outcome_of_weights():
        return re.search(
            r"west gets 25 %|do not hold exactly", str(east.get("service", "web", NEIGHBOUR)["status"])
        )

    with east.applied(waypoint, deny, *neighbour(east)), west.applied(*neighbour(west)), ExitStack() as stack:
        start(east, waypoint, name)
        east.kubectl("label", "workloadentry", "legacy-machine", f"istio.io/use-waypoint={name}")
        stack.callback(east.kubectl, "label", "workloadentry", "legacy-machine", "istio.io/use-waypoint-")
        expect(guarded)
        shop.answered_by(east, f"web.{NEIGHBOUR}.svc.cluster.local", contexts(east, west))
        east.kubectl("annotate", "service", "web", f"{WEIGHTS}=east=75,west=25", namespace=NEIGHBOUR)
        print("\nthe weights:", until(outcome_of_weights, "the status shows the weights", 120)[0])
        for _ in range(15):
            expect(guarded, seconds=0)
            time.sleep(1)


@pytest.mark.parametrize("has_hop", [False, True], ids=["without_hop", "with_hop"])
def test_it_calls_a_mixed_name_without_a_route_to_cluster_ips(team, legacy, has_hop):
    if team.is_flat:
        pytest.skip("ztunnels take our gateway only beside peers on other networks")
    east, host, both = team.east, sample.host("halves"), contexts(team.east, team.west)
    service = shop.service("halves", {shop.SCOPE: "global"}, SERVERS)
    service["metadata"]["annotations"] = {WEIGHTS: "east=50,west=50"}

    def answers(count):
        seen = Counter(body for _, body in machines.ask(legacy, [(host, "/", {})] * count))
        print(f"\n{seen}", end="")
        return set(seen)

    def takes_hop():
        return bool(run(legacy, "ss -Htn state established dport = :15007"))

    with (
        applied_in((east, team.west), service),
        hop_in_use(east) if has_hop else nullcontext(),
        machines.without_route_to_gateway_services(legacy, east),
    ):
        shop.answered_by(east, host, both)
        until(lambda: answers(10) == both and takes_hop() == has_hop, "both clusters answer the machine", 90)
        assert answers(100) == both


@contextmanager
def fleet(team):
    """Let two machines register themselves, and yield the second."""
    group, install = commands(PAGE, "Let a fleet register itself")
    with machine_of(team, "worker-1") as first, machine_of(team, "worker-2") as second:
        try:
            follow(team, first, group + install)
            follow(team, second, install)
            with team.west.applied(shop.service("workers", EVERYWHERE)):
                yield second
        finally:
            team.east.kubectl("delete", "workloadgroup,service", "workers", "--cascade=foreground")
            follow(team, first, "peerd machine remove shop/workers")


def last_failures(streams, event, began):
    """Print what an event has cost. Return the seconds from it to each stream's last failed call."""
    seconds = {}
    for title, made in streams.calls(began).items():
        failed, longest = made.failed(), max(call.seconds for call in made)
        seconds[title] = failed[-1].began - began if failed else 0
        print(
            f"\n{event}; {title}: {len(failed)} of {len(made)} calls fail, the last after"
            f" {seconds[title]:.1f} s; the longest takes {longest:.1f} s",
            end="",
        )
    return seconds


def test_one_of_two_machines_dies(team, legacy):
    east, west = team.east, team.west
    pairs = {"written": ("pair", "legacy", "spare"), "registered": ("workers", "worker-1", "worker-2")}
    plans = {
        f"{kind}, {where}": Stream(cluster, [ordinary(service)], {f"{east} {name}" for name in names}, rate=3)
        for kind, (service, *names) in pairs.items()
        for where, cluster in (("local", east), ("remote", west))
    }
    with (
        fleet(team) as worker,
        machine_of(team, "spare") as spare,
        applied_in((east, west), shop.service("pair", EVERYWHERE)),
    ):
        follow(team, spare, (ADD + INSTALL).replace("legacy", "spare"))
        east.kubectl("label", "workloadentry", "legacy-machine", "spare-machine", "pair=yes")
        with streaming(plans) as streams:
            began = time.monotonic()
            at_once(lambda each: run(each, "systemctl stop ztunnel.service"), (worker, spare))
            time.sleep(30)
            killed = last_failures(streams, "ztunnel is killed", began)
            at_once(lambda each: run(each, "systemctl start ztunnel.service"), (worker, spare))
            streams.at_rest()
            began = time.monotonic()
            worker.unplug()
            spare.unplug()
            time.sleep(80)
            unplugged = last_failures(streams, "the machine is cut off", began)
            follow(team, legacy, "peerd machine remove shop/spare")
            began = time.monotonic()
            time.sleep(15)
            removed = last_failures(streams, "it is removed", began)
    for seconds, limit in ((killed, 20), (unplugged, 60)):
        assert seconds.pop("written, local") > limit, "the guide says that a written entry keeps its calls"
        assert max(seconds.values()) < limit
    assert max(removed.values()) < 5


def expect_reachable(cluster, service, status, reason):
    def agrees():
        condition = conditions(cluster.get("service", service)).get("peering.peerd.io/Reachable", {})
        return (condition.get("status"), condition.get("reason")) == (status, reason) and condition

    print("\n" + until(agrees, f"Reachable of {service} is {status}: {reason}", 90)["message"], end="")


@contextmanager
def endpoint_range(cluster, text):
    chart, place = ROOT / "manifests/charts/peerd", f"--namespace={SYSTEM}"
    helm(
        cluster, "upgrade", "peerd", chart, place, "--reuse-values", f"--set=settings.endpoint-ranges={text}"
    )
    try:
        cluster.settle(cluster.peerd())
        yield
    finally:
        helm(cluster, "rollback", "peerd", place)
        cluster.settle(cluster.peerd())


@pytest.mark.skipif(not machines.SIDECAR, reason="needs SIDECAR=FOLDER")
@pytest.mark.usefixtures("legacy")
def test_a_peer_calls_a_machine_with_istios_sidecar(team):
    east, west = team.east, team.west
    group = named("networking.istio.io/v1", "WorkloadGroup", "old")
    group["spec"] = {
        "metadata": {"labels": {"old": "yes"}},
        "template": {"serviceAccount": "old"},
        "probe": {"periodSeconds": 1, "exec": {"command": ["test", "!", "-e", "/etc/broken"]}},
    }
    answered = {(west, "one"): by_both_names("old", {"/": f"{east} old"})}
    with (
        machine_of(team, "old") as old,
        east.applied(named("v1", "ServiceAccount", "old"), group),
        applied_in((east, west), shop.service("old", WITH_GLOBAL_NAME)),
        machines.sidecar_on(old, east, group),
    ):
        expect_reachable(east, "old", "False", "OutsideMesh")
        east.apply(shop.service("old", WITH_GLOBAL_NAME | GUARDED))
        expect(answered)
        east.apply(shop.service("old", WITH_GLOBAL_NAME))
        with endpoint_range(east, f"{old.address}/32"):
            expect_reachable(east, "old", "False", "Sidecars")
            east.kubectl("annotate", "service", "old", f"peering.peerd.io/bridge={NAMESPACE}/default")
            expect_reachable(east, "old", "True", "Bridged")
            expect(answered)
            run(old, "touch /etc/broken")
            expect_reachable(east, "old", "False", "NotReady")
            expect({(west, "one"): by_both_names("old", {"/": RESET})})


def test_calls_outlast_the_first_token_and_certificate_and_a_restart_of_istiod(team, legacy, calls):
    with_first_token = (
        'cd /etc/ztunnel; curl --silent --cacert api-root-cert.pem --oauth2-bearer "$(cat first-token)"'
        " https://kubernetes.default.svc/api"
    )
    until(lambda: "Unauthorized" in run(legacy, with_first_token), "the first token ends", 720, pause=10)
    started = (legacy.root / "etc/systemd/running/ztunnel.service.pid").stat().st_mtime
    until(lambda: time.time() > started + CERTIFICATE_SECONDS + 10, "the first certificate ends", 300)
    expect(calls, seconds=0)
    team.east.roll_out(istiod(team.east))
    until(lambda: " yes" in follow(team, legacy, "peerd machine list"), "the machine connects again")
    run(legacy, "systemctl start ztunnel-token.service")
    expect(calls, seconds=0)
    follow(team, legacy, *commands(PAGE, "Tokens"))
    run(legacy, "systemctl try-restart ztunnel.service")
    expect(calls, seconds=0)


def test_the_guides_policies_shut_the_machine_out(team, legacy, calls):
    """The machine keeps its entry here, because its ztunnel would make no calls without one."""
    refused = {call: 403 if "-guarded" in call[0] else RESET for call in calls[legacy]}
    with applied_in(team.clusters, *guides_policies(legacy)):
        expect(calls | {legacy: refused})


def guides_policies(machine):
    (text,) = (text for language, text in blocks(PAGE) if language == "yaml")
    return list(yaml.safe_load_all(adapted(text, machine)))


def new_certificate(cluster, roots, token="", pair=()):
    """Ask istiod with a token, or with a key and its chain as Istio's agent does. Return a new such pair."""
    key, pem = ec.generate_private_key(ec.SECP256R1()), serialization.Encoding.PEM
    csr = x509.CertificateSigningRequestBuilder(x509.Name([])).sign(key, hashes.SHA256())
    request = IstioCertificateRequest(csr=csr.public_bytes(pem).decode(), validity_duration=600)
    headers = [("clusterid", cluster.id), *([("authorization", f"Bearer {token}")] if token else [])]
    with grpc.secure_channel(
        f"{machines.istiod_address(cluster)}:15012",
        grpc.ssl_channel_credentials(roots, *pair),
        [("grpc.ssl_target_name_override", f"istiod.{SYSTEM}.svc")],
    ) as channel:
        create = channel.unary_unary("/istio.v1.auth.IstioCertificateService/CreateCertificate")
        answer = create(request.SerializeToString(), timeout=30, metadata=headers)
    chain = "".join(IstioCertificateResponse.FromString(answer).cert_chain[:-1]).encode()
    return key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()), chain


def test_a_removed_machine_loses_its_token_but_istiod_renews_its_certificate(team, legacy):
    folder = legacy.root / "etc/ztunnel"
    roots, token = (folder / "root-cert.pem").read_bytes(), (folder / "token").read_text()
    pair = new_certificate(team.east, roots, token)
    output = follow(team, legacy, *commands(PAGE, "List and remove machines"))
    assert set(comparable(output)) >= set(comparable(adapted(REMOVED, legacy)))
    assert list(yaml.safe_load_all(output[output.index("apiVersion") :])) == guides_policies(legacy)
    time.sleep(15)  # the API server remembers a valid token for 10 s
    with pytest.raises(grpc.RpcError, match="UNAUTHENTICATED"):
        new_certificate(team.east, roots, token)
    _, chain = new_certificate(team.east, roots, pair=pair)
    names = x509.load_pem_x509_certificate(chain).extensions.get_extension_for_class(
        x509.SubjectAlternativeName
    )
    assert [name.value for name in names.value] == [f"spiffe://cluster.local/ns/{NAMESPACE}/sa/legacy"]
