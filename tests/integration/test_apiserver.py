"""The API server of the tests is a real one, and its helpers work."""

import pytest

from peerd.model.kube.kinds import KINDS
from tests.support.apiserver import ApiFailure, MissingError, crds, find
from tests.support.builders.kube_objects import kube_object, pod
from tests.support.rigs.drafted import DESTINATION_RULES

POD = pod("web", "web", "10.0.0.1")
SHOP = kube_object("Namespace", "shop")


def test_objects_are_cleaned_up_between_tests(api_server):
    """The fixture calls `reset`. It deletes namespaces, scheduled Pods, and Services with addresses."""
    before = [path for path, _ in api_server.admin.everything()]
    api_server.admin.create(SHOP)
    api_server.admin.create(POD)
    service = kube_object("Service", "web", "shop")
    api_server.admin.create({**service, "spec": {"clusterIP": "10.96.7.7", "ports": [{"port": 80}]}})
    api_server.reset()
    assert [path for path, _ in api_server.admin.everything()] == before


def test_a_crd_can_be_installed_again_at_once_after_its_deletion(api_server):
    """The server deletes a CRD only after its objects. Here they are many, so that takes a while."""
    admin = api_server.admin
    crds.install(admin, [DESTINATION_RULES])
    for number in range(50):
        admin.create(kube_object("DestinationRule", f"web-{number}", "default"))
    admin.delete(DESTINATION_RULES)
    crds.install(admin, [DESTINATION_RULES])
    assert admin.items("networking.istio.io/v1", "DestinationRule") == []


def test_every_kind_that_peerd_reads_is_served(api_server):
    """Kinds from CRDs are served too. Each kind is requested in the first version that KINDS lists for it."""
    for kind in KINDS:
        version = f"{kind.group}/{kind.versions[0]}" if kind.group else kind.versions[0]
        assert isinstance(api_server.admin.items(version, kind.name), list)


def test_an_account_has_no_rights_of_its_own_and_is_recorded(api_server):
    mark = api_server.audit.mark()
    client = api_server.client(api_server.token("default", "nobody"))
    with pytest.raises(ApiFailure) as refusal:
        client.request("GET", "/api/v1/pods")
    client.close()
    assert refusal.value.status == 403
    (seen,) = api_server.audit.requests(since=mark)
    assert (seen.user, seen.verb, seen.resource) == ("system:serviceaccount:default:nobody", "list", "pods")
    assert seen.refused


def assets(directory, binaries):
    directory.mkdir()
    for name, command in (("etcd", binaries.etcd), ("kube-apiserver", binaries.kube_apiserver)):
        script = directory / name
        script.write_text(f'#!/bin/sh\nexec {" ".join(command)} "$@"\n')
        script.chmod(0o755)
    return directory


def test_binaries_of_envtest_are_taken_where_they_are_named(api_binaries, tmp_path, monkeypatch):
    directory = assets(tmp_path / "assets", api_binaries)
    monkeypatch.setenv("KUBEBUILDER_ASSETS", str(directory))
    monkeypatch.setenv("PEERD_CRDS", str(api_binaries.crds))
    binaries = find()
    assert binaries.etcd == (str(directory / "etcd"),)
    assert binaries.kube_apiserver == (str(directory / "kube-apiserver"),)


@pytest.mark.parametrize("missing", ["etcd", "kube-apiserver"])
def test_a_missing_envtest_binary_is_reported(api_binaries, tmp_path, monkeypatch, missing):
    directory = assets(tmp_path / "assets", api_binaries)
    (directory / missing).unlink()
    monkeypatch.setenv("KUBEBUILDER_ASSETS", str(directory))
    with pytest.raises(MissingError, match=f"{directory}/{missing} cannot be run"):
        find()


def test_missing_crds_are_reported(api_binaries, tmp_path, monkeypatch):
    """Envtest does not include the CRDs of Istio or of the Gateway API."""
    monkeypatch.setenv("KUBEBUILDER_ASSETS", str(assets(tmp_path / "assets", api_binaries)))
    monkeypatch.setenv("PEERD_CRDS", str(tmp_path / "none"))
    with pytest.raises(MissingError, match="name a directory with those of Istio"):
        find()
