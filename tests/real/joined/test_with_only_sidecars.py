"""North gives up ambient mode, and joins with only sidecars. Afterwards it gets its ztunnel back."""

import json

import pytest

from peerd.model.keys import BRIDGE
from tests.real import istio
from tests.real.clusters import NAMESPACE, SYSTEM, at_once, until
from tests.real.empty import helm
from tests.real.joined.team import REMOTE, SERVERS, istiod
from tests.real.operators import NEW_IMAGE, ROLES
from tests.real.with_istiod import shop
from tests.real.with_istiod.shop import EVERYWHERE, answered_by, ordinary

SIDECAR = {"sidecar.istio.io/inject": "true", "istio.io/dataplane-mode": "none"}
LEGACY = "legacy"
_RULE = {"servicesSelector": {"matchLabels": EVERYWHERE}, "scope": "GLOBAL"}


def _upgrade_istiod(team, values):
    file = team.operator.folder / "istiod.json"
    file.write_text(json.dumps(values))
    helm(
        team.north, "upgrade", "istiod", *istio.source("istiod"), f"--namespace={SYSTEM}", f"--values={file}"
    )
    team.north.settle(istiod(team.north))


@pytest.fixture
def without_ambient(team):
    """North has istiod's default profile, a scope rule, and no peerd. Its peers still trust its root."""
    north = team.north
    ambient = json.loads(helm(north, "get", "values", "istiod", f"--namespace={SYSTEM}", "--output=json"))
    plain = {name: value for name, value in ambient.items() if name != "profile"}
    plain["global"] = ambient["global"] | {"variant": "distroless"}  # the images that the nodes have
    try:
        north.kubectl("delete", "pods", "--selector=pod")
        north.kubectl("label", "namespace", NAMESPACE, "istio.io/dataplane-mode-")
        team.run("peerd leave --context north --force --yes --no-restart")
        helm(north, "uninstall", "ztunnel", "istio-cni", f"--namespace={SYSTEM}", "--wait")
        _upgrade_istiod(team, plain | {"meshConfig": {"serviceScopeConfigs": [_RULE]}})
        assert "PILOT_ENABLE_AMBIENT" not in str(istiod(north)["spec"])
        yield team
    finally:
        _upgrade_istiod(team, ambient)
        for chart in ("cni", "ztunnel"):
            istio.install(north, "north", "flat" if team.is_flat else "north-net", only=chart)
        team.open_shop(north)
        team.run(f"peerd join --contexts {','.join(ROLES)} <<< y")
        answered_by(north, ordinary(REMOTE), {team.west.context})


@pytest.mark.timeout(1800)
def test_a_cluster_with_only_sidecars_joins_and_calls_pass_both_ways(without_ambient):
    team = without_ambient
    east, west, north = team.clusters
    flags = f"--image {NEW_IMAGE}"
    team.run(f"peerd join --contexts {','.join(ROLES)} {flags} <<< y")

    def server(cluster):
        return shop.pod(LEGACY, cluster.context, SIDECAR | {f"in-{cluster.id}": "yes"})

    shared = [shop.service(name, EVERYWHERE) for name in ("in-north", "in-west")]
    with (
        north.applied(server(north), *shared, shop.service("ambient", EVERYWHERE)),
        west.applied(server(west), *shared, shop.service("ambient", EVERYWHERE, SERVERS)),
        east.applied(shared[0]),
    ):
        at_once(lambda cluster: shop.ready(cluster, LEGACY), (north, west))
        assert "istio-proxy" in str(north.get("pod", LEGACY)["spec"])
        answered_by(north, ordinary("in-north"), {north.context}, caller=LEGACY)
        answered_by(north, ordinary("in-west"), {west.context}, caller=LEGACY)
        answered_by(west, ordinary("in-north"), {north.context}, caller=LEGACY)

        answered_by(north, ordinary("ambient"), {503}, caller=LEGACY)
        answered_by(east, ordinary("in-north"), {0})
        west.kubectl("annotate", "service", "ambient", f"{BRIDGE.name}={NAMESPACE}/*")
        north.kubectl("annotate", "service", "in-north", f"{BRIDGE.name}={NAMESPACE}/*")
        answered_by(north, ordinary("ambient"), {west.context}, caller=LEGACY)
        answered_by(east, ordinary("in-north"), {north.context})
        status = "peerd status --contexts north || echo NOT WELL"
        until(lambda: "NOT WELL" not in team.run(status), "`peerd status` finds no error", 60, pause=10)
