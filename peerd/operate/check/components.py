"""Checks of the programs in a cluster: their settings, Pods and versions."""

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from peerd.explain.unready import why_unready
from peerd.model import keys
from peerd.model.diagnostic import Diagnostic, Level, note
from peerd.model.istio_faults import version_of_image
from peerd.model.printable import columns, some
from peerd.model.problems.checks import CheckProblem
from peerd.model.resource import AUTHORIZATION
from peerd.model.versions import Version, dotted, numbers, tag_of
from peerd.model.ztunnel_features import lacking, release_of
from peerd.operate.check.facts import ClusterFacts, Mesh, UnknownError
from peerd.operate.check.findings import Line, line_of, only
from peerd.operate.check.istio_releases import support_problems, version_of
from peerd.operate.check.sizes import outgrown
from peerd.operate.overview import BASICS
from peerd.operate.pages import SYNCZ
from peerd.operate.times import age, seconds_of
from peerd.operate.trees import Tree, conditions, containers, is_ready, key_of, label

_START_SECONDS = 120.0
"""How long a new Pod may take to become ready."""
_RESTART_SECONDS = 3600.0
_OF_ISTIO = ("ztunnel", "istio-cni", "istiod")
_PROGRAMS = {
    "peerd": "see peerd's Deployment; a cluster without Istio gets one from `peerd install`",
    "istiod": "",
    "ztunnel": "install Istio's chart ztunnel",
    "istio-cni": "",
}
"""For each program, the fix to show if it has no Pods. The fix is empty for an optional program."""


def licence(_here: ClusterFacts, _mesh: Mesh) -> Iterator[Line]:
    """Report that peerd needs no licence. Scripts written for other tools look for this line."""
    yield only(Level.INFO, "peerd needs none")


def _has_only_sidecars(here: ClusterFacts) -> bool:
    """Return whether an istiod runs without ztunnels, and no Namespace asks for one."""
    daemons = (tree["spec"]["template"] for tree in here.objects.get("daemon sets", ()))
    modes = {label(tree, keys.DATAPLANE_MODE) for tree in here.objects.get("namespaces", ())}
    return (
        bool(here.objects.get("istiod deployments"))
        and here.objects.get("ztunnel pods") == ()
        and not here.elsewhere("ztunnel pods")
        and not any(label(template, "app") == "ztunnel" for template in daemons)
        and "ambient" not in modes
    )


def dns(here: ClusterFacts, _mesh: Mesh) -> Iterator[Line]:
    """Check that DNS capture is on. Without it, global names do not resolve."""
    if not here.has_global_names:
        yield only(Level.INFO, "global names are off, so only shared headless Services need DNS capture")
        return
    if _has_only_sidecars(here):
        yield only(Level.INFO, "Pods with a sidecar resolve global names only with ISTIO_META_DNS_CAPTURE")
        return
    maps = here.items("istio-cni configuration")
    if not maps:
        raise UnknownError(
            f"there is no ConfigMap istio-cni-config{here.elsewhere('istio-cni configuration')}"
        )
    for tree in maps:
        value = str((tree.get("data") or {}).get("AMBIENT_DNS_CAPTURE", ""))
        if value.lower() == "true":
            yield only(Level.OK, "AMBIENT_DNS_CAPTURE is true", f"ConfigMap/{key_of(tree)}")
            continue
        where = f"ConfigMap/{key_of(tree)}", "data.AMBIENT_DNS_CAPTURE"
        namespace = tree["metadata"]["namespace"]
        agents = "daemonset", "--selector", "k8s-app=istio-cni-node", "--namespace", namespace
        restart = here.kubectl("rollout", "restart", *agents)  # the chart does not restart them
        fix = f"{here.set_value(tree, 'cni', 'ambient.dnsCapture=true')}; {restart}"
        problem = CheckProblem.DnsCaptureOff(*where, value or "not set", fix)
        yield line_of([replace(problem, works="ordinary names of Services")])


