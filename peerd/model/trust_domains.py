"""Whether our workloads can call a peer, given the trust domains and roots of both clusters (decision D63).

A ztunnel admits a caller only if a URI of the caller's certificate is in the ztunnel's own trust domain. So a
certificate gets a placeholder in each trust domain that the operator has listed. Newer ztunnels refuse
such a certificate, so their calls stay within one trust domain.
"""

from peerd.model.federation import ListedDomain, Trust
from peerd.model.printable import moment
from peerd.model.record import Record
from peerd.model.routing import Reason

NAME_KEY, ROOTS_KEY = "trustDomain", "roots"

ONE_TRUST_DOMAIN = "give all clusters one trust domain, and list no other (docs/optional/trust-domains.md)"

_LINK = "run `peerd multicluster link --add-trust-domains` for both clusters"
_APPROVE = "run `peerd multicluster link` for both clusters, which names the root to approve"
_RESTART = "wait, or restart the ztunnels and machines of {} (`kubectl rollout restart daemonset/ztunnel`)"


class Refusal(Record, frozen=True):
    """Why calls to a peer would fail."""

    reason: Reason
    message: str
    fix: str

    def __str__(self) -> str:
        return f"{self.message}; {self.fix}"


class Admission(Record, frozen=True):
    """Which calls a peer admits. A reason says why it does not. Istiod signs the certificates of Envoys."""

    ztunnel_to_pod: Reason | None = None
    ztunnel_to_waypoint: Reason | None = None
    envoy_to_pod: Reason | None = None
    envoy_to_envoy: Reason | None = None
    placeholders: bool = False  # our ztunnels' certificates have some


class Party(Record, frozen=True):
    """One end of a call."""

    cluster: str
    trust_domain: str
    trust: Trust

    @property
    def in_certificates(self) -> list[str]:
        """The trust domains in our ztunnels' certificates; empty if these have no placeholder."""
        names = {self.trust_domain, *(each.name for each in self.trust.listed)}
        has_placeholders = self.trust.signs and not self.trust.needs_one_uri and len(names) > 1
        return sorted(names) if has_placeholders else []

    def shares_root(self, other: Party) -> bool:
        """Whether the CA of *other* is under one of our own roots. If that is unknown, assume it."""
        own = self.trust.own_roots
        return not own or not other.trust.issuer or any(each.key_sha256 == other.trust.issuer for each in own)

    def configures(self, other: Party) -> bool:
        """Whether the mesh configuration, which Envoys follow, admits *other*; true if unknown."""
        if self.trust_domain == other.trust_domain:
            return self.shares_root(other)
        return not self.trust.roots or any(
            each.trust_domain == other.trust_domain and other.trust.issuer in {"", each.key_sha256}
            for each in self.trust.roots
        )

    def entry(self, other: Party) -> ListedDomain | None:
        """Return the entry of our list that admits *other*. One that is in effect comes first."""
        roots = {other.trust.issuer, *([""] if self.shares_root(other) else [])}
        entries = (e for e in self.trust.listed if e.name == other.trust_domain and e.root in roots)
        return min(entries, key=lambda each: (each.renewed_at, each.gateways_behind), default=None)


def find_refusal(caller: Party, callee: Party, *, at_waypoint: bool = False) -> Refusal | None:
    """Return why the ztunnels of *caller* cannot call the Pods, or the waypoints, of *callee*."""
    at_waypoint = at_waypoint and not callee.trust.standalone
    if refusal := _of_placeholders(caller, callee, at_waypoint=at_waypoint):
        return refusal
    if caller.shares_root(callee) and callee.configures(caller):
        if at_waypoint or caller.trust_domain == callee.trust_domain:
            return None  # no placeholder is needed
    elif caller.trust_domain == callee.trust_domain and not (caller.entry(callee) or callee.entry(caller)):
        return None  # the roots differ, as in a rotation; `peerd check` compares them
    refusals = (
        _of_caller(caller, callee),
        _of_callee(caller, callee, at_waypoint=at_waypoint),
        _of_gateway(caller, callee),
    )
    # What needs an operator comes before what only needs time.
    return min(filter(None, refusals), key=lambda each: each.reason is Reason.RENEWING, default=None)


