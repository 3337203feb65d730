"""Conditions and statuses of Gateways and GatewayClasses: pure functions of what peerd knows (decision D33).

docs/reference/status.md maps peer states to conditions. A test compares that table with this file.
"""

from collections.abc import Mapping, Sequence
from enum import Enum
from typing import Any

from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.federation import GatewayRecord, PeerState
from peerd.model.gateway_record import write_record
from peerd.model.keys import DRAINING_WEIGHT
from peerd.model.kube.gateway import REMOTE_CLASS, Gateway, GatewayClass
from peerd.model.problems.links import PeerProblem
from peerd.model.problems.paths import PathProblem
from peerd.model.record import Record
from peerd.model.routing import LOSSY, WORKLOADS_UNREACHABLE, Affected
from peerd.status.conditions import (
    ACCEPTED,
    CONNECTED,
    DATA_PLANE,
    PROGRAMMED,
    SUCCEEDED,
    Condition,
    conditions_tree,
    false,
    problem,
    true,
)

REMOTE_CONTROLLER = "istio.io/unmanaged-gateway"
EAST_WEST_CONTROLLER = "peerd.io/eastwest-controller"
PENDING = "Pending"
"""The condition `Accepted` has this reason on a new Gateway that no controller has read yet."""


# -- links: istio-remote Gateways ------------------------------------------------------------------------


class Path(Enum):
    """How a peer's endpoints are reached. Each value is the reason and status of the condition DATA_PLANE."""

    UNKNOWN = ("GatewayUnknown", "False")  # neither the Gateway nor the peer names an HBONE address
    SAME_NETWORK = ("SameNetwork", "True")  # directly, without a gateway
    PROBING = ("Probing", "Unknown")  # no probe has ended yet
    REACHED = ("Reached", "True")  # a gateway with the expected identity answers on port 15008
    RECOVERING = ("Recovering", "True")  # it answers again, but is not stable yet
    LOSSY = (LOSSY, "False")  # it answers, but many packets are lost
    UNREACHABLE = ("Unreachable", "False")  # no gateway (on our network: no Pod) answers with its identity
    WORKLOADS_UNREACHABLE = (WORKLOADS_UNREACHABLE, "False")  # the gateway answers, but nothing behind it
    GATEWAY_NEEDED = ("GatewayNeeded", "False")  # on our network, some endpoints need a gateway that fails
    UNTRUSTED = ("Untrusted", "False")  # the peer would refuse our ztunnels' certificates
    RENEWING = ("Renewing", "False")  # the same, until all proxies have a new trust domain or root


class PathFacts(Record, frozen=True):
    """How a peer's endpoints are reached, and a message that gives users the details."""

    path: Path = Path.UNKNOWN
    message: str = ""
    ports: tuple[int, ...] = ()  # at which an unreachable peer was tried, if they are known


_PATH_PROBLEMS = {
    Path.UNKNOWN: PathProblem.PeerGatewayUnknown,
    Path.RECOVERING: PathProblem.PeerRecovering,
    Path.LOSSY: PathProblem.PeerPathIsLossy,
    Path.WORKLOADS_UNREACHABLE: PathProblem.PeerPodsSilent,
    Path.GATEWAY_NEEDED: PathProblem.PeerGatewayNeeded,
    Path.UNTRUSTED: PathProblem.PeerDistrustsUs,
    Path.RENEWING: PathProblem.PeerAwaitsRenewal,
}


def path_problem(facts: PathFacts, link: str = "") -> Diagnostic | None:
    """Judge the way to a peer's endpoints, for its condition, the page and `check`."""
    details = facts.message and f"; {facts.message}"
    if facts.path is Path.UNREACHABLE:
        ports = " and ".join(f"port {port}" for port in facts.ports) or "port 15008 or its node port"
        return PathProblem.PeerFailsProbes(link, "", details, ports)
    kind = _PATH_PROBLEMS.get(facts.path)
    return None if kind is None else kind(link, "", details)


def with_affected(facts: PathFacts, affected: Affected) -> PathFacts:
    """Add to the message what the peer's fault does to calls. The names' own status has the details."""
    texts = [
        text.format(f"{count} name{'s' * (count > 1)}")
        for count, text in (
            (affected.failing, "the calls of {} have no other path"),
            (affected.moved, "the calls of {} go to other clusters"),
        )
        if count
    ]
    return PathFacts(facts.path, "; ".join(filter(None, [facts.message, *texts])), facts.ports)


class PeerFacts(Record, frozen=True):
    """The connection to a peer. `synced` is true if the import is complete. `cluster` is empty until known.

    While the address in the link is outdated, `record` has the addresses that the peer announces for its
    gateway. `draining` is the percentage of traffic that is moved away from the peer.
    """

    state: PeerState
    synced: bool = False
    error: str = ""
    cluster: str = ""
    record: GatewayRecord = GatewayRecord()
    draining: int = 0


