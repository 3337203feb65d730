"""The objects by which a waypoint or a sidecar refuses requests, and which of them apply to a service."""

import re
from collections.abc import Iterable, Sequence
from copy import copy
from functools import partial

import msgspec

from peerd.derive import labels
from peerd.derive.given import Given
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.entry_facts import merged_labels, runs_sidecar
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.pod_facts import PodFacts
from peerd.derive.local.services import ServiceInfo
from peerd.derive.local.waypoints import Waypoint
from peerd.derive.policy import conditions
from peerd.derive.policy.conditions import Condition, conditions_of
from peerd.derive.policy.normal_forms import hash_of, of_authorization, pack, unpack
from peerd.derive.policy.remote_calls import JWT_FIELDS, UNKNOWN, Seen, meaning_of
from peerd.derive.policy.single_rules import OF_CALLER, single_rules
from peerd.derive.policy.targets import (
    GATEWAY,
    GATEWAY_CLASS,
    PODS,
    WAYPOINT_CLASS,
    Place,
    is_dry_run,
    targets_of,
)
from peerd.derive.policy.trust_domains import DEFAULT_DOMAIN
from peerd.model import keys
from peerd.model.differences import ANY_ALLOW, Digest
from peerd.model.identity import SpiffeId
from peerd.model.kube.attached import ALL_UNREADABLE, Attached, can_refuse
from peerd.model.kube.istio import AuthorizationPolicy, WorkloadEntry
from peerd.model.protection import RequestPart, union_of
from peerd.model.record import Record

_EVERY_WAYPOINT = Place(GATEWAY, "")
_OF_NAME = {conditions.HOST, conditions.ADDRESS}
_OF_CONNECTION = {*OF_CALLER, conditions.PORT, conditions.ADDRESS, conditions.SOURCE_ADDRESS}
_SENT_TO_AUTHORIZER = RequestPart.HOST | RequestPart.PATH | RequestPart.HEADERS | RequestPart.TOKEN
# `keycloak`, `keycloak.auth.svc…`, or `keycloak.auth` without TLS: each cluster resolves these by itself.
_URL_IN_CLUSTER = re.compile(r"(https?://[\w-]+(\.[\w.-]+\.svc(\.[\w.-]*)?)?|http://[\w-]+\.[\w-]+)([:/]|$)")
_MARKS_OF_ENVOYS = frozenset({keys.TLS_MODE, keys.USE_WAYPOINT})


class EnvoyPolicy(Record, frozen=True):
    """An AuthorizationPolicy, a RequestAuthentication or an extension."""

    kind: str
    key: str  # empty if it stands for all objects of a kind that peerd may not read
    targets: tuple[Place, ...]
    rules: frozenset[int]  # a hash of what each means
    texts: frozenset[int] = frozenset()  # a hash of each as it is written, if it has several spellings
    allows: bool = False
    unreadable: bool = False
    selector: labels.Labels = ()
    of_name: tuple[Condition, ...] = ()  # its conditions on the called host or address
    of_caller: tuple[Condition, ...] = ()  # its conditions on the caller's identity
    asks_authorizer: bool = False  # each cluster has its own, even if their names are equal
    # It fails behind another waypoint, which has removed the token or hides the caller's address.
    must_be_first: bool = False
    conditions: tuple[Condition, ...] = ()  # all by which it can refuse a request
    unknown: str = ""  # a field that remote_calls.py lacks
    is_custom: bool = False
    local_only: bool = False  # it may give another answer at a peer's waypoint
    reads: int = 0  # this and the next are as in `Enforcement`
    changes: int = 0
    single_rules: frozenset[int] = frozenset()  # only of an ALLOW or a DENY that can be read

    @property
    def is_http_filter(self) -> bool:
        """Whether Envoy leaves it out on a TCP port. There, a DENY or an ALLOW only gets stricter."""
        return self.is_custom or (self.kind != "AuthorizationPolicy" and bool(self.key))

    @property
    def reads_connection(self) -> bool:
        """Whether it reads something that a call through the gateway loses."""
        return any(meaning_of(each.attribute).through_gateway is not Seen.SAME for each in self.conditions)

    @property
    def reads_http(self) -> bool:
        return self.is_http_filter or any(each.attribute not in _OF_CONNECTION for each in self.conditions)

    def may_refuse(self, waypoint: SpiffeId) -> bool:
        """Return whether it may refuse a request that it has just admitted at that other *waypoint*."""
        return self.must_be_first or any(self.verdicts_against(waypoint))

    def verdicts_against(self, waypoint: SpiffeId) -> list[bool]:
        """Return for each condition on the caller whether it counts against *waypoint*."""
        namespace, account = waypoint.namespace, waypoint.service_account
        domains = [waypoint.trust_domain, DEFAULT_DOMAIN]
        spellings = {
            conditions.PRINCIPAL: [f"{domain}/ns/{namespace}/sa/{account}" for domain in domains],
            conditions.NAMESPACE: [namespace],
            conditions.ACCOUNT: [f"{namespace}/{account}"],
            conditions.TRUST_DOMAIN: domains,
        }
        return [each.refuses == any(map(each.lists, spellings[each.attribute])) for each in self.of_caller]

    def __str__(self) -> str:
        return f"{self.kind} {self.key}"


