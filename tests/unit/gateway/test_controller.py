"""The gateway controller handles each namespace separately, so that no namespace delays another."""

import asyncio
from random import Random
from types import SimpleNamespace

import msgspec
import pytest

from peerd.derive.commit import Commit
from peerd.gateway.controller import GatewayController
from peerd.gateway.subset_addresses import REST_SECONDS
from peerd.kube.base import Response
from peerd.kube.client import KubeClient
from peerd.kube.lease import AlwaysAllowed
from peerd.kube.writer import Writer
from peerd.model import balancers
from peerd.model.changes import ObjectChange
from peerd.model.keys import HAS_QUOTA, ISSUERS, REPLICAS_LEFT, SUBSET_RESERVATIONS
from peerd.model.kube.gateway import Gateway
from peerd.model.kube.meta import ObjectKey
from peerd.model.subset_addresses import RemoteGroup
from tests.simulation.loop import SimClock
from tests.support.builders.kube_objects import kube_object
from tests.support.fakes.fake_apiserver import kinds
from tests.support.fakes.fake_apiserver.faults import Faults, refused
from tests.support.fakes.fake_apiserver.storage import Definition
from tests.support.rigs.gateway_objects import INSTALLATION, a_gateway
from tests.support.rigs.virtual import virtual
from tests.support.waiting import background

MORE = (
    Definition("policy", "v1", "poddisruptionbudgets", "PodDisruptionBudget"),
    Definition("autoscaling", "v2", "horizontalpodautoscalers", "HorizontalPodAutoscaler"),
)
HOME = msgspec.structs.replace(INSTALLATION, namespaces=("edge", "other"), trusted_namespaces=("trusted",))


class NoRole(Faults):
    """An API server that answers 403 for the namespaces in `without`, and 422 for writes of one kind."""

    def __init__(self):
        self.without = set()
        self.invalid = ""

    async def before(self, method, path):
        if self.invalid and method == "PATCH" and f"/{self.invalid}/" in path:
            status = {"kind": "Status", "code": 422, "reason": "Invalid", "message": "spec.x: Invalid value"}
            return Response(422, msgspec.json.encode(status))
        for namespace in self.without:
            if f"/namespaces/{namespace}/" in path:
                return Response(403, refused("list", "services", "", namespace))
        return None


class Rig:
    def __init__(self):
        self.server = kinds.cluster()
        for each in MORE:
            self.server.define(each)
        self.faults = NoRole()
        objects = KubeClient(self.server.transport(self.faults))
        self.writer = Writer(objects, clock=SimClock(asyncio.get_running_loop()), source=Random(1))
        self.changed = []
        self.controller = GatewayController(objects, self.writer, AlwaysAllowed(), HOME, self.changed.append)

    def running(self):
        self.controller.settle()
        return background(self.controller.run(), self.writer.run())

    def gateway(self, namespace, name="eastwest", *, there=True, created="", account="", parameters=""):
        tree = a_gateway(name, parameters=parameters)
        tree["metadata"] |= {"namespace": namespace, "creationTimestamp": created}
        if account:
            tree["metadata"]["annotations"] = {"gateway.istio.io/service-account": account}
        obj = msgspec.convert(tree, Gateway) if there else None
        self.controller.apply([ObjectChange("Gateway", ObjectKey(namespace, name), obj)])

    def parameters(self, namespace, data):
        """Write the ConfigMap `edge`, or delete it if *data* is None."""
        if data is None:
            self.server.delete("ConfigMap", namespace, "edge")
        else:
            self.server.put(kube_object("ConfigMap", "edge", namespace, data=data))

    def again(self, **options):
        """Start a new process, which has no state from the previous one."""
        objects = KubeClient(self.server.transport(self.faults))
        self.writer = Writer(objects, clock=SimClock(asyncio.get_running_loop()), source=Random(2))
        self.controller = GatewayController(
            objects, self.writer, AlwaysAllowed(), HOME, self.changed.append, **options
        )

    def problem(self, namespace, name="eastwest"):
        facts = self.controller.facts(ObjectKey(namespace, name))
        return facts.problem

    def runs(self):
        return {namespace for namespace, _ in self.server.objects("Deployment")}


