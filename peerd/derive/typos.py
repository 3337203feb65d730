"""Finds labels and annotations whose name, place or value is wrong (docs/reference/annotations.md)."""

import difflib
from collections.abc import Iterator
from functools import lru_cache
from itertools import islice

from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.pod_facts import PodFacts
from peerd.derive.problems import keyed, name_of
from peerd.limits import KEY_PROBLEMS, hit
from peerd.model import keys
from peerd.model.balancers import is_for_balancer
from peerd.model.diagnostic import Diagnostic
from peerd.model.key import (
    ANNOTATIONS,
    KEYS,
    LABELS,
    Key,
    concerns_peerd,
    in_own_domain,
    in_related_domain,
    key_in_other_domain,
    similar_key,
    split_name,
)
from peerd.model.kube.core import Service
from peerd.model.kube.gateway import EAST_WEST_CLASS, EAST_WEST_CLASSES, REMOTE_CLASS, Gateway
from peerd.model.kube.istio import ServiceEntry
from peerd.model.kube.meta import KubeObject, ObjectMeta
from peerd.model.problems.keys import KeyProblem, LabelProblem

# Only keys in peerd's domains are checked on these. Many charts give a Service and its Pods the same labels.
_OWN_DOMAINS_ONLY = frozenset({"Pod", "Node", "ConfigMap", "Ingress"})


def find_typos(kind: str, obj: KubeObject, system_namespace: str) -> tuple[Diagnostic, ...]:
    meta = obj.metadata
    if kind in _OWN_DOMAINS_ONLY and "peerd.io" not in "".join((*meta.labels, *meta.annotations)):
        return ()
    # Controllers copy the keys of a Service to its EndpointSlices, and those of a Gateway to its Pods.
    if keys.SLICE_MANAGED_BY in meta.labels or (kind == "Pod" and keys.GATEWAY_NAME in meta.labels):
        return ()
    where, kinds = name_of(kind, obj), _kinds(kind, obj, system_namespace)
    problems = {each.field: each for each in islice(_check_all(where, kinds, meta), KEY_PROBLEMS.value)}
    if len(problems) == KEY_PROBLEMS.value:
        hit(KEY_PROBLEMS)
    for key in keys.restrictions(kinds[0]):
        if mistake := key.closing_mistake(meta):
            problems[mistake.field] = KeyProblem.UnreadableRestriction(where, *mistake)
    return (*problems.values(), *_misplaced_sharing(where, obj), *_not_copied(where, obj))


def without_copies(
    engine: Engine,
    problems: Collection[str, tuple[Diagnostic, ...]],
    services: Collection[str, Service],
    pods: Collection[str, PodFacts],
) -> Collection[str, Diagnostic]:
    """Return the *problems* of objects, except for keys that are only copies of those of a Service.

    Operators and charts write the same keys on all their objects, and the user cannot remove the copies.
    """
    misplaced = engine.distinct(
        "misplaced keys", (problems,), lambda found: {_place(to) for to in found if _is_misplaced(to)}
    )
    originals = engine.index("Services with these keys", services, _places_in_service, wanted=misplaced)

    def is_copy(ctx: Context, key: str, problem: Diagnostic) -> bool:
        """Return whether a Service with the key selects the object, or is named like it."""
        found, (kind, _, name) = ctx.find(originals, _place(problem)), problem.object.split("/")
        if any(to.key.name.startswith(name) or name.startswith(to.key.name) for to in found):
            return True
        if kind != "Pod" or not found:
            return False
        pod = ctx.get(pods, key)  # its labels are unknown before it starts, and when it has finished
        selectors = (to.spec.selector.items() for to in found if to.spec.selector)
        return pod is None or any(each <= dict(pod.shape.labels).items() for each in selectors)

    def report(ctx: Context, key: str, found: tuple[Diagnostic, ...]) -> dict[str, Diagnostic]:
        return keyed(to for to in found if not (_is_misplaced(to) and is_copy(ctx, key, to)))

    return engine.derive_many("early diagnostics", problems, report)


def _is_misplaced(problem: Diagnostic) -> bool:
    return problem.code == KeyProblem.KeyOnWrongKind.code and problem.object.count("/") == 2


def _place(problem: Diagnostic) -> tuple[str, str]:
    return problem.object.split("/")[1], problem.field


def _places_in_service(_key: str, service: Service) -> list[tuple[str, str]]:
    """Return the namespace and the field of each key that has an effect on *service*."""
    meta = service.metadata
    found = (KEYS[name] for name in {*meta.labels, *meta.annotations} if name in KEYS)
    return [(meta.namespace, key.field) for key in found if "Service" in key.kinds and key.text(meta)]


