"""Checks of istiod's flags, the lease holder, peerd's rights, and leftovers."""

import msgspec
import pytest

from peerd.derive.istiod_flags import installed_flags
from peerd.model.diagnostic import Level
from peerd.model.mirror_secret import MirrorsView, MirrorView
from peerd.operate.check import control_planes
from tests.support.builders.checked_facts import (
    cluster,
    mesh,
    metadata,
    one,
    overview,
    problems,
    replica,
)
from tests.support.reported import Reported

REFUSED = {
    "code": "PermissionMissing",
    "object": "Namespace/istio-system",
    "field": "rules (update leases.coordination.k8s.io)",
    "message": "the API server does not allow peerd to update leases.coordination.k8s.io",
    "fix": "grant it to ServiceAccount peerd",
}


def lines(check, here):
    return list(check(here, mesh(here)))


def istiod(**flags):
    env = [{"name": name, "value": value} for name, value in flags.items()]
    spec = {"containers": [{"name": "discovery", "env": env}]}
    return {
        "metadata": metadata("istiod", labels={"app": "istiod"}, generation=1),
        "spec": {"template": {"spec": spec}},
        "status": {"observedGeneration": 1, "replicas": 1, "updatedReplicas": 1, "collisionCount": None},
    }


def joined(*deployments, arguments=()):
    own = {
        "metadata": metadata("peerd"),
        "spec": {"template": {"spec": {"containers": [{"args": list(arguments)}]}}},
    }
    return cluster(
        "east",
        replicas=(replica("east", overview=overview("east", mode="addon")),),
        istiod_deployments=deployments,
        peerd_deployments=(own,),
    )


def test_no_flags_matter_without_an_istiod():
    assert problems(lines(control_planes.env, cluster("east"))) == []


@pytest.mark.parametrize(
    ("flags", "command"),
    [
        ({}, "AMBIENT_ENABLE_MULTI_NETWORK=true AMBIENT_ENABLE_MULTI_NETWORK_INGRESS=true"),
        (
            installed_flags() | {"AMBIENT_ENABLE_MULTI_NETWORK_WAYPOINT": "false"},
            "AMBIENT_ENABLE_MULTI_NETWORK_WAYPOINT=true",
        ),
    ],
)
def test_a_wrong_flag_of_istiod_is_named_with_the_right_value(flags, command):
    _, problem = one(lines(control_planes.env, joined(istiod(**flags))))
    assert (problem.severity, problem.object) == (Level.ERROR, "Deployment/istio-system/istiod")
    assert f"set env deployment/istiod {command} --namespace istio-system" in problem.fix


def test_right_flags_and_the_operators_own_setting_are_fine():
    right = istiod(**installed_flags())
    assert problems(lines(control_planes.env, joined(right))) == []
    assert problems(lines(control_planes.env, joined(arguments=["--istiod-flags=right"]))) == []


@pytest.mark.provokes("NoWriter")
def test_one_replica_must_write():
    idle = overview("east", writer={"holder": "", "here": False, "pending": 3})
    here = cluster("east", replicas=(replica("east", overview=idle, diagnostics=[REFUSED]),))
    _, problem = one(lines(control_planes.writer, here))
    assert (problem.severity, problem.fix) == (Level.ERROR, "grant it to ServiceAccount peerd")
    assert "leases" in problem.reason
    second = replica("east", name="peerd-1")
    assert problems(lines(control_planes.writer, cluster("east", replicas=(*here.replicas, second)))) == []


@pytest.mark.provokes("WriterChanges")
def test_a_change_of_the_writer_is_no_error():
    idle = overview("east", writer={"holder": "peerd-9_1", "here": False, "pending": 0})
    lease = {"metadata": metadata("peerd"), "spec": {"renewTime": "2025-12-22T10:39:50.000000Z"}}
    here = cluster("east", replicas=(replica("east", overview=idle),), leases=(lease,))
    assert one(lines(control_planes.writer, here))[1].severity is Level.WARNING
    lease["spec"]["renewTime"] = "2025-12-22T09:00:00.000000Z"
    assert one(lines(control_planes.writer, here))[1].severity is Level.ERROR