@virtual
async def test_a_namespace_without_a_role_holds_up_no_other():
    rig = Rig()
    rig.faults.without = {"istio-system", "edge"}
    for each in ("istio-system", "edge", "other"):
        rig.gateway(each)
    async with rig.running():
        await asyncio.sleep(20)
        assert rig.runs() == {"other"}
        rig.gateway("other", there=False)
        await asyncio.sleep(20)
        assert rig.runs() == set()
        rig.faults.without = {"edge"}
        await asyncio.sleep(20)
        assert rig.runs() == {"istio-system"}
        rig.gateway("edge", there=False)  # this process does not know the objects of an earlier one
        rig.faults.without = {"istio-system"}
        await asyncio.sleep(20)
        assert rig.runs() == {"istio-system"}


def is_private(rig):
    annotations = rig.server.objects("Service")["edge", "eastwest"]["metadata"].get("annotations", {})
    found = {balancers.INTERNAL.items() <= annotations.items(), bool(balancers.internal_marks(annotations))}
    assert len(found) == 1, annotations
    return found.pop()


@pytest.mark.parametrize(
    ("service", "private"),
    [
        ("{}", True),
        ("spec: {loadBalancerSourceRanges: [10.0.0.0/8], loadBalancerIP: 10.0.0.8}", True),
        ("metadata: {annotations: {networking.gke.io/load-balancer-type: Internal}}", True),
        (f"metadata: {{annotations: {{{balancers.AWS_SCHEME}: internet-facing}}}}", False),
        (
            "metadata: {annotations: {service.beta.kubernetes.io/azure-load-balancer-internal: 'false'}}",
            False,
        ),
        ("metadata: {annotations: {cloud.google.com/l4-rbs: enabled}}", False),
        ("spec: {loadBalancerClass: networking.gke.io/l4-regional-external}", False),
        ("spec: {loadBalancerIP: 34.0.0.8}", False),
        ("spec: {type: NodePort}", False),
    ],
)
@virtual
async def test_a_new_load_balancer_is_private_unless_its_parameters_ask(service, private):
    rig = Rig()
    rig.parameters("edge", {"service": service})
    for _ in ("first process", "second process"):
        rig.again()
        rig.gateway("edge", parameters="edge")
        async with rig.running():
            await asyncio.sleep(20)
        assert is_private(rig) == private


@pytest.mark.parametrize(("former_type", "private"), [("LoadBalancer", False), ("NodePort", True)])
@virtual
async def test_a_load_balancer_of_an_earlier_release_stays_as_it_is(former_type, private, monkeypatch):
    rig = Rig()
    rig.parameters("edge", {"service": f"spec: {{type: {former_type}}}"})
    rig.gateway("edge", parameters="edge")
    with monkeypatch.context() as earlier:
        earlier.setattr("peerd.gateway.controller.is_private_by_default", lambda *_: False)
        async with rig.running():
            await asyncio.sleep(20)
    rig.again()
    rig.parameters("edge", {})
    rig.gateway("edge", parameters="edge")
    async with rig.running():
        await asyncio.sleep(20)
        assert is_private(rig) == private
        rig.server.delete("Service", "edge", "eastwest")
        await asyncio.sleep(60)
        assert is_private(rig) == private


@virtual
async def test_a_service_that_is_refused_at_first_is_still_private():
    rig = Rig()
    rig.faults.invalid = "services"
    rig.gateway("edge")
    async with rig.running():
        await asyncio.sleep(20)
        rig.faults.invalid = ""
        await asyncio.sleep(120)
    assert is_private(rig)