def pods(here: ClusterFacts, mesh: Mesh) -> Iterator[Line]:
    before_join = {"peerd": "" if mesh.precheck else mesh.join_command()} if here.awaits_join else {}
    optional = {"ztunnel": ""} if _has_only_sidecars(here) else {}
    for part, needed in (_PROGRAMS | before_join | optional).items():
        trees = here.items(f"{part} pods")
        if trees or needed:
            yield _pods(here, part, trees, needed=needed + here.elsewhere(f"{part} pods"))
    for gateway in here.gateways:
        name, namespace = gateway["metadata"]["name"], gateway["metadata"]["namespace"]
        gateway_pods = [
            tree
            for tree in here.items("gateway pods")
            if tree["metadata"]["namespace"] == namespace and label(tree, keys.GATEWAY_NAME) == name
        ]
        # A Gateway with `spec.addresses` may run outside of the cluster, and then has no Pods.
        if gateway_pods or not gateway["spec"].get("addresses"):
            part = f"eastwest gateway {namespace}/{name}"
            yield _pods(here, part, gateway_pods, needed=here.describe(gateway))
    if findings := tuple(outgrown(here)):
        yield line_of(findings, part="(size)")


def versions(here: ClusterFacts, _mesh: Mesh) -> Iterator[Line]:
    """Check that Istio's programs are at most one minor version apart. Istio supports no larger gap.

    Also name the releases that need an upgrade, and what the connected ztunnels lack.
    """
    tags = {part: _tags(here.items(f"{part} pods")) for part in _OF_ISTIO}
    own = sorted({basics.version for basics in here.pages(BASICS) if basics.version})
    known = {"peerd": own, **tags}
    text = ", ".join(f"{part} {' and '.join(used)}" for part, used in known.items() if used)
    releases = {numbers(tag, at_start=True)[:2]: part for part, used in tags.items() for tag in used}
    minors = {release[1]: part for release, part in releases.items() if release[:1] == (1,)}
    if minors and max(minors) - min(minors) > 1:
        problem = CheckProblem.VersionsFarApart.of(text, minors[min(minors)])
        yield line_of([replace(problem, reason="Istio supports a gap of at most one minor version")])
    else:
        yield only(Level.OK, text or "no version is known")
    if findings := tuple(_support(here)):
        yield line_of(findings, part="(Istio's release)")
    if findings := tuple(_lacks(here)):
        fine = "some ztunnels lack features, but peerd withholds nothing from them"
        yield line_of(findings, fine, "(ztunnel features)", listed=True)


def _support(here: ClusterFacts) -> Iterator[Diagnostic]:
    programs: dict[Version, set[str]] = {}
    for part in _OF_ISTIO:
        for tree in here.items(f"{part} pods"):
            programs.setdefault(version_of(tree), set()).add(part)
    for version, parts in sorted(programs.items()):
        for problem in support_problems(version):
            yield replace(problem, reason=f"it is the version of {', '.join(sorted(parts))}")


def _lacks(here: ClusterFacts) -> Iterator[Diagnostic]:
    proxies: dict[str, list[str]] = {}
    for replica in here.replicas:
        for row in replica.page(SYNCZ) or ():
            if AUTHORIZATION in row.resources:  # not a peer or a gateway
                version = row.istio_version if release_of(row.istio_version) else ""
                proxies.setdefault(version, []).append(row.proxy)
    for version, names in sorted(proxies.items()):
        if features := lacking(version):
            who = some(sorted(names), most=1)
            what = f"ztunnel {version} lacks" if version else "a ztunnel without a version may lack"
            yield note(
                Level.INFO,
                f"{what} {', '.join(feature.name for feature in features)} ({who})",
                details=tuple(f"{each.name} (since {each.since}): {each.lack}" for each in features),
            )


def _tags(trees: Iterable[Tree]) -> list[str]:
    """Return the tags of the images. Where a tag names no release, the labels may."""
    tags = set()
    for tree in trees:
        images = [each["image"] for each in containers(tree)]
        if version_of(tree) and not version_of_image(images[0]):
            tags.add(dotted(version_of(tree)))
        else:
            tags.update(map(tag_of, images))
    return sorted(tags - {""})


