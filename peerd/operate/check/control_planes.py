"""Checks of control planes: istiod's flags and mirrors, the lease holder and leftover objects."""

from collections.abc import Iterator

import msgspec
from msgspec.structs import replace

from peerd.derive.istiod_flags import NEEDED_FLAGS, flag_problem, istiod_flags
from peerd.model.diagnostic import Diagnostic, Level, note
from peerd.model.keys import ENTRY_GATEWAY
from peerd.model.kube.core import Deployment
from peerd.model.mirror_secret import is_mirror_secret
from peerd.model.problems.checks import CheckProblem
from peerd.model.problems.istiod import IstiodProblem
from peerd.model.problems.links import LinkProblem
from peerd.model.problems.process import ProcessProblem
from peerd.operate.check import conditions_only
from peerd.operate.check.facts import ClusterFacts, Mesh
from peerd.operate.check.findings import Line, line_of, only
from peerd.operate.check.istio_releases import advice
from peerd.operate.check.problems import finding_of
from peerd.operate.control_plane import emergency_stop
from peerd.operate.overview import BASICS, Writer
from peerd.operate.pages import MIRRORS
from peerd.operate.trees import annotation, argument, key_of
from peerd.sources.validation import without_nulls


def env(here: ClusterFacts, _mesh: Mesh) -> Iterator[Line]:
    """Check that an istiod beside peerd has the flags that peerd needs."""
    mode = here.overview.mode
    if not mode.has_istiod:
        yield only(Level.OK, "peerd runs without an istiod")
        return
    if any(argument(tree, "--istiod-flags") == "right" for tree in here.items("peerd deployments")):
        yield only(Level.OK, "istiod's flags are right, as --istiod-flags says")
        return
    namespace = here.overview.system_namespace
    trees = [tree for tree in here.items("istiod deployments") if tree["metadata"]["namespace"] == namespace]
    istiods = [msgspec.convert(without_nulls(tree), Deployment) for tree in trees]
    flags = istiod_flags(istiods, namespace=namespace)
    if flags.safe:
        # All revisions read the mirrors, so warn of a new one before proxies move to it.
        findings = [finding_of(warning) for warning in flags.warnings]
        fine = "istiod's required flags are right" if flags.warnings else "istiod's flags are right"
        faults = tuple(advice(trees, mode))
        if faults:
            fine += "; --verbose lists the known faults of its release"
        yield line_of(findings or [note(Level.OK, fine, details=faults)], fine)
        return
    name = flags.where.rpartition("/")[2]
    programs = [each.spec.template.spec.containers[0] for each in istiods if each.metadata.name == name]
    wrong = (
        f"{flag.name}={flag.value}"
        for flag in NEEDED_FLAGS
        if flag.name == flags.flag or any(all(flag_problem(each, flag)) for each in programs)
    )
    set_flag = here.kubectl("set", "env", f"deployment/{name}", *wrong, "--namespace", namespace)
    finding = note(
        IstiodProblem.IstiodFlagsWrong.severity,
        flags.problem,
        flags.where,
        f"spec.template.spec.containers[discovery].env[{flags.flag}]" if flags.flag else "",
        works="ordinary Services within this cluster",
        fix=f"{set_flag}, and set the same in istiod's Helm values"
        if flags.flag
        else "set --istiod-flags of peerd",
        code=IstiodProblem.IstiodFlagsWrong.code,
    )
    yield line_of([finding])


def mirrors(here: ClusterFacts, _mesh: Mesh) -> Iterator[Line]:
    """Check that every istiod reads the mirror of every peer."""
    view = here.page(MIRRORS)
    # After a while peerd reports this itself, with a more exact cause.
    reported = {(problem.code, problem.object): problem for problem in here.diagnostics}
    findings = list(_former_secrets(here))
    for mirror in view.mirrors:
        readers = max(mirror.ids.values(), default=0)
        cause = view.error or f"{readers} of {view.istiods} read its mirror at {view.url}"
        for link in () if mirror.taken else mirror.links:
            problem = IstiodProblem.MirrorNotRead(f"Gateway/{link}", "", mirror.cluster, cause)
            problem = reported.get((problem.code, problem.object), problem)
            findings.append(replace(problem, works="calls within this cluster"))
    yield line_of(findings, "istiod reads all mirrors" if view.secret else "this peerd serves no mirrors")


