"""peerd runs with exactly the rights of manifests/base: it uses each of them, and none is missing.

test_with_istiod.py tests manifests/beside. If peerd needs a new right, add the verb to the manifests. Then
extend this file with a step that uses the verb.
"""

import asyncio
import time
from base64 import b64decode, b64encode

from peerd.identity.ca_create import make_cluster_ca
from peerd.identity.pem import read_certificates
from peerd.model.keys import ISSUER
from peerd.model.kube.attached import ATTACHED_KINDS
from peerd.model.kube.kinds import SEGMENT
from peerd.transport.tls import public_key_sha256
from tests.support.apiserver import Request, crds
from tests.support.builders.cas import revocations
from tests.support.builders.kube_objects import GLOBAL, kube_object
from tests.support.oracles import rbac
from tests.support.rigs.gateway_objects import GatewayStory, a_gateway
from tests.support.rigs.kube_cluster import namespace

# An object that is left over after mode addon was switched off.
LEFT_OVER = kube_object(
    "WorkloadEntry",
    "autogen.west.shop.old.0123abcd",
    "istio-system",
    labels={"peerd.io/generated": "true"},
    spec={"network": "west-net", "weight": 1},
)


async def test_every_right_is_used_and_nothing_is_refused(new_api_server, mesh):
    """The test combines the API requests of all scenarios below.

    It shares no server, because late requests and left-over objects of other tests would count too.
    """
    old = new_api_server(flags=["--feature-gates=WatchList=false"])
    east, west = new_api_server(), new_api_server()
    marks = [(server, server.audit.mark()) for server in (old, east, west)]
    await alone(old, mesh)
    await linked(east, west, mesh)
    await mesh.close()

    requests: list[Request] = [
        request for server, mark in marks for request in server.audit.requests(rbac.USER, mark)
    ]
    assert rbac.refused(requests) == []
    assert [str(grant) for grant in rbac.unused(rbac.granted(), requests)] == []


def _definition(kind):
    """Return a CustomResourceDefinition without a schema. peerd watches only the kinds that exist."""
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec = {
        "group": kind.group,
        "scope": "Namespaced",
        "names": {"kind": kind.name, "plural": kind.plural},
        "versions": [{"name": kind.versions[0], "served": True, "storage": True, "schema": schema}],
    }
    approval = {"api-approved.kubernetes.io": "unapproved, only for a test"}
    return kube_object(
        "CustomResourceDefinition", f"{kind.plural}.{kind.group}", annotations=approval, spec=spec
    )


async def alone(api, mesh):
    """Start without a CA, on a server that cannot stream lists. The CRD of Segment is created only later."""
    segments = api.admin.get(kube_object("CustomResourceDefinition", f"{SEGMENT.plural}.{SEGMENT.group}"))
    api.admin.delete(segments)
    await asyncio.to_thread(crds.install, api.admin, map(_definition, ATTACHED_KINDS.values()))
    flags = ("--gateway-image=peerd:test",)
    cluster = await mesh.add("alone", api, issuer=None, flags=flags)
    replica = await cluster.start("alone-0")
    await cluster.client(replica)
    mark = api.audit.mark()
    await asyncio.to_thread(crds.install, api.admin, [segments])

    def followed():
        seen = api.audit.requests(rbac.USER, mark)
        return any((each.verb, each.resource) == ("watch", SEGMENT.plural) for each in seen)

    await cluster.until(followed, 30, "a watch of Segments")
    await gateways(cluster)


async def gateways(cluster):
    story = GatewayStory(cluster)
    scaled = {"horizontalPodAutoscaler": "spec: {maxReplicas: 3}\n"}
    await story.create(a_gateway("istio-eastwest", parameters="edge"), scaled)
    await story.until(lambda: story.object("HorizontalPodAutoscaler", "istio-eastwest"), "an autoscaler")
    story.delete("istio-eastwest")
    await story.until(lambda: not story.objects("istio-eastwest"), "the end of its objects")


