"""What the other modes offer works after `join` too. Each scenario leaves the clusters as it found them."""

import json
from contextlib import ExitStack, contextmanager

import yaml

from peerd.model.keys import GENERATED_LABEL, SEGMENT, TAKEOVER
from tests.real import sample
from tests.real.clusters import GATEWAYS, NAMESPACE, SYSTEM, at_once, conditions, until
from tests.real.empty import helm
from tests.real.joined.team import REMOTE, ROOT, SERVERS
from tests.real.joined.waypoints import applied_in
from tests.real.operators import ROLES
from tests.real.pods import named
from tests.real.with_istiod import shop
from tests.real.with_istiod.shop import EVERYWHERE, SCOPE, answered_by, ordinary

EAST_WEST = "istio-eastwest"
NO_CONNECTION = 0


def _still_call_west(team):
    at_once(lambda cluster: answered_by(cluster, ordinary(REMOTE), {team.west.context}), team.callers)


def test_a_takeover_needs_no_second_label_and_exports_nothing(team):
    east, west, _ = team.clusters
    takeover = {TAKEOVER.name: "true"}
    if TAKEOVER.name not in east.get("configmap", "istio", SYSTEM)["data"]["mesh"]:  # as after an upgrade
        team.run(f"peerd join --contexts {','.join(ROLES)} --set-istiod-flags <<< y")
    with (
        west.applied(shop.service("taken", {SCOPE: "global"}, SERVERS), shop.service("kept", EVERYWHERE)),
        east.applied(shop.service("taken", takeover), shop.service("kept", takeover, SERVERS)),
    ):
        answered_by(east, ordinary("taken"), {west.context})
        shop.expect_routed(east, "taken", [west.context])
        east.apply(shop.service("taken", takeover | {SCOPE: "global"}, SERVERS))
        answered_by(east, ordinary("taken"), {east.context})
        answered_by(east, ordinary("kept"), {east.context})
        answered_by(west, ordinary("kept"), {NO_CONNECTION})
    # With another owner of the mesh configuration, Helm 4 would refuse to upgrade istiod.
    managed = "--show-managed-fields", "--output=jsonpath={.metadata.managedFields[*].manager}"
    assert east.kubectl("get", "configmap", "istio", *managed, namespace=SYSTEM).split() == ["helm"]


def test_a_service_export_is_called_by_its_clusterset_name(team):
    east, west, _ = team.clusters
    definitions = yaml.safe_load_all((ROOT / "tests/support/apiserver/multicluster.yaml").read_text())
    export = named("multicluster.x-k8s.io/v1alpha1", "ServiceExport", "exported")
    with applied_in([east, west], *definitions):
        west.kubectl("wait", "crd/serviceexports.multicluster.x-k8s.io", "--for=condition=Established")
        with west.applied(shop.service("exported", {}, SERVERS), export):
            answered_by(east, f"exported.{NAMESPACE}.svc.clusterset.local", {west.context})
            until(lambda: east.get("serviceimports.multicluster.x-k8s.io", "exported"), "a ServiceImport")
            status = conditions(west.get("serviceexports.multicluster.x-k8s.io", "exported"))
            assert status["Valid"]["status"] == "True"


@contextmanager
def _in_segment(cluster, name):
    cluster.kubectl("label", "namespace", SYSTEM, f"{SEGMENT.name}={name}")
    try:
        yield
    finally:
        cluster.kubectl("label", "namespace", SYSTEM, f"{SEGMENT.name}-")


def test_a_service_of_a_segment_is_called_by_its_domain_and_alias_but_not_from_outside(team):
    east, west, north = team.clusters
    spec = {"domain": "mesh.acme", "aliases": [{"pattern": "{service}.{namespace}.acme.example"}]}
    segment = named("admin.solo.io/v1alpha1", "Segment", "acme", namespace=SYSTEM) | {"spec": spec}
    services = (
        shop.service("inner", {SCOPE: "segment"}, SERVERS),
        shop.service("outer", {SCOPE: "global"}, SERVERS),
    )
    with (
        applied_in(team.clusters, segment),
        _in_segment(east, "acme"),
        _in_segment(west, "acme"),
        west.applied(*services),
    ):
        answered_by(east, f"inner.{NAMESPACE}.mesh.acme", {west.context})
        answered_by(east, f"inner.{NAMESPACE}.acme.example", {west.context})
        answered_by(north, f"outer.{NAMESPACE}.mesh.acme", {west.context})
        for host in (f"inner.{NAMESPACE}.mesh.acme", sample.host("inner")):
            answered_by(north, host, {NO_CONNECTION}, count=2)
    _still_call_west(team)