def _not_copied(where: str, obj: KubeObject) -> Iterator[Diagnostic]:
    """Unlike istiod, peerd does not copy a Gateway's own annotations to its Service."""
    if isinstance(obj, Gateway) and obj.spec.gateway_class_name == EAST_WEST_CLASS:
        names = sorted(obj.metadata.annotations.keys() - obj.spec.infrastructure.annotations.keys())
        for name in islice(filter(is_for_balancer, names), KEY_PROBLEMS.value):
            yield KeyProblem.BalancerAnnotationOnGateway(where, f"metadata.annotations[{name}]")


def _misplaced_sharing(where: str, obj: KubeObject) -> Iterator[Diagnostic]:
    labels = obj.metadata.labels
    for name in (keys.ISTIO_GLOBAL, keys.SCOPE.name):
        if isinstance(obj, Service) and name in obj.spec.selector and not labels.get(name):
            yield KeyProblem.KeyInWrongField(where, f"spec.selector[{name}]", LABELS)
    is_entry = isinstance(obj, ServiceEntry)
    if is_entry and labels.get(keys.ISTIO_GLOBAL) == "true" and keys.SCOPE.name not in labels:
        yield LabelProblem.GlobalLabelOnEntry(where, KEYS[keys.ISTIO_GLOBAL].field)


def _kinds(kind: str, obj: KubeObject, system_namespace: str) -> tuple[str, ...]:
    """Return the object's kind as the table names it, and then the kinds whose keys it may have, too."""
    if kind == "Namespace" and obj.metadata.name == system_namespace:
        return (keys.SYSTEM_NAMESPACE,)
    # istiod copies the keys of a Gateway to the Service that it makes for it.
    if isinstance(obj, Gateway):
        if obj.spec.gateway_class_name == REMOTE_CLASS:
            return (keys.LINK,)
        return (keys.EAST_WEST,) if obj.spec.gateway_class_name in EAST_WEST_CLASSES else (kind, "Service")
    return (kind, keys.EAST_WEST) if keys.GATEWAY_NAME in obj.metadata.labels else (kind,)


def _check_all(where: str, kinds: tuple[str, ...], meta: ObjectMeta) -> Iterator[Diagnostic]:
    is_checked = in_own_domain if kinds[0] in _OWN_DOMAINS_ONLY else concerns_peerd
    for place, written in ((LABELS, meta.labels), (ANNOTATIONS, meta.annotations)):
        for name in filter(is_checked, written):
            field, text, key = f"metadata.{place}[{name}]", written[name], KEYS.get(name)
            if key is None:
                if meant := _meant(name, text, kinds[0], meta):
                    under = "" if meant.place == place else f" under metadata.{meant.place}"
                    yield KeyProblem.UnknownKey(where, field, f"{meant}{under}")
            elif key.kinds and set(key.kinds).isdisjoint(kinds) and in_related_domain(name):
                yield KeyProblem.KeyOnWrongKind(where, field, _homes(key, kinds[0]))
            elif key.place != place:
                if key.text(meta) != text:  # some charts write each pair in both places
                    yield KeyProblem.KeyInWrongField(where, field, key.place)
            elif mistake := key.check(text):
                yield KeyProblem.InvalidKeyValue(where, *mistake)


def _homes(key: Key[object], kind: str) -> str:
    if kind == keys.SYSTEM_NAMESPACE and "Namespace" in key.kinds:
        return "Namespace of each service"
    return " or ".join(key.kinds)


def _meant(name: str, text: str, kind: str, meta: ObjectMeta) -> Key[object] | None:
    """Return the key to suggest for an unknown *name*; None if the name is probably another program's."""
    if key := similar_key(name):
        return key
    key = key_in_other_domain(name)
    if in_own_domain(name):
        return key or _closest(split_name(name)[1], kind)
    if key is None or in_related_domain(name):
        return key
    return key if kind in key.kinds and not key.text(meta) and not key.check(text) else None


@lru_cache(4096)
def _closest(short_name: str, kind: str) -> Key[object]:
    documented = [key for key in KEYS.values() if key.meaning]
    fitting = [key for key in documented if kind in key.kinds] or documented
    by_name = {split_name(key.name)[1]: key for key in fitting}
    return by_name[difflib.get_close_matches(short_name, by_name, 1, 0)[0]]