def _pods(here: ClusterFacts, part: str, trees: Iterable[Tree], *, needed: str) -> Line:
    """*needed* is the fix to show if the program has no Pods."""
    present = [
        tree
        for tree in trees
        if not tree["metadata"].get("deletionTimestamp") and tree["status"].get("phase") != "Succeeded"
    ]
    if not present:
        return line_of([CheckProblem.NoPods.of(needed)], part=f"({part})")
    ready = any(is_ready(tree) for tree in present)
    findings = [finding for tree in present if (finding := _pod(here, tree, others_ready=ready)) is not None]
    findings += _without_pod(here, part)
    fine = "its Pod is ready" if len(present) == 1 else f"all {len(present)} Pods are ready"
    table = note(Level.OK, fine, details=_table(present, here.now))
    return line_of((table, *findings), fine, f"({part})")


def _pod(here: ClusterFacts, tree: Tree, *, others_ready: bool) -> Diagnostic | None:
    metadata, status = tree["metadata"], tree["status"]
    name = f"Pod/{key_of(tree)}"
    logs = "logs", metadata["name"], "--namespace", metadata["namespace"]
    statuses = status.get("containerStatuses") or ()
    if is_ready(tree):
        for each in statuses:
            ended = (each.get("lastState") or {}).get("terminated") or {}
            if ended and here.now - seconds_of(ended.get("finishedAt")) < _RESTART_SECONDS:
                fix = here.kubectl(*logs, "--previous", "--container", each["name"])
                return replace(
                    CheckProblem.PodRestarted(name, "", metadata["name"], fix),
                    reason=f"container {each['name']}: {ended.get('reason', 'ended')}, exit code"
                    f" {ended.get('exitCode', '?')}",
                    since=str(ended.get("finishedAt", "")),
                    works="it is ready again",
                )
        return None
    state = why_unready(tree)
    condition = conditions(tree).get("Ready") or {}
    started = seconds_of(status.get("startTime") or metadata["creationTimestamp"])
    is_starting = not state.has_failed and others_ready and here.now - started < _START_SECONDS
    kind = CheckProblem.PodStarting if is_starting else CheckProblem.PodNotReady
    fix = here.kubectl(*logs) if state.is_running else here.describe(tree, "pod")
    return replace(
        kind(name, "", metadata["name"], fix),
        reason=f"it {state.text}",
        since=str(condition.get("lastTransitionTime") or ""),
        works="the other Pods" if others_ready else "",
    )


def _without_pod(here: ClusterFacts, part: str) -> Iterator[Diagnostic]:
    for tree in here.objects.get("daemon sets", ()):
        template = tree["spec"]["template"]["metadata"].get("labels") or {}
        wanted = {"ztunnel": ("app", "ztunnel"), "istio-cni": ("k8s-app", "istio-cni-node")}.get(part)
        status = tree.get("status") or {}
        missing = status.get("desiredNumberScheduled", 0) - status.get("currentNumberScheduled", 0)
        if wanted and template.get(wanted[0]) == wanted[1] and missing > 0:
            name, fix = tree["metadata"]["name"], here.describe(tree, "daemonset")
            yield CheckProblem.NodesWithoutPod(f"DaemonSet/{key_of(tree)}", "", missing, name, fix)


def _table(trees: Iterable[Tree], now: float) -> tuple[str, ...]:
    rows = [("NAME", "READY", "STATUS", "RESTARTS", "AGE")]
    for tree in trees:
        statuses = tree["status"].get("containerStatuses") or ()
        count = sum(bool(each.get("ready")) for each in statuses)
        rows.append(
            (
                tree["metadata"]["name"],
                f"{count}/{len(statuses) or len(tree['spec'].get('containers') or ())}",
                str(tree["status"].get("phase", "")),
                str(sum(each.get("restartCount", 0) for each in statuses)),
                age(now - seconds_of(tree["metadata"]["creationTimestamp"])),
            )
        )
    return columns(rows, 2)
