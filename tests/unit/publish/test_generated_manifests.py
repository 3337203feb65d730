"""Generated manifests are complete, so that an API server adds nothing to them."""

import msgspec
import pytest

from peerd.inventories.entries import manifest_of
from peerd.model.federation import Takeover
from peerd.model.generated import GeneratedPort, GeneratedServiceEntry, GeneratedWorkloadEntry
from peerd.model.keys import REDIRECTION
from peerd.model.kube.istio import ServiceEntry, WorkloadEntry
from peerd.publish.generated_manifests import manifest, order_of, recorded_takeover, ref_of

ENTRY = GeneratedServiceEntry("shop", "autogen.shop.reviews", "shop/reviews", ("reviews.shop.mesh.internal",))
REMOTE = GeneratedWorkloadEntry(
    namespace="shop",
    name="autogen.west.shop.reviews.0123abcd",
    cluster="west",
    gateway="istio-system/west",
    network="west-net",
    labels=(("app", "reviews"),),
)


def test_empty_fields_are_left_out():
    tree = manifest(ENTRY)
    assert tree["metadata"]["annotations"] == {"peering.peerd.io/service": "shop/reviews"}
    assert tree["spec"].keys() == {"hosts", "location", "resolution", "workloadSelector"}
    spec = manifest(REMOTE)["spec"]
    assert spec == {"network": "west-net", "weight": 1}


def test_all_objects_have_the_common_label():
    """An uninstall finds all objects by this label (D36)."""
    for generated in (ENTRY, REMOTE):
        assert manifest(generated)["metadata"]["labels"]["peerd.io/generated"] == "true"


def test_written_entries_can_be_read_again():
    ports = (GeneratedPort(80, "web", "HTTP", 8080), GeneratedPort(81, "more"))
    full = msgspec.structs.replace(
        ENTRY, ports=ports, selector=(("app", "reviews"),), subject_alt_names=("a",)
    )
    spec = msgspec.convert(manifest(full), ServiceEntry).spec
    assert [(port.number, port.name, port.protocol, port.target_port) for port in spec.ports] == [
        (80, "web", "HTTP", 8080), (81, "more", "", 0)
    ]  # fmt: skip
    assert (spec.hosts, spec.subject_alt_names) == (ENTRY.hosts, ("a",))
    assert spec.workload_selector.labels == {"app": "reviews"}
    flat = msgspec.structs.replace(
        REMOTE, address="10.0.0.1", weight=3, locality="r/z", service_account="reviews", ports=(("web", 90),)
    )
    entry = msgspec.convert(manifest(flat), WorkloadEntry)
    assert REDIRECTION.read(entry.metadata) == "enabled", "otherwise ztunnel would send plain text"
    assert (entry.spec.address, entry.spec.weight, entry.spec.locality) == ("10.0.0.1", 3, "r/z")
    assert (entry.spec.service_account, entry.spec.ports) == ("reviews", {"web": 90})


@pytest.mark.parametrize("takeover", [None, Takeover(), Takeover(by_rule=True)])
def test_takeover_is_read_as_it_was_written(takeover):
    """The record of the takeover stays after the Service was deleted (D23)."""
    assert recorded_takeover(manifest(ENTRY, takeover)) == ("shop/reviews", takeover)


def test_keys_name_objects():
    """ServiceEntries are created first and deleted last."""
    entry, remote = ref_of("ServiceEntry/shop/a.b"), ref_of("WorkloadEntry/shop/c")
    assert (str(entry), str(remote)) == ("ServiceEntry/shop/a.b", "WorkloadEntry/shop/c")
    assert order_of(entry) < order_of(remote)


@pytest.mark.parametrize("label", ["app.kubernetes.io/instance", "argocd.argoproj.io/instance", "release"])
def test_argo_cd_spares_entries_that_have_an_applications_label(label):
    """An entry needs the labels that its Service selects, and Argo CD may track by one of them."""
    generated = manifest(msgspec.structs.replace(REMOTE, labels=((label, "storefront"),)))
    for tree in (generated, manifest_of(msgspec.convert(generated, WorkloadEntry))):
        annotations = tree["metadata"]["annotations"]
        assert "Prune=false" in annotations["argocd.argoproj.io/sync-options"].split(",")
        assert annotations["argocd.argoproj.io/compare-options"] == "IgnoreExtraneous"
