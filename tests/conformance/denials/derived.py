"""What the peerds of both clusters make of a batch."""

import json
from types import SimpleNamespace

from peerd.model.changes import TrustChange
from peerd.model.federation import Trust
from peerd.model.generated import SECOND_PREFIX
from peerd.model.mode import RunMode
from peerd.peering.core.resources import decode_federated_service, service_payload
from peerd.xds.core.address import address_payload, decode_address
from tests.support.builders.audiences import key_of
from tests.support.builders.drafts import EAST, running_gateway
from tests.support.builders.kube_objects import kube_object
from tests.support.builders.link_kinds import (
    OWNERS_CA,
    PINNED,
    exports_for,
    link_name,
    links_of_kind,
    pods_for,
)
from tests.support.oracles.istiod_model.envoys import remote_endpoints
from tests.support.oracles.through_istiod import manifests, objects
from tests.support.rigs.addon import istiods_of, mirrors, of_users
from tests.support.rigs.clusters import AMBIENT_PROFILE, Cluster, config_map, eastwest_gateway, put
from tests.support.rigs.gateways import ACCOUNT
from tests.support.rigs.subsets import SubsetGateway

_ONLY_FOR_PEERD = {"ServiceExport", "NetworkPolicy"}
OWN_GATEWAY = "10.1.254.1"  # the Pod of east's gateway


def _subset_gateway(east, issuer):
    """West must know the account with which the real Envoy calls it."""
    trees = running_gateway(address=OWN_GATEWAY)
    trees[0]["metadata"]["annotations"] = {"gateway.istio.io/service-account": ACCOUNT}
    trees[0]["status"] = {"addresses": [{"type": "IPAddress", "value": EAST.gateway}]}
    trees[-1]["spec"]["serviceAccountName"] = ACCOUNT
    return SubsetGateway(east, trees, issuer)


class Derived:
    """*issuer_of* returns the SHA-256 of a cluster's CA."""

    def __init__(self, batch, issuer_of=key_of):
        self._trees, self.clusters = {}, {}
        kinds = {"east": PINNED, "west": batch.around.link}
        issuers = {name: issuer_of("west" if batch.around.link == OWNERS_CA else name) for name in kinds}
        late = [tree for setup in batch.setups for tree in setup.late]
        for site, peer in (batch.sites, batch.sites[::-1]):
            notes = {
                "peering.peerd.io/issuer-sha256": issuers[peer.name],
                "gateway.istio.io/service-account": ACCOUNT,
            }
            self._trees[site] = trees = [
                *batch.trees(site),
                *links_of_kind(kinds[site.name], peer.link(annotations=notes)),
            ]
            changes = [
                *(put(tree["kind"], tree) for tree in running_gateway(address=OWN_GATEWAY) if site == EAST),
                TrustChange(Trust(), issuers[site.name]),
                istiods_of((1, 31, 0)),
                config_map(json.dumps(AMBIENT_PROFILE | batch.mesh[site])),
                eastwest_gateway(site.gateway),
            ]
            changes += [put(tree["kind"], tree) for tree in trees if tree not in late]
            self.clusters[site] = Cluster(site.name, changes, mode=RunMode.ADDON, only_asked_names=True)
        self.east, self.west = self.clusters.values()
        gateway = _subset_gateway(self.east, issuers["east"]) if batch.around.has_subsets else None
        for cluster, peer in [(self.east, self.west), (self.west, self.east)] * 2:
            sent = exports_for(cluster.info.cluster, peer)
            told = SimpleNamespace(
                info=peer.info,
                exports={
                    name: decode_federated_service(service_payload(each)) for name, each in sent.items()
                },
                segment_flat_exports={
                    uid: decode_address(address_payload(pod))
                    for uid, pod in pods_for(cluster.info.cluster, peer).items()
                },
            )
            cluster.pull(link_name(kinds[cluster.info.cluster], peer.info.cluster), told)
        if gateway:
            gateway.reserve()
            self.west.apply([put(tree["kind"], tree) for tree in late])

    def trees(self, site):
        """Return the objects of users, and those that peerd would write."""
        generated = manifests(self.clusters[site].generated).items()
        written = [kube_object(key.partition("/")[0], "") | tree for key, tree in generated]
        for number, entry in enumerate((tree for tree in written if tree["kind"] == "ServiceEntry"), 1):
            if not entry["metadata"]["name"].startswith(SECOND_PREFIX):
                entry["spec"]["addresses"] = [f"240.240.{site.number}.{number}"]
        written += running_gateway(address=OWN_GATEWAY)[1:] if site == EAST else []
        return [tree for tree in (*self._trees[site], *written) if tree["kind"] not in _ONLY_FOR_PEERD]

    def problems(self, setup):
        """Return the codes that each Service of a set-up reports, in either cluster."""
        return {
            name: sorted(
                {
                    code
                    for each in self.clusters.values()
                    for code in each.codes(f"Service/{setup.name}/{name}")
                }
            )
            for name in (setup.app, setup.backend)
        }

    def open_ways(self, setups):
        """Return what west's gateway does with each name, and the names by which east's Envoys call west."""
        local, remote = [*of_users(self.east).values(), *objects(self.east.generated)], mirrors(self.east)
        hosts = (
            host
            for each in setups
            for host in (each.host(each.app), each.host(each.backend), each.global_host)
        )
        ways = [f"east calls {host}" for host in hosts if remote_endpoints(local, remote, host, 80)]
        for name, way in self.west.gateway_clusters.items():
            verdict = (
                "granted" if way.audience and way.audience.names else "refused" if way.refused else "enters"
            )
            ways.append(f"{name} {verdict}")
            ways += [f"{name} leads subsets to the {way.subset_way}"] if way.subset_way else []
        return sorted(ways)
