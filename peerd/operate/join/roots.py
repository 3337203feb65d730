"""Lets a mesh trust the root of another one, while each keeps its own CA.

ztunnel trusts only the roots that come with its certificates, and istiod takes those from the Secret cacerts.
Envoys, peerd and its gateway get the same roots. So that Secret is the one place to change.
"""

from collections.abc import Collection, Iterable, Sequence
from functools import partial

from cryptography import x509

from peerd.identity.pem import write_certificates
from peerd.kube.resources import OPERATOR_CA, ROOTS_CONFIG_MAP, ROOTS_KEY, SECRET, SELF_SIGNED_CA
from peerd.operate.card_links import how_to_allow
from peerd.operate.clusters import Cluster
from peerd.operate.install.running_istio import Ca, read_ca, read_istio
from peerd.operate.join.journal import Part, secret_of
from peerd.operate.join.site import NO_EFFECT, CardPeer, Other, Plan, Site, manager_of
from peerd.operate.plan.steps import Wait, Write, patch
from peerd.operate.trees import key_of
from peerd.operate.trust import of_card
from peerd.transport.tls import public_key_sha256

Roots = dict[str, x509.Certificate]


def by_key(roots: Iterable[x509.Certificate]) -> Roots:
    return {public_key_sha256(root): root for root in roots}


def own_roots(site: Other) -> Roots:
    """Return the roots under which a cluster signs. Those that it merely trusts need an approval."""
    if isinstance(site, CardPeer):
        return by_key(site.roots)
    return by_key(site.ca.bundle.signing_roots if site.ca else site.istio.roots)


def plan_trust(plan: Plan, site: Site, others: Sequence[Other]) -> None:
    ca, served = site.ca, by_key(site.istio.roots)
    if not served:
        where = f"ConfigMap {site.istio.namespace}/{ROOTS_CONFIG_MAP}"
        plan.refuse(site, f"{where} has no root, and peerd needs it; let the mesh's CA write it")
    check_loaded(plan, site)
    trusted = by_key(ca.bundle.roots) if ca else served
    signing = {key for other in others for key in own_roots(other)}
    new: dict[Other, Roots] = {}
    for other in others:
        theirs, wanted = own_roots(other), _approved_next(plan, site, other, signing | trusted.keys())
        if trusted.keys().isdisjoint(theirs):
            wanted = theirs | wanted
        else:
            site.peer(other).roots |= theirs.keys() & _added(site, site.journal.peers)
        if wanted and (obstacle := _obstacle(site, other)):
            plan.refuse(
                site,
                f"it does not trust the root of {other}, and {obstacle}; add that root where this mesh's"
                " roots come from, and restart istiod, the ztunnels and the waypoints",
            )
        elif wanted:
            site.peer(other).roots.update(wanted)
            new[other] = wanted
    if ca and new:
        _plan_addition(plan, site, ca, new)
    if ca:
        _plan_retirement(plan, site, ca, others, is_rewritten=bool(new))


def _held(other: Other) -> Roots:
    """Return all roots that a cluster trusts."""
    if isinstance(other, CardPeer):
        return by_key((*other.roots, *of_card(other.card).certificates().values()))
    return by_key(other.ca.bundle.roots if other.ca else other.istio.roots)


def _is_older(root: x509.Certificate, other: Other) -> bool:
    return any(root.not_valid_before_utc < own.not_valid_before_utc for own in own_roots(other).values())


def _approved_next(plan: Plan, site: Site, other: Other, known: set[str]) -> Roots:
    """Only the operator can tell the next root of *other* from a stranger's root that it trusts."""
    known = known | (_added(other, other.journal.peers) if isinstance(other, Site) else set())
    approved = {}
    for key, root in _held(other).items():
        if key not in known and key in site.options.approved:
            approved[key] = root
        elif key not in known and not _is_older(root, other):
            plan.notes.append(
                f"{site}: {other} also trusts a newer root; before it signs under that, run this command"
                f" with --approve-root {key}"
            )
    return approved


def _plan_addition(plan: Plan, site: Site, ca: Ca, new: dict[Other, Roots]) -> None:
    added = {key: root for roots in new.values() for key, root in roots.items()}
    is_copy = ca.secret["metadata"]["name"] == SELF_SIGNED_CA
    site.journal.made_cacerts |= is_copy
    plan.new_roots.update(added)
    if not site.journal.made_cacerts:
        plan.chores.append(f"{site}: also add the new roots to the files that {OPERATOR_CA} is made from")
    owners = " and ".join(f"{other} ({', '.join(roots)})" for other, roots in new.items())
    copy = ", a new copy of this cluster's CA" if is_copy else ""
    plan.add(
        site,
        f"Add the root of {owners} to Secret {OPERATOR_CA}{copy}",
        "none fails. That root can then sign any identity of this mesh",
        _write(site, ca, (*ca.bundle.roots, *added.values())),
        stale=("istiod", "ztunnels"),
    )


