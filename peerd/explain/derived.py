"""What stands in for peerd if it cannot be asked: its derivation, run on the objects that the user may read.

That tells everything about one cluster. For other clusters there is only the status that peerd has written.
"""

from collections.abc import Iterator

import msgspec

from peerd.derive.addresses import choose_allocation
from peerd.explain.conditions import generated_entries
from peerd.explain.facts import Call, Objects, Served, Tree, condition, details_of, dig
from peerd.explain.hostnames import service_of
from peerd.explain.view import View
from peerd.model.address import NetworkAddress, Port, Service, ServicePorts, Workload
from peerd.model.authorization import Authorization
from peerd.model.changes import AllocationChange, Change, ObjectChange
from peerd.model.diagnostic import Diagnostic
from peerd.model.generated import is_derived, recorded_addresses
from peerd.model.keys import ENTRY_SERVICE, ISTIO_GLOBAL, SCOPE
from peerd.model.kube.attached import ATTACHED_KINDS, Attached
from peerd.model.kube.kinds import KINDS_BY_NAME
from peerd.model.mesh import Settings
from peerd.model.service_details import ServiceDetails
from peerd.modes import new_world
from peerd.sources.decode import DecodeError, decode_checked
from peerd.status.service_conditions import FEDERATED
from peerd.xds.core.address import address_payload
from peerd.xds.core.authorization import policy_payload


def derived_view(call: Call, objects: Objects, context: str) -> View:
    services = (tree for (kind, _), trees in objects.lists.items() if kind == "Service" for tree in trees)
    details = next((found for found in map(details_of, services) if found.cluster), ServiceDetails(context))
    cluster, has_names = details.cluster, details.only_asked_names or not details.no_global_names
    world = new_world(
        Settings(
            cluster_id=cluster,
            system_namespace=objects.system_namespace,
            global_names=has_names,
            only_asked_names=details.only_asked_names,
            is_mode_known=False,
        )
    )
    records: dict[str, Workload | Service | None] = {}
    policies: dict[str, Authorization | None] = {}
    problems: dict[str, Diagnostic | None] = {}
    taken: set[bytes] = set()
    changes = list(_changes(objects))
    while changes or not world.idle:
        world.apply(changes)
        world.work()
        commit = world.commit()
        records |= commit.addresses
        policies |= dict(commit.policies)
        problems |= dict(commit.diagnostics)
        changes = []
        for host, pool in commit.wanted_hosts:
            if pool is not None and (allocation := choose_allocation(host, pool, taken)) is not None:
                taken |= {allocation.ipv4, allocation.ipv6}
                changes.append(AllocationChange(host, allocation))
    known = _with_generated({key: each for key, each in records.items() if each is not None}, objects)
    served = Served(
        cluster,
        global_names=has_names,
        only_asked_names=details.only_asked_names,
        addresses=tuple(map(address_payload, known.values())),
        policies=tuple(map(policy_payload, filter(None, policies.values()))),
        problems=tuple(filter(None, problems.values())),
        nearby=tuple(
            each.hostname
            for each in known.values()
            if isinstance(each, Service) and each.namespace == service_of(call.host, call.namespace)[0]
        ),
    )
    return View(served, objects, context, from_objects=True)


def _changes(objects: Objects) -> Iterator[Change]:
    for (name, namespace), trees in objects.lists.items():
        if name in ATTACHED_KINDS:
            yield from (ObjectChange(name, each.key, each) for each in msgspec.convert(trees, list[Attached]))
        kind = KINDS_BY_NAME.get(name)
        if kind is None or (name == "Service" and not objects.has_services(namespace)):
            continue
        for tree in trees:
            if is_derived(name, tree["metadata"]):
                continue
            try:
                value, _, _ = decode_checked(kind, _as_exported(tree) if name == "Service" else dict(tree))
            except DecodeError:
                continue  # peerd leaves it out too
            yield ObjectChange(name, value.key, value)


def _as_exported(service: Tree) -> dict[str, object]:
    """Return a Service with the label that would explain its status.

    The status says that a Service is global, even if the cause is in an object that cannot be read.
    """
    metadata = dict(service["metadata"])
    details, by_rule = details_of(service), dig(metadata, "labels", ISTIO_GLOBAL) == "true"
    if details.only_asked_names:
        by_rule = details.no_global_names
    if condition(service, FEDERATED).get("status") == "True":
        cause = {ISTIO_GLOBAL: "true"} if by_rule else {SCOPE.name: "global"}
        metadata["labels"] = {**cause, **(metadata.get("labels") or {})}
    return {**service, "metadata": metadata}


def _with_generated(
    records: dict[str, Workload | Service], objects: Objects
) -> dict[str, Workload | Service]:
    """Add the names that only peerd's ServiceEntries show: those of other clusters, or of another domain."""
    for entry in generated_entries(objects):
        namespace = entry["metadata"]["namespace"]
        name = (dig(entry, "metadata", "annotations", ENTRY_SERVICE) or "").rpartition("/")[2]
        for host, ips in recorded_addresses(entry).items():
            addresses = tuple(NetworkAddress("", ip) for ip in ips)
            own = records.get(f"{namespace}/{name}.{namespace}.mesh.internal")
            if isinstance(known := records.get(f"{namespace}/{host}"), Service):
                service = msgspec.structs.replace(known, addresses=addresses or known.addresses)
            elif isinstance(own, Service) and host.startswith(f"{name}.{namespace}."):
                service = msgspec.structs.replace(own, hostname=host, addresses=addresses)
                records |= dict(_also_in(service, own, records))
            else:
                ports = tuple(Port(each["number"]) for each in dig(entry, "spec", "ports") or ())
                service = Service(name, namespace, host, addresses, ports, canonical=True)
            records[service.resource_name] = service
    return records


def _also_in(
    service: Service, own: Service, records: dict[str, Workload | Service]
) -> Iterator[tuple[str, Workload]]:
    for key, each in records.items():
        for entry in each.services if isinstance(each, Workload) else ():
            if isinstance(each, Workload) and entry.service == own.resource_name:
                more = ServicePorts(service.resource_name, entry.ports)
                yield key, msgspec.structs.replace(each, services=(*each.services, more))
