"""Labels that derivation reads, and an index that finds the objects whose selector matches given labels."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Generic, TypeVar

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


V = TypeVar("V")

# A namespace, and the labels that its workloads must have.
Selection = tuple[str, Labels]


class SelectorIndex(Generic[V]):
    """Finds the records (Services, policies) that select the labels of a workload.

    A namespace may have thousands of workloads and selectors, but selectors use few different sets of label
    keys. So the index does one look-up for each set of keys, with the workload's values for these keys.
    """

    def __init__(
        self,
        engine: Engine,
        name: str,
        sources: Sequence[Collection[Any, V]],
        selection: Callable[[V], Selection | None],
    ) -> None:
        def selections(_key: Any, record: V) -> Iterable[Selection]:
            selected = selection(record)
            return () if selected is None else (selected,)

        def key_sets(_key: Any, record: V) -> Iterable[tuple[tuple[str, tuple[str, ...]], int]]:
            for namespace, selector in selections(_key, record):
                yield (namespace, tuple(key for key, _ in selector)), 1

        self._records = engine.index(name, sources, selections)
        sums = engine.aggregate(f"{name}: keys", sources, key_sets)
        used = engine.derive(f"{name}: used keys", sums, lambda _ctx, key, _total: key[1])
        # The sets of keys are grouped by their last key, so `find` tries a set only if the workload has a
        # label with that key.
        self._key_sets = engine.index(
            f"{name}: keys by the last", used, lambda key, keys: ((key[0], keys[-1] if keys else ""),)
        )
        # Most workloads of a namespace have the same keys, so they share these look-ups.
        self._fitting = engine.memo(f"{name}: keys that fit", self._fit)

    def _fit(self, ctx: Context, asked: tuple[str, ...]) -> tuple[tuple[str, ...], ...]:
        """*asked* is a namespace, and the keys of a workload's labels."""
        namespace, *own = asked
        present = set(own)
        key_sets = (keys for last in (*own, "") for keys in ctx.find(self._key_sets, (namespace, last)))
        return tuple(filter(present.issuperset, key_sets))

    def find(self, ctx: Context, namespace: str, labels: Mapping[str, str]) -> list[V]:
        """Return the records of *namespace* whose selector matches *labels*, in no particular order."""
        return [
            record
            for keys in ctx.ask(self._fitting, shared((namespace, *labels)))
            for record in ctx.find(self._records, (namespace, tuple([(key, labels[key]) for key in keys])))
        ]