class PolicyGroup(Record, frozen=True):
    """The policies of one target. It is summed up once, because thousands of services may share it."""

    policies: tuple[EnvoyPolicy, ...]
    rules: frozenset[int]
    total: Digest
    allows: bool
    by_name: tuple[EnvoyPolicy, ...]  # those that depend on the name, or may do so
    by_caller: tuple[EnvoyPolicy, ...]
    local_only: tuple[EnvoyPolicy, ...]
    by_connection: tuple[EnvoyPolicy, ...]  # those that may misjudge a call through the gateway
    reads: int
    changes: int
    by_http: tuple[EnvoyPolicy, ...]
    refusals: frozenset[int]  # this and the next two are as in `WaypointRuleSet`
    admissions: frozenset[int]
    others: frozenset[int]


class EnvoyPolicies:
    """Finds the policies that istiod gives to the waypoints and sidecars of a service."""

    def __init__(self, engine: Engine, given: Given) -> None:
        inputs = given.inputs
        self._mesh = given.mesh
        self._waypoints = given.waypoints
        policies = (
            engine.derive("authorization policies of Envoys", inputs.authorizations, _of_authorization),
            engine.derive("other policies of Envoys", inputs.attached, _of_attached),
        )
        members = engine.index("policies of Envoys by target", policies, lambda _key, each: each.targets)
        self._groups: Collection[Place, PolicyGroup] = engine.derive(
            "policy groups of Envoys", members, _group
        )
        labels_of = partial(_labels_of, has_istiod=given.settings.mode.has_istiod)
        counts = engine.aggregate("workloads with Envoys", (inputs.pods, inputs.workload_entries), labels_of)
        label_sets = engine.derive("labels of workloads with Envoys", counts, lambda _c, key, _total: key[1])
        self._label_sets = engine.index("these labels by namespace", label_sets, lambda key, _set: key[:1])
        dry_runs = engine.derive("dry runs of Envoys", inputs.authorizations, _of_dry_run)
        tried = engine.index("dry runs by target", dry_runs, lambda _key, each: each.targets)
        enforced = engine.derive(
            "policy groups with dry runs",
            tried,
            lambda ctx, at, more: _group(ctx, at, ctx.find(members, at) + more),
        )
        self._with_dry_runs = engine.union("policy groups if dry runs were enforced", enforced, self._groups)
        self._has_dry_runs = engine.distinct("whether there are dry runs", (dry_runs,), lambda _each: [ONLY])

    def with_dry_runs(self, ctx: Context) -> EnvoyPolicies | None:
        """Return the policies as they would be if all dry runs were enforced; None if there is no dry run."""
        if ctx.get(self._has_dry_runs, ONLY) is None:
            return None
        enforced = copy(self)
        enforced._groups = self._with_dry_runs  # noqa: SLF001 (a copy of this object)
        return enforced

    def at(self, ctx: Context, *targets: Place) -> list[PolicyGroup]:
        return [group for each in targets if (group := ctx.get(self._groups, each)) is not None]

    def of_waypoints(self, ctx: Context, waypoints: Sequence[Waypoint]) -> list[PolicyGroup]:
        """Return the policies that *waypoints* apply to every call, whatever its name."""
        if not waypoints:
            return []
        of_class = Place(GATEWAY_CLASS, self._mesh.of(ctx).config.root_namespace, WAYPOINT_CLASS)
        own = (Place(GATEWAY, each.namespace, each.name) for each in waypoints)
        return self.at(ctx, _EVERY_WAYPOINT, of_class, *own)

    def of_service(self, ctx: Context, info: ServiceInfo) -> tuple[list[PolicyGroup], list[PolicyGroup]]:
        """Return the policies at a service's waypoint: those for every name, and those for its own name."""
        if not info.service.has_waypoint:
            return [], []
        own = self.at(ctx, Place(info.source, info.object.namespace, info.object.name))
        return self.of_waypoints(ctx, info.waypoints), own

    def of_sidecars(self, ctx: Context, info: ServiceInfo, *, over_hbone: bool = False) -> list[EnvoyPolicy]:
        """Return the policies of a service's sidecars that depend on the name or on the caller."""
        sidecars = [
            each
            for each in self._workload_labels(ctx, info)
            if labels.has_sidecar(each) and (not over_hbone or labels.speaks_hbone_itself(each))
        ]
        if not sidecars:
            return []
        namespaces = dict.fromkeys((info.object.namespace, self._mesh.of(ctx).config.root_namespace))
        return [
            policy
            for group in self.at(ctx, *(Place(PODS, each) for each in namespaces))
            for policy in group.policies
            if any(labels.contains(each, policy.selector) for each in sidecars)
        ]

    def skipped_waypoints(self, ctx: Context, info: ServiceInfo) -> list[Waypoint]:
        """Return the waypoints with policies that a service's Pods use, but the service does not."""
        bindings = (
            self._waypoints.for_workload(ctx, info.object.namespace, each)
            for each in (dict(info.selector), *self._workload_labels(ctx, info))
        )
        own = info.waypoints
        others = (each.waypoint for each in bindings if each.waypoint and each.waypoint not in own)
        return [each for each in others if self.of_waypoints(ctx, [each])]

    def _workload_labels(self, ctx: Context, info: ServiceInfo) -> list[dict[str, str]]:
        label_sets = map(dict, ctx.find(self._label_sets, info.object.namespace))
        return [each for each in label_sets if labels.contains(each, info.selector)]


