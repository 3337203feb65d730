"""Makes the WorkloadEntries that give local Pods their weight, and the mirrored Services that select some.

A ztunnel counts both a Pod and its entry. An Envoy keeps only the first of two equal addresses, which is the
endpoint of a ServiceEntry. So the two need different entries.
"""

from collections.abc import Iterable
from enum import StrEnum
from typing import NamedTuple

from msgspec.structs import replace

from peerd.addon.mirrors.same_network_pods import port_name
from peerd.addon.routing.assignment import MirrorTarget
from peerd.derive import labels
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.exports.label_subsets import LabelSubset
from peerd.derive.incremental.engine import Context
from peerd.derive.local.pod_facts import PodFacts
from peerd.derive.local.services import ServiceInfo
from peerd.derive.names.generated_names import mirrored_name, private_selector
from peerd.derive.workloads.endpoints import target_ports
from peerd.model import keys
from peerd.model.address import Workload, ip_text
from peerd.model.generated import LOCAL_WEIGHT_PREFIX, GeneratedWorkloadEntry, WeightedPod
from peerd.model.mirror import WEIGHTED, Mirrored, MirrorKey
from peerd.model.record import Record


class Selector(StrEnum):
    """What selects an entry."""

    SERVICE = "service"  # our own Service, for ztunnels
    MIRROR = "mirror"  # its copy in a mirror, if the Service's selector would put the entry into others too
    SERVICE_ENTRY = "entry"  # the hidden one of an ordinary name for Envoys, or that of a global name

    @property
    def weight_of_pod(self) -> int:
        """The weight that proxies give a Pod beside such an entry."""
        return 0 if self is Selector.SERVICE_ENTRY else 1


class LocalPod(NamedTuple):
    """A ready Pod, and its Workload with the ports of one Service."""

    facts: PodFacts
    workload: Workload

    @property
    def target_ports(self) -> dict[int, int]:
        """The Pod's port for each port of the Service."""
        return target_ports(self.workload.services[0])

    @property
    def is_plain_ambient(self) -> bool:
        """Whether an entry with this Pod's address would stand for it alone, and be called like it."""
        return self.facts.captured and not (self.facts.host_network or self.workload.sidecar)


class Demand(Record, frozen=True):
    """The weight that the local Pods of one hostname need, and the entries that would give it to them."""

    host: str
    service: ServiceInfo
    target: MirrorTarget | None
    pods: tuple[LocalPod, ...]
    weight: int
    selectors: tuple[Selector, ...]  # each needs an entry for each Pod
    entry_ports: tuple[tuple[int, str], ...]  # the number and name of each port of the ServiceEntry
    subset_keys: tuple[str, ...]  # the labels by which DestinationRules choose among the Pods
    by_synthetic: bool  # ztunnels call the Pods through our gateway, whose weight needs no entry
    obstacle: str = ""  # why some or all proxies cannot learn the weight
    only: tuple[LocalPod, ...] = ()  # if any, the other Pods get no entries yet
    is_counted_twice: bool = False  # our Service gives ztunnels the entries for Envoys beside their own

    @property
    def is_ordinary(self) -> bool:
        """Whether the hostname is the Service's own."""
        return self.host == self.service.service.hostname

    def refused(self, obstacle: str) -> Demand:
        """Return the demand without any effect, so that the shares are rounded to whole Pods."""
        return replace(self, pods=(), weight=1, selectors=(), obstacle=obstacle)


def weight_entries(_ctx: Context, _key: str, demand: Demand) -> dict[str, GeneratedWorkloadEntry]:
    """Return all WorkloadEntries of one hostname's local Pods, by key."""
    return {
        entry_key(demand.service, demand.host, pod, selector): _entry(demand, pod, selector)
        for selector in demand.selectors
        for pod in demand.only or demand.pods
    }


def entry_key(info: ServiceInfo, host: str, pod: LocalPod, selector: Selector) -> str:
    """Return `WorkloadEntry/<namespace>/<name>`. A new Pod with an old name gets a new entry."""
    service = info.object
    name = mirrored_name(service.name[:40], f"{host} {selector} {pod.facts.name} {pod.facts.uid}")
    return f"WorkloadEntry/{service.namespace}/{LOCAL_WEIGHT_PREFIX}{name}"


def entry_labels(demand: Demand, pod: LocalPod, selector: Selector) -> dict[str, str]:
    """Return the labels of an entry: those that select it, and the Pod's names for metrics."""
    chosen = _common_labels(pod)
    if selector is Selector.SERVICE_ENTRY:
        of_subsets = {key: value for key, value in pod.facts.shape.labels if key in demand.subset_keys}
        return of_subsets | chosen | dict(private_selector(demand.host))
    return chosen | dict(demand.service.selector if selector is Selector.SERVICE else _of_mirror(demand))


