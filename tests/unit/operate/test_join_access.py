"""No slip in a command of `join` lets more clients reach a gateway."""

import base64
import json
from pathlib import Path

import pytest

from peerd.model.balancers import AWS_SCHEME, SOURCE_RANGES
from peerd.model.generated import FIELD_MANAGER
from peerd.operate.trees import annotation
from tests.support.fakes.running_istio import Meshes, secret
from tests.support.wording import says
from tests.unit.operate.joining import apart, join_as_before, refusal, steps, succeed

AGAIN = "join --context east"
JOIN = f"{AGAIN} --image peerd:1"
PUBLIC = "--no-internal-load-balancer"
GKE = "networking.gke.io/load-balancer-type"
GROUPS = "service.beta.kubernetes.io/aws-load-balancer-security-groups"
OTHER_MARKS = {
    "service.kubernetes.io/ibm-load-balancer-cloud-provider-ip-type": "private",
    "service.beta.kubernetes.io/alibaba-cloud-loadbalancer-address-type": "intranet",
    "service.kubernetes.io/qcloud-loadbalancer-internal-subnetid": "subnet-1",
    "service.beta.kubernetes.io/aws-load-balancer-internal": "0.0.0.0/0",
}


@pytest.fixture
def meshes(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    return Meshes(monkeypatch)


def values(fields):
    Path("values").write_text(json.dumps({"peering": {"eastwest": fields}}))
    return " --values values"


def ranges(*texts):
    return {"service": {"spec": {"loadBalancerSourceRanges": list(texts)}}}


def annotated(name, value):
    return {"service": {"metadata": {"annotations": {name: value}}}}


def edit_service(cluster, fields, manager):
    service = cluster.get("Service", "peering")
    for part, more in fields["service"].items():
        service[part] |= more
    cluster.api.put(service, manager=manager)


@pytest.mark.parametrize(
    ("before", "after", "text"),
    [
        (annotated(GKE, "Internal"), {}, f"loses {GKE}"),
        (annotated(GKE, "Internal"), annotated(AWS_SCHEME, "internal"), f"loses {GKE}"),
        ({}, annotated(AWS_SCHEME, "internet-facing"), "gets the scheme internet-facing"),
        *((annotated(name, value), {}, f"loses {name}") for name, value in OTHER_MARKS.items()),
        (annotated(GROUPS, "sg-1"), {}, f"loses {GROUPS}"),
        (
            annotated(SOURCE_RANGES, "10.0.0.0/8, fd00::/8"),
            {},
            "loses the source ranges 10.0.0.0/8, fd00::/8",
        ),
        (ranges("10.0.0.0/8"), ranges("0.0.0.0/1", "128.0.0.0/1"), "loses the source ranges"),
        (ranges("10.1.0.0/16"), ranges("10.0.0.0/8"), "also admits 10.0.0.0/8"),
        (ranges("fd00:1::/32"), ranges("fd00::/8"), "also admits fd00::/8"),
        (ranges("::/8"), ranges("10.0.0.0/8"), "also admits 10.0.0.0/8"),
        (
            {"dataplaneServiceTypes": ["nodeport"]},
            annotated(AWS_SCHEME, "internet-facing"),
            "gets a load balancer",
        ),
        (annotated(GKE, "Internal"), {"dataplaneServiceTypes": ["nodeport"]}, "gets node ports"),
    ],
)
def test_new_values_widen_access_only_with_a_person_or_the_flag(meshes, before, after, text):
    apart(meshes, "east")
    join_as_before(meshes, JOIN + values(before))
    line = AGAIN + values(after)
    assert text in refusal(meshes, f"{line} --yes")
    assert text in succeed(meshes, f"{line} --dry-run")
    succeed(meshes, f"{line} --yes --widen-access")


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ({}, ranges("10.0.0.0/8")),
        (ranges("10.0.0.0/9", "10.128.0.0/9"), ranges("10.0.0.0/8")),
        (ranges("fd00::/8", "10.0.0.0/8"), ranges("fd00:1::/32")),
        (annotated(SOURCE_RANGES, "10.0.0.0/8"), ranges("10.0.0.0/8")),
        ({"dataplaneServiceTypes": ["nodeport"]}, {}),
        (annotated(GKE, "Internal"), {}),  # the default is as private
    ],
)
def test_narrower_values_need_no_flag(meshes, before, after):
    apart(meshes, "east")
    succeed(meshes, JOIN + values(before))
    assert "MORE CLIENTS" not in succeed(meshes, f"{AGAIN} --yes{values(after)}")


