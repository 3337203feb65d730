"""Write Kubernetes objects for the operators' commands, and return the changes.

Objects that a deployment tool owns are skipped.
"""

from collections.abc import Callable, Mapping, Sequence

from peerd.kube.resources import CONFIG_MAP, GATEWAY, QUOTA, ROLE, ROLE_BINDING, Resource
from peerd.model.keys import PREFERRED_SERVICE_TYPE
from peerd.model.record import Record
from peerd.operate.clusters import Cluster
from peerd.operate.errors import NotDoneError, refusals_of
from peerd.operate.plan.steps import MANAGER, Step, Write
from peerd.operate.trees import NAMESPACE, Tree, key_of

_AND = " and "
_BEFORE_GATEWAY = {each.kind: each for each in (NAMESPACE, ROLE, ROLE_BINDING, QUOTA, CONFIG_MAP)}


class Owner(Record, frozen=True):
    """The tool that deploys an object, and the tool's name for the deployment."""

    tool: str  # Helm, Argo CD or Flux
    name: str = ""

    def __str__(self) -> str:
        return f"{self.tool} ({self.name})" if self.name else self.tool


_OWNERS = (
    # Helm comes last: when Argo CD or Flux deploys a Helm chart, the objects also have Helm's annotation.
    ("Argo CD", "argocd", ("argocd.argoproj.io/instance", "argocd.argoproj.io/tracking-id")),
    ("Flux", "helm-controller", ("helm.toolkit.fluxcd.io/name",)),
    ("Flux", "kustomize-controller", ("kustomize.toolkit.fluxcd.io/name",)),
    ("Helm", "helm", ("meta.helm.sh/release-name",)),
)
"""For each tool: its name, the prefix of its field manager, and the keys that name the deployment."""


def owner_of(tree: Tree) -> Owner | None:
    """Return the tool that deploys an object, or None if the object is managed by hand."""
    metadata = tree["metadata"]
    marks = {**(metadata.get("labels") or {}), **(metadata.get("annotations") or {})}
    managers = [str(entry.get("manager", "")) for entry in metadata.get("managedFields") or ()]
    for tool, manager, names in _OWNERS:
        named = next((marks[name] for name in names if name in marks), None)
        if named is not None or any(each.startswith(manager) for each in managers):
            return Owner(tool, named or "")
    return Owner("Helm") if marks.get("app.kubernetes.io/managed-by") == "Helm" else None


def owner_of_annotation(tree: Tree, name: str) -> Owner | None:
    """Return the tool that writes an annotation. Tools keep the annotations that they do not write."""
    tools = tuple(manager for _, manager, _ in _OWNERS)
    for entry in tree["metadata"].get("managedFields") or ():
        written = (entry.get("fieldsV1") or {}).get("f:metadata", {}).get("f:annotations", {})
        if f"f:{name}" in written and str(entry.get("manager", "")).startswith(tools):
            return owner_of(tree)
    return None


class Applied(Record, frozen=True):
    """The result of `apply`. If `owner` is set, nothing was written, and `changes` are still needed."""

    created: bool = False
    changes: tuple[str, ...] = ()
    owner: Owner | None = None

    @property
    def verb(self) -> str:
        return "created" if self.created else "changed" if self.changes else "unchanged"

    def __str__(self) -> str:
        return ": ".join(filter(None, (self.verb, ", ".join(self.changes))))


async def apply(cluster: Cluster, resource: Resource, manifest: Tree, *, dry_run: bool = False) -> Applied:
    """Apply *manifest*, unless a deployment tool owns the object.

    Raises:
        NotDoneError: the API server refuses the manifest.
        ApiError, ApiUnreachableError: the object could not be read.
    """
    metadata = manifest["metadata"]
    before = await cluster.client.get(resource, metadata.get("namespace", ""), metadata["name"])
    if before is not None and (owner := owner_of(before)) is not None:
        return Applied(changes=_needed_changes(before, manifest), owner=owner)
    if dry_run and before is None:  # its namespace may not exist yet
        return Applied(created=True)
    client = cluster.client.dry_run() if dry_run else cluster.client
    with refusals_of(f"context {cluster.context}"):
        after = await client.apply(resource, manifest, manager=MANAGER)
    if before is None:
        return Applied(created=True)
    return Applied(changes=_changes(_facts(before), _facts(after)))


