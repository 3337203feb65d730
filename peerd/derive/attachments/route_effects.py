"""Separates what a route or DestinationRule does to a request from how it shares out and delivers it.

Only the fields that are listed here are harmless. Every other field counts as if it refused requests.
"""

from collections.abc import Container, Iterator, Mapping
from typing import Any, NamedTuple

from peerd.derive.attachments.routes import full_host

Tree = Mapping[str, Any]

_DELIVERY_BY_ISTIO = {
    "name", "timeout", "retries", "mirror", "mirrors", "mirrorPercentage", "mirrorPercent", "mirror_percent",
}  # fmt: skip
_DELIVERY_BY_GATEWAY_API = {"name", "timeouts", "retry"}
_POOLS = {"connectionPool", "outlierDetection", "retryBudget"}
_BALANCING = {"simple", "warmup", "warmupDurationSecs", "localityLbSetting", "zoneAwareLbSetting"}
_ISTIO_MATCHES = {
    "uri", "ignoreUriCase", "scheme", "method", "authority", "headers", "withoutHeaders", "queryParams",
    "name", "statPrefix", "port", "gateways", "sourceLabels",
}  # fmt: skip
_FILTERS = {
    "RequestHeaderModifier", "ResponseHeaderModifier", "RequestMirror", "RequestRedirect", "URLRewrite",
    "CORS",
}  # fmt: skip
_COOKIE = "set-cookie"  # Flagger's session affinity adds one with a random value to the responses
_RANKS = {"exact": 3, "prefix": 2, "pathprefix": 2, "regularexpression": 1}


class UnknownOrderError(Exception):
    """peerd cannot tell which of the rules a waypoint tries, or in which order."""


class PathMatch(NamedTuple):
    """A condition on the path."""

    how: str = ""  # exact, prefix, pathprefix, or any other way; empty for all paths
    value: str = ""

    def includes(self, other: PathMatch) -> bool:
        """Return whether this surely matches each path that *other* matches."""
        if self == other or other.how not in {"exact", "prefix", "pathprefix"}:
            return self == other
        if self.how == "pathprefix":
            return (other.value if other.how == "prefix" else f"{other.value}/").startswith(f"{self.value}/")
        return self.how == "prefix" and other.value.startswith(self.value)


class Match(NamedTuple):
    """The conditions that a request must all meet."""

    path: PathMatch
    headers: list[object]  # the headers and query parameters that a request must have
    others: list[object]
    port: int
    precedence: tuple[int, ...] = ()  # the greatest is tried first

    def includes(self, other: Match) -> bool:
        """Return whether this surely matches each request that *other* matches."""
        return (
            self.port in {0, other.port}
            and (self.path == PathMatch() or self.path.includes(other.path))
            and all(each in other.headers for each in self.headers)
            and all(each in other.others for each in self.others)
        )


class Destination(NamedTuple):
    """A backend without its weight. The port 0 stands for the one that was called."""

    host: str
    port: int
    subset: str = ""


class Action(NamedTuple):
    """What a rule does with the requests that it matches."""

    effect: Tree  # all that is not harmless
    backends: list[Destination]
    weights: list[int]  # of each backend
    mirrors: list[str]
    uses_path: bool  # a rewrite replaces the prefix that has matched


def without(tree: Tree, fields: Container[str]) -> dict[str, Any]:
    return {field: value for field, value in tree.items() if field not in fields}


def _filled(**fields: Any) -> dict[str, Any]:
    return {field: value for field, value in fields.items() if value}


def istio_rules(spec: Tree, namespace: str, domain: str) -> Iterator[tuple[Match, Action]]:
    """Yield each match of a VirtualService's HTTP rules that a waypoint uses."""
    for rule in spec.get("http", ()):
        action = _istio_action(rule, namespace, domain)
        for match in rule.get("match") or [{}]:
            if "delegate" in rule or not match.keys() <= _ISTIO_MATCHES:
                raise UnknownOrderError
            if "mesh" in (match.get("gateways") or ["mesh"]) and not match.get("sourceLabels"):
                yield _istio_match(match), action


