"""Picks the resources that decide one call from all that peerd serves."""

from collections.abc import Callable, Generator, Iterator
from functools import cache, partial

import msgspec

from peerd.derive.local.pod_facts import pod_uid
from peerd.explain.facts import Call, Served, Share
from peerd.explain.hostnames import expansions, object_of, service_of
from peerd.explain.records import Records, key_of
from peerd.model.address import NetworkAddress, Service, Workload, parse_ip
from peerd.model.authorization import Authorization, PolicyScope
from peerd.model.resource import ADDRESS, AUTHORIZATION
from peerd.model.routing import Effect
from peerd.status.served_names import ServedNames
from peerd.xds.core.address import decode_address
from peerd.xds.core.authorization import decode_policy
from peerd.xds.core.collection import Collection
from peerd.xds.core.protobuf import decode_frame
from peerd.xds.core.store import ResourceStore

_AT_ONCE = 20  # resources that are read without a pause


def collect(
    call: Call, cluster: Served, store: ResourceStore, names: ServedNames
) -> Generator[None, None, Served]:
    """Add the facts of *call* to *cluster*, which has the settings, the links and all problems.

    The generator yields wherever other tasks may run.
    """
    addresses = store.collection(ADDRESS)
    # Only the name of a service has exactly one slash.
    services = [key for key in addresses.names() if key.count("/") == 1]
    caller = pod_uid(cluster.cluster, call.namespace, call.pod)
    waiting = [caller, *(yield from _targets(call, cluster, addresses, services))]
    resolve = cache(partial(_resolve, addresses))  # many workloads share a gateway, and a search may be slow
    payloads: dict[str, bytes] = {}
    records: list[Workload | Service] = []
    while waiting:
        key = waiting.pop()
        resource = addresses.get(key)
        if resource is None or key in payloads:
            continue
        payloads[key] = decode_frame(resource.frame).payload
        records.append(decode_address(payloads[key]))
        waiting += _next(records[-1], addresses, resolve)
        if len(records) % _AT_ONCE == 0:
            yield
    policies = yield from _policies(store.collection(AUTHORIZATION), records)
    service = Records(records, (), cluster).service(call)
    namespace, name = service_of(call.host, call.namespace) if service is None else object_of(service)
    served = None if service is None else names.get(service.resource_name)
    place = next((pod.locality for pod in records if isinstance(pod, Workload) and pod.uid == caller), None)
    weights = {} if service is None else names.weights(service.resource_name, place)
    objects = {
        f"Namespace/{namespace}",
        *(f"{kind}/{namespace}/{name}" for kind in ("Service", "ServiceEntry", "ServiceExport")),
        *(f"AuthorizationPolicy/{policy.resource_name}" for policy in policies),
        *(f"Gateway/{link.key}" for link in cluster.links),
    }
    nearby = (
        key.partition("/")[2] for key in services if key.startswith(f"{namespace}/") or f"/{name}." in key
    )
    return msgspec.structs.replace(
        cluster,
        addresses=tuple(payloads[key] for key in sorted(payloads)),
        policies=tuple(policies.values()),
        shares=tuple(
            Share(
                each.cluster,
                each.gateway,
                each.reason.value,
                each.text or each.reason.text,
                each.share > 0,
                weights.get(each.cluster, 0),
            )
            for each in (() if served is None else served.clusters)
        ),
        root_namespace=names.root_namespace,
        steered_by="" if served is None else served.steered_by,
        steered_with="" if served is None else served.steered_with,
        failure=served.trouble.cause if served and served.trouble and served.effect is Effect.FAILING else "",
        problems=tuple(problem for problem in cluster.problems if problem.object in objects),
        exported_to=None if served is None else served.exported_to,
        refused_waypoints=() if service is None else names.refused_waypoints(service),
        granted_clusters=() if service is None else names.granted_clusters(service),
        closed_ports=names.closed_ports(f"{namespace}/{name}"),
        hop_obstacle="" if service is None else names.hop_obstacle(service.resource_name),
        gateways=names.own_gateways(),
        nearby=tuple(sorted(nearby)) if service is None else (),
    )


def _targets(
    call: Call, cluster: Served, addresses: Collection, services: list[str]
) -> Generator[None, None, list[str]]:
    """Return the names of all resources that the call may mean."""
    address = parse_ip(call.host)
    if address is None:
        return list(_named(call, cluster, services))
    targets = list(addresses.resolve(NetworkAddress(cluster.network, address).key()))
    for count, key in enumerate(services, 1):
        resource = addresses.get(key)
        aliases = () if resource is None else resource.aliases
        if any(isinstance(alias, NetworkAddress) and alias.length is not None for alias in aliases):
            targets.append(key)
        if count % _AT_ONCE == 0:
            yield
    return targets


def _named(call: Call, cluster: Served, services: list[str]) -> Iterator[str]:
    hosts = set(expansions(call.host, call.namespace, cluster.domain))
    hosts |= {host.partition(".")[2] for host in hosts}  # the headless Service of a Pod's name
    for key in services:
        host = key.partition("/")[2]
        if host in hosts or (host.startswith("*.") and call.host.endswith(host[1:])):
            yield key


def _resolve(addresses: Collection, key: str) -> tuple[str, ...]:
    """Return the resources at an address or a host name. That of a peer's gateway is part of its uid."""
    host = key.partition("/")[2]
    gateways = (name for name in addresses.names() if name.startswith("NetworkGateway/"))
    return addresses.resolve(key) or tuple(name for name in gateways if name.split("/")[-2] == host)


def _next(
    record: Workload | Service, addresses: Collection, resolve: Callable[[str], tuple[str, ...]]
) -> Iterator[str]:
    """Yield the names of the resources that a call may reach from *record*."""
    if isinstance(record, Service):
        yield from addresses.members(f"service/{record.resource_name}")
        # Another service may win the same address.
        yield from (key for address in record.addresses for key in resolve(address.key()))
        gateways = [record.waypoint, *(each.destination for each in record.weighted_waypoints)]
    else:
        gateways = [record.waypoint, record.network_gateway]
    for gateway in filter(None, gateways):
        yield from resolve(key_of(gateway))


def _policies(
    collection: Collection, records: list[Workload | Service]
) -> Generator[None, None, dict[Authorization, bytes]]:
    """Return the policies that may apply to the workloads among *records*, with their messages."""
    namespaces = {record.namespace for record in records}
    listed = {name for each in records if isinstance(each, Workload) for name in each.authorization_policies}
    policies = {}
    for count, name in enumerate(sorted(collection.names()), 1):
        resource = collection.get(name)
        if resource is not None:
            payload = decode_frame(resource.frame).payload
            policy = decode_policy(payload)
            if policy.scope is PolicyScope.GLOBAL or policy.namespace in namespaces or name in listed:
                policies[policy] = payload
        if count % _AT_ONCE == 0:
            yield
    return policies
