"""The commands of the emergency stop select the right objects, with a real kubectl and API server."""

import os
import shutil

import pytest

from peerd.addon.mirror_server.secret import LABELS
from peerd.model.federation import DataPlaneAddress, Member
from peerd.model.identity import SpiffeId
from peerd.publish.generated_manifests import ref_of
from peerd.publish.link_manifests import automatic_link
from tests.support import helm
from tests.support.builders.kube_objects import GLOBAL, SYSTEM, kube_object
from tests.support.oracles.through_istiod import manifests
from tests.support.rigs.addon import BY_RULE, mesh_of, ours, routed
from tests.support.rigs.documented import commands, run_in_bash
from tests.support.rigs.routing import HOST, notes, pods

pytestmark = pytest.mark.skipif(not shutil.which("kubectl"), reason="kubectl is missing")


def generated():
    """Return what peerd writes for a Service with weights and a global name."""
    weighted = ours(BY_RULE | GLOBAL, annotations=notes(weights="east=95,west=5"))
    trees = manifests(mesh_of(weighted, *pods("east"), routed(HOST)).east.generated)
    kinds = {key: ref_of(key).resource for key in trees}
    return [trees[key] | {"apiVersion": kind.api_version, "kind": kind.kind} for key, kind in kinds.items()]


def test_the_stop_deletes_what_leads_to_peers_and_can_be_repeated(api_server, tmp_path):
    admin = api_server.admin
    chart = helm.template("peerd", {"clusterId": "east", "mode": "addon"}, namespace=SYSTEM)
    (peerd,) = (tree for tree in chart if tree["kind"] == "Deployment")
    istiod = peerd | {"metadata": {"name": "istiod", "namespace": SYSTEM, "labels": {"app": "istiod"}}}
    addresses = (DataPlaneAddress("IPAddress", "192.0.2.1", 15008),)
    west = Member("west", "west-net", "cluster.local", SYSTEM, "peerd", "", addresses)
    objects = [
        *(kube_object("Namespace", name) for name in (SYSTEM, "shop")),
        kube_object("Secret", "peerd-mirrors", SYSTEM, labels=LABELS),
        kube_object("Secret", "istio-remote-secret", SYSTEM, labels={"istio/multiCluster": "true"}),
        automatic_link(west, SYSTEM, SpiffeId("cluster.local", SYSTEM, "peerd"), "", ""),
        peerd,
        istiod,
        *generated(),
    ]
    for tree in objects:
        admin.create({key: part for key, part in tree.items() if key != "status"})
    environment = os.environ | {"KUBECONFIG": str(api_server.kubeconfig()), "HOME": str(tmp_path)}

    def follow(heading):
        """No controller runs, so no rollout would end."""
        text = "".join(commands("docs/platform/emergency-stop.md", heading)).replace(" --context east", "")
        done = run_in_bash(text.replace(" status ", " status --watch=false "), tmp_path, environment)
        assert done.returncode == 0, done.stdout
        return admin.get(peerd)["spec"]["replicas"]

    assert follow("Stop") == 0
    assert "restartedAt" in str(admin.get(istiod)["spec"])
    names = {f"{tree['kind']} {tree['metadata']['name']}": admin.get(tree) for tree in objects}
    to_peers = "Secret peerd-mirrors", "Gateway autogen-", "WorkloadEntry autogen."
    assert all(
        any(name.startswith(start) for name in names) for start in (*to_peers, "WorkloadEntry autogenlocal.")
    )
    assert all(name.startswith(to_peers) == (left is None) for name, left in names.items())
    admin.patch(istiod, {"spec": {"template": {"metadata": {"annotations": None}}}})  # one restart a second
    assert follow("Stop") == 0
    assert follow("Go back") == peerd["spec"]["replicas"]
