"""Checks of certificates: when they expire, and whether clusters trust each other's certificates."""

from collections.abc import Collection, Iterator
from contextlib import suppress
from itertools import permutations

from msgspec.structs import replace

from peerd.identity.ca_checks import expiry_problem
from peerd.identity.pem import PemError, read_certificates
from peerd.identity.rotation import Stage
from peerd.identity.rotation import stages as root_stages
from peerd.kube.resources import ROOTS_KEY
from peerd.model.diagnostic import Diagnostic, Level, note
from peerd.model.problems.checks import CheckProblem
from peerd.operate.check.facts import ClusterFacts, Mesh, UnknownError
from peerd.operate.check.findings import Line, line_of
from peerd.operate.clusters import peerd_command
from peerd.operate.overview import OVERVIEW
from peerd.operate.pages import DIAGNOSTICS, MESH
from peerd.operate.roots import members as read_members
from peerd.operate.times import age, seconds_of
from peerd.operate.trees import Tree, key_of
from peerd.transport.tls import public_key_sha256


def ca(here: ClusterFacts, _mesh: Mesh) -> Iterator[Line]:
    """Say who signs. What is wrong with an external CA, peerd reports itself."""
    here.page(DIAGNOSTICS)
    address = here.overview.ca_address
    yield Line(f"peerd has its certificate from {address}" if address else "peerd signs the certificates")


def _holder(here: ClusterFacts) -> str:
    """Return the object that holds the cluster's CA, or "" if that is an external CA's business."""
    is_in_secret = not here.overview.ca_address or here.overview.mode.has_istiod
    return f"Secret/{here.system_namespaces[0]}/cacerts" if is_in_secret else ""


def certs(mesh: Mesh) -> Iterator[Line]:
    """Check that no CA expires soon, and that linked clusters trust each other's CAs."""
    findings = [finding for here in mesh.clusters for finding in _expiry(here)]
    findings += [_distrust(here, other) for here, other in _pairs(mesh) if here.trusts(other) is False]
    findings += _absent(mesh)
    fine = "the CAs are valid, and linked clusters trust each other's CAs"
    yield line_of(findings, fine if len(mesh.clusters) > 1 else "the CA is valid")


def _expiry(here: ClusterFacts) -> Iterator[Diagnostic]:
    try:
        certificates = here.overview.certificates
    except UnknownError as error:
        yield note(Level.UNKNOWN, f"the CA of {here.name} is not known", reason=str(error))
        return
    own = [
        *certificates.chain,
        *(root for root in certificates.roots if root.key_sha256 == certificates.root),
    ]
    for issuer in {each.key_sha256: each for each in own}.values():
        end = seconds_of(issuer.not_after)
        left, lifetime = end - here.now, end - seconds_of(issuer.not_before)
        if (kind := expiry_problem(left, lifetime)) is None:
            continue
        state = f"ends in {age(left)}" if left > 0 else "has expired"
        fix = f"renew the issuer of the CA at {here.overview.ca_address}"
        if _holder(here):
            fix = "make a new CA with `peerd certs rotate`, and put its files into the Secret"
        yield replace(
            kind(_holder(here), "", issuer.subject, here.name, state, fix),
            reason="" if left > 0 else "new connections between clusters and between Pods fail",
            since="" if left > 0 else issuer.not_after,
            works="everything until then" if left > 0 else "open connections",
        )


def _pairs(mesh: Mesh) -> Iterator[tuple[ClusterFacts, ClusterFacts]]:
    for here, other in permutations(mesh.clusters, 2):
        if mesh.precheck or _linked(here, other) or _linked(other, here):
            yield here, other


def _absent(mesh: Mesh, known: Collection[str] = ()) -> Iterator[Diagnostic]:
    names = set()
    for here in mesh.clusters:
        with suppress(UnknownError):
            names |= {
                link.peer
                for link in here.links
                if mesh.find(link.cluster) is None and link.cluster not in known
            }
    if names:
        text = f"not compared with {', '.join(sorted(names))}"
        yield note(Level.UNKNOWN, text, fix="name the contexts of all clusters with --contexts")


def _linked(here: ClusterFacts, other: ClusterFacts) -> bool:
    try:
        return any(link.cluster == other.name for link in here.links)
    except UnknownError:
        return False


