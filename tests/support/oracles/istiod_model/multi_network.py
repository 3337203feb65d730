"""What AMBIENT_ENABLE_MULTI_NETWORK does to the workloads of other networks."""

from collections import Counter

from msgspec.structs import replace

from peerd.model.address import ServicePorts, TunnelProtocol, Workload
from peerd.model.kube.core import Service
from peerd.model.kube.istio import WorkloadEntry


def merged_by_network(records, held, networks, domain, remotes):
    """Only a global Service keeps them: as one endpoint for each network, and as accepted identities."""
    shared = {
        f"{meta.namespace}/{meta.name}.{meta.namespace}.svc.{domain}"
        for meta in (service.metadata for service in held.all(Service))
        if held.is_global(meta)
    }
    for cluster in remotes:
        new = {service.resource_name: service for service in cluster.services()}
        shared |= new.keys() - records.keys()
        workloads = (*cluster.workloads(), *cluster.selected(held.all(WorkloadEntry)))
        records = new | records | {workload.uid: workload for workload in workloads}
    remote = {
        key: each
        for key, each in records.items()
        if isinstance(each, Workload) and each.network != held.network
    }
    merged = {key: each for key, each in records.items() if key not in remote}
    for key in sorted(shared):
        members = [each for each in remote.values() if key in (entry.service for entry in each.services)]
        if not members:
            continue
        identities = {
            f"spiffe://{held.trust_domain}/ns/{each.namespace}/sa/{each.service_account}" for each in members
        }
        merged[key] = replace(merged[key], subject_alt_names=tuple(sorted(identities)))
        weights = Counter()
        for each in members:
            weights[each.network] += each.weight
        for network in filter(networks.way, weights):
            uid = f"{network}/SplitHorizonWorkload/{key}"
            merged[uid] = Workload(
                uid=uid,
                name=uid,
                namespace=merged[key].namespace,
                network=network,
                tunnel_protocol=TunnelProtocol.HBONE,
                network_gateway=networks.way(network),
                services=(ServicePorts(key, merged[key].ports),),
                capacity=weights[network],
            )
    return merged
