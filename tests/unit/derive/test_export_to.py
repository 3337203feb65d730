"""The owner of an `exportTo` is told that ztunnels do not follow it (wire-contract §4.4)."""

import pytest

from tests.support.rigs.clusters import config_map, namespace
from tests.support.rigs.derived import diagnostics
from tests.support.rigs.worlds import from_scratch
from tests.unit.derive.builders import manifest

PRIVATE = config_map("serviceEntryVisibility: {defaultVisibility: NAMESPACE}")


def entry(*namespaces):
    return manifest("ServiceEntry", "pay", {"hosts": ["a.example", "b.example"], "exportTo": namespaces})


def service(text):
    return manifest(
        "Service", "web", {"clusterIP": "10.0.0.1"}, annotations={"networking.istio.io/exportTo": text}
    )


@pytest.mark.provokes("IstioExportToOverruled", "IstioExportToIgnored")
@pytest.mark.parametrize(
    ("objects", "fields"),
    [
        ([entry(".")], ["spec.exportTo"]),
        ([entry("shop", "lab")], ["spec.exportTo"]),
        ([entry("*")], []),
        ([entry(".", "shop"), PRIVATE], []),
        ([entry(".", "lab"), PRIVATE], ["spec.exportTo"]),
        ([service("., lab")], ["metadata.annotations[networking.istio.io/exportTo]"]),
        ([service("lab, *")], []),
        ([config_map("defaultServiceExportTo: [.]")], ["data.mesh.defaultServiceExportTo"]),
        ([config_map("defaultServiceExportTo: ['*']")], []),
    ],
)
def test_an_export_to_that_differs_from_what_ztunnels_do_is_reported(objects, fields):
    assert [each.field for each in diagnostics(from_scratch([namespace("shop"), *objects]))] == fields
