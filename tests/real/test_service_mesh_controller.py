"""The commands of docs/platform/service-mesh-controller.md, from two empty clusters to calls and back."""

import re
import shutil
import textwrap

import pytest

from peerd import __version__
from tests.real.clusters import GATEWAYS
from tests.real.empty import NEEDS_EMPTY
from tests.real.istio import HELMS
from tests.real.operators import NEW_IMAGE, PLACES, Operator, answers, tutorial
from tests.real.pods import IMAGE
from tests.support.rigs.documented import commands

PAGE = "docs/platform/service-mesh-controller.md"
pytestmark = [*NEEDS_EMPTY, pytest.mark.skipif(not shutil.which("istioctl"), reason="needs istioctl")]


def pods(cluster, selector):
    return {
        pod["metadata"]["name"] for pod in cluster.items("pods", "--all-namespaces", f"--selector={selector}")
    }


@pytest.mark.parametrize("has_balancers", [True, False], ids=["load balancers", "node ports"])
def test_the_guide_ends_with_one_gateway_in_each_cluster_and_calls_by_a_global_name(
    empty, tmp_path, has_balancers
):
    east, west = empty
    operator = Operator(tmp_path / "folder", empty, HELMS[0])
    operator.use_checkout()

    def follow(heading, more=""):
        text = "".join(commands(PAGE, heading)).replace(
            f"registry.example.com/peerd:{__version__}", NEW_IMAGE
        )
        text = re.sub(r"(?m)^  version: .*\n", lambda _: textwrap.indent(PLACES, "  "), text)
        return operator.run(text.rstrip("\n") + more)

    follow("Install the clusters")
    follow("Make the gateways", "" if has_balancers else " --service-type nodeport")
    follow("Write the links" if has_balancers else "Or let peerd write them")
    rows = [line.split() for line in follow("Check the mesh").splitlines() if re.search("WDS", line)]
    of_peerd = "app.kubernetes.io/name=peerd"
    assert {row[0].partition(".")[0] for row in rows if row[1] == "east"} == pods(east, "app=ztunnel")
    assert {row[0].partition(".")[0] for row in rows if row[1] == "west"} == pods(west, of_peerd)
    assert {row[2] for row in rows} <= pods(east, of_peerd)
    for cluster in empty:
        gateways = cluster.items(GATEWAYS, "--all-namespaces")
        own = [each for each in gateways if each["spec"]["gatewayClassName"] == "istio-eastwest"]
        assert [each["metadata"]["namespace"] for each in own] == ["istio-eastwest"]

    application = tutorial("Run the application").replace("docker.io/library/python:3.15-slim", IMAGE)
    operator.run(application.replace('istio.io/global: "true"', "solo.io/service-scope: global"))
    calls = tutorial("Call it").replace("http://hello", "http://hello.sample.mesh.internal")
    assert answers(operator.run(calls)) == {"east": 40}
    steer = "kubectl --context east annotate service hello --namespace sample peering.peerd.io/weights"
    operator.run(f"{steer}=east=0,west=1\nsleep 5")
    assert answers(operator.run(calls)) == {"west": 40}

    operator.run(f"{steer}-")
    operator.run("".join(commands("docs/platform/standalone.md", "Take a cluster out")))
    assert answers(operator.run(calls)) == {"east": 40}
    for cluster in empty:
        assert len(cluster.items(GATEWAYS, "--all-namespaces")) == 1
