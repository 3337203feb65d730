"""Derives a mesh with peerd, and tells where the calls of east go, by the models of istiod and ztunnel."""

from collections import Counter
from contextlib import suppress
from fractions import Fraction
from itertools import takewhile
from types import SimpleNamespace

from peerd.api.peering.v1 import peering_pb2
from peerd.model.address import Locality
from peerd.model.changes import IstiodChange, ProbeChange, TrustChange
from peerd.model.federation import Trust
from peerd.model.gateway_config import PAST_WAYPOINT
from peerd.model.kube.meta import ObjectKey
from peerd.model.mode import RunMode
from peerd.model.routing import Probed, ProbedAddress
from peerd.peering.core.resources import decode_federated_service, service_payload
from tests.promises.samples import NINTH, RELEASES
from tests.support.builders.audiences import key_of
from tests.support.builders.drafts import EAST, running_gateway
from tests.support.builders.kube_objects import SYSTEM
from tests.support.builders.link_kinds import (
    OWNERS_CA,
    PIN,
    exports_for,
    link_name,
    links_of_kind,
    pods_for,
    with_importers,
)
from tests.support.oracles.beside import SAFE, objects
from tests.support.oracles.istiod_model.envoys import Envoys
from tests.support.oracles.ztunnel_choice import Client, RefusedError, Ztunnel
from tests.support.rigs.addon import for_ztunnels, mirrors, of_users, routed
from tests.support.rigs.clusters import Cluster, eastwest_gateway, gone, put
from tests.support.rigs.hop import HOP_IPS, choices, hop_of_addon

HOSTS = "app.shop.svc.cluster.local", "app.shop.mesh.internal", "app.shop.svc.clusterset.local"
ORDINARY, GLOBAL_NAME, ALIAS = HOSTS
_PLACE = Locality(EAST.region, "a")
_UP_TO_0_8_0 = takewhile(lambda commit: commit != NINTH.name, RELEASES)
_RELEASED = {field for commit in _UP_TO_0_8_0 for field in RELEASES[commit].get("peering_fields", ())}


def _keep_released_fields(message):
    for field, value in message.ListFields():
        if f"{message.DESCRIPTOR.name}.{field.name}" not in _RELEASED:
            message.ClearField(field.name)
        elif field.message_type and field.message_type.file is message.DESCRIPTOR.file:
            for part in [value] if hasattr(value, "ListFields") else value:
                _keep_released_fields(part)


def _as_received(cluster, peer, *, is_older):
    """Return what *peer* gets of *cluster*. Release 0.8.0 neither sends nor reads newer fields."""
    exports = {}
    for name, export in exports_for(peer, cluster).items():
        message = peering_pb2.FederatedService.FromString(service_payload(export))
        if is_older:
            _keep_released_fields(message)
        exports[name] = decode_federated_service(message.SerializeToString())
    return SimpleNamespace(info=cluster.info, exports=exports, segment_flat_exports=pods_for(peer, cluster))


def _issuer(mesh, site):
    return key_of(EAST.name if mesh.links.get(site) == OWNERS_CA else site.name)


def _installation(mesh, site):
    """Return the objects of a cluster's operator."""
    base = site.base()
    if site in mesh.with_importers:
        base = with_importers(base, *(each.name for each in mesh.sites))
    if site != EAST:
        return [*base, *links_of_kind(mesh.links[site], EAST.link())]
    for peer, drained in mesh.drained.items():
        notes = {"solo.io/draining-weight": str(drained), PIN: _issuer(mesh, peer)}
        base += links_of_kind(mesh.own_links[peer], peer.link(annotations=notes))
    return base + (running_gateway()[1:] if mesh.has_gateway and not mesh.has_hop else [])