def selecting(ctx: Context, given: GivenNames, demand: Demand, selector: Selector) -> set[str]:
    """Return the users' Services and ServiceEntries that would select the entries for *selector*."""
    index, namespace = given.hostnames.selecting, demand.service.object.namespace
    kinds = {pod.facts.shape: pod for pod in demand.pods}.values()
    marks = (entry_labels(demand, pod, selector) for pod in kinds)
    return {to.where for each in marks for to in index.find(ctx, namespace, each)}


def subset_keys(subsets: Iterable[LabelSubset]) -> tuple[str, ...]:
    """Return the labels that *subsets* use, also those that peers may not set."""
    return tuple(sorted({key for subset in subsets for key, _ in subset.labels}))


def mirrored_service(_ctx: Context, _key: str, demand: Demand) -> dict[MirrorKey, Mirrored]:
    """Return the Service that gives ztunnels the entries of a hostname, if our own must not select them."""
    target = demand.target
    if target is None or Selector.MIRROR not in demand.selectors:
        return {}
    ports = tuple(replace(port, target=port_name(port.number)) for port in target.service.ports)
    service = replace(target.service, ports=ports, entries=_of_mirror(demand))
    return {(WEIGHTED, "services", target.namespace, target.name): service}


def _of_mirror(demand: Demand) -> labels.Labels:
    """Return the selector of the mirrored Service."""
    return ((keys.ENTRY_LABEL, mirrored_name("weights", demand.host)),)


def spare_entry(key: str, pod: LocalPod, address: str) -> GeneratedWorkloadEntry:
    """Return an entry with a Pod's *address*, account and locality, but without a hostname or weight."""
    workload = pod.workload
    return GeneratedWorkloadEntry(
        namespace=workload.namespace,
        name=key.rpartition("/")[2],
        cluster=workload.cluster_id,
        gateway="",
        network="",  # with a name, ztunnels would get a copy of the entry for each mirror
        labels=labels.freeze(_common_labels(pod)),
        address=address,
        weight=0,
        locality=_locality(pod),
        service_account=workload.service_account or "default",
        pod=WeightedPod(pod.facts.name, pod.facts.uid, ""),
    )


def _entry(demand: Demand, pod: LocalPod, selector: Selector) -> GeneratedWorkloadEntry:
    """Return the WorkloadEntry that gives a Pod its weight, for one *selector*."""
    info, targets, names = demand.service, pod.target_ports, [*_port_names(demand, selector).items()]
    names += _port_names(demand, Selector.SERVICE).items() if demand.is_counted_twice else ()
    address = info.service.ip_families.choose(tuple(sorted(pod.workload.addresses, key=len)))
    return replace(
        spare_entry(entry_key(info, demand.host, pod, selector), pod, ip_text(address)),
        labels=labels.freeze(entry_labels(demand, pod, selector)),
        weight=demand.weight - selector.weight_of_pod,
        ports=tuple(sorted({name: targets[n] for n, name in names if name and n in targets}.items())),
        pod=WeightedPod(pod.facts.name, pod.facts.uid, str(info.object)),
    )


def _common_labels(pod: LocalPod) -> dict[str, str]:
    """Return the labels that each entry of a Pod has."""
    return {
        keys.WORKLOAD_NAME: pod.workload.workload_name[:63].rstrip(".-"),
        "service.istio.io/canonical-name": pod.workload.canonical_name[:63].rstrip(".-"),
        "service.istio.io/canonical-revision": pod.workload.canonical_revision,
        keys.USE_WAYPOINT: "none",
        keys.TUNNEL: "http",  # the entry names no network, so istiod cannot look up that it takes HBONE
    }


def _port_names(demand: Demand, selector: Selector) -> dict[int, str]:
    """Return the name under which the *selector* looks up each of the Service's ports in an entry."""
    if selector is Selector.SERVICE_ENTRY:
        return dict(demand.entry_ports)
    info = demand.service
    return {
        port.service_port: target_name if selector is Selector.SERVICE else port_name(port.service_port)
        for port, (_, target_name) in zip(info.service.ports, info.port_names, strict=True)
    }


def _locality(pod: LocalPod) -> str:
    """Spell a Pod's locality exactly as istiod does, because it sorts Envoy's endpoints by that text."""
    of_pod = dict(pod.facts.shape.labels)
    if labelled := of_pod.get("topology.istio.io/locality") or of_pod.get("istio-locality"):
        return labelled.replace(".", "/")
    return pod.workload.locality.path if pod.workload.locality else ""
