"""Decides whether an inventory may have an entry. It must leave the cluster's own objects alone.

Derivation already keeps every ServiceEntry from capturing the calls of other namespaces
(peerd/derive/local/claims.py). An inventory is trusted less than a namespace's owner, so these rules also
protect the namespaces that it is given.
"""

from collections.abc import Callable, Iterator

import msgspec

from peerd.derive import labels
from peerd.derive.addresses import parse_address
from peerd.derive.local.entry_facts import merged_labels
from peerd.derive.names.clusterset import DOMAIN as CLUSTERSET
from peerd.inventories.entries import Entry, Key, inventory_of
from peerd.inventories.settings import Namespaces
from peerd.model import forms
from peerd.model.changes import ObjectChange
from peerd.model.federation import DEFAULT_DOMAIN
from peerd.model.generated import GENERATED_PREFIX
from peerd.model.keys import (
    ENTRY_LABEL,
    GENERATED_LABEL,
    INVENTORY_LABEL,
    LOCAL_ENTRY_LABEL,
    REDIRECTION,
    SERVICE_LABEL,
)
from peerd.model.kube.core import Service
from peerd.model.kube.istio import Segment, ServiceEntry, WorkloadEntry, WorkloadEntrySpec
from peerd.model.kube.meta import KubeObject, ObjectKey

Refusal = tuple[str, str, str]
"""The field, what is wrong, and the fix."""

# Next to an istiod, a workload with one of the last two labels would get the calls to a global name.
_GENERATED_LABELS = {GENERATED_LABEL, ENTRY_LABEL, LOCAL_ENTRY_LABEL}
_OTHER_NAME = "use another name in the inventory"


