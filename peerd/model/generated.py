"""The objects that peerd generates in its own cluster, and how to recognise them (decisions D5, D36)."""

from collections.abc import Iterable, Mapping
from typing import Any

from msgspec.structs import replace

from peerd.model.address import parse_ip
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import FederatedPort
from peerd.model.keys import AUTO_ALLOCATE, GENERATED_LABEL, USE_WAYPOINT
from peerd.model.kube.istio import WorkloadEntrySpec
from peerd.model.record import Record

GENERATED_VALUE = "true"

FIELD_MANAGER = "peerd"
"""The field manager of every generated object. If a user applies a copy, the copy has another field manager.
So it is the user's object, whatever its labels say."""

GENERATED_PREFIX = "autogen"
"""The prefix of generated names (peerd/derive/names/generated_names.py)."""

LINK_PREFIX = "istio-remote-peer-"
"""The name prefix of links, whether peerd generates them or `peerd multicluster link` creates them."""

GENERATED_KINDS = ("ServiceEntry", "WorkloadEntry", "ServiceImport", "Gateway")
"""The kinds that derivation generates."""

SECOND_PREFIX = f"{GENERATED_PREFIX}peers."
"""The name prefix of a SecondServiceEntry."""

LOCAL_WEIGHT_PREFIX = f"{GENERATED_PREFIX}local."
"""The name prefix of a WorkloadEntry that gives one of our own Pods a weight."""

SYNTHETIC_PREFIX = f"{GENERATED_PREFIX}-"
SYNTHETIC_CLASS = "peerd-detour"
"""No controller knows this class, so none starts a proxy for such a Gateway."""

_MESH_DOMAINS = ("istio.io", "peerd.io")


def argo_cd_annotations(labels: Iterable[str]) -> dict[str, str]:
    """Return the annotations that keep Argo CD away from an object of ours with these label keys.

    Argo CD may track an application by any label, and prunes objects that have it but are not in Git.
    """
    if all(key.partition("/")[0].endswith(_MESH_DOMAINS) for key in labels):
        return {}
    return {
        "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
        "argocd.argoproj.io/compare-options": "IgnoreExtraneous",
    }


def is_generated(metadata: Mapping[str, Any]) -> bool:
    """Return whether peerd generated the object with this `metadata` (JSON).

    True if peerd wrote the object itself and not only its status. This holds even if a user removed
    GENERATED_LABEL. Also true if the object has that label and a generated name: peerd then assumes that the
    object was restored from a backup.
    """
    if any(
        isinstance(entry, Mapping) and entry.get("manager") == FIELD_MANAGER and not entry.get("subresource")
        for entry in metadata.get("managedFields") or ()
    ):
        return True
    labels = metadata.get("labels") or {}
    has_prefix = str(metadata.get("name", "")).startswith(GENERATED_PREFIX)
    return has_prefix and labels.get(GENERATED_LABEL) == GENERATED_VALUE


def is_derived(kind: str, metadata: Mapping[str, Any]) -> bool:
    """Return whether an object is a result of derivation, and so no input.

    Links are generated too, but derivation reads them.
    """
    if kind == "Gateway" and not metadata["name"].startswith(SYNTHETIC_PREFIX):
        return False
    return kind in GENERATED_KINDS and is_generated(metadata)


class Istiod(Record, frozen=True):
    """One Deployment of istiod."""

    revision: str
    version: tuple[int, ...]  # empty: unknown
    has_flags: bool
    selects_entries: bool = True  # its Services select WorkloadEntries
    has_shared_mesh: bool = False  # part of its mesh configuration is in a ConfigMap that peerd does not read


class IstiodFlags(Record, frozen=True):
    """Whether the istiod in our cluster reads generated entries correctly (decision D41)."""

    safe: bool
    problem: str = ""  # the reason, if `safe` is false
    where: str = ""  # the object or setting that a diagnostic names if `safe` is false
    flag: str = ""  # the environment variable of istiod that is wrong; empty if unknown
    warnings: tuple[Diagnostic, ...] = ()  # of wrong flags that leave the entries safe
    istiods: tuple[Istiod, ...] = ()  # of all revisions, because all read the mirrors


def istiod_versions(flags: IstiodFlags | None) -> list[tuple[int, ...]]:
    return [istiod.version for istiod in flags.istiods] if flags else []


class GeneratedPort(Record, frozen=True):
    """A port of a ServiceEntry."""

    number: int
    name: str
    protocol: str = ""  # as Istio writes it
    target: int = 0  # 0: use the endpoint's port of the same name; if there is none, use `number`


class Outside(Record, frozen=True):
    """The fields of a ServiceEntry that leads to endpoints outside the mesh."""

    resolution: str
    endpoints: tuple[WorkloadEntrySpec, ...]  # empty: it selects them
    subject_alt_names: tuple[str, ...] = ()
    maps_ports: bool = True  # false if the endpoint is a cluster IP, which takes the ports of its Service


