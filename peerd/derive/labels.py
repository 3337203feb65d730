"""Labels that derivation reads, and an index that finds the objects whose selector matches given labels."""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.model.keys import REVISION, TLS_MODE, TUNNEL
from peerd.model.record import shared

_CANONICAL_NAME = ("service.istio.io/canonical-name", "app.kubernetes.io/name", "app")
_CANONICAL_REVISION = ("service.istio.io/canonical-revision", "app.kubernetes.io/version", "version")

# A label map as a hashable value: pairs sorted by key.
Labels = tuple[tuple[str, str], ...]


def freeze(labels: Mapping[str, str]) -> Labels:
    return tuple(map(shared, sorted(labels.items())))


def labelled_name(labels: Mapping[str, str]) -> str | None:
    """Return the canonical name from the labels, or None if no label sets it. The name may be empty."""
    return _first(labels, _CANONICAL_NAME)


def canonical_name(labels: Mapping[str, str], workload_name: str) -> str:
    """Return the name of a workload's application (wire-contract §4.2)."""
    name = labelled_name(labels)
    return workload_name if name is None else name


def canonical_revision(labels: Mapping[str, str]) -> str:
    """Return the version of a workload's application (wire-contract §4.2)."""
    revision = _first(labels, _CANONICAL_REVISION)
    return "latest" if revision is None else revision


def _first(labels: Mapping[str, str], names: Sequence[str]) -> str | None:
    return next((labels[name] for name in names if name in labels), None)


def speaks_hbone_itself(labels: Mapping[str, str]) -> bool:
    """Whether the tunnel label lists `http`, as on sidecars, gateways and waypoints (wire-contract §4.2)."""
    return "http" in labels.get(TUNNEL, "").split(",")


def has_sidecar(labels: Mapping[str, str]) -> bool:
    """Whether the Pod has the label that the injection webhook sets when it adds a proxy."""
    return labels.get(TLS_MODE) == "istio"


def in_revision(labels: Mapping[str, str], revision: str) -> bool:
    """Whether `istio.io/rev` is missing or equals our *revision* (wire-contract §4.1).

    If we have no revision, every object is used. An istiod without a revision does the same.
    """
    return not revision or labels.get(REVISION, revision) == revision


def contains(labels: Mapping[str, str], selector: Iterable[tuple[str, str]]) -> bool:
    return all(labels.get(key) == value for key, value in selector)


def is_true(value: str) -> bool:
    """Whether *value* is true for Go's ParseBool. Istio reads boolean labels with that function."""
    return value in {"1", "t", "T", "TRUE", "true", "True"}


# A namespace, and the labels that its workloads must have.
Selection = tuple[str, Labels]


# What a reader has asked: a namespace, whether more labels may come, and the label keys. The values follow.
_Keys = tuple[str, bool, tuple[str, ...]]
_Asked = tuple[Any, ...]


class _SameKeys:
    """The questions that have the same label keys. A key is indexed once a selector has named it."""

    def __init__(self) -> None:
        self.all: dict[_Asked, None] = {}
        self.by_value: dict[int, dict[object, dict[_Asked, None]]] = {}  # by the key's place in a question

    def having(self, place: int, value: str) -> Mapping[_Asked, None]:
        if place not in self.by_value:
            index = self.by_value[place] = {}
            for asked in self.all:
                index.setdefault(asked[place], {})[asked] = None
        return self.by_value[place].get(value, {})


class SelectorIndex[V](Collection[_Asked, None]):
    """Finds the records (Services, policies) that select the labels of a workload.

    A namespace may have thousands of workloads and selectors, but selectors use few different sets of label
    keys. So `find` does one look-up for each set of keys. A reader depends only on its own question, and a
    changed record finds the questions that it selects. So a new set of keys costs the other readers nothing.
    """

    def __init__(
        self,
        engine: Engine,
        name: str,
        sources: Sequence[Collection[Any, V]],
        selection: Callable[[V], Selection | None],
    ) -> None:
        self._records = engine.index(name, sources, lambda _key, record: filter(None, [selection(record)]))
        super().__init__(engine, f"{name}: questions")
        # By namespace and last key, so `find` tries a set only if the workload has a label with that key.
        self._key_sets: dict[tuple[str, str], Counter[tuple[str, ...]]] = {}
        self._questions: dict[str, dict[_Keys, _SameKeys]] = {}  # by namespace
        self._records.listen(self._changed)

    def find(self, ctx: Context, namespace: str, labels: Mapping[str, str]) -> list[V]:
        """Return the records of *namespace* whose selector matches *labels*, in no particular order."""
        self.depend(ctx, namespace, labels)
        return [
            record
            for last in (*labels, "")
            for keys in sorted(self._key_sets.get((namespace, last), ()))
            if all(key in labels for key in keys)
            for record in self._records.values.get((namespace, tuple([(to, labels[to]) for to in keys])), ())
        ]

    def depend(
        self, ctx: Context, namespace: str, labels: Mapping[str, str], *, has_more: bool = False
    ) -> None:
        """Run the reader again for each change of a record that selects *labels*, or would with more."""
        keys: _Keys = shared((namespace, has_more, tuple(labels)))
        ctx.get(self, shared((keys, *labels.values())))

    def now_watched(self, key: _Asked) -> None:
        of_namespace = self._questions.setdefault(key[0][0], {})
        same = of_namespace.get(key[0]) or of_namespace.setdefault(key[0], _SameKeys())
        same.all[key] = None
        for place, index in same.by_value.items():
            index.setdefault(key[place], {})[key] = None

    def unwatched(self, key: _Asked) -> None:
        if self.watched(key):
            return
        namespace = key[0][0]
        same = self._questions[namespace][key[0]]
        del same.all[key]
        for place, index in same.by_value.items():
            _remove(index, key[place], key)
        if not same.all:
            _remove(self._questions, namespace, key[0])

    def _changed(self, selection: Selection, old: object, new: object) -> None:
        namespace, selector = selection
        keys = tuple(key for key, _ in selector)
        group = namespace, keys[-1] if keys else ""
        counts = self._key_sets.setdefault(group, Counter())
        counts[keys] += (new is not None) - (old is not None)
        if not counts[keys]:
            _remove(self._key_sets, group, keys)
        for (_, has_more, own), same in self._questions.get(namespace, {}).items():
            wanted = [same.having(own.index(key) + 1, value) for key, value in selector if key in own]
            if has_more or len(wanted) == len(selector):
                for asked in min(wanted, key=len, default=same.all):
                    if all(asked in each for each in wanted):
                        self._announce(asked, None, None)


def _remove(groups: dict[Any, Any], group: object, member: object) -> None:
    """Remove a *member* from its group, and the group with its last one."""
    del groups[group][member]
    if not groups[group]:
        del groups[group]