def _former_secrets(here: ClusterFacts) -> Iterator[Diagnostic]:
    """Report the mirrors' Secrets that no peerd uses any more.

    A change of peerd's mode or revision leaves the Secret behind, and peerd has no right on it then.
    """
    if any("mirrors" in replica.problems for replica in here.replicas):
        return  # that replica may keep it
    kept = {(replica.namespace, view.secret) for replica in here.replicas if (view := replica.page(MIRRORS))}
    for key in here.remote_secrets:
        namespace, _, name = key.partition("/")
        if is_mirror_secret(name) and (namespace, name) not in kept:
            fix = here.kubectl("delete", "secret", name, "--namespace", namespace)
            yield CheckProblem.MirrorSecretLeft(f"Secret/{key}", "", name, fix)


def writer(here: ClusterFacts, _mesh: Mesh) -> Iterator[Line]:
    """Check that one replica writes status, Events and generated objects."""
    asked = {replica.name: basics.writer for replica in here.replicas if (basics := replica.page(BASICS))}
    writers = [name for name, view in asked.items() if view and view.here]
    lease = here.lease
    renewed = "" if lease is None else str(lease["spec"].get("renewTime") or "")
    is_renewed = lease is not None and conditions_only.is_renewed(here, lease)
    if writers or (is_renewed and not asked):
        name = writers[0] if writers else lease["spec"].get("holderIdentity") if lease else ""
        yield only(Level.OK, f"{name} holds the Lease")
        return
    if not asked and not renewed:
        here.page(BASICS)
    missing = (each for each in here.diagnostics if each.code == ProcessProblem.PermissionMissing.code)
    refused = next((each for each in missing if "leases" in each.field), None)
    kind = CheckProblem.WriterChanges if is_renewed and refused is None else CheckProblem.NoWriter
    logs = "logs", "--selector", "app.kubernetes.io/name=peerd", "--namespace", here.system_namespaces[0]
    reason, fix = ("", here.kubectl(*logs)) if refused is None else (refused.message, refused.fix)
    problem = kind(f"Lease/{here.system_namespaces[0]}/peerd", "spec.holderIdentity", fix)
    works = "ztunnels and peers are served; status, Events and new global names are delayed"
    if conditions_only.is_down(here):
        advice = emergency_stop(here.objects.get("peerd deployments", ()))
        works = f"proxies keep their endpoints, but no call leaves a peer that fails; {advice}"
    yield line_of([replace(problem, reason=reason, since=renewed, works=works)])


def stale(here: ClusterFacts, _mesh: Mesh) -> Iterator[Line]:
    """Check that no objects are left from former links or from other ways to link clusters."""
    findings = (*_entries(here), *_secrets(here), *_misplaced(here))
    fine = "nothing is left over"
    if any(not view.lists_secrets for view in _writers(here)):
        fine += "; peerd looks for Istio's remote Secrets only with the chart's value rights.listSecrets"
    yield line_of(findings, fine)


def _misplaced(here: ClusterFacts) -> Iterator[Diagnostic]:
    for tree in here.ignored.get("gateways", ()):
        yield note(
            LinkProblem.NamespaceNotTrusted.severity,
            f"Gateway {key_of(tree)} has no effect in its namespace",
            f"Gateway/{key_of(tree)}",
            "metadata.namespace",
            fix="delete it, move it to the system namespace, or add its namespace to the chart's value"
            " gateways.trustedNamespaces (--trusted-gateway-namespaces)",
            code=LinkProblem.NamespaceNotTrusted.code,
        )


def _writers(here: ClusterFacts) -> list[Writer]:
    return [basics.writer for basics in here.pages(BASICS) if basics.writer]


def _entries(here: ClusterFacts) -> Iterator[Diagnostic]:
    gateways = {key_of(tree) for tree in here.items("gateways")}
    left = [
        tree
        for tree in here.items("generated workload entries")
        if annotation(tree, ENTRY_GATEWAY) and annotation(tree, ENTRY_GATEWAY) not in gateways
    ]
    if left:
        where = f"WorkloadEntry/{key_of(left[0])}", f"metadata.annotations[{ENTRY_GATEWAY}]"
        reason = f"there is no Gateway {annotation(left[0], ENTRY_GATEWAY)}"
        yield replace(CheckProblem.EntriesOfFormerLinks(*where, len(left)), reason=reason)


def _secrets(here: ClusterFacts) -> Iterator[Diagnostic]:
    namespace = here.overview.system_namespace
    for name in dict.fromkeys(name for view in _writers(here) for name in view.leftover_secrets):
        fix = here.kubectl("delete", "secret", name, "--namespace", namespace)
        problem = CheckProblem.RemoteSecretLeft(f"Secret/{namespace}/{name}", "", name, fix)
        yield replace(
            problem, reason="peering does not need them, and they cause istiod to watch that cluster"
        )