class GeneratedServiceEntry(Record, frozen=True):
    """One global service as a ServiceEntry `autogen.<ns>.<svc>` (decision D28)."""

    namespace: str
    name: str
    service: str  # `<namespace>/<name>` of the global service
    hosts: tuple[str, ...]
    ports: tuple[GeneratedPort, ...] = ()
    selector: tuple[tuple[str, str], ...] = ()  # labels of its endpoints, as sorted pairs
    subject_alt_names: tuple[str, ...] = ()
    labels: tuple[tuple[str, str], ...] = ()  # only the labels that have an effect in istiod
    annotations: tuple[tuple[str, str], ...] = ()
    aliases: tuple[str, ...] = ()
    export_to: tuple[str, ...] = ()  # Istio's `exportTo`
    outside: Outside | None = None
    address: str = ""  # for its spec; without one, its addresses are in its status
    endpoints: tuple[WorkloadEntrySpec, ...] = ()  # in the mesh; they replace the selector
    address_bytes: int = 0  # the size of the address that it keeps when it moves to another namespace, if any

    def hidden(self, name: str) -> GeneratedServiceEntry:
        """Return a further entry for the same host, which can only add endpoints for Envoys.

        It has no address, and is exported to nobody. So without this one, it takes no call past a policy.
        """
        labels = tuple(sorted({AUTO_ALLOCATE: "false", USE_WAYPOINT: "none"}.items()))
        return replace(
            self, name=name, labels=labels, annotations=(), export_to=("~",), address="", address_bytes=0
        )

    @property
    def name_key(self) -> str:
        """The resource name of its first host."""
        return f"{self.service.partition('/')[0]}/{self.hosts[0]}"


class SecondServiceEntry(Record, frozen=True):
    """A hidden ServiceEntry that adds the peers to the host of the `first`, which selects the local Pods."""

    entry: GeneratedServiceEntry
    first: str  # `ServiceEntry/<namespace>/<name>`


def recorded_addresses(tree: Mapping[str, Any]) -> dict[str, list[bytes]]:
    """Return the addresses of each host of a generated ServiceEntry. Parts of an unknown form are ignored."""

    def listed(part: str, field: str) -> list[Any]:
        values = tree[part].get(field) if isinstance(tree.get(part), Mapping) else None
        return values if isinstance(values, list) else []

    in_status = [each for each in listed("status", "addresses") if isinstance(each, Mapping)]
    recorded = {}
    for host in map(str, listed("spec", "hosts")):
        texts = listed("spec", "addresses") or [e.get("value") for e in in_status if e.get("host") == host]
        recorded[host] = [address for text in texts if (address := parse_ip(str(text)))]
    return recorded


class WeightedPod(Record, frozen=True):
    """One of our own Pods, as an endpoint of a Service with weights."""

    name: str
    uid: str
    service: str  # `<namespace>/<name>`. Empty in a spare entry, which nothing selects


class GeneratedWorkloadEntry(Record, frozen=True):
    """Endpoints of one peer as a WorkloadEntry.

    Its name is `autogen.<cluster>.<ns>.<svc>.<hash>`. If the entry stands for one Pod on our own network, its
    name is `autogenflat.<cluster>.<ns>.<pod>.<hash>`.
    """

    namespace: str
    name: str
    cluster: str
    gateway: str  # `<namespace>/<name>` of the peer's istio-remote Gateway
    network: str
    labels: tuple[tuple[str, str], ...]  # the labels that ServiceEntries select
    address: str = ""  # empty behind a gateway
    weight: int = 1
    locality: str = ""  # `region/zone/subzone`
    service_account: str = ""
    sidecar: bool = False  # the endpoint accepts Istio's older mutual TLS, not HBONE
    bridged: bool = False  # the endpoint accepts both: its gateway has a bridge for sidecars
    ports: tuple[tuple[str, int], ...] = ()  # (name, number) of each port that differs from the ServiceEntry
    pod: WeightedPod | None = None  # the entry stands for no peer, and only gives this Pod a weight


class GeneratedServiceImport(Record, frozen=True):
    """The ServiceImport of a service that has ServiceExports. It has the service's name (KEP-1645)."""

    namespace: str
    name: str
    addresses: tuple[str, ...]  # empty if the service is headless
    ports: tuple[FederatedPort, ...]
    clusters: tuple[str, ...]  # the clusters that export the service
    headless: bool = False
    affinity_seconds: int = 0
    distribution: str = ""
    same_node: bool = False  # callers only reach endpoints on their own node


class SyntheticWaypoint(Record, frozen=True):
    """Makes istiod take the mirrored Service at `host` for a waypoint."""

    namespace: str
    name: str
    host: str


Generated = (
    GeneratedServiceEntry
    | SecondServiceEntry
    | GeneratedWorkloadEntry
    | GeneratedServiceImport
    | SyntheticWaypoint
)
