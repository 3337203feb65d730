"""The mesh configuration: ConfigMap `istio` or `istio-<revision>`, key `mesh` (decision D6)."""

import difflib
from collections.abc import Iterator, Mapping
from typing import Any

import msgspec

from peerd.derive.incremental.engine import Context, Engine, Input
from peerd.derive.labels import in_revision
from peerd.derive.local.export_lists import ExportList, read_list
from peerd.derive.local.istio_export_to import check_export_to
from peerd.derive.local.unread_fields import unread_fields
from peerd.derive.problems import keyed, name_of
from peerd.model import keys
from peerd.model.diagnostic import Diagnostic
from peerd.model.documents import DuplicateField, UnreadableFileError, read_settings
from peerd.model.keys import relevant
from peerd.model.kube.core import ConfigMap, Namespace
from peerd.model.kube.meta import KubeObject, ObjectKey, ObjectMeta
from peerd.model.mesh import MeshConfig, Settings
from peerd.model.problems.istiod import IstiodProblem
from peerd.model.problems.services import MeshProblem
from peerd.model.record import Record

# A table that holds only one record uses this key.
ONLY = ""

_FIELDS = {field.encode_name: field for field in msgspec.structs.fields(MeshConfig)}


class NamespaceFacts(Record, frozen=True):
    """The parts of a Namespace that derivation reads."""

    name: str
    # The labels say which waypoints and which network are used (wire-contract §4.4, §4.5).
    labels: dict[str, str]
    annotations: dict[str, str] = {}
    export_to: ExportList | None = None
    # The Namespace is being deleted and accepts no new objects.
    terminating: bool = False


def namespace_facts(namespace: Namespace) -> NamespaceFacts:
    meta, where = namespace.metadata, name_of("Namespace", namespace)
    is_deleted = bool(meta.deletion_timestamp)
    return NamespaceFacts(
        meta.name, meta.labels, relevant(meta.annotations), read_list(where, meta), is_deleted
    )


class MeshFacts(Record, frozen=True):
    """Mesh-wide values that all of derivation shares."""

    # `root_namespace` is never empty here.
    config: MeshConfig
    # The trust domain as ztunnel expects it: empty for `cluster.local`.
    trust_domain: str
    # The trust domain, even if it is `cluster.local`.
    identity_domain: str
    # The network of this cluster.
    network: str
    # False if the configuration names no root namespace. The system namespace is then the root namespace.
    root_is_named: bool = True
    # Objects with another value in `istio.io/rev` are ignored. Empty: none are.
    revision: str = ""
    # The ConfigMap has no `serviceScopeConfigs`. `config` then has peerd's default rule, and istiod has none.
    lacks_scope_rules: bool = False


class ParsedMesh(Record, frozen=True):
    """A mesh configuration and its problems. If `config` is None, the last good one stays in force."""

    config: MeshConfig | None
    diagnostics: tuple[Diagnostic, ...] = ()
    lacks_scope_rules: bool = False  # as in `MeshFacts`
    unread: tuple[Diagnostic, ...] = ()  # of fields that only istiod's proxies follow


