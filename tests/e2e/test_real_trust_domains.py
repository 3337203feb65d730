"""Clusters with their own trust domains and roots, with real ztunnels and a real istiod.

`make test-ztunnel` runs these tests, and `make test-istiod` adds the one with a waypoint.
"""

import re
from contextlib import closing
from functools import partial
from pathlib import Path

import pytest
import yaml

from peerd.model.istio_faults import needs_one_uri
from tests.e2e.installing import ADDRESSES, clusters, is_well
from tests.e2e.istiods import BEHIND_WAYPOINT, GLOBAL, ISTIO, ISTIOCTL, ZTUNNEL, apply, definitions
from tests.e2e.trust_domains import SYSTEM, at_once, common_root, expect, install, link, two_sides
from tests.support.builders.kube_objects import HTTP, kube_object
from tests.support.rigs.documented import commands
from tests.support.rigs.installed import outside
from tests.support.rigs.installed.istiod import Istio
from tests.support.waiting import eventually, eventually_equal
from tests.support.ztunnel_version import release_of

__all__ = ["clusters"]

pytestmark = [
    pytest.mark.timeout(1500),
    pytest.mark.skipif(Path() == ZTUNNEL, reason="make test-ztunnel ZTUNNEL=/path/to/ztunnel"),
]

OWN_DOMAINS = {"east": "east.example", "west": "west.example"}

_NEEDS_PLACEHOLDERS = pytest.mark.skipif(
    Path() != ZTUNNEL and needs_one_uri(release_of(ZTUNNEL)), reason="this ztunnel refuses placeholders"
)


@pytest.mark.parametrize(
    "domains",
    [pytest.param(OWN_DOMAINS, marks=_NEEDS_PLACEHOLDERS), dict.fromkeys(ADDRESSES, "cluster.local")],
    ids=["two", "one"],
)
async def test_clusters_without_a_common_root_call_each_other_once_both_approve(
    two_api_servers, clusters, domains
):
    def approve(side, other):
        refusal = link(side, other, "|| true")
        assert f'cluster "{side.name}" does not trust the root of cluster "{other.name}"' in refusal
        send, approval = commands("docs/optional/trust-domains.md", "A root for each cluster")
        other.shell.run(f"{send}mv peer.yaml {side.shell.directory}/{other.name}.yaml")
        root = re.search(r"--approve-root ([0-9a-f]{64})", refusal)[1]
        return side.shell.run(f"ROOT_SHA256={root}\n{approval.replace('peer.yaml', f'{other.name}.yaml')}")

    def call():
        in_east, in_west = start(east), start(west)
        in_west.serve("reviews", **GLOBAL)
        in_east.serve("ratings", **GLOBAL)
        expect(in_east.pod("web", "front"), "reviews", "reviews in west")
        expect(in_west.pod("web", "back"), "ratings", "ratings in east")
        seen = f'src.identity="spiffe://{domains["east"]}/ns/web/sa/front"'
        eventually(lambda: seen in in_west.words(), seen)

    async with two_sides(two_api_servers, clusters) as (east, west, start):
        await at_once(*(partial(install, side, domains[side.name]) for side in (east, west)))
        for output in await at_once(partial(approve, east, west), partial(approve, west, east)):
            assert output.endswith("connected and in sync\n")
        await at_once(call)


@_NEEDS_PLACEHOLDERS
async def test_trust_domains_that_are_listed_at_installation_work_on_one_network(two_api_servers, clusters):
    """The probes of Pods must accept certificates with placeholders. Once unlisted, a domain is refused."""

    def call():
        in_east, in_west = (start(side, network="flat") for side in (east, west))
        reviews = in_west.serve("reviews", **GLOBAL)
        front = in_east.pod("web", "front")
        expect(front, "reviews", "reviews in west")
        # With a Pod of its own, east would avoid west if the probes failed.
        in_east.serve("reviews", **GLOBAL)
        expect(front, "reviews", "reviews in east")
        east.cluster.until(partial(is_well, east.cluster, "istio-remote-peer-west"), "the probes succeed")
        expect(front, "reviews", "reviews in west")
        own = in_west.pod("web", "back")
        call_through_foreign_slice(own, reviews)

        # East then knows nothing of the change and goes on calling, as a hostile cluster would.
        west.shell.run("kubectl annotate namespace istio-system peering.peerd.io/importers=none")
        url = f"http://{address_of(reviews)}:8080"
        eventually_equal(partial(front.get, url), "reviews in west")
        west.shell.run(f"kubectl delete configmaps {SYSTEM} --selector peerd.io/trusted-domain")
        rule = "peerd_unlisted_trust_domains"
        eventually(lambda: front.get(url).startswith("failed") and rule in in_west.words(), rule)
        assert own.get(url) == "reviews in west"

    def address_of(pod):
        return west.cluster.api.admin.get(kube_object("Pod", pod.name, pod.namespace))["status"]["podIP"]

    def call_through_foreign_slice(caller, pod):
        target = {"kind": "Pod", "namespace": pod.namespace, "name": pod.name}
        endpoints = [{"addresses": [address_of(pod)], "targetRef": target}]
        parts = {"addressType": "IPv4", "endpoints": endpoints, "ports": [{"name": "http", "port": 8080}]}
        admin, labels = west.cluster.api.admin, {"kubernetes.io/service-name": "alias"}
        admin.create(kube_object("Service", "alias", "web", spec={"ports": [HTTP]}))
        admin.create(kube_object("EndpointSlice", "alias", "web", labels=labels, **parts))
        eventually_equal(partial(caller.get, "http://alias.web.svc.cluster.local"), "reviews in west")

    async with two_sides(two_api_servers, clusters) as (east, west, start):
        options = {
            "certificates": common_root(east),
            "network": "flat",
            "trustedDomains": [*OWN_DOMAINS.values()],
        }
        await at_once(*(partial(install, side, OWN_DOMAINS[side.name], **options) for side in (east, west)))
        await at_once(partial(link, east, west), partial(link, west, east))
        await at_once(call)


