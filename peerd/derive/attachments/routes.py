"""Routes and traffic settings of every kind, in one form."""

from collections.abc import Iterator, Mapping
from typing import Any

import msgspec

from peerd.derive.attachments.traffic_policies import (
    TrafficPolicy,
    locality_setting,
    read_policy,
    written_policies,
)
from peerd.derive.local.services import SERVICE, SERVICE_ENTRY, hostname
from peerd.derive.policy.normal_forms import hash_of
from peerd.derive.policy.targets import HOSTNAME, Place, targets_of
from peerd.model import keys
from peerd.model.address import Locality
from peerd.model.kube.attached import ISTIO_GATEWAY, Attached
from peerd.model.kube.meta import TargetReference
from peerd.model.mesh import LocalityLbSetting
from peerd.model.protection import RequestPart, union_of
from peerd.model.record import Record

DESTINATION_RULE = "DestinationRule"
_Tree = Mapping[str, Any]
_PLACES = keys.REGION, keys.ZONE, keys.CLUSTER, keys.NETWORK
_KNOWN_FILTERS = {
    "type", "urlRewrite", "requestHeaderModifier", "responseHeaderModifier", "requestMirror",
    "requestRedirect", "cors",
}  # fmt: skip
_SPECIAL_HEADERS = {
    "host": RequestPart.HOST,
    ":authority": RequestPart.HOST,
    "authorization": RequestPart.TOKEN,
}
_ISTIO_MATCHES = {"uri": ":path", "method": ":method", "authority": ":authority"}


class HeaderMatch(Record, frozen=True):
    """A condition on one header. Method, path and host are headers too, as in HTTP/2."""

    name: str
    how: str  # exact, prefix or pathprefix; anything else is not understood
    value: str


class Backend(Record, frozen=True):
    """Where a rule sends a part of its requests."""

    host: str
    port: int
    weight: int
    subset: str = ""

    def __str__(self) -> str:
        return f"subset {self.subset} of {self.host}" if self.subset else self.host


class RouteRule(Record, frozen=True):
    """One rule of a route. It applies to the requests that meet all `matches`."""

    matches: tuple[HeaderMatch, ...]
    backends: tuple[Backend, ...]
    sets: tuple[HeaderMatch, ...] = ()  # the headers that it puts on a request


class Area(Record, frozen=True):
    """The endpoints that a subset or a locality such as `eu/*` selects. An empty field matches all."""

    region: str = ""
    zone: str = ""
    cluster: str = ""
    network: str = ""

    def has(self, locality: Locality, cluster: str, network: str) -> bool:
        pairs = zip(
            msgspec.structs.astuple(self), (locality.region, locality.zone, cluster, network), strict=True
        )
        return all(wanted in {"", real} for wanted, real in pairs)


def distributed_to(setting: LocalityLbSetting) -> list[Area]:
    """Return the places among which a `localityLbSetting` shares requests."""
    rules = setting.distribute if setting.enabled else ()
    return [Area(*text.replace("*", "").split("/")[:2]) for rule in rules for text in rule.to]


class TrafficObject(Record, frozen=True):
    """A route, or an object with settings that refuse no request."""

    kind: str
    key: str
    created: str
    field: str  # where it names its targets
    targets: tuple[Place, ...]
    rules: tuple[RouteRule, ...] = ()
    leaves_ready_pods: bool = False  # it can move requests away from Pods that are ready
    subsets: tuple[tuple[str, Area | None], ...] = ()  # with an Area if they ask only where a Pod runs
    areas: tuple[Area, ...] = ()  # of these subsets, and those among which it distributes requests
    chooses_cluster: bool = False  # it needs Envoy's own choice of an endpoint to hold
    is_sticky: bool = False  # it keeps each session on one endpoint
    passes_through: bool = False  # Envoys dial the address that the caller chose
    digest: int = 0  # equal for objects that do the same to a request; 0 if it does nothing
    has_ingress: bool = False  # a gateway runs it
    gateways: tuple[str, ...] = ()  # as `named_gateways` gives them
    detects_outliers: bool = False
    policies: tuple[TrafficPolicy, ...] = ()  # of a DestinationRule, like the next three
    export_to: tuple[str, ...] = ()
    selects_callers: bool = False  # it has a `workloadSelector`
    spec: bytes = b""  # as JSON
    distributes: bool = False  # it gives localities fixed shares
    names_network: bool = False  # it selects or prefers a network by its name
    replaces_connections: bool = False  # it limits the requests on one connection
    delegates: tuple[str, ...] = ()  # the objects with its other rules, which `digest` does not cover
    delegate_for: tuple[str, ...] = ()  # of a delegate: the namespaces whose roots may use it, or `*`
    root_targets: tuple[Place, ...] = ()  # of a delegate: the `targets` of its roots (delegates.py)
    has_foreign_root: bool = False  # another team has chosen its `gateways`
    mirrors: tuple[str, ...] = ()  # the hosts that get copies of its requests
    mirrored_subsets: tuple[tuple[str, str], ...] = ()  # these hosts, each with the subset that gets them
    changes: int = 0  # the RequestParts that it rewrites
    refuses: bool = False  # it answers some requests itself, with a status such as 403

    @property
    def namespace(self) -> str:
        return self.key.partition("/")[0]

    @property
    def destinations(self) -> set[str]:
        return {*self.mirrors, *(backend.host for backend in self.backends)}

    @property
    def backends(self) -> tuple[Backend, ...]:
        return tuple(dict.fromkeys(backend for rule in self.rules for backend in rule.backends))

    def __str__(self) -> str:
        return f"{self.kind} {self.key}"