def gateway_writes(cluster: Cluster, manifests: Sequence[Tree]) -> list[Write]:
    """Return the writes that apply a Gateway, which ends *manifests*, after the objects that it needs."""
    *needed, gateway = manifests
    writes = [Write(cluster, "apply", _BEFORE_GATEWAY[tree["kind"]], tree) for tree in needed]
    return [*writes, Write(cluster, "apply", GATEWAY, gateway)]


async def plan_gateway(
    cluster: Cluster, name: str, manifests: Sequence[Tree], title: Callable[[Applied], str]
) -> list[Step]:
    """Return a step for each of `gateway_writes`.

    *name* is the id of the cluster. Raises NotDoneError if the Gateway needs changes but a deployment tool
    owns it.
    """
    *needed, gateway = gateway_writes(cluster, manifests)
    outcome = await apply(cluster, GATEWAY, gateway.tree, dry_run=True)
    if outcome.owner is not None and outcome.changes:
        raise NotDoneError(
            f'Gateway {key_of(gateway.tree)} of cluster "{name}" belongs to {outcome.owner}; change it there,'
            f" for example in the values of the chart `peering`: {', '.join(outcome.changes)}"
        )
    steps = []
    for write in needed:
        verb = "created in" if write.resource == NAMESPACE else "applied to"
        text = f'{write.resource.kind} {key_of(write.tree)} {verb} cluster "{name}"'
        steps.append(Step(text, [write], cluster.context))
    return [*steps, Step(title(outcome), [] if outcome.owner else [gateway], cluster.context)]


def _needed_changes(before: Tree, manifest: Tree) -> tuple[str, ...]:
    """Return the changes needed to make *before* work like *manifest*. A deployment tool owns *before*.

    Three differences are ignored. The labels for region and zone may be missing, because they are optional.
    One matching address is enough, because the chart `peering` writes only one address per link. A link to a
    NodePort needs no data port, because the chart writes none.
    """
    wanted, present = _facts(manifest), _facts(before)
    if wanted.get(f"annotation {PREFERRED_SERVICE_TYPE}") == "nodeport":
        wanted.pop("port of cross-network", None)
    if set(present.get("address", "").split(_AND)) & set(wanted.get("address", "").split(_AND)):
        wanted.pop("address", None)
    for key in [key for key in wanted if key.startswith("label topology.") and key not in present]:
        del wanted[key]
    return _changes({key: present.get(key, "") for key in wanted}, wanted)


def _facts(tree: Tree) -> dict[str, str]:
    """Return the fields whose changes are shown to the user, such as labels, addresses and ports."""
    spec, metadata = tree.get("spec") or {}, tree["metadata"]
    of_entry = ("address", "network", "serviceAccount")
    facts = {name: spec[name] for name in of_entry if spec.get(name)}
    if "gatewayClassName" in spec:
        facts["class"] = spec["gatewayClassName"]
        facts["address"] = _AND.join(each.get("value", "") for each in spec.get("addresses") or ())
    for each in spec.get("listeners") or ():
        facts[f"port of {each['name']}"] = f"{each['port']} ({each['protocol']})"
    for kind in ("label", "annotation"):
        facts |= {f"{kind} {name}": value for name, value in (metadata.get(f"{kind}s") or {}).items()}
    return facts


def _changes(before: Mapping[str, str], after: Mapping[str, str]) -> tuple[str, ...]:
    return tuple(
        f"{key} {before.get(key) or 'none'} -> {after.get(key) or 'none'}"
        for key in dict.fromkeys((*after, *before))
        if before.get(key, "") != after.get(key, "")
    )