@pytest.mark.provokes("RemoteSecretLeft", "EntriesOfFormerLinks")
def test_leftovers_are_warnings_with_the_command_that_deletes_them():
    writer = {"holder": "a", "here": True, "pending": 0, "leftoverSecrets": ["istio-remote-secret-west"]}
    here = cluster("east", replicas=(replica("east", overview=overview("east", writer=writer)),))
    _, problem = one(lines(control_planes.stale, here))
    assert (problem.severity, problem.object) == (
        Level.WARNING,
        "Secret/istio-system/istio-remote-secret-west",
    )
    assert (
        problem.fix
        == "kubectl --context east delete secret istio-remote-secret-west --namespace istio-system"
    )
    entry = {"metadata": metadata("autogen.x", annotations={"peering.peerd.io/gateway": "istio-system/west"})}
    assert (
        problems(lines(control_planes.stale, cluster("east", "west", generated_workload_entries=(entry,))))
        == []
    )
    _, problem = one(lines(control_planes.stale, cluster("east", generated_workload_entries=(entry,))))
    assert problem == Reported("EntriesOfFormerLinks", "1 ")
    assert "istio-system/west" in problem.reason


def test_in_addon_an_idle_istiod_without_flags_is_a_warning_also_during_a_rollout():
    right = istiod(AMBIENT_ENABLE_MULTI_NETWORK="true", AMBIENT_ENABLE_MULTI_NETWORK_INGRESS="true")
    right["status"]["replicas"] = 2
    assert problems(lines(control_planes.env, joined(right))) == []
    idle = istiod()
    idle["metadata"]["name"] = "canary"
    (finding,) = lines(control_planes.env, joined(right, idle))[0].findings
    assert (finding.severity, finding.object) == (Level.WARNING, "Deployment/istio-system/canary")


def test_a_mirror_that_no_istiod_reads_is_reported_on_its_link():
    read = MirrorView("north", ("istio-system/north",), {"north": 1}, taken=True)
    unread = MirrorView("west", ("istio-system/west",), {"west": 0})
    page = msgspec.to_builtins(MirrorsView("peerd-mirrors", istiods=1, mirrors=(read, unread)))
    here = cluster("east", replicas=(replica("east", mirrors=None), replica("east", mirrors=page)))
    (finding,) = lines(control_planes.mirrors, here)[0].findings
    assert (finding.code, finding.object) == ("MirrorNotRead", "Gateway/istio-system/west")


@pytest.mark.provokes("MirrorSecretLeft")
@pytest.mark.parametrize(
    ("kept", "left"), [("peerd-mirrors-b", ["peerd-mirrors"]), ("", ["peerd-mirrors", "peerd-mirrors-b"])]
)
def test_a_mirrors_secret_of_a_former_revision_or_mode_is_reported(kept, left):
    here = cluster("east", replicas=(replica("east", mirrors={"secret": kept}),))
    read = tuple(f"istio-system/{name}" for name in ("peerd-mirrors", "peerd-mirrors-b", "remote"))
    (line,) = lines(control_planes.mirrors, msgspec.structs.replace(here, remote_secrets=read))
    assert [finding.object for finding in line.findings] == [f"Secret/istio-system/{name}" for name in left]


@pytest.mark.parametrize(("tag", "is_affected"), [("1.30.3", True), ("latest", True), ("1.31.0", False)])
def test_the_faults_of_istiods_release_are_listed(tag, is_affected):
    tree = istiod(AMBIENT_ENABLE_MULTI_NETWORK="true", AMBIENT_ENABLE_MULTI_NETWORK_INGRESS="true")
    tree["spec"]["template"]["spec"]["containers"][0]["image"] = f"pilot:{tag}"
    (finding,) = lines(control_planes.env, joined(tree))[0].findings
    assert ("ingress-use-waypoint" in " ".join(finding.details)) is is_affected