def named_gateways(route: Attached) -> Iterator[str]:
    """Yield the Gateways that run a route, each as `<kind>/<namespace>/<name>`."""
    own = route.metadata.namespace
    for parent in route.spec.get("parentRefs", ()):
        if parent.get("kind", "Gateway") == "Gateway":
            yield f"Gateway/{parent.get('namespace', own)}/{parent['name']}"
    for text in route.spec.get("gateways") or ():
        namespace, slash, name = text.rpartition("/")
        if not slash and "." in name:  # Istio's older form, `<name>.<namespace>.svc.cluster.local`
            name, namespace, *_ = name.split(".")
        if text != "mesh":
            yield f"{ISTIO_GATEWAY.name}/{own if namespace in {'', '.'} else namespace}/{name}"


def read_traffic_object(kind: str, obj: Attached, domain: str) -> TrafficObject:
    spec, namespace = obj.spec, obj.metadata.namespace
    head = kind, str(obj.key), obj.metadata.creation_timestamp

    def digest(*parts: object) -> int:
        return hash_of(kind, spelt(parts, namespace, domain))

    if kind == DESTINATION_RULE:
        target = Place(HOSTNAME, namespace, full_host(spec.get("host", ""), namespace, domain))
        subsets = sorted(spec.get("subsets", ()), key=lambda subset: subset.get("name", ""))
        written = digest(spec.get("trafficPolicy", {}), subsets)
        return with_settings(TrafficObject(*head, "spec.host", (target,), digest=written), spec)
    if kind == "VirtualService":
        gateways = set(spec.get("gateways") or ["mesh"])
        hosts = spec.get("hosts", ()) if "mesh" in gateways else ()
        mirrors = [
            (full_host(to["host"], namespace, domain), to.get("subset", "")) for to in _istio_mirrors(spec)
        ]
        visible = () if spec.get("hosts") else spec.get("exportTo") or ["*"]
        targets = dict.fromkeys(
            Place(HOSTNAME, namespace, full_host(each, namespace, domain)) for each in hosts
        )
        return TrafficObject(
            *head,
            "spec.hosts",
            tuple(targets),
            tuple(_istio_rules(spec, namespace, domain)),
            digest=digest(*(spec.get(protocol, ()) for protocol in ("http", "tls", "tcp"))),
            gateways=tuple(named_gateways(obj)),
            has_ingress=gateways != {"mesh"},
            delegates=tuple(
                f"{to.get('namespace') or namespace}/{to.get('name')}"
                for rule in spec.get("http", ())
                if (to := rule.get("delegate"))
            ),
            delegate_for=tuple(namespace if each == "." else each for each in visible),
            mirrors=tuple(host for host, _ in mirrors),
            mirrored_subsets=tuple(to for to in mirrors if to[1]),
            changes=union_of(_istio_changes(spec)),
            refuses=any(map(_refuses, spec.get("http", ()))),
        )
    if "parentRefs" not in spec:
        return TrafficObject(*head, "spec.targetRefs", targets_of(obj.references, namespace))
    # A waypoint ignores the routes that other namespaces attach to a service.
    parents = [each for each in spec["parentRefs"] if each.get("namespace", namespace) == namespace]
    rules = _gateway_rules(spec, namespace, domain, tuple(_only_some_ports(parents)))
    references = msgspec.convert(parents, list[TargetReference])
    services = (each for each in parents if each.get("kind") in {SERVICE, SERVICE_ENTRY})
    ports = sorted({(each.get("port", 0), each.get("sectionName", "")) for each in services})
    return TrafficObject(
        *head,
        "spec.parentRefs",
        targets_of(references, namespace),
        tuple(rules),
        digest=digest(ports, spec.get("rules", ())),
        gateways=tuple(named_gateways(obj)),
        has_ingress=any(each.get("kind") not in {SERVICE, SERVICE_ENTRY} for each in spec["parentRefs"]),
        mirrors=tuple(
            full_host(to["name"], to.get("namespace", namespace), domain)
            for each in _filters(spec)
            if (to := each.get("requestMirror", {}).get("backendRef"))
        ),
        changes=union_of(_gateway_changes(spec)),
    )