def find_admission(caller: Party, callee: Party) -> Admission:
    at_pod, at_waypoint = (find_refusal(caller, callee, at_waypoint=each) for each in (False, True))
    is_same = caller.trust_domain == callee.trust_domain
    # Envoys know nothing of the list.
    envoys_pass = callee.configures(caller) or (is_same and callee.entry(caller) is None)
    to_pod = None if envoys_pass and is_same else Reason.OTHER_CA
    return Admission(
        ztunnel_to_pod=None if at_pod is None else at_pod.reason,
        ztunnel_to_waypoint=None if at_waypoint is None else at_waypoint.reason,
        envoy_to_pod=to_pod,
        envoy_to_envoy=None if envoys_pass and not callee.trust.standalone else to_pod,
    )


def _of_placeholders(caller: Party, callee: Party, *, at_waypoint: bool) -> Refusal | None:
    """Return why a ztunnel at either end refuses the placeholders that the call needs or has, or None."""
    needed = caller.trust.signs and caller.trust_domain != callee.trust_domain
    if at_waypoint:
        ends, has_any = [caller], needed and not callee.configures(caller)
    else:
        ends, has_any = [caller, callee], needed or bool(caller.in_certificates or callee.in_certificates)
    strict = next((end.cluster for end in ends if end.trust.needs_one_uri), None)
    if strict is None or not has_any:
        return None
    text = f"the ztunnels of {strict} refuse the certificates with which calls cross trust domains"
    return Refusal(Reason.UNTRUSTED, text, ONE_TRUST_DOMAIN)


def _of_caller(caller: Party, callee: Party) -> Refusal | None:
    """Return why the caller's side refuses the call, or None.

    The caller's certificates need a placeholder, and must come with the callee's root.
    """
    is_alike = caller.trust_domain == callee.trust_domain and caller.shares_root(callee)
    return None if is_alike else _of_certificates(caller, callee)


def _of_gateway(caller: Party, callee: Party) -> Refusal | None:
    """Return why the callee's gateway does not admit the caller's trust domain, or None."""
    if callee.configures(caller):
        return None
    entry = callee.entry(caller)
    if entry is None:
        return _not_listed(callee, caller)
    text = f"the gateways of {callee.cluster} are being replaced, to admit {caller.trust_domain}"
    return Refusal(Reason.RENEWING, text, "wait a minute") if entry.gateways_behind else None


def _of_callee(caller: Party, callee: Party, *, at_waypoint: bool) -> Refusal | None:
    """Return why the proxy that answers lacks the caller's root, or None."""
    if callee.shares_root(caller) or (at_waypoint and callee.configures(caller)):
        return None
    if not at_waypoint:
        return _of_certificates(callee, caller)
    text = f"the waypoints of {callee.cluster} do not have the root of {caller.cluster}"
    return Refusal(Reason.UNTRUSTED, text, "add it to caCertificates in their mesh configuration")


def _of_certificates(holder: Party, other: Party) -> Refusal | None:
    """Return why the certificates of *holder* do not suit *other*, or None.

    The ztunnels of *holder* need certificates that were issued with the entry for *other*.
    """
    if not holder.trust.signs:
        return _other_ca(holder, other)
    entry = holder.entry(other)
    if entry is None:
        return _not_listed(holder, other)
    if not entry.renewed_at:
        return None
    text = (
        f"calls work from {moment(entry.renewed_at)}, when the ztunnels of {holder.cluster} have renewed"
        f" their certificates for {other.trust_domain}"
    )
    return Refusal(Reason.RENEWING, text, _RESTART.format(holder.cluster))


def _not_listed(lacking: Party, other: Party) -> Refusal:
    if lacking.shares_root(other):
        text = f"{lacking.cluster} does not list {other.trust_domain}, the trust domain of {other.cluster}"
        return Refusal(Reason.UNTRUSTED, text, _LINK)
    text = f"{lacking.cluster} has not approved the root of {other.cluster}"
    return Refusal(Reason.UNTRUSTED, text, _APPROVE)


def _other_ca(signed: Party, other: Party) -> Refusal:
    text = (
        f"peerd does not sign the certificates of {signed.cluster}, so it cannot make them fit the trust"
        f" domain and root of {other.cluster}"
    )
    fix = "give both clusters one trust domain and one root, or let peerd sign in mode standalone"
    return Refusal(Reason.OTHER_CA, text, fix)