def _address(tree):
    return tree["status"]["addresses"][0]["value"]


def test_gateways_and_links_move_to_istio_eastwest(team):
    east, west, _ = team.clusters
    link = "peerd multicluster link --contexts east,west --namespace"
    with ExitStack() as stack:
        for role, cluster in zip(ROLES, (east, west), strict=False):
            cluster.kubectl("create", "namespace", EAST_WEST)
            stack.callback(cluster.kubectl, "delete", "namespace", EAST_WEST, "--wait=false")
            expose = f"peerd multicluster expose --namespace {EAST_WEST} --context {role} --generate"
            team.run(f"{expose} > gateway.yaml\nkubectl apply -f gateway.yaml --context {role}")
        for cluster in (east, west):
            cluster.settle(
                until(lambda one=cluster: one.get("deployment", EAST_WEST, EAST_WEST), "a gateway")
            )
            cluster.kubectl("wait", GATEWAYS, EAST_WEST, "--for=condition=Programmed", namespace=EAST_WEST)
        _still_call_west(team)
        stack.callback(team.run, f"{link} {SYSTEM}")
        team.run(f"{link} {EAST_WEST}")
        (moved,) = east.items(GATEWAYS, "--selector=topology.istio.io/cluster=west", "--all-namespaces")
        assert moved["metadata"]["namespace"] == EAST_WEST
        assert _address(moved) == _address(west.get(GATEWAYS, EAST_WEST, EAST_WEST))
        assert _address(moved) != _address(west.get(GATEWAYS, EAST_WEST, SYSTEM))
        _still_call_west(team)
    _still_call_west(team)


def _helm_and_settle(cluster, *words):
    helm(cluster, *words, f"--namespace={SYSTEM}")
    cluster.settle(cluster.peerd())


def _link_of(cluster, other):
    return cluster.get(GATEWAYS, f"istio-remote-peer-{other.id}", SYSTEM)


def test_two_clusters_find_each_other_through_a_third_and_call(team):
    east, _, north = team.clusters
    pairs = (east, north), (north, east)
    written = {cluster: _link_of(cluster, other) for cluster, other in pairs}
    upgrade = "upgrade", "peerd", ROOT / "manifests/charts/peerd", "--reuse-values"
    try:
        at_once(
            lambda one: _helm_and_settle(one, *upgrade, "--set=settings.linking=automatic"), team.clusters
        )
        for cluster, tree in written.items():
            cluster.kubectl("delete", GATEWAYS, tree["metadata"]["name"], namespace=SYSTEM)
        for pair in pairs:
            made = until(lambda pair=pair: _link_of(*pair), "peerd makes the link")
            assert GENERATED_LABEL in made["metadata"]["labels"]
        with (
            north.applied(shop.service("found", EVERYWHERE, SERVERS)),
            east.applied(shop.service("found", EVERYWHERE)),
        ):
            answered_by(east, ordinary("found"), {north.context})
    finally:
        at_once(lambda one: _helm_and_settle(one, "rollback", "peerd"), team.clusters)
        for cluster, tree in written.items():
            metadata = {key: tree["metadata"][key] for key in ("name", "namespace", "labels", "annotations")}
            text = json.dumps(tree | {"metadata": metadata, "status": {}})
            cluster.kubectl("delete", GATEWAYS, metadata["name"], "--ignore-not-found", namespace=SYSTEM)
            apply = "apply", "--server-side", "--field-manager=peerd-cli", "--filename=-"
            cluster.kubectl(*apply, text=text, namespace=SYSTEM)
    _still_call_west(team)
