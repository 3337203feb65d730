"""Ends open tunnels that have lost their right, and no others (docs/reference/gateway.md).

Envoy checks a tunnel only when it opens, and can end tunnels only by whole listeners. So a script judges each
open tunnel again when its caller sends data, at most once a second. No caller can stay silent, because a
Pod's ztunnel closes a tunnel whose pings are not answered.

A running script cannot see newer configuration, but it can read a file. So the rules come as a route table
that serves no request. Envoy runs the table's script when it loads the table, and that writes the file.

The rules for passing waypoints grow with the Services, so they come in parts, each in a table of its own. The
main table lists their versions, and the file changes only when all of these have arrived.
"""

from collections.abc import Iterable, Iterator, Mapping
from urllib.parse import quote
from zlib import crc32

from peerd.api.envoy import gateway_pb2 as pb
from peerd.gateway.envoy_clusters import ADS
from peerd.gateway.envoy_groups import GROUP_HEADER, ROUTE_CHOOSES
from peerd.gateway.envoy_packing import allow_only, filter_state, lua_filter, manager_filter, packed, resource
from peerd.gateway.envoy_routes import add_script, audience_lists, refusal, script
from peerd.limits import GATEWAY_WITHDRAWN, hit
from peerd.model.audience import Audience
from peerd.model.gateway_config import (
    BRIDGE_GROUP,
    CHOSEN_CLUSTERS,
    PROBE_AGENT,
    PROBE_STATISTICS,
    GatewayCluster,
    LocalEgress,
    OwnGateway,
)
from peerd.model.resource import LISTENER, ROUTE, Resource, ResourceChange
from peerd.xds.core.protobuf import version_of

RULES = "open-tunnels"
"""The name of the route table, of the listener that asks for it, and of the file."""

_CONNECTION = "peerd.connection"
_PARTS = 32


class WithdrawnNames:
    """The authorities that were exported and are not any more. A list of all exports would be far longer."""

    def __init__(self) -> None:
        self.names: dict[str, None] = {}  # the oldest first

    def note(self, clusters: Iterable[tuple[str, GatewayCluster | None]]) -> bool:
        """Receive changed Envoy clusters, and return whether `names` has changed."""
        exported: dict[str, bool] = {}
        for name, cluster in clusters:
            authority = name.removeprefix(CHOSEN_CLUSTERS)
            if "/" not in authority:  # the clusters for sidecars and bridges come and go with Pods
                exported[authority] = exported.get(authority, False) or cluster is not None
        if all(is_exported != (name in self.names) for name, is_exported in exported.items()):
            return False
        names = [name for name in self.names | exported if not exported.get(name)]
        if len(names) > GATEWAY_WITHDRAWN.value:
            hit(GATEWAY_WITHDRAWN)
        self.names = dict.fromkeys(names[-GATEWAY_WITHDRAWN.value :])
        return True


def encode_rules(
    revoked: Iterable[str],
    importers: Audience | None,
    audiences: Mapping[str, Audience],
    withdrawn: Iterable[str],
    gateways: Iterable[OwnGateway],
    *,
    parts: Mapping[str, str] | None = None,
    egress: LocalEgress | None = None,
) -> Resource:
    """Return the resource that carries the rules for open tunnels.

    The first three arguments are those of `encode_route`. The shortest times of *gateways* count.
    *parts* are the `versions` of a `WaypointRuleParts`.
    """
    own = tuple(gateways)
    times = {"grace": [each.drain_grace for each in own], "age": [each.max_age for each in own]}
    rules = {key: str(min(filter(None, values))) for key, values in times.items() if any(values)}
    if importers is not None:
        rules["importers"] = ",".join(importers.issuers)
        if not importers.open_to_sidecars:
            rules["no_sidecars"] = ""
    rules |= audience_lists({f"chosen/{name}": each for name, each in audiences.items()})
    rules |= {f"revoked/{serial}": "" for serial in revoked}
    rules |= {f"withdrawn/{name}": "" for name in withdrawn}
    if egress is not None:
        rules |= _egress_rules(egress)
    rules |= {f"part/{name}": version for name, version in sorted((parts or {}).items())}
    return _encode_table(RULES, _lines(rules))[0]


class WaypointRuleParts:
    """Keeps the rules for passing our waypoints, so that a change sends only the part of its name."""

    def __init__(self) -> None:
        self.versions: dict[str, str] = {}  # of the parts that have rules, by the names of their tables
        self._lines: dict[str, dict[str, list[str]]] = {}  # by table and the cluster's name

    def changes(self, clusters: Iterable[tuple[str, GatewayCluster | None]]) -> Iterator[ResourceChange]:
        """Receive changed Envoy clusters past waypoints, and yield the tables and listeners that change."""
        touched: set[str] = set()
        for name, cluster in clusters:
            touched.add(table := f"{RULES}-{crc32(name.encode()) % _PARTS}")
            self._lines.setdefault(table, {}).pop(name, None)
            if cluster is not None:
                self._lines[table][name] = _lines(_waypoint_rules(cluster))
        for table in sorted(touched):
            if lines := sorted({line for each in self._lines[table].values() for line in each}):
                if table not in self.versions:
                    yield ResourceChange(LISTENER, table, _encode_asking_listener(table))
                part, self.versions[table] = _encode_table(table, lines)
                yield ResourceChange(ROUTE, table, part)
            elif self.versions.pop(table, None):
                yield from (ResourceChange(type_url, table, None) for type_url in (LISTENER, ROUTE))