CONNECTION: dict[PeerState, tuple[str, str]] = {
    PeerState.CONNECTING: ("False", "Connecting"),  # the reason becomes Unreachable after a failed attempt
    PeerState.SYNCING: ("True", "Connected"),
    PeerState.LIVE: ("True", "Connected"),
    PeerState.STALE: ("False", "Stale"),
    PeerState.EXPIRED: ("False", "Expired"),
    PeerState.REFUSED: ("False", "Refused"),
}
"""Status and reason of PeerConnected. A Gateway that leads to this cluster itself has no such condition."""

SYNC: dict[PeerState, tuple[str, str]] = {
    PeerState.CONNECTING: ("Kept", "NotSynced"),
    PeerState.SYNCING: ("Resyncing", "Syncing"),
    PeerState.LIVE: ("Synced", "Syncing"),
    PeerState.STALE: ("Stale", "NotSynced"),
    PeerState.EXPIRED: ("", "Expired"),
    PeerState.REFUSED: ("Kept", "Refused"),
}
"""Two reasons of PeeringSucceeded: for a complete import (status True), and for an incomplete one (False)."""

_IMPORTS_STAY = "imported services stay"


def remote_conditions(
    gateway: Gateway,
    peer: PeerFacts | None,
    path: PathFacts,
    diagnostics: Sequence[Diagnostic] = (),
    *,
    peering: bool = True,
) -> tuple[Condition, ...]:
    """*peer* is None if peerd does not dial this Gateway. In that case, *diagnostics* say why."""
    errors = [each for each in diagnostics if each.severity is Level.ERROR]
    conditions = [_accepted(peer, errors, peering=peering), _programmed(gateway), *problem(diagnostics)]
    if peer is not None and peer.state is not PeerState.SELF:
        reason, status = path.path.value
        fault = path_problem(path)
        conditions += [
            _connected(peer),
            _succeeded(peer),
            Condition(DATA_PLANE, status, reason, path.message if fault is None else fault.status_text),
        ]
    return tuple(conditions)


def remote_status(
    gateway: Gateway,
    conditions: Sequence[Condition],
    *,
    with_istiod: bool,
    record: GatewayRecord = GatewayRecord(),  # noqa: B008 (it is frozen)
) -> dict[str, Any]:
    """With an istiod, peerd writes only the conditions `gloo.solo.io/*`; istiod writes the rest (D33)."""
    generation = gateway.metadata.generation
    if with_istiod:
        own = (condition for condition in conditions if "gloo.solo.io/" in condition.type)
        return {"conditions": conditions_tree(own, generation)}
    addresses = [
        {"type": address.type or "IPAddress", "value": address.value}
        for address in gateway.spec.addresses
        if address.value
    ]
    addresses += [{"type": type_, "value": value} for type_, value in write_record(record, len(addresses))]
    return {"addresses": addresses, "conditions": conditions_tree(conditions, generation)}


def _accepted(peer: PeerFacts | None, errors: Sequence[Diagnostic], *, peering: bool) -> Condition:
    if peer is not None and peer.state is PeerState.SELF:
        return true(ACCEPTED, "Self", "it describes this cluster itself, so peerd does not dial it")
    if peer is None and not peering:
        return true(ACCEPTED, "PeeringOff", "peerd runs with --peering off and dials no peer")
    if peer is None and errors:
        return false(ACCEPTED, "Invalid", f"{errors[0].field}: {errors[0].status_text}")
    if peer is None:
        return Condition(ACCEPTED, "Unknown", PENDING, "peerd has not read it yet")
    return true(ACCEPTED, "Accepted", "peerd dials the peer")


def _programmed(gateway: Gateway) -> Condition:
    if any(address.value for address in gateway.spec.addresses):
        return true(PROGRAMMED, "Programmed", "its addresses are known")
    return false(PROGRAMMED, "AddressNotAssigned", "add the address of the peer's gateway to spec.addresses")


def _connected(peer: PeerFacts) -> Condition:
    status, reason = CONNECTION[peer.state]
    if status == "True":
        message = f"connected to cluster {peer.cluster}" if peer.cluster else "connected"
        return true(CONNECTED, reason, message + _draining(peer.draining))
    if peer.state is PeerState.CONNECTING and peer.error:
        reason = "Unreachable"
    fault = connection_problem(peer.state, peer.error)
    return false(CONNECTED, reason, "dialling" if fault is None else fault.status_text)