def _plan_retirement(plan: Plan, site: Site, ca: Ca, others: Sequence[Other], *, is_rewritten: bool) -> None:
    """Remove each root that `join` added, once the clusters for which it came have dropped it themselves."""
    trusted, needed = by_key(ca.bundle.roots), {name: peer.roots for name, peer in site.journal.peers.items()}
    for other in others:
        dropped = trusted.keys() - _held(other).keys()
        if isinstance(other, CardPeer):  # an outdated file lacks the newest root
            dropped = {key for key in dropped if _is_older(trusted[key], other)}
            if dropped & site.peer(other).roots and not other.may_replace(site):
                plan.refuse(
                    site, f"the card would end the trust in a root of {other}; {how_to_allow(other.card)}"
                )
        needed[other.name] = site.peer(other).roots - dropped
    unused = _added(site, site.journal.peers).difference(own_roots(site), *needed.values())
    if not unused:
        return
    names = " and ".join(sorted(unused))
    if (owned := ownership(ca)) or is_rewritten:
        fix = f"{owned}, so remove it there" if owned else "run this command once more to remove it"
        plan.chores.append(f"{site}: no peer needs the root {names} any more; {fix}")
        return
    plan.add(
        site,
        f"Stop trusting the root {names}, which its own cluster has dropped",
        "those of workloads that still have a certificate under that root FAIL",
        *(
            Wait(partial(_still_served, other, unused & site.peer(other).roots))
            for other in others
            if isinstance(other, Site)
        ),
        _write(site, ca, (root for root in ca.bundle.roots if public_key_sha256(root) not in unused)),
        *(site.note(site.peer(other), roots=needed[other.name]) for other in others),
        stale=_after_removal(site),
    )


async def _still_served(site: Site, dropped: set[str]) -> str:
    """Return a message if istiod still hands out a dropped root, or else "".

    An istiod that has not loaded its changed Secret may still sign under a dropped root.
    """
    if dropped.isdisjoint(by_key((await read_istio(site.cluster)).roots)):
        return ""
    return f"the istiod of {site} still hands out that root; restart it"


def _after_removal(site: Site) -> tuple[Part, ...]:
    """With --no-restart, no later run must restart the ztunnels for this."""
    return ("istiod", "ztunnels") if site.options.restart else ("istiod",)


def check_loaded(plan: Plan, site: Site) -> None:
    """Refuse the plan if istiod has not loaded the CA in its Secret.

    A restart of istiod under a root that the ztunnels lack would break local calls.
    """
    served = by_key(site.istio.roots)
    if site.ca and served and served.keys().isdisjoint(own_roots(site)):
        plan.refuse(
            site,
            f"istiod does not use the CA in Secret {key_of(site.ca.secret)} yet, so its next start would"
            " change the root; finish that change, or delete the Secret",
        )


def _obstacle(site: Site, other: Other) -> str:
    if site.ca is None:
        return "an external CA signs here"
    if isinstance(other, Site) and other.ca is None and len(own_roots(other)) > 1:
        return "the external CA there has several roots"
    return ownership(site.ca)


def ownership(ca: Ca) -> str:
    manager = manager_of(ca.secret) or ("" if ROOTS_KEY in ca.files else "its issuer")
    is_read_only = ca.secret["metadata"]["name"] == SELF_SIGNED_CA
    return f"Secret {OPERATOR_CA} belongs to {manager}" if manager and not is_read_only else ""


def _added(site: Site, peers: Iterable[str]) -> set[str]:
    return {key for name in peers for key in site.journal.peers[name].roots}


def only_for(site: Site, gone: Collection[str]) -> set[str]:
    """Return the roots that `join` added, and that only the peers *gone* need."""
    peers = site.journal.peers.keys()
    return _added(site, peers & gone) - _added(site, peers - gone) - own_roots(site).keys()


async def plan_distrust(plan: Plan, site: Site, gone: Collection[str]) -> bool:
    """Return whether a root is removed."""
    ca, unused = site.ca, only_for(site, gone)
    if ca is None or unused.isdisjoint(by_key(ca.bundle.roots)):
        return False
    if owned := ownership(ca):
        fix = f"remove the root {' and '.join(sorted(unused))} there, and restart istiod and the ztunnels"
        plan.refuse(site, f"{owned}; first unlink the clusters, {fix}")
    kept = tuple(root for root in ca.bundle.roots if public_key_sha256(root) not in unused)
    namespace, write = site.istio.namespace, _write(site, ca, kept)
    first = await read_ca(site.cluster, namespace, SELF_SIGNED_CA) if site.journal.made_cacerts else None
    if first and first.files == ca.files | {ROOTS_KEY: write_certificates(*kept)}:
        write = Write(site.cluster, "delete", SECRET, ca.secret)
    title = f"Stop trusting the root {' and '.join(sorted(unused))}"
    plan.add(site, title, NO_EFFECT, write, stale=_after_removal(site))
    return True


def _write(site: Site, ca: Ca, roots: Iterable[x509.Certificate]) -> Write:
    return write_ca(site.cluster, ca, {ROOTS_KEY: write_certificates(*roots)})


def write_ca(cluster: Cluster, ca: Ca, files: dict[str, bytes]) -> Write:
    """Replace some *files* of a CA. A self-signed one is copied, because its Secret has only one root."""
    metadata = ca.secret["metadata"]
    if metadata["name"] == SELF_SIGNED_CA:
        return Write(
            cluster, "create", SECRET, secret_of(metadata["namespace"], OPERATOR_CA, ca.files | files)
        )
    changes = secret_of(metadata["namespace"], OPERATOR_CA, files)
    changes["metadata"]["resourceVersion"] = metadata["resourceVersion"]
    return patch(cluster, SECRET, ca.secret, changes)
