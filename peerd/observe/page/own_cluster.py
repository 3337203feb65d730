"""The page's verdicts about this cluster: readiness, istiod, the Lease and certificates."""

from collections.abc import Iterator, Sequence

import msgspec

from peerd.identity.ca_checks import DAY, expiry_problem
from peerd.identity.rotation import Stage, stages
from peerd.model.diagnostic import Diagnostic, Level
from peerd.observe.debug import (
    CertificatesView,
    CertificateView,
    PublishingView,
    Snapshot,
)
from peerd.observe.mesh import MeshCluster
from peerd.observe.page.verdicts import badge, draining, istiod, see

_NEW_ROOT = see("roots", "Add a new root to every cluster, then change the CAs.")
_ROTATE_SAFELY = see(
    "roots", "Fix the reported cause. `peerd certs rotate --contexts THIS,OTHER` checks that a step is safe."
)


def readiness(snapshot: Snapshot) -> Diagnostic:
    if snapshot.not_ready:
        advice = see(
            "rights",
            "Wait a minute. Then look at the problems on this page: a permission may be missing, or a "
            "file may not be readable.",
        )
        return badge(Level.ERROR, "not ready", snapshot.not_ready, advice)
    return badge(Level.OK, "ready")


def _renewal(snapshot: Snapshot) -> str:
    """Return how this cluster gets a new CA."""
    if snapshot.ca_address:
        return see("certs", f"Renew the issuer of the CA at {snapshot.ca_address}.")
    return see("certs", "Make a new CA: `peerd certs rotate`.")


def writer(view: PublishingView | None) -> Diagnostic:
    if view is None:
        return badge(Level.INFO, "not needed", "the objects come from a directory")
    if view.writes:
        return badge(Level.OK, "this replica", view.holder)
    if view.holder:
        return badge(Level.OK, "another replica", view.holder)
    advice = see("writer", "Give peerd's account the same permissions that the Helm chart grants.")
    return badge(Level.ERROR, "nobody", "status and generated objects are not written", advice)


def withheld(snapshot: Snapshot) -> Diagnostic | None:
    if not snapshot.withheld:
        return None
    peers = ", ".join(snapshot.withheld_for)
    advice = "Wait until these peers have connected. If a cluster no longer exists, delete its Gateway."
    return badge(Level.WARNING, f"{snapshot.withheld} held back", f"waiting for {peers}", advice)


def expiry(certificates: Sequence[CertificateView], now: float, advice: str) -> Diagnostic:
    if not certificates:
        return badge(Level.UNKNOWN, "unknown", "there is no certificate yet")
    first = min(certificates, key=lambda each: each.not_after)
    left = first.not_after - now
    lifetime = first.not_after - first.not_before
    if left <= 0:
        return badge(Level.ERROR, "expired", first.subject, advice)
    days = int(left // DAY)
    word = f"{days} days left" if days > 1 else f"{int(left // 3600)} hours left"
    if problem := expiry_problem(left, lifetime):
        return badge(problem.severity, word, first.subject, advice)
    return badge(Level.OK, word, first.subject)


def root_expiry(certificates: CertificatesView, now: float) -> Diagnostic:
    """Return a verdict about the root that expires first. An unused root causes at most a warning."""
    worst = expiry(certificates.roots, now, _NEW_ROOT)
    used = tuple(each for each in certificates.roots if each.key_sha256 == certificates.root)
    if worst.severity is not Level.ERROR or not used or expiry(used, now, _NEW_ROOT).severity is Level.ERROR:
        return worst
    return msgspec.structs.replace(worst, severity=Level.WARNING)


def rotation(roots: Sequence[Stage]) -> Diagnostic | None:
    """Return None if no rotation is in progress."""
    if not roots:
        return None
    summary = "; ".join(f"{each.root.name}: {each.text}" for each in roots)
    broken = [each for stage in roots for each in stage.broken]
    if broken:
        return badge(Level.ERROR, "some connections fail", f"{broken[0]}; {summary}", _ROTATE_SAFELY)
    waiting = [each for stage in roots for each in stage.obstacles]
    if not waiting:
        return badge(Level.OK, "ready for the next step", summary)
    first = max(waiting, key=lambda each: each.level)
    level = max(first.level, Level.OK)
    return badge(level, "not ready for the next step", f"{first}; {summary}", _ROTATE_SAFELY)


def cluster_verdicts(snapshot: Snapshot, clusters: Sequence[MeshCluster]) -> Iterator[tuple[str, Diagnostic]]:
    """Yield the verdicts about this cluster, each with its title. *clusters* is the whole mesh."""
    now, certificates = snapshot.taken_at, snapshot.certificates
    yield "State", readiness(snapshot)
    if (state := istiod(snapshot)) is not None:
        yield "istiod", state
    yield "Writes status", writer(snapshot.publishing)
    yield "CA certificate", expiry(certificates.chain, now, _renewal(snapshot))
    yield "Root certificates", root_expiry(certificates, now)
    rotating = rotation(stages(clusters, now))
    if rotating is not None:
        yield "Rotation of roots", rotating
    if snapshot.info is not None and snapshot.info.draining:
        yield "Requests from other clusters", draining(snapshot.info.draining)
    held = withheld(snapshot)
    if held is not None:
        yield "Names", held
