"""Runs this cluster's east-west gateways, which have class `istio-eastwest` (decisions D33, D39).

peerd does not watch the gateways' Deployments and parameters. These objects are few, so peerd simply reads
them every few seconds. An unused object is deleted only if peerd made it, and only after the source of
Kubernetes objects has reported all Gateways.
"""

import asyncio
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import msgspec
import structlog

from peerd.derive.commit import Commit
from peerd.derive.gateways.gateway_config import is_own
from peerd.gateway.defaults import private_by_default, with_priority
from peerd.gateway.issuers import with_issuer
from peerd.gateway.manifests import (
    RESOURCES,
    Installation,
    ParameterError,
    service_of_hop,
    services_of_subsets,
    workloads,
)
from peerd.gateway.parameters import read
from peerd.gateway.subset_addresses import AddressReservations
from peerd.identity.trusted_domains import TrustedDomains
from peerd.kube.base import FORBIDDEN, ApiError, ApiUnreachableError
from peerd.kube.client import KubeClient
from peerd.kube.lease import Permit
from peerd.kube.objects import Ref, live_object
from peerd.kube.rate_limits import keep_working
from peerd.kube.resources import AUTOSCALER, CONFIG_MAP, DEPLOYMENT, SERVICE, Resource
from peerd.kube.writer import Writer
from peerd.limits import SUBSET_ADDRESSES
from peerd.model.address import parse_number
from peerd.model.balancers import is_private_by_default
from peerd.model.changes import ObjectChange
from peerd.model.key import BareMetadata
from peerd.model.keys import HAS_QUOTA, ISSUERS, REPLICAS_LEFT, SUBSET_RESERVATIONS
from peerd.model.kube.gateway import Gateway
from peerd.model.kube.meta import KubeObject, ObjectKey
from peerd.model.subset_addresses import RemoteGroup, decode_reservations, subset_service
from peerd.status.gateway_conditions import GatewayFacts, service_addresses

log = structlog.get_logger("peerd.gateways")

_LOOK = 5.0  # seconds between two checks of parameters and addresses

_Listed = Mapping[Resource, Sequence[Mapping[str, Any]]]


