"""The output that the guides show is what the commands print. `…` stands for anything that is left out."""

import asyncio
import re

import pytest
import yaml

from peerd import __version__
from peerd.explain import report
from peerd.model.mode import RunMode
from tests.support.builders import checked_facts as facts
from tests.support.builders import kube_objects as objects
from tests.support.fakes.running_istio import Meshes, recorded
from tests.support.rigs.documented import blocks, commands
from tests.support.rigs.explained import Mesh
from tests.support.rigs.newcomer import status_of
from tests.support.rigs.statuses import StatusRig
from tests.unit.operate.joining import apart, succeed

ADD, SHARE = "docs/start/add-to-istio.md", "docs/apps/share-a-service.md"


def shown(page, start):
    (text,) = (text for language, text in blocks(page) if language == "text" and text.startswith(start))
    return text.rstrip()


def is_excerpt(text, printed):
    """A `…` on a line of its own stands for whole lines, and any other for a part of its line."""
    pattern = re.escape(text).replace("\\\n…\\\n", r"\n(?:.*\n)+").replace("…", ".+")
    return re.search(f"(?m)^{pattern}", printed) is not None


@pytest.mark.parametrize(
    ("text", "fits"), [("a …\n…\nd", True), ("a …\nd", False), ("d\n…\na", False), ("a x\n…\nd", False)]
)
def test_an_excerpt_keeps_the_words_and_their_order(text, fits):
    assert is_excerpt(text, "a b\nc\nd\n") is fits


def sharing():
    """East and west each have one Pod of the global Service `reviews`."""

    def of_cluster(ip):
        ports = [{"name": "http", "port": 80, "targetPort": 8080}]
        service = objects.service("reviews", {"istio.io/global": "true"}, ports=ports)
        return [service, objects.pod("reviews-1", "reviews", ip, ports={"http": 8080})]

    east = [objects.pod("client", "client", "10.0.0.1"), *of_cluster("10.0.0.2")]
    return Mesh(mode=RunMode.ADDON, only_asked=("east", "west"), east=east, west=of_cluster("10.1.0.2"))


async def shared_service():
    rig = StatusRig()
    rig.service("reviews")
    rig.statuses.update_names(sharing().clusters["east"].federation.items())
    await rig.start(15)
    return rig.api.get("services", "shop", "reviews")


def test_the_plan_of_join(monkeypatch):
    apart(meshes := Meshes(monkeypatch))
    (command,) = commands(ADD, "Join the clusters")
    printed = succeed(meshes, command.removeprefix("peerd "))
    assert is_excerpt(shown(ADD, "Plan:"), printed), printed


def test_a_good_status():
    service = asyncio.run(shared_service())
    istiod = next(tree for tree in recorded("multicluster") if tree["kind"] == "Deployment")
    flag = {"name": "AMBIENT_ENABLE_MULTI_NETWORK_INGRESS", "value": "true"}
    istiod["spec"]["template"]["spec"]["containers"][0]["env"].append(flag)

    def cluster(name, peer):
        row = facts.peer_row(
            f"istio-system/{peer}", peer, services=1, quality={"loss": 0, "roundTrip": 0.002}
        )
        pages = {"overview": facts.overview(name, version=__version__, mode="addon"), "peers": [row]}
        return facts.cluster(
            name,
            peer,
            replicas=(facts.replica(name, peer, **pages),),
            services=(service,),
            istiod_deployments=(istiod,),
        )

    printed = status_of(cluster("east", "west"), cluster("west", "east")).output
    assert is_excerpt(shown(ADD, "east: peerd"), printed), printed


async def test_the_conditions_of_a_shared_service():
    conditions = (await shared_service())["status"]["conditions"]
    printed = "".join("{type}={status} {reason}: {message}\n".format(**each) for each in conditions)
    assert is_excerpt(shown(SHARE, "Conflict="), printed), printed


@pytest.mark.parametrize("mode", RunMode)
@pytest.mark.parametrize(
    ("is_ready", "weights", "shares"),
    [
        (True, None, "east gets 100%"),
        (False, None, "west gets 100%"),
        (True, "east=50,west=50", "east gets 50%, west gets 50%"),
    ],
)
def test_the_guide_prefers_the_local_cluster_and_weights_still_work(mode, is_ready, weights, shares):
    (shown,) = (yaml.safe_load(text)["metadata"] for _, text in blocks(SHARE) if "kind: Service\n" in text)
    notes = shown["annotations"] | ({"peering.peerd.io/weights": weights} if weights else {})
    service = objects.service("reviews", shown["labels"], annotations=notes)
    client, own = (
        objects.pod("client", "client", "10.0.0.1"),
        objects.pod("a", "reviews", "10.0.0.2", ready=is_ready),
    )
    mesh = Mesh(
        mode=mode, east=[service, client, own], west=[service, objects.pod("b", "reviews", "10.1.0.2")]
    )
    printed = "\n".join(report.text(mesh.explain("reviews.shop:80")))
    assert re.search(rf"(?m)^OK +clusters +east +{shares}(, by .*)?$", printed), printed


def test_the_explanation_of_a_call():
    printed = "\n".join(report.text(sharing().explain("reviews.shop:80")))
    assert is_excerpt(shown(SHARE, "OK"), printed), printed