class Clusters:
    """One peerd for each cluster of a mesh. They keep running through its edits."""

    def __init__(self, mesh):
        self._clusters, self._trees, self._sent = {}, {site: {} for site in mesh.sites}, {}
        for site in mesh.sites:
            gateway = hop_of_addon() if site == EAST and mesh.has_hop else [eastwest_gateway(site.gateway)]
            trust = TrustChange(Trust(signs=True), _issuer(mesh, site))
            self._clusters[site] = Cluster(
                site.name, [IstiodChange(SAFE), *gateway, trust], mode=RunMode.ADDON, only_asked_names=True
            )
        self._east = self._clusters[EAST]
        self._east.apply([routed(GLOBAL_NAME), routed(ALIAS)])
        self._links = mesh.links
        for site, health in mesh.health.items():
            probed = Probed(
                (ProbedAddress(f"{site.gateway}:15008", health),), None if site.is_far else health
            )
            self._east.apply([ProbeChange(ObjectKey(SYSTEM, site.name), probed)])

    def show(self, mesh):
        """Write the objects that have changed, and exchange summaries until these stay the same."""
        for site, cluster in self._clusters.items():
            trees = *_installation(mesh, site), *mesh.shop.trees(site), *mesh.lab.trees(site)
            new = {(t["kind"], t["metadata"].get("namespace", ""), t["metadata"]["name"]): t for t in trees}
            old, self._trees[site] = self._trees[site], new
            changed = [put(key[0], tree) for key, tree in new.items() if old.get(key) != tree]
            cluster.apply([*changed, *(gone(*key) for key in old if key not in new)])
        pairs = [pair for site in mesh.peers for pair in ((EAST, site), (site, EAST))]
        for _ in range(6):
            if not sum(self._send(*pair, is_older=not mesh.older.isdisjoint(pair)) for pair in pairs):
                return
        raise AssertionError("the summaries keep changing")

    def _send(self, sender, receiver, *, is_older):
        """Return whether there was something new to send."""
        told = _as_received(self._clusters[sender], receiver.name, is_older=is_older)
        if self._sent.get((sender, receiver)) == told:
            return False
        self._sent[sender, receiver] = told
        self._clusters[receiver].pull(link_name(self._links.get(receiver), sender.name), told)
        return True

    def endpoints(self):
        """Return, for each hostname and kind of proxy, the share of each cluster and address."""
        east, records, found = self._east, for_ztunnels(self._east), {}
        envoys = Envoys([*of_users(east).values(), *objects(east.generated)], mirrors(east))
        has_waypoint = records[f"shop/{ORDINARY}"].has_waypoint
        for host in HOSTS:
            if service := records.get(f"shop/{host}"):
                weights = envoys.preferred(records, service, 80, _PLACE)
                found[host, "Envoy"] = self._shares(host, weights, envoy=True)
                if not has_waypoint:
                    found[host, "ztunnel"] = self._shares(host, _of_ztunnel(records, host), envoy=False)
        return found

    def _shares(self, host, weights, *, envoy):
        names, shares = {str(site.number): site.name for site in self._clusters}, Counter()
        for address, weight in weights.items():
            ip, share = address.partition(":")[0], Fraction(weight) / sum(weights.values())
            if ip in HOP_IPS:
                orders = choices(self._east, host, envoy=envoy)
                for order, chosen in orders.items():
                    shares[order.split()[0], "hop"] += share * chosen / sum(orders.values())
            else:
                shares[names[ip.split(".")[1] if ip.startswith("10.") else ip[-1]], ip] += share
        return {place: round(float(share), 4) for place, share in shares.items()}

    def entrances(self):
        """Return the ways to port 80 that the peers' gateways have for shop, and where they refuse it."""
        found = set()
        for site, cluster in self._clusters.items():
            for name, way in cluster.gateway_clusters.items() if site != EAST else ():
                if name.endswith(f"{ORDINARY}:80"):
                    if any("/ns/shop/" in each.identity for each in way.refused):
                        found.add((site.name, "refuses our waypoint"))
                    if not name.startswith(PAST_WAYPOINT) or way.audience.names:
                        found.add((site.name, name))
        return found

    def state(self):
        """Return all that the peerds serve and report."""
        parts = (
            "mirrored",
            "generated",
            "exports",
            "gateway_clusters",
            "gateway_egress",
            "hop_routes",
            "federation",
            "diagnostics",
        )
        return {
            (site.name, part, key): record
            for site, cluster in self._clusters.items()
            for part in parts
            for key, record in getattr(cluster, part).items()
        }


def _of_ztunnel(records, host):
    client = Client(EAST.network, cluster=EAST.name, locality=_PLACE)
    with suppress(RefusedError):
        return Ztunnel(records.values()).dialled(client, host, 80)
    return {}