def _istio_match(match: Tree) -> Match:
    path = PathMatch(*next(iter(match.get("uri", {}).items()), ()))
    if path.how and match.get("ignoreUriCase"):
        path = PathMatch(f"{path.how} in any case", path.value)
    headers: list[object] = []
    others: list[object] = [(to, match[to]) for to in ("scheme", "method", "authority") if to in match]
    for field in ("headers", "withoutHeaders", "queryParams"):
        for name, value in sorted(match.get(field, {}).items()):
            # A missing header or a pseudo-header such as `:path` does not pick out the testers of a canary.
            may_guard = field == "withoutHeaders" or name.startswith(":")
            (others if may_guard else headers).append((field, name, value))
    return Match(PathMatch() if path == ("prefix", "/") else path, headers, others, match.get("port", 0))


def _istio_action(rule: Tree, namespace: str, domain: str) -> Action:
    backends, edits, shares = [], [], rule.get("route", ())
    for share in shares:
        to = share["destination"]
        host = full_host(to["host"], namespace, domain)
        backends.append(Destination(host, to.get("port", {}).get("number", 0), to.get("subset", "")))
        rest = _istio_effect(share, {"destination", "weight"}) | without(to, {"host", "port", "subset"})
        edits += [(backends[-1], rest)] if rest else []
    effect = _istio_effect(rule, {*_DELIVERY_BY_ISTIO, "match", "route"})
    effect |= _filled(route=edits, fails=len(shares) != 1 and not any(each.get("weight") for each in shares))
    copies = rule.get("mirror"), *(each.get("destination") for each in rule.get("mirrors", ()))
    mirrors = [full_host(to["host"], namespace, domain) for to in copies if to]
    weights = [each.get("weight", 0) for each in shares]
    return Action(effect, backends, weights, mirrors, uses_path="uri" in rule.get("rewrite", ()))


def _istio_effect(owner: Tree, harmless: set[str]) -> dict[str, Any]:
    """Return the fields of a rule or a destination, without the *harmless* ones and added cookies."""
    headers = owner.get("headers", {})
    response = headers.get("response", {})
    added = {name: value for name, value in response.get("add", {}).items() if name.lower() != _COOKIE}
    headers = _filled(**headers | {"response": _filled(**response | {"add": added})})
    return without(owner, {*harmless, "headers"}) | _filled(headers=headers)


def gateway_rules(
    kind: str, spec: Tree, namespace: str, domain: str, port: int
) -> Iterator[tuple[Match, Action]]:
    """Yield each match of an HTTPRoute or GRPCRoute that is attached to *port*."""
    for rule in spec.get("rules", ()):
        action = _gateway_action(rule, namespace, domain)
        yield from ((_gateway_match(kind, match, port), action) for match in rule.get("matches") or [{}])


def _gateway_match(kind: str, match: Tree, port: int) -> Match:
    """Read a match, and give it the precedence by which istiod sorts it."""
    if without(match, {"path", "method", "headers", "queryParams"}):
        raise UnknownOrderError
    if kind == "GRPCRoute":
        path, method = _grpc_path(match.get("method")), None
    else:
        written, method = match.get("path", {}), match.get("method")
        how, value = written.get("type", "PathPrefix").lower(), written.get("value", "/")
        path = PathMatch(how, value.removesuffix("/") if how == "pathprefix" else value)
    lists = {field: match.get(field, ()) for field in ("headers", "queryParams")}
    return Match(
        PathMatch() if path == ("pathprefix", "") else path,
        [(field, {"type": "Exact"} | each) for field, conditions in lists.items() for each in conditions],
        [method] if method else [],
        port,
        (_RANKS.get(path.how, 0), len(path.value), bool(method), *map(len, lists.values())),
    )


def _grpc_path(match: Tree | None) -> PathMatch:
    if not match:
        return PathMatch()
    service, method = match.get("service"), match.get("method")
    if service and match.get("type", "Exact") == "Exact":
        return PathMatch("exact" if method else "prefix", f"/{service}/{method or ''}")
    return PathMatch("regularexpression", f"/{service or '[^/]+'}/{method or '.+'}")