class Guard:
    """Pass `apply` the cluster's objects. *owner* names who has an address, such as "a Pod", if anybody."""

    def __init__(self, cluster_domain: str, owner: Callable[[bytes], str]) -> None:
        self._services_domain = f"svc.{cluster_domain}"
        self._owner = owner
        self._namespaces: set[str] = set()
        self._domains: dict[ObjectKey, str] = {}  # of Segments
        self._owners: dict[Key, str] = {}  # the inventory of each Service and entry; empty for the cluster
        self._selectors: dict[str, dict[Key, dict[str, str]]] = {}  # by namespace
        self._claims: dict[Key, tuple[str | bytes, ...]] = {}  # the hosts or the address of each entry
        self._claimed: dict[str | bytes, list[str]] = {}  # the namespaces where the cluster's entries have it

    def apply(self, change: ObjectChange) -> None:
        value = change.object
        if change.kind == "Namespace":
            (self._namespaces.discard if value is None else self._namespaces.add)(change.key.name)
        elif change.kind == "Segment":
            self._domains.pop(change.key, None)
            if isinstance(value, Segment):
                self._domains[change.key] = value.spec.domain
        elif change.kind in {"Service", "ServiceEntry", "WorkloadEntry"}:
            self._put((change.kind, change.key), value)

    def _put(self, key: Key, value: KubeObject | None) -> None:
        namespace = key[1].namespace
        self._selectors.get(namespace, {}).pop(key, None)
        is_clusters = not self._owners.pop(key, "")
        for claim in self._claims.pop(key, ()):
            if is_clusters:
                self._claimed[claim].remove(namespace)
                if not self._claimed[claim]:
                    del self._claimed[claim]
        if value is None:
            return
        self._owners[key] = inventory_of(value)
        if claims := _claims(value):
            self._claims[key] = claims
        if self._owners[key]:
            return
        for claim in claims:
            self._claimed.setdefault(claim, []).append(namespace)
        if (selector := _selector(value)) and not selector.keys() & {INVENTORY_LABEL, SERVICE_LABEL}:
            self._selectors.setdefault(namespace, {})[key] = selector

    def refusal(self, inventory: str, given: Namespaces, key: Key, entry: Entry) -> Refusal | None:
        """Return the first reason why the *inventory* may not have *entry*."""
        return _unwritable(entry) or next(self._refusals(inventory, given, key, entry), None)

    def _refusals(self, inventory: str, given: Namespaces, key: Key, entry: Entry) -> Iterator[Refusal]:
        meta = entry.metadata
        if meta.namespace not in given:
            fix = f"use {' or '.join(sorted(given))}, or add it to the inventory's namespaces"
            yield "metadata.namespace", "is not given to this inventory", fix
            return
        if (owner := self._owners.get(key, inventory)) != inventory:
            whose = f"inventory {owner}" if owner else "the cluster"
            yield "metadata.name", f"is the name of an object of {whose}", _OTHER_NAME
        own = merged_labels(entry) if isinstance(entry, WorkloadEntry) else meta.labels
        if meta.name.startswith(GENERATED_PREFIX) or own.keys() & _GENERATED_LABELS:
            yield "metadata", "has a name or label of the objects that peerd generates", "remove it"
        if isinstance(entry, WorkloadEntry):
            yield from self._workload("spec", entry.spec, meta.namespace, given, in_mesh=_in_mesh(entry, own))
            yield from self._selected(meta.namespace, own)
            return
        if ("Service", entry.key) in self._owners:  # they would have the same global name
            yield "metadata.name", "is the name of a Service", _OTHER_NAME
        if entry.spec.addresses:
            yield "spec.addresses", "may not be set by an inventory", "remove it; peerd chooses an address"
        for at, host in enumerate(entry.spec.hosts):
            if problem := self._host(key, host.lower().rstrip(".")):
                fix = f"use a free name, such as {meta.name}.{meta.namespace}.{self._services_domain}"
                yield f"spec.hosts[{at}]", f"{host!r} {problem}", fix
        in_mesh = _in_mesh(entry, own)
        for at, endpoint in enumerate(entry.spec.endpoints):
            yield from self._workload(
                f"spec.endpoints[{at}]", endpoint, meta.namespace, given, in_mesh=in_mesh
            )
        if not entry.spec.endpoints and entry.spec.workload_selector is None:
            yield "spec", "has no workloads", "give it a workloadSelector or endpoints"

    def _workload(
        self, field: str, spec: WorkloadEntrySpec, namespace: str, given: Namespaces, *, in_mesh: bool
    ) -> Iterator[Refusal]:
        account = spec.service_account or ("default" if in_mesh else "")
        if account and account not in given[namespace]:
            problem = f"{account!r} is not listed for this inventory"
            yield f"{field}.serviceAccount", problem, "add it to the inventory's namespaces, or use another"
        if (address := parse_address(spec.address)) is not None:
            # An entry of another namespace does not count, or its owner could remove this one.
            is_claimed = namespace in self._claimed.get(address, ())
            if owner := self._owner(address) or ("a WorkloadEntry" if is_claimed else ""):
                fix = "take the workload out of the inventory, or correct its address"
                yield f"{field}.address", f"{spec.address} is the address of {owner}", fix

    def _selected(self, namespace: str, own: dict[str, str]) -> Iterator[Refusal]:
        for (kind, key), selector in self._selectors.get(namespace, {}).items():
            if selector.items() <= own.items():
                fix = f"change the labels, or add {INVENTORY_LABEL} to that selector if this is intended"
                yield "metadata.labels", f"would give the entry calls to {kind} {key}", fix

    def _host(self, key: Key, host: str) -> str:
        """Return what is wrong with *host*, or the empty string."""
        if host.startswith("*"):
            return "is a wildcard"
        namespace, claimed = key[1].namespace, self._claimed.get(host, ())
        is_local = host.endswith(f".{self._services_domain}")
        # Another namespace cannot take away a host that the entry has already.
        if namespace in claimed or (claimed and not is_local and host not in self._claims.get(key, ())):
            return "is a host of one of the cluster's ServiceEntries"
        if is_local:
            name, _, owner = host.removesuffix(f".{self._services_domain}").rpartition(".")
            if owner != namespace:
                return f"belongs to namespace {owner}"
            # The names of a headless Service's Pods have one more part.
            is_taken = ("Service", ObjectKey(owner, name.rpartition(".")[2])) in self._owners
            return "belongs to a Service" if is_taken else ""
        if any(host.endswith(f".{each}") for each in (DEFAULT_DOMAIN, CLUSTERSET, *self._domains.values())):
            return "is a global name"
        parts = host.split(".")
        is_short = len(parts) == 1 or parts[-1] == "svc" or (len(parts) == 2 and parts[1] in self._namespaces)
        return "may be the short name of a Service" if is_short else ""


def _unwritable(entry: Entry) -> Refusal | None:
    """Return why an entry cannot even be sent to the API server, or None.

    The API server checks the rest. But the name is part of a request's path, and the body is JSON.
    """
    if not forms.fits(forms.OBJECT, entry.metadata.name):
        return "metadata.name", forms.OBJECT.problem, "use lower-case letters, digits, hyphens and dots"
    try:
        msgspec.json.encode(entry)
    except UnicodeEncodeError:
        return "(whole object)", "has text that is not valid Unicode", "correct the inventory's encoding"
    return None


def _in_mesh(entry: Entry, own: dict[str, str]) -> bool:
    """Whether callers expect an identity. Without an account, it is that of the account `default`."""
    redirected = REDIRECTION.read(entry.metadata) == "enabled"
    return redirected or labels.speaks_hbone_itself(own) or labels.has_sidecar(own)


def _selector(value: KubeObject) -> dict[str, str]:
    if isinstance(value, ServiceEntry) and value.spec.workload_selector is not None:
        return value.spec.workload_selector.labels
    return value.spec.selector if isinstance(value, Service) else {}


def _claims(value: KubeObject) -> tuple[str | bytes, ...]:
    if isinstance(value, ServiceEntry):
        return tuple(host.lower() for host in value.spec.hosts)
    address = parse_address(value.spec.address) if isinstance(value, WorkloadEntry) else None
    return () if address is None else (address,)
