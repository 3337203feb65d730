"""Checks of the mesh's programs and their settings. The input has the form that an API server returns."""

import pytest

from peerd.model.diagnostic import Level
from peerd.model.resource import AUTHORIZATION
from peerd.observe.debug import syncz
from peerd.operate.check import components
from peerd.operate.check.facts import UnknownError
from peerd.xds.connections import TypeView
from tests.support.builders.checked_facts import (
    HOURS_AGO,
    SECONDS_AGO,
    cluster,
    condition,
    from_helm,
    mesh,
    metadata,
    one,
    pod,
    problems,
    replica,
)
from tests.support.builders.page_facts import snapshot, stream
from tests.support.reported import Reported
from tests.support.wording import says


def lines(check, here):
    return list(check(here, mesh(here)))


def test_a_healthy_cluster_has_no_problem():
    here = cluster("east")
    assert problems(lines(components.dns, here) + lines(components.pods, here)) == []
    titles = [line.part for line in lines(components.pods, here)]
    assert titles == ["(peerd)", "(ztunnel)", "(eastwest gateway istio-system/istio-eastwest)"]


@pytest.mark.parametrize("data", [{"AMBIENT_DNS_CAPTURE": "false"}, {}])
@pytest.mark.provokes("DnsCaptureOff")
def test_dns_capture_must_be_on(data):
    maps = ({"metadata": metadata("istio-cni-config", "kube-system", **from_helm("cni")), "data": data},)
    line, problem = one(lines(components.dns, cluster("east", istio_cni_configuration=maps)))
    assert line.level is Level.ERROR
    assert problem.object == "ConfigMap/kube-system/istio-cni-config"
    assert "--namespace kube-system --reuse-values --set ambient.dnsCapture=true" in problem.fix


def test_dns_capture_may_be_off_without_global_names():
    east = cluster("east", istio_cni_configuration=({"metadata": metadata("istio-cni-config"), "data": {}},))
    east.replicas[0].pages["overview"]["globalNames"] = False
    assert all(line.level < Level.WARNING for line in lines(components.dns, east))


def test_dns_capture_is_unknown_without_istios_cni():
    with pytest.raises(UnknownError, match="istio-cni-config"):
        lines(components.dns, cluster("east", istio_cni_configuration=()))


@pytest.mark.provokes("PodNotReady")
def test_an_unready_pod_is_an_error_with_its_reason_and_age():
    statuses = [{"name": "main", "state": {"waiting": {"reason": "CrashLoopBackOff", "message": "back-off"}}}]
    pods = (pod("ztunnel-a"), pod("ztunnel-b", ready=False, containerStatuses=statuses))
    line, problem = one(lines(components.pods, cluster("east", ztunnel_pods=pods)))
    assert (line.part, problem.severity) == ("(ztunnel)", Level.ERROR)
    assert (problem.object, problem.since) == ("Pod/istio-system/ztunnel-b", HOURS_AGO)
    assert "CrashLoopBackOff" in problem.reason
    assert problem.fix == "kubectl --context east describe pod ztunnel-b --namespace istio-system"


@pytest.mark.provokes("PodStarting")
def test_a_new_pod_may_be_unready_while_others_serve():
    new = pod("peerd-1", ready=False, startTime=SECONDS_AGO)
    _, problem = one(lines(components.pods, cluster("east", peerd_pods=(pod("peerd-0"), new))))
    assert problem.severity is Level.WARNING
    _, problem = one(lines(components.pods, cluster("east", peerd_pods=(new,))))
    assert problem.severity is Level.ERROR


@pytest.mark.provokes("PodRestarted")
def test_a_restart_within_the_hour_is_a_warning():
    def restarted(at):
        ended = {"finishedAt": at, "reason": "OOMKilled", "exitCode": 137}
        return pod(
            "peerd-0", containerStatuses=[{"name": "main", "ready": True, "lastState": {"terminated": ended}}]
        )

    _, problem = one(lines(components.pods, cluster("east", peerd_pods=(restarted(SECONDS_AGO),))))
    assert (problem.severity, "OOMKilled" in problem.reason) == (Level.WARNING, True)
    assert problems(lines(components.pods, cluster("east", peerd_pods=(restarted(HOURS_AGO),)))) == []