def _of_authorization(_ctx: Context, key: str, policy: AuthorizationPolicy) -> EnvoyPolicy | None:
    spec, namespace, found = policy.spec, policy.metadata.namespace, conditions_of(policy)
    of_name = tuple(each for each in found if each.attribute in _OF_NAME)
    of_caller = tuple(each for each in found if each.attribute in OF_CALLER)
    meaning = of_authorization(policy, ()) if spec.references or of_name or of_caller else None
    if meaning is None:
        return None
    deciding, is_custom = () if spec.action == "AUDIT" else tuple(found), spec.action == "CUSTOM"
    is_plain = conditions.action_of(policy) in {conditions.ALLOW, conditions.DENY} and not spec.doubtful
    remote = [meaning_of(each.attribute) for each in deciding]
    unknown = next((each.name for each in deciding if meaning_of(each.attribute) is UNKNOWN), "")
    return EnvoyPolicy(
        "AuthorizationPolicy",
        key,
        meaning.places if spec.references else (Place(PODS, namespace),),
        # Each hash is there twice, because peers compare this digest with their own.
        frozenset(pack(Digest(each.meant, each.meant)) for each in map(unpack, meaning.rules)),
        frozenset(pack(Digest(each.written, each.written)) for each in map(unpack, meaning.rules)),
        allows=conditions.action_of(policy) == conditions.ALLOW,
        unreadable=spec.doubtful,
        selector=meaning.places[0].selector,
        of_name=of_name,
        of_caller=of_caller,
        asks_authorizer=is_custom,
        must_be_first=any(each.through_gateway is Seen.OTHER for each in remote),
        conditions=deciding,
        unknown="a field that peerd cannot read" if spec.doubtful else unknown,
        is_custom=is_custom,
        single_rules=frozenset(single_rules(policy) if is_plain and spec.references else ()),
        local_only=is_custom or spec.doubtful or not all(each.at_equal_waypoint for each in remote),
        reads=union_of(
            (
                *(meaning_of(each.attribute).reads for each in deciding if not admits_by_name(each)),
                _SENT_TO_AUTHORIZER if is_custom else 0,
            )
        ),
    )


