"""Checks that compare names: networks, cluster ids and trust domains."""

from collections.abc import Iterator

from msgspec.structs import replace

from peerd.model import keys
from peerd.model.diagnostic import Diagnostic, Level, note
from peerd.model.keys import TRUST_DOMAIN
from peerd.model.problems.checks import CheckProblem
from peerd.model.problems.links import LinkProblem
from peerd.operate.check.facts import ClusterFacts, Mesh, UnknownError
from peerd.operate.check.findings import Line, line_of
from peerd.operate.links import Link
from peerd.operate.pages import DIAGNOSTICS
from peerd.operate.trees import Tree, annotation, key_of, label, variable

_NETWORK_FIELD = f"metadata.labels[{keys.NETWORK}]"
_KEPT = "services that were imported before"


def trust(here: ClusterFacts, mesh: Mesh) -> Iterator[Line]:
    findings = [finding for link in here.links for finding in _trust_domain(here, mesh, link)]
    yield line_of(findings, "all links have the right trust domain")
    here.page(DIAGNOSTICS)  # only peerd knows whether the peer's Pods accept our certificates


def _trust_domain(here: ClusterFacts, mesh: Mesh, link: Link) -> Iterator[Diagnostic]:
    peer = mesh.find(link.cluster)
    if peer is None:
        # peerd connects only if the trust domain is right.
        if not any(row.connected for row in link.rows.values()):
            fix = "name the contexts of all clusters with --contexts"
            yield note(Level.UNKNOWN, f"not compared with {link.peer}", link.object, fix=fix)
        return
    written = annotation(link.tree, TRUST_DOMAIN.name) or here.basics.trust_domain
    actual = peer.basics.trust_domain
    if peer is not here and written != actual:
        fix = _set(here, link.tree, "annotate", f"{TRUST_DOMAIN}={actual}")
        where = link.object, TRUST_DOMAIN.field
        yield replace(CheckProblem.LinkTrustDomainWrong(*where, link.peer, written, actual, fix), works=_KEPT)


def _set(here: ClusterFacts, tree: Tree, what: str, value: str) -> str:
    metadata = tree["metadata"]
    where = "--namespace", metadata["namespace"], "--overwrite"
    return here.kubectl(what, "gateway.gateway.networking.k8s.io", metadata["name"], value, *where)


def network(mesh: Mesh) -> Iterator[Line]:
    """Check that the system Namespace, gateways, ztunnels and links agree on each cluster's network name."""
    findings = [*_ids(mesh)]
    names = {}
    for here in mesh.clusters:
        try:
            names[here.context] = _network(here)
            findings += _own(here, mesh, names[here.context])
        except UnknownError as error:
            findings.append(
                note(Level.UNKNOWN, f"the network of {here.name} is not known", reason=str(error))
            )
    findings += [finding for here in mesh.clusters for finding in _links(here, mesh, names)]
    details = tuple(
        f"{here.name}: {names.get(here.context, 'not known') or 'none'}" for here in mesh.clusters
    )
    fine = note(Level.OK, "network names agree", details=details)
    yield line_of((fine, *findings), fine.message)


def _ids(mesh: Mesh) -> Iterator[Diagnostic]:
    seen: dict[str, ClusterFacts] = {}
    for here in mesh.clusters:
        try:
            name, lineage = here.basics.cluster, here.basics.lineage
        except UnknownError:
            continue
        other = seen.setdefault(name, here)
        if other is here:
            continue
        if other.basics.lineage == lineage:
            yield note(Level.INFO, f"contexts {other.context} and {here.context} are the same cluster")
            continue
        where = f"Deployment/{here.system_namespaces[0]}/peerd", "--cluster-id"
        fix = f"set clusterId=OTHER in the values of the chart peerd in {here.context}"
        problem = CheckProblem.ClustersShareId(*where, other.context, here.context, name, fix)
        reason = "peerd refuses a peer that has the same id as its own cluster"
        yield replace(problem, reason=reason, works="each cluster by itself")