@pytest.mark.parametrize(
    ("namespace", "ours", "has_quota", "named", "expected"),
    [
        ("edge", "system-cluster-critical", False, "{}", "system-cluster-critical"),
        ("edge", "system-cluster-critical", False, "{priorityClassName: own}", "own"),
        ("edge", "", False, "{}", None),
        ("trusted", "system-cluster-critical", False, "{}", None),
        ("trusted", "system-cluster-critical", True, "{}", "system-cluster-critical"),
        ("trusted", "mesh", False, "{}", "mesh"),
    ],
)
@virtual
async def test_gateways_have_peerds_priority_where_gke_admits_it(namespace, ours, has_quota, named, expected):
    rig = Rig()
    rig.again(priority_class=ours)
    rig.parameters(namespace, {"deployment": f"spec: {{template: {{spec: {named}}}}}"})
    tree = a_gateway("eastwest", parameters="edge")
    tree["metadata"] |= {"namespace": namespace, "annotations": {HAS_QUOTA: "true"} if has_quota else {}}
    gateway = msgspec.convert(tree, Gateway)
    rig.controller.apply([ObjectChange("Gateway", gateway.key, gateway)])
    async with rig.running():
        await asyncio.sleep(20)
    pod = rig.server.objects("Deployment")[namespace, "eastwest"]["spec"]["template"]["spec"]
    assert pod.get("priorityClassName") == expected


@virtual
async def test_a_preemption_policy_needs_its_class():
    rig = Rig()
    rig.gateway("edge", parameters="edge")
    async with rig.running():
        for more, runs in (("", set()), (", priorityClassName: own", {"edge"})):
            rig.parameters(
                "edge", {"deployment": f"spec: {{template: {{spec: {{preemptionPolicy: Never{more}}}}}}}"}
            )
            await asyncio.sleep(20)
            assert (rig.runs(), "preemptionPolicy" in rig.problem("edge")) == (runs, not runs)


@virtual
async def test_gateways_follow_the_trust_domain_of_the_mesh():
    rig = Rig()
    rig.gateway("edge")
    async with rig.running():
        for domain in ("acme.example", "other.example"):
            rig.controller.committed(Commit(1, info=SimpleNamespace(trust_domain=domain)))
            await asyncio.sleep(20)
            spec = rig.server.objects("Deployment")["edge", "eastwest"]["spec"]["template"]["spec"]
            given = {text for each in spec["containers"] for text in each.get("args", ())}
            assert f"--trust-domain={domain}" in given


@virtual
async def test_a_gateway_that_is_created_again_at_once_keeps_its_deployment():
    rig = Rig()
    rig.gateway("edge")
    async with rig.running():
        await asyncio.sleep(20)
        (before,) = rig.server.objects("Deployment").values()
        for _ in range(5):
            rig.gateway("edge", there=False)
            rig.gateway("edge")
        await asyncio.sleep(20)
        (after,) = rig.server.objects("Deployment").values()
        assert after["metadata"]["uid"] == before["metadata"]["uid"]


@virtual
async def test_a_gateway_in_another_namespace_has_a_problem_in_its_status():
    rig = Rig()
    key = ObjectKey("shop", "eastwest")
    async with rig.running():
        rig.gateway("shop")
        await asyncio.sleep(10)
        facts = rig.controller.facts(key)
        assert "--gateway-namespaces" in facts.problem
        assert rig.runs() == set()
        rig.gateway("shop", there=False)
        await asyncio.sleep(10)
        assert rig.controller.facts(key) is None


@virtual
async def test_a_gateway_in_a_trusted_namespace_runs_once_peerd_has_a_role_there():
    rig = Rig()
    rig.faults.without = {"trusted"}
    async with rig.running():
        rig.gateway("trusted")
        await asyncio.sleep(10)
        assert "peerd multicluster expose --namespace trusted" in rig.problem("trusted")
        rig.faults.without = set()
        await asyncio.sleep(10)
        assert (rig.problem("trusted"), rig.runs()) == ("", {"trusted"})
        rig.gateway("trusted", there=False)
        await asyncio.sleep(10)
        assert rig.runs() == set()