class GatewayController:
    """Makes and deletes the objects of gateways. Call it from one event loop.

    Args:
        permit: says whether this replica may write. If it may not, the controller does nothing.
        changed: called with the key of a Gateway when its `facts` have changed.
        other_roots: returns the roots of other trust domains, as a map from trust domain to PEM.
        priority_class: that of peerd's own Pods, which the gateways get too.
    """

    def __init__(
        self,
        objects: KubeClient,
        writer: Writer,
        permit: Permit,
        installation: Installation,
        changed: Callable[[ObjectKey], None],
        *,
        other_roots: Callable[[], Mapping[str, bytes]] = dict,
        now: Callable[[], float] = time.time,
        priority_class: str = "",
    ) -> None:
        self._objects = objects
        self._writer = writer
        self._permit = permit
        self._installation = installation
        # Remove duplicates, because every check reads each of these namespaces.
        self._namespaces = tuple(dict.fromkeys((installation.system_namespace, *installation.namespaces)))
        self._changed = changed
        self._other_roots = other_roots
        self._now = now
        self._priority_class = priority_class
        self._issuer = ""
        self._hop_ports: dict[str, tuple[int, ...]] = {}  # of the Service before each Gateway's local hop
        self._groups: dict[RemoteGroup, str] = {}  # that need an address, with the key of its Gateway
        self._reservations: dict[ObjectKey, AddressReservations] = {}
        self._domains = TrustedDomains(installation.system_namespace)
        self._gateways: dict[ObjectKey, Gateway] = {}
        self._wanted: dict[ObjectKey, frozenset[Ref]] = {}
        self._facts: dict[ObjectKey, GatewayFacts] = {}
        self._gone: set[ObjectKey] = set()
        self._troubles: dict[str, str] = {}  # the last logged error, by namespace
        self._settled = False
        self._wake = asyncio.Event()

    def apply(self, changes: Sequence[ObjectChange]) -> None:
        """Follow the Gateways, and the listed trust domains, whose callers the gateways admit."""
        listed = self._domains.entries
        self._domains.apply(changes)
        if self._domains.entries != listed:
            self._wake.set()
        for change in changes:
            if change.kind == "Gateway":
                self._note_gateway(change.key, change.object)

    def _note_gateway(self, key: ObjectKey, gateway: KubeObject | None) -> None:
        if isinstance(gateway, Gateway) and is_own(gateway) and not gateway.metadata.deletion_timestamp:
            self._gateways[key] = gateway
            self._gone.discard(key)
        elif self._gateways.pop(key, None) is not None:
            self._gone.add(key)
        else:
            return
        self._wake.set()

    def committed(self, commit: Commit) -> None:
        """Follow our trust domain, the key of our CA, and the inner Services that the gateways need."""
        if (
            commit.info is not None
            and (domain := commit.info.trust_domain) != self._installation.trust_domain
        ):
            self._installation = msgspec.structs.replace(self._installation, trust_domain=domain)
            self._wake.set()
        for _, issuer in commit.issuer:
            self._issuer = issuer or ""
        for gateway, ports in commit.hop_services:
            self._hop_ports.pop(gateway, None)
            if ports:
                self._hop_ports[gateway] = ports
        for group, owner in commit.subset_groups:
            self._groups.pop(group, None)
            if owner:
                self._groups[group] = owner
        if commit.issuer or commit.hop_services or commit.subset_groups:
            self._wake.set()

    def set_ca(self, address: str) -> None:
        self._installation = msgspec.structs.replace(self._installation, ca=address)
        self._wake.set()

    def settle(self) -> None:
        """Record that the source has reported all Gateways."""
        self._settled = True
        self._wake.set()

    def facts(self, key: ObjectKey) -> GatewayFacts | None:
        """Return the facts for a Gateway's status, or None if they are unknown or the Gateway is not ours."""
        return self._facts.get(key)

    async def run(self) -> None:
        await keep_working(self._work, self._wake)

    async def _work(self) -> float:
        if self._settled and self._installation.ca and self._permit.remaining() > 0:
            await self._bring()
        else:
            self._reservations.clear()  # another replica may change them
        return _LOOK

    async def _bring(self) -> None:
        # Most clusters have no Role in a trusted namespace, so only a Gateway there causes requests.
        used = {key.namespace for key in (*self._gateways, *self._gone)}
        optional = used.intersection(self._installation.trusted_namespaces).difference(self._namespaces)
        served = [*self._namespaces, *sorted(optional)]
        for namespace in tuple(served):
            try:
                await self._bring_in(namespace)
            except ApiError as error:  # go on, because a Role may be missing in this namespace only
                if namespace in optional and error.status == FORBIDDEN:
                    served.remove(namespace)
                else:
                    self._trouble(namespace, error)
            except ApiUnreachableError as error:
                self._trouble(namespace, error)
                return
            else:
                self._troubles.pop(namespace, None)
        for key in sorted(self._gateways.keys() | self._gone, key=str):
            if key.namespace in used.difference(served):
                self._bring_elsewhere(key)

    async def _bring_in(self, namespace: str) -> None:
        objects = {each: await self._writer.load(each, namespace=namespace) for each in RESOURCES}
        self._miss(namespace, objects)
        for key in [each for each in self._gone if each.namespace == namespace]:
            self._gone.discard(key)
            for ref in self._wanted.pop(key, frozenset()):
                self._writer.ensure(ref, None, order=RESOURCES.index(ref.resource))
            self._facts.pop(key, None)
            self._reservations.pop(key, None)
        here = [(key, gateway) for key, gateway in self._gateways.items() if key.namespace == namespace]
        accounts: dict[str, str] = {}
        unclear = False
        for key, gateway in sorted(
            here, key=lambda each: (each[1].metadata.creation_timestamp, each[0].name)
        ):
            name = gateway.service_account
            other = accounts.setdefault(name, key.name)
            self._reserve(key, objects[SERVICE])
            facts = await self._one(key, gateway, other if other != key.name else "", objects)
            unclear = unclear or bool(facts.problem)
            self._tell(key, facts)
        if unclear:
            return  # delete nothing: an earlier process may have made objects for a faulty Gateway
        # Delete the objects that an earlier process made for Gateways that are gone.
        for ref in self._writer.unrequested():
            if ref.resource in RESOURCES and ref.namespace == namespace and not ref.subresource:
                self._writer.ensure(ref, None, order=RESOURCES.index(ref.resource))

    def _reserve(self, key: ObjectKey, services: Sequence[Mapping[str, Any]]) -> None:
        """Update a Gateway's addresses for subsets. *services* are those that exist in its namespace."""
        notes = {tree["metadata"]["name"]: tree["metadata"].get("annotations") or {} for tree in services}
        live = {
            number: decode_reservations(notes[name].get(SUBSET_RESERVATIONS, ""))
            for number in range(SUBSET_ADDRESSES.value)
            if (name := subset_service(key.name, number)) in notes
        }
        wanted = {group for group, gateway in self._groups.items() if gateway == str(key)}
        self._reservations.setdefault(key, AddressReservations()).update(live, wanted, self._now())

    def _miss(self, namespace: str, objects: _Listed) -> None:
        """Tell the writer which wanted objects are missing from *objects*, because a user deleted them."""
        names = {
            (resource, tree["metadata"]["name"]) for resource, trees in objects.items() for tree in trees
        }
        for key, refs in self._wanted.items():
            for ref in refs if key.namespace == namespace else ():
                if (ref.resource, ref.name) not in names and self._writer.live(ref) is not None:
                    self._writer.observe(ref, None)

    def _bring_elsewhere(self, key: ObjectKey) -> None:
        if key in self._gone:
            self._gone.discard(key)
            self._facts.pop(key, None)
            self._wanted.pop(key, None)
            return
        where = ", ".join(self._namespaces)
        problem = f"peerd runs gateways in {where} only; move it, or see --gateway-namespaces"
        if key.namespace in self._installation.trusted_namespaces:
            problem = (
                f"peerd has no Role to run gateways in {key.namespace}; run `peerd multicluster expose"
                f" --namespace {key.namespace}`, which adds one"
            )
        self._tell(key, GatewayFacts(problem=problem))

    def _trouble(self, namespace: str, error: ApiError | ApiUnreachableError) -> None:
        """Log an error once, although it may occur again every few seconds."""
        if self._troubles.get(namespace) != str(error):
            self._troubles[namespace] = str(error)
            log.warning("gateways_not_looked_at", namespace=namespace, reason=str(error))

    async def _one(self, key: ObjectKey, gateway: Gateway, other: str, objects: _Listed) -> GatewayFacts:
        """Write the objects of a Gateway, and return the facts for its status.

        *other* is the name of an older Gateway with the same service account, or empty. *objects* are those
        that peerd has made in its namespace.
        """
        service = await self._objects.get(SERVICE, key.namespace, key.name)
        ours = service is not None and live_object(service).generated
        noted = BareMetadata(annotations=service["metadata"].get("annotations", {})) if service else None
        issuers = with_issuer(ISSUERS.read(noted), self._issuer, self._now())
        problem = ""
        try:
            _check_account(gateway, other)
            parameters = await self._parameters(gateway)
            manifests = workloads(
                gateway,
                parameters,
                self._installation,
                self._other_roots(),
                left=_replicas_left(key.name, objects),
                listed=self._domains.entries,
                issuers=issuers,
            )
            if is_private_by_default(service if ours else None, _deployment(key.name, objects)):
                manifests = private_by_default(manifests)
            self._want(key, gateway, with_priority(manifests, self._priority_of(gateway)))
        except ParameterError as error:
            problem = f"the Gateway cannot be run: {error}"
        refused = self._writer.problems()
        for ref in sorted(
            self._wanted.get(key, frozenset()), key=lambda each: RESOURCES.index(each.resource)
        ):
            if ref in refused and not problem:
                problem = f"{ref} could not be written: {refused[ref]}"
        return GatewayFacts(addresses=service_addresses(service) if service and ours else (), problem=problem)

    def _priority_of(self, gateway: Gateway) -> str:
        """GKE admits Pods of a system class only under a quota. The chart or `expose` makes it."""
        has_quota = (
            gateway.metadata.namespace in self._namespaces or HAS_QUOTA in gateway.metadata.annotations
        )
        return self._priority_class if has_quota or not self._priority_class.startswith("system-") else ""

    def _want(self, key: ObjectKey, gateway: Gateway, manifests: dict[Ref, dict[str, Any]]) -> None:
        """Write these objects of a Gateway and its inner Services, and delete its other objects."""
        if ports := self._hop_ports.get(str(key)):
            manifests |= service_of_hop(gateway, ports)
        manifests |= services_of_subsets(gateway, self._reservations[key].addresses)
        for ref, manifest in manifests.items():
            self._writer.ensure(ref, manifest, order=RESOURCES.index(ref.resource), exact=False)
        for ref in self._wanted.get(key, frozenset()) - manifests.keys():
            self._writer.ensure(ref, None, order=RESOURCES.index(ref.resource))
        self._wanted[key] = frozenset(manifests)

    async def _parameters(self, gateway: Gateway) -> dict[str, Any]:
        """Return the parameters in the Gateway's ConfigMap; empty if the Gateway names no ConfigMap.

        Raises:
            ParameterError: the Gateway names another kind of object, or the parameters cannot be used.
            ApiError, ApiUnreachableError: the ConfigMap could not be read.
        """
        reference = gateway.spec.infrastructure.parameters_ref
        if reference is None:
            return {}
        if (reference.group, reference.kind) != ("", "ConfigMap"):
            named = f"{reference.kind} {reference.name}"
            raise ParameterError(f"spec.infrastructure.parametersRef: {named} is not a ConfigMap; name one")
        config_map = await self._objects.get(CONFIG_MAP, gateway.metadata.namespace, reference.name)
        if config_map is None:
            raise ParameterError(f"there is no ConfigMap {reference.name}; make it, or name another")
        data = config_map.get("data") or {}
        try:
            return await asyncio.to_thread(read, data, any_field=self._installation.any_parameter)
        except ParameterError as error:
            raise ParameterError(f"ConfigMap {reference.name}, {error}") from error

    def _tell(self, key: ObjectKey, facts: GatewayFacts) -> None:
        if self._facts.get(key) != facts:
            self._facts[key] = facts
            self._changed(key)


def _deployment(name: str, objects: _Listed) -> Mapping[str, Any] | None:
    return next((each for each in objects[DEPLOYMENT] if each["metadata"]["name"] == name), None)


def _replicas_left(name: str, objects: _Listed) -> int:
    """Return the replica count that an autoscaler last set for Deployment *name*; 0 if none ever did."""
    deployment = _deployment(name, objects)
    if deployment is None:
        return 0
    noted = (deployment["metadata"].get("annotations") or {}).get(REPLICAS_LEFT, "")
    if any(each["metadata"]["name"] == name for each in objects[AUTOSCALER]):
        return int(deployment["spec"].get("replicas", 0))
    return parse_number(noted, (1 << 31) - 1) or 0  # parameters can set the annotation to any text


def _check_account(gateway: Gateway, other: str) -> None:
    if other:
        raise ParameterError(
            f"account {gateway.service_account} also belongs to Gateway {other}, so both would have"
            " the same identity; give this Gateway its own account with the annotation"
            " gateway.istio.io/service-account"
        )