def with_settings(rule: TrafficObject, spec: _Tree) -> TrafficObject:
    """Return a DestinationRule with the subsets and policies in *spec*."""
    subsets, written = spec.get("subsets", ()), list(written_policies(spec))
    by_place = {
        subset.get("name", ""): Area(*(labels.get(label, "") for label in _PLACES))
        for subset in subsets
        if (labels := subset.get("labels", {})).keys() <= set(_PLACES)
    }
    policies = tuple(read_policy(str(rule), *each) for each in written)
    of_service = [policy for subset, _, policy in written if not subset]
    settings = [setting for _, _, policy in written if (setting := locality_setting(policy))]
    leaves = any(to.detects_outliers or to.locality for to in policies if not to.subset)
    by_zone = any("zoneAwareLbSetting" in each.get("loadBalancer", ()) for each in of_service)
    is_sticky = any(to.is_sticky for to in policies if not to.subset or to.subset in by_place)
    return msgspec.structs.replace(
        rule,
        leaves_ready_pods=leaves,
        subsets=tuple((name, by_place.get(name)) for name in (s.get("name", "") for s in subsets)),
        areas=(*by_place.values(), *dict.fromkeys(to for each in settings for to in distributed_to(each))),
        chooses_cluster=leaves or by_zone or is_sticky or bool(by_place),
        is_sticky=is_sticky,
        detects_outliers=any(to.detects_outliers for to in policies),
        distributes=any(map(distributed_to, settings)),
        names_network=any(to.network for to in by_place.values()) or any(s.names_network for s in settings),
        replaces_connections=any(map(_limits_requests, of_service)),
        passes_through=any(map(_passes_through, (spec, *subsets))),
        policies=policies,
        export_to=(".",) if "workloadSelector" in spec else tuple(sorted({*(spec.get("exportTo") or ())})),
        selects_callers="workloadSelector" in spec,
        spec=msgspec.json.encode(spec),
    )


def _refuses(rule: _Tree) -> bool:
    """Return whether a rule answers with a client error. A fault for only some requests guards nothing."""
    abort = rule.get("fault", {}).get("abort", {})
    status = abort.get("httpStatus") if abort.get("percentage", {}).get("value") == 100 else None
    return (status or rule.get("directResponse", {}).get("status")) in range(400, 500)


def _istio_mirrors(spec: _Tree) -> Iterator[_Tree]:
    for rule in spec.get("http", ()):
        copies = rule.get("mirror"), *(each.get("destination") for each in rule.get("mirrors", ()))
        yield from filter(None, copies)


def _istio_changes(spec: _Tree) -> Iterator[int]:
    """Yield the parts of a request that a VirtualService rewrites."""
    for rule in spec.get("http", ()):
        yield from (
            RequestPart.HOST if key == "authority" else RequestPart.PATH for key in rule.get("rewrite", ())
        )
        for owner in (rule, *rule.get("route", ())):
            edits = owner.get("headers", {}).get("request", {}).values()
            yield from (_part_of_header(name) for names in edits for name in names)


def _filters(spec: _Tree) -> Iterator[_Tree]:
    for rule in spec.get("rules", ()):
        yield from (
            each for owner in (rule, *rule.get("backendRefs", ())) for each in owner.get("filters", ())
        )


def _gateway_changes(spec: _Tree) -> Iterator[int]:
    """Yield the parts of a request that a route's filters rewrite. An unknown filter may rewrite all."""
    for each in _filters(spec):
        if not each.keys() <= _KNOWN_FILTERS:
            yield ~RequestPart(0)
        yield from (
            RequestPart.HOST if key == "hostname" else RequestPart.PATH for key in each.get("urlRewrite", ())
        )
        for headers in each.get("requestHeaderModifier", {}).values():
            yield from (_part_of_header(to if isinstance(to, str) else to["name"]) for to in headers)


def _part_of_header(name: str) -> int:
    return RequestPart.HEADERS | _SPECIAL_HEADERS.get(name.lower(), 0)


def _limits_requests(policy: _Tree) -> bool:
    match policy:
        case {"connectionPool": {"http": {"maxRequestsPerConnection": int(most)}}}:
            return most > 0
    return False


def _passes_through(owner: _Tree) -> bool:
    return bool(owner.get("trafficPolicy", {}).get("loadBalancer", {}).get("simple") == "PASSTHROUGH")