def connection_problem(state: PeerState, error: str) -> Diagnostic | None:
    """Judge the connection to a peer, for its condition, the page and `check`."""
    silent = {PeerState.STALE: PeerProblem.PeerStale, PeerState.EXPIRED: PeerProblem.PeerExpired}
    if state in silent:
        return silent[state]("", "", error and f"; {error}")
    if state is PeerState.REFUSED:
        return PeerProblem.PeerRefused("", "", error)
    return PeerProblem.PeerUnreachable("", "", error) if state is PeerState.CONNECTING and error else None


def drained_in(message: str) -> int:
    """Return the draining weight that the *message* of a link's condition PeerConnected tells."""
    return next((percent for percent in range(100, 0, -1) if message.endswith(_draining(percent))), 0)


def _draining(percent: int) -> str:
    if not percent:
        return ""
    return "; it is drained: no new connections" if percent == 100 else f"; it is drained by {percent} %"


def _succeeded(peer: PeerFacts) -> Condition:
    synced, missing = SYNC[peer.state]
    if peer.synced and synced:
        return true(SUCCEEDED, synced, "in sync" if peer.state is PeerState.LIVE else _IMPORTS_STAY)
    expired = peer.state is PeerState.EXPIRED
    return false(
        SUCCEEDED, missing, "imported services were withdrawn" if expired else "has not been in sync yet"
    )


# -- other Gateways, and classes -------------------------------------------------------------------------


def was_dialled(link: Gateway) -> bool:
    """Return whether the status shows that a peerd has taken this Gateway for a link."""
    reasons = {"Unreachable", *(reason for _, reason in CONNECTION.values())}
    return any(each.type == CONNECTED and each.reason in reasons for each in link.status.conditions)


def untrusted_status(gateway: Gateway, problem: Diagnostic, *, with_istiod: bool) -> dict[str, Any]:
    """Return the status of a Gateway that peerd ignores because of its namespace or network.

    In mode addon, peerd does not write a link's `Accepted`, so `PeerConnected` shows the reason (D33).
    """
    text = problem.status_text
    if with_istiod and gateway.spec.gateway_class_name == REMOTE_CLASS:
        conditions = [false(CONNECTED, problem.code, text)]
    else:
        conditions = [
            false(ACCEPTED, problem.code, text),
            false(PROGRAMMED, problem.code, "see Accepted"),
        ]
    return {"conditions": conditions_tree(conditions, gateway.metadata.generation)}


def class_conditions(gateway_class: GatewayClass, controllers: frozenset[str]) -> tuple[Condition, ...]:
    if gateway_class.spec.controller_name not in controllers:
        return ()
    return (true(ACCEPTED, "Accepted", "peerd serves Gateways of this class"),)


Address = tuple[str, str]
"""Type and value, as in a Gateway's status."""


class GatewayFacts(Record, frozen=True):
    """A gateway that peerd runs: the addresses of its Service, and any problem with the Gateway's spec."""

    addresses: tuple[Address, ...] = ()
    problem: str = ""


def service_addresses(service: Mapping[str, Any]) -> tuple[Address, ...]:
    """Return the addresses of a gateway's Service: those of its load balancer, or else its cluster IPs.

    For a NodePort Service, peers learn the node addresses and the port from PeerInfo instead (decision D17).
    """
    spec, status = service.get("spec") or {}, service.get("status") or {}
    if spec.get("type") == "LoadBalancer":
        ingress = (status.get("loadBalancer") or {}).get("ingress") or ()
        addresses = [("IPAddress", entry.get("ip")) for entry in ingress if entry.get("ip")]
        addresses += [("Hostname", entry.get("hostname")) for entry in ingress if entry.get("hostname")]
        return tuple(addresses)
    return tuple(("IPAddress", ip) for ip in spec.get("clusterIPs") or () if ip and ip != "None")


def gateway_status(gateway: Gateway, facts: GatewayFacts) -> dict[str, Any]:
    """Return the status of a Gateway that peerd runs."""
    if facts.problem:
        conditions = (
            false(ACCEPTED, "InvalidParameters", facts.problem),
            false(PROGRAMMED, "Invalid", "it does not run as its spec says"),
        )
    else:
        programmed = false(PROGRAMMED, "AddressNotAssigned", "its Service has no address yet; see its Events")
        if facts.addresses:
            text = f"its Service has an address{_draining(DRAINING_WEIGHT.read(gateway.metadata))}"
            programmed = true(PROGRAMMED, "Programmed", text)
        conditions = (true(ACCEPTED, "Accepted", "peerd runs and configures it"), programmed)
    status = {"conditions": conditions_tree(conditions, gateway.metadata.generation)}
    if facts.problem and not facts.addresses:
        return status  # leave the addresses out, because another controller may have written them
    # The gateway keeps running despite a problem in its spec, and peers get its addresses from this status.
    addresses = [{"type": type_, "value": value} for type_, value in facts.addresses]
    return {"addresses": addresses, **status}
