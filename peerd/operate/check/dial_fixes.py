"""Chooses the fix for a failed dial. A cause is named only if the evidence points to it.

Otherwise the fix says where to look. The evidence is the step that failed, its cause, the other dials to the
peer, and the peer's own state if its context is given.
"""

import shlex
from contextlib import suppress

from peerd.model.balancers import hint_for_unreachable
from peerd.model.federation import PeerState
from peerd.operate.check.facts import ClusterFacts, Mesh, UnknownError
from peerd.operate.clusters import peerd_command
from peerd.operate.links import Link
from peerd.operate.pages import CONTROL_PLANE, DATA_PLANE, Dial
from peerd.operate.trees import is_ready
from peerd.transport.dial import Cause, DialStep

_FIXES: dict[str, str] = {
    Cause.WRONG_SERVER: "another program seems to answer at {address}; check that no proxy ends TLS there,"
    " or correct the link: {relink}",
    Cause.EXPIRED: "check the clocks of both clusters, and the end of {peer}'s CA (`peerd certs show`);"
    " `peerd certs rotate` replaces a CA",
    Cause.UNKNOWN_ROOT: "give both clusters CAs that are signed by the same root;"
    " `peerd certs verify DIR DIR` says what differs",
    Cause.BAD_CERTIFICATE: "check the files of {peer}'s CA with `peerd certs verify DIR`",
    Cause.OUR_ROOT_UNKNOWN: "let {peer} trust the root of this cluster (`peerd certs rotate --add-root`)",
    Cause.OURS_EXPIRED: "check the clocks, and the end of this cluster's CA (`peerd certs show`)",
    Cause.OURS_REVOKED: "replace the revoked CA of this cluster (`peerd certs rotate`)",
}


def link_command(here: ClusterFacts, peer: ClusterFacts) -> str:
    return shlex.join(("peerd", "multicluster", "link", "--from", here.context, "--to", peer.context))


def relink(here: ClusterFacts, mesh: Mesh, link: Link) -> str:
    peer = mesh.find(link.cluster)
    if peer is not None:
        return link_command(here, peer)
    return shlex.join(
        ("peerd", "multicluster", "link", "--context", here.context, "--peer", f"{link.peer}.yaml")
    )


def fix_of_link(here: ClusterFacts, mesh: Mesh, link: Link) -> str:
    """Return the fix for a link that is not connected."""
    for replica in here.replicas:
        dials = replica.dials(link, CONTROL_PLANE)
        if dials and all(each.failed for each in dials):  # a link needs only one address
            return fix_of_dial(here, mesh, link, dials[0], CONTROL_PLANE)
    if any(row.state == PeerState.REFUSED for row in link.rows.values()):
        return f"correct what the reason names; if that is the link: {relink(here, mesh, link)}"
    return here.describe(link.tree)


def fix_of_dial(here: ClusterFacts, mesh: Mesh, link: Link, dial: Dial, plane: str) -> str:
    return _FailedDial(here, mesh, link, dial, plane).fix()