def _of_dry_run(ctx: Context, key: str, policy: AuthorizationPolicy) -> EnvoyPolicy | None:
    if not is_dry_run(policy):
        return None
    metadata = msgspec.structs.replace(policy.metadata, annotations={})
    return _of_authorization(ctx, key, msgspec.structs.replace(policy, metadata=metadata))


def admits_by_name(condition: Condition) -> bool:
    """Return whether *condition* admits only exact identities. It then admits no waypoint by accident."""
    is_exact = condition.attribute in {conditions.PRINCIPAL, conditions.ACCOUNT}
    has_wildcard = any("*" in value.removesuffix(",*") for value in condition.values)
    return not condition.refuses and is_exact and not has_wildcard


def _of_attached(_ctx: Context, name: str, obj: Attached) -> EnvoyPolicy | None:
    kind, _, key = name.partition("/")
    if not can_refuse(kind, obj):
        return None
    if key == str(ALL_UNREADABLE):
        return EnvoyPolicy(
            kind, "", (_EVERY_WAYPOINT,), frozenset({hash_of(kind)}), unreadable=True, local_only=True
        )
    content = {field: value for field, value in obj.spec.items() if not field.startswith("targetRef")}
    text = msgspec.json.encode(content, order="sorted")
    rules = content.get("jwtRules", ())
    unknown = min((field for rule in rules for field in rule if field not in JWT_FIELDS), default="")
    is_custom = b"ext_authz" in text or b"ext_proc" in text
    has_own_keys = any(
        _URL_IN_CLUSTER.match(each.get("jwksUri") or each.get("jwks_uri", "")) for each in rules
    )
    removes_token = not all(each.get("forwardOriginalToken") for each in rules)
    reads_headers = any("fromHeaders" in rule or "fromCookies" in rule for rule in rules)
    writes_headers = any(field.startswith("output") for rule in rules for field in rule)
    return EnvoyPolicy(
        kind,
        key,
        targets_of(obj.references, obj.metadata.namespace),
        frozenset({hash_of(kind, text)}),
        asks_authorizer=is_custom or has_own_keys,
        must_be_first=removes_token,
        unknown=unknown,
        is_custom=is_custom,
        local_only=is_custom or has_own_keys or bool(unknown),
        # An extension may read anything that an authorizer gets.
        reads=RequestPart.TOKEN | RequestPart.HEADERS * reads_headers if rules else _SENT_TO_AUTHORIZER,
        changes=RequestPart.TOKEN * removes_token | RequestPart.HEADERS * (removes_token or writes_headers),
    )


def _group(_ctx: Context, _target: Place, members: tuple[EnvoyPolicy, ...]) -> PolicyGroup:
    rules = frozenset().union(*(each.rules for each in members))
    refusals = ({ANY_ALLOW} if each.allows else each.single_rules for each in members)
    others = (each for each in members if each.unreadable or not (each.allows or each.single_rules))
    return PolicyGroup(
        members,
        rules,
        Digest(sum(frozenset().union(*(each.texts or each.rules for each in members))), sum(rules)),
        any(each.allows for each in members),
        tuple(each for each in members if each.of_name or each.unreadable),
        tuple(each for each in members if each.of_caller),
        local_only=tuple(each for each in members if each.local_only),
        by_connection=tuple(each for each in members if each.reads_connection or each.unknown),
        reads=union_of(each.reads for each in members),
        changes=union_of(each.changes for each in members),
        by_http=tuple(each for each in members if each.reads_http),
        refusals=frozenset[int]().union(*refusals),
        admissions=frozenset[int]().union(*(each.single_rules for each in members if each.allows)),
        others=frozenset[int]().union(*(each.rules for each in others)),
    )


def _labels_of(
    _key: str, workload: PodFacts | WorkloadEntry, *, has_istiod: bool
) -> Iterable[tuple[labels.Selection, int]]:
    """Count only the workloads that have a sidecar or name a waypoint. Most have neither."""
    if isinstance(workload, PodFacts):
        namespace, pairs = workload.shape.namespace, workload.shape.labels
    else:
        implied = {keys.TLS_MODE: "istio"} if runs_sidecar(workload, has_istiod=has_istiod) else {}
        namespace, pairs = workload.metadata.namespace, labels.freeze(merged_labels(workload) | implied)
    return () if _MARKS_OF_ENVOYS.isdisjoint(dict(pairs)) else (((namespace, pairs), 1),)
