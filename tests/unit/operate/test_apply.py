"""Who owns an object, and how changes to the object are shown."""

import pytest

from peerd.operate.apply import Applied, Owner, _changes, _facts, _needed_changes, owner_of


def gateway(*, labels=None, annotations=None, managers=(), address="203.0.113.7", port=15012):
    return {
        "metadata": {
            "name": "to-west",
            "labels": labels or {},
            "annotations": annotations or {},
            "managedFields": [{"manager": each} for each in managers],
        },
        "spec": {
            "gatewayClassName": "istio-remote",
            "addresses": [{"type": "IPAddress", "value": address}],
            "listeners": [{"name": "xds-tls", "port": port, "protocol": "TLS"}],
        },
    }


HELM = {"app.kubernetes.io/managed-by": "Helm"}


@pytest.mark.parametrize(
    ("tree", "owner"),
    [
        (gateway(managers=["kubectl-client-side-apply", "peerd"]), None),
        (gateway(managers=["peerd-cli"]), None),
        (gateway(labels=HELM), Owner("Helm")),
        (
            gateway(labels=HELM, annotations={"meta.helm.sh/release-name": "peering"}),
            Owner("Helm", "peering"),
        ),
        (gateway(managers=["helm"]), Owner("Helm")),
        (gateway(labels=HELM | {"argocd.argoproj.io/instance": "mesh"}), Owner("Argo CD", "mesh")),
        (gateway(labels=HELM, managers=["argocd-controller"]), Owner("Argo CD")),
        (gateway(labels={"kustomize.toolkit.fluxcd.io/name": "infra"}), Owner("Flux", "infra")),
        (gateway(labels=HELM | {"helm.toolkit.fluxcd.io/name": "peering"}), Owner("Flux", "peering")),
        (gateway(labels=HELM, managers=["helm-controller"]), Owner("Flux")),
    ],
)
def test_owner_is_found_by_labels_annotations_and_field_managers(tree, owner):
    assert owner_of(tree) == owner


def test_changes_are_shown_with_the_old_and_the_new_value():
    before, after = gateway(labels={"a": "b"}), gateway(address="203.0.113.9", port=31512)
    changes = _changes(_facts(before), _facts(after))
    assert changes == (
        "address 203.0.113.7 -> 203.0.113.9",
        "port of xds-tls 15012 (TLS) -> 31512 (TLS)",
        "label a b -> none",
    )
    assert str(Applied(changes=changes[:1])) == "changed: address 203.0.113.7 -> 203.0.113.9"
    assert str(Applied()) == "unchanged"


def test_fields_that_the_chart_lacks_are_no_change():
    region = {"topology.kubernetes.io/region": "eu"}
    wanted = gateway(labels=region)
    wanted["spec"]["addresses"].append({"type": "IPAddress", "value": "2001:db8::7"})
    assert _needed_changes(gateway(labels={"app.kubernetes.io/managed-by": "Helm"}), wanted) == ()
    assert _needed_changes(gateway(labels={"topology.kubernetes.io/region": "us"}), wanted) == (
        "label topology.kubernetes.io/region us -> eu",
    )
    assert _needed_changes(gateway(address="192.0.2.1"), wanted) == (
        "address 192.0.2.1 -> 203.0.113.7 and 2001:db8::7",
    )
    nodes = gateway(annotations={"peering.solo.io/preferred-data-plane-service-type": "nodeport"})
    nodes["spec"]["listeners"].append({"name": "cross-network", "port": 31008, "protocol": "HBONE"})
    there = gateway(annotations=nodes["metadata"]["annotations"])
    there["spec"]["listeners"].append({"name": "cross-network", "port": 15008, "protocol": "HBONE"})
    assert _needed_changes(there, nodes) == ()
    assert _needed_changes(gateway(annotations={"solo.io/x": "1"}), nodes)[0].startswith("annotation peering")