@virtual
async def test_invalid_parameters_after_a_restart_remove_nothing():
    rig = Rig()
    rig.parameters("edge", {"deployment": "spec: {replicas: 3}"})
    rig.gateway("edge", parameters="edge")
    async with rig.running():
        await asyncio.sleep(20)
    before = rig.server.objects("Deployment")
    assert rig.runs() == {"edge"}
    for broken in ({"deployment": "spec: ["}, {"deploment": "{}"}, None):
        rig.parameters("edge", broken)
        rig.again()
        rig.gateway("edge", parameters="edge")
        async with rig.running():
            await asyncio.sleep(20)
        assert "the Gateway cannot be run" in rig.problem("edge")
        assert rig.server.objects("Deployment") == before
        assert rig.server.objects("Service")
    rig.again()
    async with rig.running():
        await asyncio.sleep(20)
    assert rig.runs() == set()


@virtual
async def test_two_gateways_cannot_share_an_account():
    rig = Rig()
    rig.gateway("edge", "young", created="2026-02-01T00:00:00Z", account="edge")
    rig.gateway("edge", "old", created="2026-01-01T00:00:00Z", account="edge")
    async with rig.running():
        await asyncio.sleep(20)
        assert rig.problem("edge", "old") == ""
        assert "account edge also belongs to Gateway old" in rig.problem("edge", "young")
        assert {name for _, name in rig.server.objects("Deployment")} == {"old"}
        rig.gateway("edge", "old", there=False)
        await asyncio.sleep(20)
        assert rig.problem("edge", "young") == ""
        assert {name for _, name in rig.server.objects("Deployment")} == {"young"}
        assert {name for _, name in rig.server.objects("ServiceAccount")} == {"edge"}


@virtual
async def test_a_refusal_of_the_api_server_is_reported_on_the_gateway():
    rig = Rig()
    rig.faults.invalid = "deployments"
    rig.gateway("edge")
    async with rig.running():
        await asyncio.sleep(20)
        assert rig.problem("edge").startswith("Deployment/edge/eastwest could not be written: ")
        assert "spec.x: Invalid value" in rig.problem("edge")
        rig.faults.invalid = ""
        await asyncio.sleep(120)
        assert rig.problem("edge") == ""


@virtual
async def test_a_name_that_another_object_uses_is_reported_on_the_gateway():
    rig = Rig()
    spec = {"type": "ClusterIP", "clusterIPs": ["10.96.0.9"]}
    rig.server.put(kube_object("Service", "eastwest", "edge", spec=spec))
    rig.gateway("edge")
    async with rig.running():
        await asyncio.sleep(20)
        assert "Service/edge/eastwest could not be written: an object of this name" in rig.problem("edge")
        facts = rig.controller.facts(ObjectKey("edge", "eastwest"))
        assert facts.addresses == ()


@virtual
async def test_deleted_objects_of_a_gateway_are_created_again():
    rig = Rig()
    rig.gateway("edge")
    async with rig.running():
        await asyncio.sleep(60)
        for kind in ("Deployment", "Service", "ServiceAccount"):
            rig.server.delete(kind, "edge", "eastwest")
        await asyncio.sleep(20)
        assert rig.runs() == {"edge"}
        assert rig.server.objects("Service")
        assert rig.server.objects("ServiceAccount")