@pytest.mark.parametrize("limit", [annotated(GKE, "Internal"), ranges("10.0.0.0/8")])
def test_an_upgrade_stops_if_peerd_would_remove_a_limit_that_the_values_have_lost(meshes, limit):
    (east,) = apart(meshes, "east")
    join_as_before(meshes, JOIN)
    edit_service(east, limit, FIELD_MANAGER)
    upgrade = f"{AGAIN} --image peerd:2"
    assert says(refusal(meshes, upgrade), "join.limit-lost")
    assert says(succeed(meshes, f"{upgrade} --generate"), "join.more-clients")
    assert "Move the gateway" not in steps(succeed(meshes, f"{upgrade} --yes{values(limit)}"))


def test_ranges_from_kubectl_outlast_an_upgrade_but_not_a_new_service(meshes):
    (east,) = apart(meshes, "east")
    join_as_before(meshes, JOIN)
    edit_service(east, ranges("10.0.0.0/8"), "kubectl")
    assert "MORE CLIENTS" not in succeed(meshes, f"{AGAIN} --image peerd:2 --dry-run")
    assert says(refusal(meshes, f"{AGAIN} --internal-load-balancer"), "join.ranges-lost")


def test_a_new_cluster_does_not_lack_the_others_ranges_by_oversight(meshes):
    east, _ = apart(meshes)
    succeed(meshes, JOIN)
    east.releases["peering"]["eastwest"] |= ranges("10.0.0.0/8")
    line = "join --contexts east,west"
    assert says(refusal(meshes, f"{line} --yes"), "join.ranges-missing", "west")
    assert "NO SOURCE RANGES" in succeed(meshes, f"{line} --dry-run")


def scheme(cluster):
    return annotation(cluster.get("Service", "peering"), AWS_SCHEME)


def test_the_flag_asks_aws_for_a_public_address_until_a_file_says_internal(meshes):
    east, west = apart(meshes)
    succeed(meshes, JOIN)
    assert scheme(east) == "internal"
    succeed(meshes, f"{AGAIN} {PUBLIC} --yes")
    succeed(meshes, "join --contexts east,west")
    assert scheme(east) == scheme(west) == "internet-facing"
    succeed(meshes, AGAIN + values(annotated(GKE, "Internal")))
    assert (scheme(east), east.address) == ("internal", "10.1.0.1")


def test_an_upgrade_adds_no_public_scheme_for_the_flag_of_an_earlier_release(meshes):
    """Without a scheme, the AWS Load Balancer Controller has made an internal load balancer."""
    (east,) = apart(meshes, "east")
    join_as_before(meshes, JOIN)
    journal = json.loads(base64.b64decode(east.get("Secret", "peerd-join")["data"]["journal"]))
    journal["choices"] = {"internal-load-balancer": "off"}
    east.api.put(secret("peerd-join", {"journal": json.dumps(journal).encode()}))
    succeed(meshes, f"{AGAIN} --image peerd:2 --yes")
    assert not scheme(east)


def test_the_public_scheme_moves_a_gateway_that_has_a_host_name(meshes):
    (east,) = apart(meshes, "east")
    join_as_before(meshes, JOIN)
    line = f"{AGAIN} {PUBLIC} --dry-run"
    assert "Move the gateway" not in steps(succeed(meshes, line))
    status = {"loadBalancer": {"ingress": [{"hostname": "gateway.elb.example"}]}}
    east.api.put(east.get("Service", "peering") | {"status": status})
    assert "Move the gateway" in steps(succeed(meshes, line))


def test_a_service_that_becomes_a_load_balancer_is_replaced(meshes):
    (east,) = apart(meshes, "east")
    succeed(meshes, f"{JOIN} --node-ports east")
    before = east.get("Service", "peering")["metadata"]["uid"]
    succeed(meshes, f"{AGAIN} --no-node-ports east --yes")
    assert east.get("Service", "peering")["metadata"]["uid"] != before


@pytest.mark.parametrize(("before", "after"), [("private", None), (None, "private"), ("private", "public")])
def test_the_class_of_a_load_balancer_changes_only_by_way_of_node_ports(meshes, before, after):
    """A real API server answers 422, and `join` would wait for a gateway that never follows its values."""

    def of_class(name):
        return values({"service": {"spec": {"loadBalancerClass": name}}} if name else {})

    apart(meshes, "east")
    succeed(meshes, JOIN + of_class(before))
    again = f"{AGAIN} --yes --widen-access"
    assert "--node-ports east" in refusal(meshes, again + of_class(after))
    succeed(meshes, f"{again} --node-ports east" + of_class(None))
    succeed(meshes, f"{again} --no-node-ports east" + of_class(after))