def _gateway_action(rule: Tree, namespace: str, domain: str) -> Action:
    def host(to: Tree) -> str:
        name, kind = full_host(to["name"], to.get("namespace", namespace), domain), to.get("kind", "Service")
        return name if kind in {"Service", "Hostname"} else f"{kind}/{name}"

    backends, edits, shares = [], [], rule.get("backendRefs", ())
    for share in shares:
        backends.append(Destination(host(share), share.get("port", 0)))
        rest = _gateway_effect(share, {"group", "kind", "name", "namespace", "port", "weight"})
        edits += [(backends[-1], rest)] if rest else []
    effect = _gateway_effect(rule, {*_DELIVERY_BY_GATEWAY_API, "matches", "backendRefs"})
    effect |= _filled(backendRefs=edits, fails=not any(each.get("weight", 1) for each in shares))
    filters = rule.get("filters", ())
    mirrors = [host(each["requestMirror"]["backendRef"]) for each in filters if "requestMirror" in each]
    uses_path = any("replacePrefixMatch" in each.get("urlRewrite", {}).get("path", ()) for each in filters)
    return Action(effect, backends, [each.get("weight", 1) for each in shares], mirrors, uses_path)


def _gateway_effect(owner: Tree, harmless: set[str]) -> dict[str, Any]:
    """Return the fields of a rule or a backend, without the *harmless* ones, mirrors and added cookies."""
    filters = owner.get("filters", ())
    if any(each.get("type") not in _FILTERS for each in filters):
        raise UnknownOrderError  # istiod drops such a rule
    kept = [each for each in filters if each["type"] != "RequestMirror" and not _only_adds_cookies(each)]
    return without(owner, {*harmless, "filters"}) | _filled(filters=kept)


def _only_adds_cookies(route_filter: Tree) -> bool:
    edits = route_filter.get("responseHeaderModifier", {})
    return edits.keys() == {"add"} and all(each["name"].lower() == _COOKIE for each in edits["add"])


def without_weights(rule: Tree) -> Tree:
    """Return a rule of any kind of route without its weights, unless they leave it no backend."""
    field, default = ("route", 0) if "route" in rule else ("backendRefs", 1)
    if not any(each.get("weight", default) for each in rule.get(field, ())):
        return rule
    return {**rule, field: [without(each, {"weight"}) for each in rule[field]]}


def as_waypoints_read(specs: list[dict[str, Any]]) -> Iterator[Tree]:
    """Join the merged DestinationRules of a host, and remove from *specs* what does nothing in a waypoint.

    A waypoint ignores the TLS modes ISTIO_MUTUAL and DISABLE. They count only where they may lift another.
    """
    owners = [owner for spec in specs for owner in (spec, *spec.get("subsets", ()))]
    policies = [owner.get("trafficPolicy", {}) for owner in owners]
    policies += [port for policy in policies for port in policy.get("portLevelSettings", ())]
    if all(to.get("tls", {}).get("mode", "DISABLE") in {"DISABLE", "ISTIO_MUTUAL"} for to in policies):
        for policy in policies:
            policy.pop("tls", None)
    common = [spec for spec in specs if "workloadSelector" not in spec]
    subsets = [_filled(**to) for spec in common for to in spec.get("subsets", ())]
    joined = {field: value for spec in common for field, value in spec.items()}
    joined["subsets"] = sorted(subsets, key=lambda to: to.get("name", ""))
    for spec in (joined, *(spec for spec in specs if "workloadSelector" in spec)):
        yield _filled(**without(spec, {"host", "exportTo"}))


def destination_effect(spec: Tree) -> Tree:
    """Return a DestinationRule without its pools, its load balancing and the labels of its subsets."""
    policy = _policy_effect(spec.get("trafficPolicy", {}), inherits=False)
    subsets = {
        each.get("name", ""): without(each, {"name", "labels", "trafficPolicy"})
        | _policy_effect(each.get("trafficPolicy", {}), inherits=bool(policy))
        for each in spec.get("subsets", ())
    }
    unknown = without(spec, {"host", "exportTo", "workloadSelector", "trafficPolicy", "subsets"})
    return unknown | _filled(trafficPolicy=policy, subsets=_filled(**subsets))


def _policy_effect(policy: Tree, *, inherits: bool) -> dict[str, Any]:
    """Return the rest of a `trafficPolicy`. One that *inherits* an effect can also lift it for a port."""
    balancer = policy.get("loadBalancer", {})
    balancer = balancer if balancer.get("simple") == "PASSTHROUGH" else without(balancer, _BALANCING)
    own = without(policy, {*_POOLS, "loadBalancer", "portLevelSettings", "port"})
    own |= _filled(loadBalancer=balancer)
    ports = [
        (to.get("port"), _policy_effect(to, inherits=False)) for to in policy.get("portLevelSettings", ())
    ]
    return own | _filled(portLevelSettings=[each for each in ports if each[1] or own or inherits])