async def linked(east_api, west_api, mesh):
    files = {"ca-crl.pem": revocations(mesh.issuer)}
    east, west = await mesh.pair((east_api, west_api), ca_files=files)
    east.link(west)
    west.link(east)
    await asyncio.gather(east.start("east-0"), west.start("west-0"))
    reviews = west.service("reviews", "10.1", 2, labels=GLOBAL)
    await east.until(lambda: entries(east_api), 20, "an entry")
    await east.until(lambda: entries(east_api)[0]["status"]["addresses"], 20, "addresses")
    snapshot = kube_object("ConfigMap", "peerd-imports", "istio-system")
    await east.until(lambda: east_api.admin.get(snapshot), 20, "the snapshot of imports")
    await exported(east, west)
    east_api.admin.apply(LEFT_OVER, manager="peerd")
    west_api.admin.patch(reviews, {"metadata": {"labels": {"solo.io/service-scope": None}}})
    await east.until(lambda: not entries(east_api), 30, "the end of the entry")
    await east.until(lambda: east_api.admin.get(LEFT_OVER) is None, 30, "the end of another mode's entry")
    east_api.admin.create(namespace("later"))
    crl = kube_object("ConfigMap", "istio-ca-crl", "later")
    await east.until(lambda: east_api.admin.get(crl), 20, "the list of revocations in a new namespace")
    await statuses_and_events(east, east.replicas["east-0"])
    await renewed(east, west, mesh.issuer)


async def renewed(east, west, root):
    """West gets a new CA while no peerd runs there, and its next Pod moves east's pin."""
    cacerts = kube_object("Secret", "cacerts", "istio-system")
    (ca,) = read_certificates(b64decode(west.api.admin.get(cacerts)["data"]["ca-cert.pem"]))
    east.api.admin.patch(
        east.gateway(west), {"metadata": {"annotations": {ISSUER.name: public_key_sha256(ca)}}}
    )
    await west.replicas["west-0"].stop()
    files = make_cluster_ca(root, "west", time.time())
    west.api.admin.patch(cacerts, {"data": {name: b64encode(text).decode() for name, text in files.items()}})
    await west.start("west-1")
    west.service("ratings", "10.2", 1, labels=GLOBAL)
    await east.until(lambda: "ratings" in str(entries(east.api)), 30, "an import under the new CA")
    followed = kube_object("ConfigMap", "peerd-issuers", "istio-system")
    await east.until(lambda: (east.api.admin.get(followed) or {})["data"], 20, "the record of the new CA")


async def exported(east, west):
    export, imported = (kube_object(kind, "reviews", "shop") for kind in ("ServiceExport", "ServiceImport"))
    east.api.admin.create(namespace("shop"))
    west.api.admin.create(export)
    for cluster in (east, west):
        await cluster.until_condition(imported, "Ready", status="True")
        tree = cluster.api.admin.get(imported)
        assert tree["spec"]["type"] == "ClusterSetIP"
        assert tree["spec"]["ips"][0].startswith("240.")
        assert tree["spec"]["ports"] == [
            {"name": "http", "port": 80, "protocol": "TCP", "appProtocol": "http"}
        ]
        assert tree["status"]["clusters"] == [{"cluster": "west"}]
    for kind, status in (("Valid", "True"), ("Ready", "True"), ("Conflict", "False")):
        await west.until_condition(export, kind, status=status)
    assert len(west.conditions(export)) == 3
    west.api.admin.delete(export)
    await east.until(lambda: not any(each.api.admin.get(imported) for each in (east, west)), 30, "no import")


async def statuses_and_events(east, replica):
    """A GatewayClass gets conditions, and a restarted replica increases the count of an Event."""
    admin = east.api.admin
    remote = kube_object(
        "GatewayClass", "istio-remote", spec={"controllerName": "istio.io/unmanaged-gateway"}
    )
    admin.create(remote)
    await east.until_condition(remote, "Accepted", status="True")
    spec = {"action": "DENY", "rules": [{"to": [{"operation": {"methods": ["GET"]}}]}]}
    admin.create(kube_object("AuthorizationPolicy", "odd", "later", spec=spec))

    def count():
        events = [each for each in admin.items("v1", "Event", "later") if each["reason"].startswith("Not")]
        return max((each["count"] for each in events), default=0)

    await east.until(lambda: count() == 1, 20, "an Event about a policy")
    await replica.stop()
    await east.start(replica.name)
    await east.until(lambda: count() == 2, 30, "the same Event, counted")


def entries(api):
    """Return all ServiceEntries. In these tests, all of them are generated."""
    return api.admin.items("networking.istio.io/v1", "ServiceEntry")