class MeshConfigs:
    """The ConfigMaps that may hold the mesh configuration (decision D6)."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._own = f"istio-{settings.revision}", "istio"
        self._found: dict[str, tuple[str, ParsedMesh]] = {}  # each with the time of its creation

    def put(self, key: ObjectKey, found: KubeObject | None) -> bool:
        """Return whether this ConfigMap matters. An unreadable one keeps its last good configuration."""
        if key.namespace != self._settings.system_namespace:
            return False
        before = self._found.pop(key.name, None)
        if not isinstance(found, ConfigMap):
            return before is not None
        is_of_istiod = key.name == f"istio-{found.metadata.labels.get(keys.REVISION)}"
        if key.name not in self._own and not (is_of_istiod and self._settings.mode.has_istiod):
            return before is not None
        parsed = parse_mesh(found)
        if parsed.config is None and before is not None:
            parsed = msgspec.structs.replace(before[1], diagnostics=parsed.diagnostics)
        self._found[key.name] = found.metadata.creation_timestamp, parsed
        return True

    def chosen(self) -> dict[str, ParsedMesh]:
        """Return `istio-<revision>`, then `istio`. If an upgrade of Istio removed both, the oldest other."""
        by_age = sorted(self._found, key=lambda name: (self._found[name][0], name))
        names = [name for name in self._own if name in self._found] or by_age[:1]
        return {name: self._found[name][1] for name in names}


def in_force(chosen: Mapping[str, ParsedMesh]) -> tuple[str, MeshConfig]:
    """Return the first readable configuration, with the name of its ConfigMap."""
    readable = ((name, parsed.config) for name, parsed in chosen.items() if parsed.config)
    return next(readable, ("istio", MeshConfig()))


def parse_mesh(config_map: ConfigMap) -> ParsedMesh:
    """Read key `mesh`. A bad field gets its default and a diagnostic."""
    where = name_of("ConfigMap", config_map)
    try:
        tree = read_settings(config_map.data.get("mesh", "").encode(errors="surrogatepass"))
    except UnreadableFileError as reason:
        return _unreadable(where, str(reason))
    if tree is None:
        tree = {}
    if not isinstance(tree, dict):
        return _unreadable(where, "is not a YAML mapping of MeshConfig fields")
    diagnostics = list(_check_names(where, tree))
    values: dict[str, Any] = {}
    for name, field in _FIELDS.items():
        value = tree.get(name)
        if value is None or (value == "" and field.type is str):
            continue
        try:
            values[field.name] = msgspec.convert(_without_nulls(value), field.type)
        except msgspec.ValidationError as problem:
            diagnostics.append(MeshProblem.MeshFieldInvalid(where, f"data.mesh.{name}", str(problem)))
    config = MeshConfig(**values)
    diagnostics += _check_values(where, config)
    lacks_rules = tree.get("serviceScopeConfigs") is None
    return ParsedMesh(config, tuple(diagnostics), lacks_rules, tuple(unread_fields(where, tree)))


def _unreadable(where: str, message: str) -> ParsedMesh:
    """With the default root namespace, a policy for the whole mesh might apply to one namespace only."""
    return ParsedMesh(
        None, (MeshProblem.MeshConfigUnreadable(where, "data.mesh", message, blocks_start=True),)
    )


def _check_names(where: str, tree: dict[Any, Any]) -> Iterator[Diagnostic]:
    known = {name.lower(): name for name in _FIELDS}
    for name in tree:
        if isinstance(name, DuplicateField):
            yield MeshProblem.MeshFieldTwice(where, f"data.mesh.{name.name}")
        elif name not in _FIELDS and (likely := difflib.get_close_matches(str(name).lower(), known, 1, 0.9)):
            yield MeshProblem.MeshFieldMisspelt(where, f"data.mesh.{name}", known[likely[0]])


def _check_values(where: str, config: MeshConfig) -> Iterator[Diagnostic]:
    visibility = config.service_entry_visibility
    for word in (visibility.default_visibility, *(policy.visibility for policy in visibility.policies)):
        if word not in {"", "UNSPECIFIED", "PUBLIC", "NAMESPACE", "NONE"}:
            yield MeshProblem.VisibilityUnknown(where, "data.mesh.serviceEntryVisibility", word)
    yield from check_export_to(where, "data.mesh.defaultServiceExportTo", config.default_service_export_to)
    for rule in config.service_scope_configs:
        if rule.scope not in {"GLOBAL", "LOCAL"}:
            yield MeshProblem.MeshScopeUnknown(where, "data.mesh.serviceScopeConfigs", rule.scope)


def _without_nulls(tree: Any) -> Any:
    """Drop null values, and the `DuplicateField` keys that mark repeated fields."""
    if isinstance(tree, dict):
        return {
            key: _without_nulls(value)
            for key, value in tree.items()
            if value is not None and type(key) is not DuplicateField
        }
    if isinstance(tree, list):
        return [_without_nulls(value) for value in tree]
    return tree


class Mesh:
    """The mesh-wide values, and the namespaces whose objects are used.

    `facts` always holds one record under `ONLY`. If there is no ConfigMap, that record has the defaults
    (decision D6).
    """

    def __init__(
        self,
        engine: Engine,
        settings: Settings,
        namespaces: Input[str, NamespaceFacts],
        config_maps: Input[str, dict[str, ParsedMesh]],
    ) -> None:
        self.settings = settings
        self.namespaces = namespaces
        self._config_maps = config_maps
        # `World` puts one record here, so that `facts` is computed even if the cluster has no objects.
        self.anchor: Input[str, str] = engine.input("the mesh")
        self.facts = engine.derive("mesh", self.anchor, self._facts)
        self.facts.common = True
        self.discovered = engine.memo("discovered namespaces", self._discovered)
        self.selected = engine.memo("selected namespaces", self._selected)
        self.diagnostics = engine.derive_many("mesh diagnostics", self.anchor, self._diagnostics)

    def of(self, ctx: Context) -> MeshFacts:
        facts = ctx.get(self.facts, ONLY)
        if facts is None:
            raise LookupError("the mesh is read before the first batch")
        return facts

    def _parsed(self, ctx: Context) -> Mapping[str, ParsedMesh]:
        return ctx.get(self._config_maps, ONLY) or {}

    def source(self, ctx: Context) -> str:
        """Name the ConfigMap whose configuration is used."""
        return f"ConfigMap/{self.settings.system_namespace}/{in_force(self._parsed(ctx))[0]}"

    def _facts(self, ctx: Context, _key: str, _record: str) -> MeshFacts:
        parsed = self._parsed(ctx)
        name, config = in_force(parsed)
        root_is_named = bool(config.root_namespace)
        if not root_is_named:
            config = msgspec.structs.replace(config, root_namespace=self.settings.system_namespace)
        domain = self.settings.trust_domain or config.trust_domain
        label = self._network_label(ctx)
        return MeshFacts(
            config=config,
            trust_domain="" if domain == "cluster.local" else domain,
            identity_domain=domain,
            network=self.settings.network if label is None else label,
            root_is_named=root_is_named,
            revision=self.settings.revision and (name.partition("-")[2] or self.settings.revision),
            lacks_scope_rules=name in parsed and parsed[name].lacks_scope_rules,
        )

    def _network_label(self, ctx: Context) -> str | None:
        """Return the network that the system namespace's label names.

        The system namespace's label overrides our network setting (wire-contract §4.2, decision D6).
        """
        return self.labels_of(ctx, self.settings.system_namespace).get(keys.NETWORK)

    def labels_of(self, ctx: Context, namespace: str) -> Mapping[str, str]:
        facts = ctx.get(self.namespaces, namespace)
        return {} if facts is None else facts.labels

    def is_ours(self, ctx: Context, meta: ObjectMeta) -> bool:
        """Whether an object counts, by its revision and the discovery selectors (wire-contract §4.1)."""
        return in_revision(meta.labels, self.of(ctx).revision) and ctx.ask(self.selected, meta.namespace)

    def admit[Object: KubeObject](self, ctx: Context, _key: str, obj: Object) -> Object | None:
        return obj if self.is_ours(ctx, obj.metadata) else None

    def _selected(self, ctx: Context, namespace: str) -> bool:
        """Whether objects of *namespace* are used.

        Objects of the system namespace and the root namespace are always used. Otherwise, discovery selectors
        that match only application namespaces would unlink all peers and disable all mesh-wide policies.
        """
        always = {self.settings.system_namespace, self.of(ctx).config.root_namespace}
        return namespace in always or ctx.ask(self.discovered, namespace)

    def _discovered(self, ctx: Context, namespace: str) -> bool:
        """Whether discovery selectors match *namespace*. Istiod makes no exception for any namespace.

        Without selectors every namespace matches (wire-contract §4.1).
        """
        selectors = self.of(ctx).config.discovery_selectors
        if not selectors:
            return True
        facts = ctx.get(self.namespaces, namespace)
        return facts is not None and any(selector.matches(facts.labels) for selector in selectors)

    def visibility(self, ctx: Context, namespace: str) -> str:
        """Return who sees ServiceEntries of *namespace*: PUBLIC, NAMESPACE or NONE."""
        visibility = self.of(ctx).config.service_entry_visibility
        for policy in visibility.policies:
            selectors = [rule.namespace_selector for rule in policy.matching_rules]
            if all(each is not None and each.matches(self.labels_of(ctx, namespace)) for each in selectors):
                return policy.visibility or "PUBLIC"
        return visibility.default_visibility or "PUBLIC"

    def _diagnostics(self, ctx: Context, _key: str, _record: str) -> dict[str, Diagnostic]:
        diagnostics = [
            diagnostic for parsed in self._parsed(ctx).values() for diagnostic in parsed.diagnostics
        ]
        if self.settings.mode.has_istiod:
            diagnostics += (problem for parsed in self._parsed(ctx).values() for problem in parsed.unread)
        system, network = self.settings.system_namespace, self.settings.network
        label = self._network_label(ctx)
        if label is not None and network and label != network:
            field = f"metadata.labels[{keys.NETWORK}]"
            diagnostics.append(
                MeshProblem.NetworkSettingDiffers(f"Namespace/{system}", field, label, network)
            )
        if self.settings.mode.has_istiod and not ctx.ask(self.discovered, system):
            diagnostics.append(
                IstiodProblem.SystemNamespaceNotDiscovered(f"Namespace/{system}", "metadata.labels")
            )
        return keyed(diagnostics)