WAYPOINT = """
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: waypoint, namespace: shop, labels: {istio.io/waypoint-for: service}}
spec:
  gatewayClassName: istio-waypoint
  listeners: [{name: mesh, port: 15008, protocol: HBONE}]
"""

# For each path: whom a waypoint's policy admits there, and which clusters' web/front that is.
RULES = {
    "/west": ({"principals": ["west.example/*"]}, {"west"}),
    "/east": ({"principals": ["east.example/*"]}, {"east"}),
    "/domain": ({"trustDomains": ["west.example"]}, {"west"}),
    "/placeholder": ({"principals": ["west.example/ns/_placeholder_/sa/_", "*/sa/_"]}, set()),
    "/exact": ({"principals": ["east.example/ns/web/sa/front", "east.example/ns/web/sa/front,*"]}, {"east"}),
    "/namespace": ({"namespaces": ["web"]}, {"east", "west"}),
    "/account": ({"serviceAccounts": ["web/front"]}, {"east", "west"}),
    "/suffix": ({"principals": ["*/ns/web/sa/front"]}, {"east", "west"}),
    "/misread": ({"principals": ["east.example/ns/web/sa/front"]}, set()),  # peerd warns of this one
}


def policy(name, rules, **target):
    metadata = {"name": name, "namespace": "shop"}
    rules = [
        {"from": [{"source": source}], "to": [{"operation": {"paths": [path]}}]}
        for path, (source, _) in rules.items()
    ]
    head = {"apiVersion": "security.istio.io/v1", "kind": "AuthorizationPolicy"}
    return yaml.safe_dump(head | {"metadata": metadata, "spec": {**target, "rules": rules}})


@pytest.mark.skipif(
    Path() == ISTIO, reason="make test-istiod ZTUNNEL=/path/to/ztunnel ISTIO=/path/to/checkout"
)
@_NEEDS_PLACEHOLDERS
async def test_a_placeholder_does_not_pass_for_a_caller_at_a_waypoint_or_sidecar(two_api_servers, clusters):
    """West has an istiod, so it cannot call east. East's certificates have a placeholder for west.

    Both are on one network, because only there does east's ztunnel reach a sidecar.
    """

    def call():
        in_east, in_west = start(east, network="flat"), start(west, network="flat")
        in_west.serve("reviews", **BEHIND_WAYPOINT)
        target = {"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "waypoint"}
        apply(west.shell, WAYPOINT, policy("waypoint", RULES, targetRefs=[target]))
        west.cluster.until(partial(west.cluster.ready, "waypoint", "shop"), "the waypoint is ready")
        callers = {"east": in_east.pod("web", "front"), "west": in_west.pod("web", "front")}
        for path, (_, admitted) in RULES.items():
            for name, pod in callers.items():
                expect(pod, "reviews", "reviews in west" if name in admitted else "403", path)
        report = west.shell.run("peerd multicluster check --verbose || true")
        assert "add 'east.example/ns/web/sa/front,*'" in report
        assert "shop/waypoint also admits callers of east.example" in report

        outside.serve(in_west, west.shell, "side", ISTIOCTL, **GLOBAL)
        apply(west.shell, policy("side", RULES, selector={"matchLabels": {"app": "side"}}))
        for path, answer in {"/east": "side in west", "/west": "403", "/placeholder": "403"}.items():
            expect(callers["east"], "side", answer, path)

    with closing(Istio(ISTIO, ISTIO / "out", definitions(), "flat")) as istio:
        async with two_sides(two_api_servers, clusters) as (east, west, start):
            options = {"certificates": common_root(east), "network": "flat"}
            await at_once(
                partial(install, east, "east.example", **options),
                partial(install, west, "west.example", **options, istio=istio),
            )
            await at_once(partial(link, west, east, "--add-trust-domains --wait 1s || true"))
            await at_once(partial(link, east, west, "--add-trust-domains"))
            await at_once(call)