def _waypoint_rules(cluster: GatewayCluster) -> dict[str, str]:
    rules: dict[str, str] = {}
    issuers = ",".join((cluster.audience or Audience()).issuers)
    rules |= {f"{cluster.authority}/{identity}": issuers for identity in cluster.waypoints if issuers}
    rules |= {f"hop/{identity}/{issuer}": "" for identity, issuer in cluster.hops}
    if same := ",".join(cluster.same_policies):
        rules |= {f"same/{cluster.authority}/{identity}": same for identity in cluster.waypoints}
    if cluster.subset_way:
        rules[f"subsets/{cluster.authority}"] = cluster.subset_way
    if cluster.has_no_policy:
        rules[f"no-policy/{cluster.authority}"] = ""
    for caller in cluster.refused:
        key = f"{cluster.authority}/{caller.identity}"
        if caller.is_foreign:
            rules[f"foreign/{key}"] = rules[f"foreign/{key}/{caller.issuer}"] = ""
        else:
            rules.setdefault(key, "")
            rules[f"{'hides' if caller.hides_callers else 'circle'}/{key}/{caller.issuer}"] = ""
    return rules


def _lines(rules: Mapping[str, str]) -> list[str]:
    return [f"{quote(key, '/:')} {quote(value, ',')}\n" for key, value in rules.items()]


def _encode_table(name: str, lines: Iterable[str]) -> tuple[Resource, str]:
    """Return the route table whose script writes these *lines*, and their version."""
    text = "".join(lines)
    version = version_of(text.encode())
    route = refusal(RULES, 404, pb.RouteMatch(prefix="/"))
    add_script(route, script("write_rules", RULES_FILE=RULES, TABLE=name, RULES=text, VERSION=version))
    host = pb.VirtualHost(name=RULES, domains=["*"], routes=[route])
    return resource(name, ROUTE, pb.RouteConfiguration(name=name, virtual_hosts=[host])), version


def _encode_asking_listener(table: str) -> Resource:
    """Return a listener that only asks for a *table*. The bootstrap has the one for the main table."""
    manager = pb.HttpConnectionManager(
        stat_prefix=RULES, rds=pb.Rds(config_source=ADS, route_config_name=table)
    )
    message = pb.Listener(name=table, filter_chains=[pb.FilterChain(filters=[manager_filter(manager)])])
    message.internal_listener.SetInParent()
    return resource(table, LISTENER, message, groups=(BRIDGE_GROUP,))


def _egress_rules(egress: LocalEgress) -> dict[str, str]:
    """Return the rules for local_egress.lua. Each caller names its list of hosts, or none if all are open."""
    rules = {f"mixed/{name.partition('/')[2]}": only_from for name, only_from in egress.names}
    rules |= {f"peer/{issuer}": "" for issuer in egress.peers}
    lists: dict[frozenset[str], str] = {}
    for each in egress.namespaces:
        workloads = ((f"{each.namespace}/{workload}", names) for workload, names in each.workloads)
        for caller, names in ((each.namespace, each.names), *workloads):
            rules[f"egress/{caller}"] = (
                "" if names is None else lists.setdefault(names, f"hosts-{len(lists)}")
            )
    for names, key in lists.items():
        rules[key] = ",".join(["", *sorted(name.partition("/")[2] for name in names), ""])
    return rules


def watch_tunnels(manager: pb.HttpConnectionManager, *, inbound: bool) -> None:
    """Add the filter that judges open tunnels. Those that leave the cluster end only by revocation."""
    direction = "inbound" if inbound else "outbound"
    source = script(
        "caller_issuer",
        "read_rules",
        "local_egress",
        "watch_tunnel",
        RULES_FILE=RULES,
        DIRECTION=direction,
        GROUP_HEADER=GROUP_HEADER,
        ROUTE_CHOOSES=ROUTE_CHOOSES,
        PROBE_AGENT=PROBE_AGENT,
        PROBE_STATISTICS=PROBE_STATISTICS,
    )
    manager.http_filters.insert(0, lua_filter(RULES, source))


def watch_sidecars() -> tuple[pb.SetFilterState.FilterStateValue, pb.Rbac]:
    """Return what Envoy must note about a new connection, and the filter that judges it from then on."""
    note = filter_state(_CONNECTION, "%START_TIME(%s)% %REQUESTED_SERVER_NAME%")
    lua = pb.LuaStringMatcher(source_code=script("read_rules", "watch_sidecar", RULES_FILE=RULES))
    custom = pb.TypedExtensionConfig(
        name="envoy.string_matcher.lua", typed_config=packed("extensions.string_matcher.lua.v3.Lua", lua)
    )
    matcher = pb.FilterStateMatcher(key=_CONNECTION, string_match=pb.StringMatcher(custom=custom))
    rules = allow_only(RULES, pb.Principal(filter_state=matcher))
    return note, pb.Rbac(stat_prefix="sidecars", rules=rules, enforcement_type=pb.Rbac.CONTINUOUS)