def spelt(tree: Any, namespace: str, domain: str) -> object:
    """Spell a part of an object in one way. Peers compare its hash, so a change ends their grants."""
    if isinstance(tree, list | tuple):
        return [spelt(each, namespace, domain) for each in tree]
    if not isinstance(tree, dict):
        return tree
    if isinstance(host := tree.get("host"), str):
        tree = tree | {"host": full_host(host, namespace, domain)}
    # Each cluster may name other places to fail over to.
    return tuple(
        (key, spelt(tree[key], namespace, domain)) for key in sorted(tree) if key != "localityLbSetting"
    )


def full_host(host: str, namespace: str, domain: str) -> str:
    return host if "." in host or host == "*" else hostname(host, namespace, domain)


def _other(name: str) -> HeaderMatch:
    return HeaderMatch(name, "", "")


def _istio_rules(spec: _Tree, namespace: str, domain: str) -> Iterator[RouteRule]:
    for protocol in ("http", "tls", "tcp"):
        for rule in spec.get(protocol, ()):
            destinations = [(each["destination"], each.get("weight", 0)) for each in rule.get("route", ())]
            backends = tuple(
                Backend(
                    full_host(to["host"], namespace, domain),
                    to.get("port", {}).get("number", 0),
                    weight if len(destinations) > 1 else 1,
                    to.get("subset", ""),
                )
                for to, weight in destinations
            )
            headers = rule.get("headers", {}).get("request", {}).get("set", {})
            sets = tuple(HeaderMatch(name.lower(), "exact", value) for name, value in headers.items())
            more = () if protocol == "http" else (_other(protocol),)
            for match in rule.get("match") or [{}]:
                yield RouteRule((*_istio_matches(match), *more), backends, sets)


def _istio_matches(match: _Tree) -> Iterator[HeaderMatch]:
    for field, value in match.items():
        if field == "headers" or (field in _ISTIO_MATCHES and "ignoreUriCase" not in match):
            for name, test in value.items() if field == "headers" else [(_ISTIO_MATCHES[field], value)]:
                yield HeaderMatch(name.lower(), *next(iter(test.items()), ("prefix", "")))
        elif field != "name":
            yield _other(field)


def _only_some_ports(parents: list[_Tree]) -> Iterator[HeaderMatch]:
    ports = {each.get("port") for each in parents}
    if len(ports) > 1 or any("sectionName" in each for each in parents):
        yield _other("port")
    elif port := next(iter(ports), None):
        yield HeaderMatch(":port", "exact", str(port))


def _gateway_rules(
    spec: _Tree, namespace: str, domain: str, common: tuple[HeaderMatch, ...]
) -> Iterator[RouteRule]:
    for rule in spec.get("rules", ()):
        backends = tuple(
            Backend(
                full_host(each["name"], each.get("namespace", namespace), domain),
                each.get("port", 0),
                each.get("weight", 1),
            )
            for each in rule.get("backendRefs", ())
        )
        modifiers = (each.get("requestHeaderModifier", {}) for each in rule.get("filters", ()))
        sets = tuple(_header(each) for modifier in modifiers for each in modifier.get("set", ()))
        for match in rule.get("matches") or [{}]:
            yield RouteRule((*common, *_gateway_matches(match)), backends, sets)


def _gateway_matches(match: _Tree) -> Iterator[HeaderMatch]:
    for field, value in match.items():
        if field == "headers":
            yield from map(_header, value)
        elif field == "path":
            path = HeaderMatch(":path", value.get("type", "PathPrefix").lower(), value.get("value", "/"))
            if (path.how, path.value) != ("pathprefix", "/"):
                yield path
        elif field == "method" and isinstance(value, str):
            yield HeaderMatch(":method", "exact", value)
        else:
            yield _other(field)


def _header(header: _Tree) -> HeaderMatch:
    return HeaderMatch(header["name"].lower(), header.get("type", "Exact").lower(), header["value"])


def in_order(routes: list[TrafficObject]) -> list[tuple[TrafficObject, RouteRule]]:
    """Return the rules of *routes* in the order in which a waypoint tries them."""
    oldest_first = sorted(routes, key=lambda each: (each.created, each.key))
    rules = [(route, rule) for route in oldest_first for rule in route.rules]
    if any(each.kind == "VirtualService" for each in routes):
        return rules
    return sorted(rules, key=lambda each: _precedence(each[1]))


def _precedence(rule: RouteRule) -> tuple[int, ...]:
    """Return a key that sorts rules in the order in which they are tried.

    The Gateway API prefers an exact path, a longer path, a method, and then more conditions.
    """
    matches = {each.name: each for each in rule.matches if each.name != ":port"}
    path = matches.pop(":path", _other(""))
    return path.how != "exact", -len(path.value), ":method" not in matches, -len(matches)