def _network(here: ClusterFacts) -> str:
    """Return the cluster's network, or "" if it is known to have none; raises UnknownError."""
    try:
        return here.basics.network
    except UnknownError:
        name = next(iter(_namespace_labels(here).values()), "") or here.option("--network")
        if not name and (here.items("peerd deployments") or here.items("peerd pods")):
            raise  # a variable or a file may give peerd the name
        return name


def _namespace_labels(here: ClusterFacts) -> dict[str, str]:
    names = here.system_namespaces
    return {
        tree["metadata"]["name"]: label(tree, keys.NETWORK)
        for tree in here.items("namespaces")
        if tree["metadata"]["name"] in names
    }


def _own(here: ClusterFacts, mesh: Mesh, name: str) -> Iterator[Diagnostic]:
    for namespace, written in _namespace_labels(here).items():
        differs = bool(name) and written not in {"", name}
        # A cluster without links and gateways needs no network name.
        lacks_name = not name and (mesh.precheck or here.links or here.gateways)
        if differs or lacks_name:
            wanted = name or _guess(here, mesh)
            text = f"is called {written}, but peerd calls it {name}" if written else "has no name"
            fix = here.kubectl("label", "namespace", namespace, f"{keys.NETWORK}={wanted}", "--overwrite")
            if here.mode.has_istiod:  # a new label would let istiod's ztunnels skip waypoints (D87)
                fix = f"set network={written or wanted} in the values of the chart peerd"
            where = f"Namespace/{namespace}", _NETWORK_FIELD
            problem = CheckProblem.NetworkLabelWrong(*where, here.name, text, fix)
            yield replace(problem, works="calls inside the cluster")
    for tree in here.gateways:
        written = label(tree, keys.NETWORK)
        if written and name and written != name:
            yield note(
                LinkProblem.GatewayNetworkDiffers.severity,
                f"the gateway of {here.name} names network {written}, but the cluster is on {name}",
                f"Gateway/{key_of(tree)}",
                _NETWORK_FIELD,
                fix=_set(here, tree, "label", f"{keys.NETWORK}={name}"),
                code=LinkProblem.GatewayNetworkDiffers.code,
            )
    yield from _ztunnels(here, name)


def _ztunnels(here: ClusterFacts, name: str) -> Iterator[Diagnostic]:
    if here.mode.has_istiod:  # istiod goes by the label, even if peerd has a name of its own
        name = next(iter(_namespace_labels(here).values()), name)
    for tree in here.objects.get("daemon sets", ()):
        if (tree["spec"]["template"]["metadata"].get("labels") or {}).get("app") != "ztunnel":
            continue
        written = variable(tree, "NETWORK") or ""
        if written != name and name:
            where = f"DaemonSet/{key_of(tree)}", "spec.template.spec.containers[istio-proxy].env[NETWORK]"
            fix = here.set_value(tree, "ztunnel", f"network={name}")
            problem = CheckProblem.ZtunnelNetworkWrong(*where, here.name, written or "(none)", name, fix)
            yield replace(problem, reason="these ztunnels treat the Pods of their own cluster as remote")


def _guess(here: ClusterFacts, mesh: Mesh) -> str:
    """For a cluster that sets no network name, return the name that other clusters use for its network."""
    names = [label(tree, keys.NETWORK) for tree in here.gateways]
    for other in mesh.clusters:
        if "gateways" in other.objects:
            names += [label(link.tree, keys.NETWORK) for link in other.links if link.cluster == here.name]
    return next(filter(None, names), "NAME")


def _links(here: ClusterFacts, mesh: Mesh, names: dict[str, str]) -> Iterator[Diagnostic]:
    if "gateways" not in here.objects:
        return
    for link in here.links:
        peer = mesh.find(link.cluster)
        written = label(link.tree, keys.NETWORK)
        name = names.get(peer.context, "") if peer is not None else ""
        if written and name and written != name:
            where, fix = (
                (link.object, _NETWORK_FIELD),
                _set(here, link.tree, "label", f"{keys.NETWORK}={name}"),
            )
            problem = CheckProblem.LinkNetworkWrong(*where, here.name, link.peer, written, name, fix)
            yield replace(problem, reason="peerd refuses the peer", works=_KEPT)