class _FailedDial:
    def __init__(self, here: ClusterFacts, mesh: Mesh, link: Link, dial: Dial, plane: str) -> None:
        self._here = here
        self._link = link
        self._dial = dial
        self._plane = plane
        self._cause = dial.cause
        self._name = link.peer
        self._peer = mesh.find(link.cluster)
        self._relink = relink(here, mesh, link)

    def fix(self) -> str:
        if self._is_outdated() or self._dial.failed == DialStep.IDENTITY:
            return self._relink
        is_known_root = self._cause == Cause.UNKNOWN_ROOT and self._peer and self._here.trusts(self._peer)
        if fix := self._fix_of(Cause.WRONG_SERVER if is_known_root else self._cause):
            return fix
        match self._dial.failed:
            case DialStep.NAME:
                return f"check the DNS record of {self._dial.host}; if the name has changed: {self._relink}"
            case DialStep.TCP:
                return self._no_connection()
            case DialStep.TLS:
                return self._no_handshake()
            case _:
                return self._no_answer()

    def _fix_of(self, cause: str) -> str:
        """Return the fix for a cause, or "" if the cause alone does not decide it."""
        fix = _FIXES.get(cause, "").format(peer=self._name, address=self._dial.address, relink=self._relink)
        if cause in {Cause.UNKNOWN_ROOT, Cause.OUR_ROOT_UNKNOWN} and self._here.mode.has_istiod:
            if self._peer is None:
                return f"run `peerd join` for both clusters; without `join`, {fix}"
            if self._peer.mode.has_istiod:
                return peerd_command("join", (self._here.context, self._peer.context))
        return fix

    def _no_connection(self) -> str:
        place = f"{self._name}'s gateway at {self._dial.address}"
        if self._cause == Cause.REFUSED:
            advice = f"check that {place} has ready Pods and this port, and that no firewall rejects it"
        else:
            advice = (
                f"check that {place} is up, and that routes and firewalls let this cluster's Pods reach it"
            )
        hint = "" if self._cause == Cause.REFUSED else hint_for_unreachable(self._name, self._dial.host)
        return f"{advice}{self._see_gateway()}{hint}"

    def _no_handshake(self) -> str:
        # No certificate was shown, so this says nothing about roots.
        if self._plane == CONTROL_PLANE:
            running = self._peerd_runs()
            if running is False:
                return f"start {self._name}'s peerd, which has no ready Pod{self._see_peerd()}"
            if self._gateway_answers() and running:
                return (
                    f"{self._name}'s gateway and peerd both run; check that the gateway may reach port"
                    f" 15013 of peerd (NetworkPolicy), and that no firewall cuts off {self._dial.address}"
                )
            if self._gateway_answers():
                return (
                    f"{self._name}'s gateway answers; check that {self._name}'s peerd runs{self._see_peerd()}"
                )
        behind = "gateway and peerd have" if self._plane == CONTROL_PLANE else "gateway has"
        return (
            f"something accepts the connection, but nothing answers behind it; check that {self._name}'s"
            f" {behind} ready Pods{self._see_gateway()}"
        )

    def _no_answer(self) -> str:
        program = "peerd" if self._plane == CONTROL_PLANE else "gateway"
        if self._cause == Cause.TIMEOUT:
            return (
                f"{self._name}'s {program} is overloaded or frozen, or packets are lost; see its CPU and log"
            )
        if self._peer and self._peer.trusts(self._here) is False:
            return self._fix_of(Cause.OUR_ROOT_UNKNOWN)
        return f"see the log of {self._name}'s {program} for the reason why it ends the connection"

    # -- evidence ----------------------------------------------------------------------------------------

    def _is_outdated(self) -> bool:
        """Whether the link is outdated in this very address. A link may have several."""
        host, port = self._dial.host, self._dial.address.rpartition(":")[2]
        for row in self._link.rows.values():
            of_plane = row.told_control_addresses if self._plane == CONTROL_PLANE else row.told_addresses
            told = (address.rpartition(":") for address in of_plane or row.told_addresses)
            ports = {number for name, _, number in told if name.strip("[]") == host}
            if row.drift and (not ports or (of_plane is not None and ports.isdisjoint({port, "0"}))):
                return True
        return False

    def _gateway_answers(self) -> bool:
        dials = (dial for replica in self._here.replicas for dial in replica.dials(self._link, DATA_PLANE))
        return any(not each.failed and each.host == self._dial.host for each in dials)

    def _peerd_runs(self) -> bool | None:
        """Return None if that is not known. A Pod on a lost node is still called ready for a while."""
        if self._peer is None or "peerd pods" not in self._peer.objects:
            return None
        if any(replica.pages for replica in self._peer.replicas):
            return True
        return None if any(map(is_ready, self._peer.items("peerd pods"))) else False

    def _see_peerd(self) -> str:
        if self._peer is None:
            return ""
        selector = "--selector", "app.kubernetes.io/name=peerd"
        return f"; see {self._peer.kubectl('get', 'deployments,pods', '--all-namespaces', *selector)}"

    def _see_gateway(self) -> str:
        if self._peer is None:
            return ""
        with suppress(UnknownError):
            for gateway in self._peer.gateways:
                return f"; see {self._peer.describe(gateway, 'service')}"
        return f"; see {self._peer.kubectl('get', 'services', '--all-namespaces')}"
