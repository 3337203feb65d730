"""Finds the objects that people name as for kubectl or istioctl: `deploy/web`, `shop/web-0`, `web-0.shop`."""

from collections.abc import Iterator, Sequence

import msgspec

from peerd.kube.base import FORBIDDEN, ApiError
from peerd.kube.client import KubeClient
from peerd.kube.resources import DAEMON_SET, DEPLOYMENT, POD, SERVICE, Resource
from peerd.model import forms
from peerd.model.kube.meta import LabelSelector
from peerd.model.record import Record
from peerd.operate.trees import NAMESPACE, Tree, is_ready, label

_SHORT_NAMES = {
    "po": POD,
    "svc": SERVICE,
    "deploy": DEPLOYMENT,
    "ds": DAEMON_SET,
    "rs": Resource("apps", "v1", "replicasets", "ReplicaSet"),
    "sts": Resource("apps", "v1", "statefulsets", "StatefulSet"),
    "job": Resource("batch", "v1", "jobs", "Job"),
}
KINDS = {
    spelling: kind
    for short, kind in _SHORT_NAMES.items()
    for word in (short, kind.kind.lower(), kind.plural)
    for spelling in (word, f"{word}.{kind.group}".rstrip("."))
}


class Reference(Record, frozen=True):
    """One meaning of a typed name. `namespace` is empty if the name has none."""

    kind: Resource
    namespace: str
    name: str


def meanings(text: str, plain: Resource = POD) -> list[Reference]:
    """Return all that *text* may mean, the most literal first. *plain* is the kind if it names none."""
    return [
        each
        for each in _meanings(text.strip().lower(), plain)
        if forms.fits(forms.OBJECT, each.name) and forms.fits(forms.NAMESPACE, each.namespace or "default")
    ]


def _meanings(text: str, plain: Resource) -> Iterator[Reference]:
    *front, name = text.split("/")
    match front:
        case [word, namespace] if word in KINDS:
            yield Reference(KINDS[word], namespace, name)
        case [namespace, word] if word in KINDS:
            yield Reference(KINDS[word], namespace, name)
        case [namespace] if KINDS.get(namespace) != plain:  # a namespace may be called `jobs`
            yield Reference(plain, namespace, name)
    if kind := KINDS.get("/".join(front)) if front else plain:
        yield Reference(kind, "", name)
        name, _, namespace = name.rpartition(".")
        yield Reference(kind, namespace, name)


async def find_pods(client: KubeClient, references: Sequence[Reference], namespace: str) -> list[Tree]:
    """Return the Pods of the first reference that has some, healthy ones first. Raises ApiError.

    A reference without a namespace is looked up in *namespace*, or everywhere if that is empty.
    """
    for each in references:
        try:
            pods = await _pods_of(client, each, each.namespace or namespace)
        except ApiError as error:
            # A developer may not look into the namespace of a wrong guess.
            if error.status != FORBIDDEN or each is references[-1]:
                raise
        else:
            if pods:
                return sorted(pods, key=_rank)
    return []


def _rank(pod: Tree) -> tuple[bool, ...]:
    runs = pod.get("status", {}).get("phase") == "Running"
    return "deletionTimestamp" in pod["metadata"], not runs, not is_ready(pod)


async def _pods_of(client: KubeClient, reference: Reference, namespace: str) -> list[Tree]:
    found = await client.list(reference.kind, namespace, fields=f"metadata.name={reference.name}")
    if reference.kind == POD:
        return found
    return [
        pod
        for owner in found
        for pod in await client.list(POD, owner["metadata"]["namespace"])
        if _belongs(pod, reference, owner["spec"].get("selector"))
    ]


def _belongs(pod: Tree, reference: Reference, selector: Tree | None) -> bool:
    labels = pod["metadata"].get("labels") or {}
    if not selector:
        return False
    if reference.kind == SERVICE:
        return selector.items() <= labels.items()
    # The selector of `web` often matches the Pods of `web-canary` too.
    owners = {each["name"] for each in pod["metadata"].get("ownerReferences") or ()}
    if owners and owners.isdisjoint({reference.name, f"{reference.name}-{label(pod, 'pod-template-hash')}"}):
        return False
    return msgspec.convert(selector, LabelSelector).matches(labels)


async def is_only_a_service(client: KubeClient, word: str, namespace: str) -> bool:
    """Whether *word* is the name of a Service in *namespace*, and certainly not of a namespace."""
    try:
        is_namespace = word == namespace or await client.get(NAMESPACE, "", word)
        return not is_namespace and await client.get(SERVICE, namespace, word) is not None
    except ApiError as error:
        if error.status != FORBIDDEN:
            raise
        return False
