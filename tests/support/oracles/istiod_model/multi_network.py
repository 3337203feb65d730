"""What AMBIENT_ENABLE_MULTI_NETWORK does to the workloads of other networks, with the default scope rule."""

from collections import Counter

from msgspec.structs import replace

from peerd.model.address import ServicePorts, TunnelProtocol, Workload, parse_ip
from peerd.model.kube.core import Service
from peerd.model.kube.istio import ServiceEntry, WorkloadEntry


def merged_by_network(records, held, networks, domain):
    """Only a global Service keeps them: as one endpoint for each network, and as accepted identities."""
    remote = {
        key: each
        for key, each in records.items()
        if isinstance(each, Workload) and each.network != held.network
    }
    merged = {key: each for key, each in records.items() if key not in remote}
    for meta in (each.metadata for each in held.all(Service)):
        key = f"{meta.namespace}/{meta.name}.{meta.namespace}.svc.{domain}"
        members = [each for each in remote.values() if key in (entry.service for entry in each.services)]
        if meta.labels.get("istio.io/global") != "true" or not members:
            continue
        identities = {
            f"spiffe://cluster.local/ns/{each.namespace}/sa/{each.service_account}" for each in members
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
                namespace=meta.namespace,
                network=network,
                tunnel_protocol=TunnelProtocol.HBONE,
                network_gateway=networks.way(network),
                services=(ServicePorts(key, merged[key].ports),),
                capacity=weights[network],
            )
    return merged


def entries_for_envoys(objects, host):
    """Yield an entry for each object with *host* that selects it. A host name as its address hides it."""
    entries = [each for each in objects if isinstance(each, WorkloadEntry)]
    shown = [each for each in entries if not each.spec.address or parse_ip(each.spec.address)]
    for owner in objects:
        meta, selector = owner.metadata, None
        if isinstance(owner, Service) and host.startswith(f"{meta.name}.{meta.namespace}.svc."):
            selector = owner.spec.selector
        elif isinstance(owner, ServiceEntry) and host in owner.spec.hosts:
            selector = owner.spec.workload_selector.labels
        for each in shown if selector else ():
            if each.metadata.namespace == meta.namespace and selector.items() <= each.metadata.labels.items():
                yield each