@pytest.mark.parametrize(("labels", "errors"), [({}, 0), ({"istio.io/dataplane-mode": "ambient"}, 1)])
def test_next_to_an_istiod_only_a_namespace_in_ambient_needs_a_ztunnel(labels, errors):
    namespaces = ({"metadata": {"name": "shop", "labels": labels}},)
    here = cluster("east", ztunnel_pods=(), daemon_sets=(), namespaces=namespaces, istiod_deployments=({},))
    assert len(problems(lines(components.pods, here))) == errors


@pytest.mark.provokes("NoPods", "NodesWithoutPod")
def test_a_program_without_pods_and_a_node_without_a_pod_are_errors():
    line, problem = one(lines(components.pods, cluster("east", ztunnel_pods=())))
    assert (line.part, problem) == ("(ztunnel)", Reported("NoPods", "chart ztunnel"))
    daemons = (
        {
            "metadata": metadata("ztunnel"),
            "spec": {"template": {"metadata": {"labels": {"app": "ztunnel"}}}},
            "status": {"desiredNumberScheduled": 3, "currentNumberScheduled": 2},
        },
    )
    _, problem = one(lines(components.pods, cluster("east", daemon_sets=daemons)))
    assert problem == Reported("NodesWithoutPod", "1 ", "ztunnel")
    assert problem.object == "DaemonSet/istio-system/ztunnel"


def test_a_gateway_that_runs_elsewhere_has_no_pods():
    here = cluster("east", gateway_pods=())
    assert one(lines(components.pods, here))[1].severity is Level.ERROR
    here.objects["gateways"][0]["spec"]["addresses"] = [{"value": "203.0.113.9"}]
    assert problems(lines(components.pods, here)) == []


def test_an_unschedulable_pod_is_reported_with_the_reason():
    unscheduled = condition("PodScheduled", "False", "0/3 nodes are available")
    tree = pod("peerd-0", ready=False, conditions=[unscheduled])
    _, problem = one(lines(components.pods, cluster("east", peerd_pods=(tree,))))
    assert problem == Reported("PodNotReady", "peerd-0")
    assert says(problem.reason, "check.unscheduled", unscheduled["message"])


@pytest.mark.parametrize(
    ("tag", "level"), [("1.31.2", Level.OK), ("1.30.1-distroless", Level.WARNING), ("main", Level.OK)]
)
@pytest.mark.provokes("VersionsFarApart")
def test_istios_programs_are_at_most_one_minor_version_apart(tag, level):
    new, old = pod("ztunnel-a"), pod("istio-cni-a")
    new["spec"]["containers"][0]["image"] = "registry:5000/istio/ztunnel:1.32.0@sha256:0"
    old["spec"]["containers"][0]["image"] = f"docker.io/istio/install-cni:{tag}"
    line, _ = lines(components.versions, cluster("east", ztunnel_pods=(new,), istio_cni_pods=(old,)))
    assert line.level is level
    assert f"peerd 0.13.0, ztunnel 1.32.0, istio-cni {tag}" in line.text


def test_the_features_that_connected_ztunnels_lack_are_named():
    def row(proxy, version, type_url=AUTHORIZATION):
        return syncz(snapshot(streams=(stream(proxy, TypeView(type_url), version=version),)))[0]

    rows = [
        row("a", "1.30.3"),
        row("b", "1.30.3"),
        row("c", "1.31.0"),
        row("vm", ""),
        row("west", "0.2.0", "FSDS"),
    ]
    _, line = lines(components.versions, cluster("east", replicas=(replica("east", syncz=rows),)))
    assert line.level is Level.INFO
    unknown, old = (each.message for each in line.findings)
    assert says(unknown, "check.ztunnel-may-lack", "visibility, canonical, dry_run, service_accounts", "vm")
    assert says(old, "check.ztunnel-lacks", "1.30.3", "visibility, weighted_waypoints", "a", 1)