@virtual
async def test_turning_an_autoscaler_on_or_off_never_shrinks_a_gateway():
    rig = Rig()
    rig.parameters("edge", {"deployment": "spec: {replicas: 3}"})
    rig.gateway("edge", parameters="edge")
    counts = []

    def replicas():
        (tree,) = rig.server.objects("Deployment").values()
        return int(tree["spec"]["replicas"])

    async def look(seconds):
        for _ in range(seconds):
            await asyncio.sleep(1)
            counts.append(replicas())

    async with rig.running():
        await asyncio.sleep(20)
        assert replicas() == 3
        rig.parameters("edge", {"horizontalPodAutoscaler": "spec: {maxReplicas: 9}"})
        await look(30)
        (tree,) = rig.server.objects("Deployment").values()
        spec = {**tree["spec"], "replicas": 7}
        rig.server.put({**tree, "apiVersion": "apps/v1", "kind": "Deployment", "spec": spec}, manager="hpa")
        await look(30)
        assert counts == sorted(counts)
        rig.parameters("edge", None)
        await asyncio.sleep(20)
        assert replicas() == 7  # a missing ConfigMap changes nothing
        rig.parameters("edge", {})
        await look(30)
        assert not rig.server.objects("HorizontalPodAutoscaler")
    rig.again()
    rig.gateway("edge", parameters="edge")
    async with rig.running():
        await look(30)
        assert counts == sorted(counts)
        assert counts[-1] == 7
        rig.parameters("edge", {"deployment": "spec: {replicas: 2}"})
        await asyncio.sleep(20)
        assert replicas() == 2
        rig.parameters("edge", {})
        await asyncio.sleep(20)
        assert replicas() == 2


@virtual
async def test_odd_parameters_hold_up_no_other_gateway():
    huge = f"metadata: {{annotations: {{{REPLICAS_LEFT}: '{'9' * 5000}'}}}}"
    for text in ("spec:\n- replicas: 3\n", huge):
        rig = Rig()
        rig.parameters("edge", {"deployment": text})
        rig.gateway("edge", parameters="edge")
        async with rig.running():
            await asyncio.sleep(20)
            rig.gateway("other")
            await asyncio.sleep(20)
            assert "other" in rig.runs()


@virtual
async def test_the_service_keeps_an_old_key_of_our_ca_for_a_day_although_peerd_restarts():
    old, new = "a" * 64, "b" * 64
    rig = Rig()
    for issuer, hours, expected in (
        (old, 0, {old}),
        (new, 100, {old, new}),
        ("", 124, {old, new}),
        (new, 126, {new}),
    ):
        rig.again(now=lambda hours=hours: 3600 * hours)
        rig.gateway("edge")
        rig.controller.committed(Commit(1, issuer=(("", issuer),)))
        async with rig.running():
            await asyncio.sleep(20)
        text = rig.server.objects("Service")["edge", "eastwest"]["metadata"]["annotations"][ISSUERS.name]
        assert set(ISSUERS.parse(text)) == expected


@virtual
async def test_the_service_of_the_hop_follows_its_ports_and_goes_with_them():
    rig = Rig()
    rig.gateway("edge")
    async with rig.running():
        for ports in ((15008, 20001), (15008,), None):
            rig.controller.committed(Commit(1, hop_services=(("edge/eastwest", ports),)))
            await asyncio.sleep(20)
            service = rig.server.objects("Service").get(("edge", "eastwest-hop"))
            assert ports == (service and tuple(port["port"] for port in service["spec"]["ports"]))


@virtual
async def test_addresses_for_subsets_outlast_a_restart_replace_no_pod_and_go_after_their_rest():
    rig, loop = Rig(), asyncio.get_running_loop()

    async def reserved(*selectors, later=0):
        rig.again(now=lambda: 1000 + later + loop.time())
        rig.gateway("istio-system")
        groups = tuple((RemoteGroup("a/b", "west", to), "istio-system/eastwest") for to in selectors)
        rig.controller.committed(Commit(1, subset_groups=groups))
        async with rig.running():
            await asyncio.sleep(20)
        services = (
            tree for (_, name), tree in sorted(rig.server.objects("Service").items()) if "subset" in name
        )
        return [tree["metadata"]["annotations"][SUBSET_RESERVATIONS] for tree in services]

    assert await reserved() == []
    deployments = dict(rig.server.objects("Deployment"))
    assert await reserved("v=2") == ['{"a/b":["west","v=2",0]}', "{}", "{}"]
    assert (await reserved("v=1", "v=2"))[:2] == ['{"a/b":["west","v=2",0]}', '{"a/b":["west","v=1",0]}']
    assert rig.server.objects("Deployment") == deployments
    assert len(await reserved()) == 4
    assert await reserved(later=REST_SECONDS) == []