def _distrust(here: ClusterFacts, other: ClusterFacts) -> Diagnostic:
    root, domain = other.overview.certificates.root, other.basics.trust_domain
    link = f"peerd multicluster link --contexts {here.context},{other.context}"
    holder, works = _holder(here), "calls inside each cluster"
    if root in here.overview.roots_of(here.basics.trust_domain):
        return replace(CheckProblem.TrustDomainNotListed.of(here.name, domain, other.name, link), works=works)
    fix = (
        "give both clusters CAs that are signed by the same root (`peerd certs cluster`),"
        f" or add the other cluster's root (`peerd certs rotate`), or approve it (`{link} --approve-root`)"
        if holder
        else _add_to_external(here)
    )
    if here.mode.has_istiod and other.mode.has_istiod:
        fix = peerd_command("join", (here.context, other.context))
    problem = CheckProblem.RootNotTrusted(holder, ROOTS_KEY if holder else "", here.name, other.name, fix)
    return replace(problem, reason=f"SHA-256 of its key: {root}", works=works)


def roots(mesh: Mesh) -> Iterator[Line]:
    """Check that ztunnels and gateways have all roots that are in use, and that the rotation can continue."""
    members = read_members(page for here in mesh.clusters for page in here.pages(MESH))
    stages = root_stages(members, mesh.clusters[0].now)
    findings = [finding for here in mesh.clusters for finding in _held(here, mesh)]
    findings += [finding for stage in stages for finding in _stage(stage)]
    findings += [finding for here in mesh.clusters if stages for finding in _outdated(here)]
    findings += _absent(mesh, {each.cluster for each in members if each.trust is not None})
    fine = (
        "there are several roots, and all clusters have the roots that are in use"
        if stages
        else "all ztunnels and gateways have the roots that are in use"
    )
    yield line_of(findings, fine, listed=bool(stages))


def _stage(stage: Stage) -> Iterator[Diagnostic]:
    yield note(Level.INFO, f"{stage.root.name}: {stage.text}")
    for each in stage.obstacles:
        if each.level is Level.WARNING:
            kind = CheckProblem.RotationBreaksCalls if each in stage.broken else CheckProblem.RotationBlocked
            yield kind.of(each.cluster, each.text, each.fix)
        else:
            yield note(each.level, f"{each.cluster}: {each.text}", fix=each.fix)


def _outdated(here: ClusterFacts) -> Iterator[Diagnostic]:
    with suppress(UnknownError):  # `_held` reports it
        for old in (old for page in here.pages(OVERVIEW) for old in page.certificates.outdated):
            text = (
                f"{old.holder} of {here.name} has {old.certificates} certificates from before the last step"
            )
            yield note(Level.INFO, text, fix=f"wait until {old.until}, or restart it to get new ones now")


def _held(here: ClusterFacts, mesh: Mesh) -> Iterator[Diagnostic]:
    """Yield a finding for each root that the ztunnels and gateways of a cluster need but do not have.

    Only clusters of the same trust domain matter. Approved roots reach ztunnels with their certificates.
    """
    try:
        own, domain = here.overview.certificates, here.basics.trust_domain
        maps = here.items("roots")
    except UnknownError as error:
        yield note(Level.UNKNOWN, f"the roots of {here.name}'s data plane are not known", reason=str(error))
        return
    needed = {own.root: here.name}
    for first, other in _pairs(mesh):
        with suppress(UnknownError):
            if first is here and other.basics.trust_domain == domain:
                needed.setdefault(other.overview.certificates.root, other.name)
    pods = (*here.objects.get("ztunnel pods", ()), *here.objects.get("gateway pods", ()))
    used = {tree["metadata"]["namespace"] for tree in pods} or set(here.system_namespaces)
    for tree in maps:
        if tree["metadata"]["namespace"] not in used:
            continue
        held = _keys(tree)
        for key, cluster in needed.items():
            if key and key not in held and all(each.root != key for each in here.overview.trusted_domains):
                where = f"ConfigMap/{key_of(tree)}", f"data.{ROOTS_KEY}"
                fix = _add_root(here, cluster) if _holder(here) else _add_to_external(here)
                problem = CheckProblem.ProxiesLackRoot(*where, here.name, cluster, fix)
                yield replace(problem, reason=f"SHA-256 of its key: {key}", works="connections that are open")


def _add_root(here: ClusterFacts, signer: str) -> str:
    fix = f"peerd certs rotate {here.name} --add-root DIR, before {signer} signs with it"
    if not here.overview.mode.has_istiod:
        return fix
    return f"{fix}; if {_holder(here)} has that root already, restart istiod, which writes this ConfigMap"


def _add_to_external(here: ClusterFacts) -> str:
    return f"add that root to the roots that the CA at {here.overview.ca_address} distributes"


def _keys(tree: Tree) -> set[str]:
    try:
        certificates = read_certificates(str((tree.get("data") or {}).get(ROOTS_KEY, "")).encode())
    except PemError:
        return set()
    return {public_key_sha256(each) for each in certificates}
