"""Holds east's calls to the weights and subsets that users asked for (docs/reference/where-calls-go.md)."""

from collections import Counter

from peerd.model.address import Locality, ip_text
from tests.simulation.addon.oracle import CALLED_BY_ENVOYS, sent_by
from tests.simulation.guarantees import SHARES
from tests.simulation.truth import TAKEOVER
from tests.support.oracles.ztunnel_choice import Client, RefusedError, Ztunnel

SUBSETS = "v1", "v2"
_PLACE = Locality("east", "east-a")


def shared_host(world, name):
    """Return the name that the Service's label shares."""
    return _ordinary(name) if _is_ordinary(world, name) else f"{name}.shop.mesh.internal"


def wanted_shares(world, name):
    """Return each cluster's share of the calls to `shared_host`."""
    app, pods = world.apps[name], +Counter({at: len(_ready(world, at, name)) for at in world.clusters})
    pods = {at: count for at, count in pods.items() if ("east", at) not in world.truth.drained} or pods
    groups = [{at: weight for at, weight in app.weights.items() if weight and at in pods}]
    if "east" in pods and (app.weights or not _is_ordinary(world, name)):
        groups.append({"east": 1})
    if not _is_ordinary(world, name):
        groups.append({at: count for at, count in pods.items() if _is_direct(world, at, name)})
    return _shares(next(filter(None, groups), pods))


def wrong_shares(world, istiod):
    """Yield each name and subset whose calls go elsewhere than they should."""
    proxies = _Proxies(world, istiod)
    for name, app in world.apps.items():
        host = shared_host(world, name)
        local = {_ordinary(name), *[_ordinary(f"twin-{name}")] * app.has_twin} - {host}
        for other in sorted(local):
            wanted = {"east": 1} if _ready(world, "east", name) else {}
            for caller, calls in proxies.calls(other, name):
                yield from (f"{caller} call {other} {text}" for text in _judge(world, name, calls, wanted))
        # The endpoints of a global name, and the weights of a peer on our network, are entries too.
        if world.east.refusal and (not _is_ordinary(world, name) or _is_flat(world)):
            for caller, calls in proxies.calls(host, name) if _is_ordinary(world, name) else ():
                yield from (f"{caller} call {host} {text}" for text in _judge_own_pods(world, name, calls))
            continue
        world.history.checks[SHARES] += 1
        for caller, calls in proxies.calls(host, name):
            wanted, slack = _wanted_by(world, name, caller, calls)
            yield from (f"{caller} call {host} {text}" for text in _judge(world, name, calls, wanted, slack))
        for version in SUBSETS if app.subsets == "routed" else ():
            texts = _judge_subset(
                world,
                name,
                version,
                proxies.of_envoys(host, name),
                proxies.of_envoys(host, name, version=version),
            )
            yield from (f"the subset {version} of {host} {text}" for text in texts)


def _wanted_by(world, name, caller, calls):
    """Return the shares for one kind of proxy, and the further error that the manual allows in each."""
    wanted, app, slack = wanted_shares(world, name), world.apps[name], 0.0
    if caller == "ztunnels" and not _is_ordinary(world, name):
        direct = {at for at in wanted if at != "east" and _is_direct(world, at, name)}
        if direct and wanted.keys() - direct - {"east"}:  # a synthetic waypoint leads only to gateways
            kept = wanted.keys() - direct if _ready(world, "east", name) else direct
            wanted = _shares({at: wanted[at] for at in sorted(kept)})
    if world.east.refusal and _reports(world, name, "WeightsAreRounded"):
        # Each peer may be half a Pod off.
        slack = (len(wanted) - 1) / 2 / max(1, len(_ready(world, "east", name)))
    if caller == "Envoys" and app.subsets == "routed" and calls:
        slack += _last_resorts(world, name) / calls.total()
    return wanted, slack


def _last_resorts(world, name):
    """Return what the versions that east lacks may add to west's weight: 1 for each address."""
    lacking = set(SUBSETS).difference(_versions(world, "east", name))
    theirs = [version for version in _versions(world, "west", name) if version in lacking]
    return len(theirs if _is_direct(world, "west", name) else set(theirs))


def _judge(world, name, calls, wanted, slack=0.0):
    """*calls* has the weight of each Pod. A share may be a point or a tenth off, and *slack* more."""
    ready = {pod for at in world.clusters for pod in _ready(world, at, name)}
    if strangers := sorted(calls.keys() - ready):
        yield f"at {strangers}"
        return
    found = _shares(_by_cluster(world, calls))
    errors = ((abs(found.get(at, 0) - wanted.get(at, 0)), wanted.get(at, 0)) for at in world.clusters)
    if any(error > max(0.01, share / 10) + slack + 1e-9 for error, share in errors):
        yield f"at {_percent(found)}, not {_percent(wanted)}"
    yield from _judge_own_pods(world, name, calls)


def _judge_own_pods(world, name, calls):
    ours = [calls[pod] for pod in _ready(world, "east", name)]
    if ours and max(ours) > 1.1 * min(ours):
        yield f"unevenly at our own Pods: {[round(weight, 3) for weight in ours]}"


def _judge_subset(world, name, version, whole, calls):
    """Weights hold within a subset. Without them, a Pod weighs as in the *whole* Service, rounded.

    North announces no versions, so it is in no subset.
    """
    ours, theirs = (
        [pod for pod in _ready(world, at, name) if world.pods[pod].version == version]
        for at in ("east", "west")
    )
    if strangers := sorted(calls.keys() - {*ours, *theirs}):
        yield f"reaches {strangers}"
    elif (ours or theirs) and not calls:
        yield "has no endpoint"
    elif any(calls[pod] != whole[pod] for pod in ours):
        yield "gives our Pods other weights than the whole Service does"
    elif ours and theirs:
        at, pods = ("east", ours) if world.apps[name].weights.get("west") else ("west", theirs)
        wanted = _by_cluster(world, whole)["west"] * len(pods) / len(_ready(world, at, name))
        # On our network, each Pod is rounded by itself.
        rounding = len(theirs) if _is_direct(world, "west", name) else 1
        rounding += _last_resorts(world, name) if at == "east" else 0
        if abs((found := _by_cluster(world, calls)["west"]) - wanted) > rounding - 1e-9:
            yield f"gives west the weight {found:.1f}, not {wanted:.1f}"


class _Proxies:
    """Follows calls to their Pods. Each result has the weight of each Pod, or of a text about a failure."""

    def __init__(self, world, istiod):
        self._world = world
        self._records, self._envoys = sent_by(world, istiod)
        self._ztunnel = Ztunnel(self._records.values())

    def calls(self, host, name):
        """Yield each kind of proxy that chooses among the Pods of *host*, with its calls."""
        app, calls = self._world.apps[name], self._of_ztunnels(host, name)
        has_waypoint = bool(app.waypoints) and not host.startswith("twin-")
        if not has_waypoint:
            yield "ztunnels", calls
        elif calls.keys() != {"our waypoint"}:
            yield "ztunnels", Counter({f"{sorted(calls)} in place of our waypoint": 1})
        if has_waypoint or app.subsets == "routed" or name in CALLED_BY_ENVOYS or host.endswith(".local"):
            yield "Envoys", self.of_envoys(host, name)

    def of_envoys(self, host, name, **subset):
        calls, service = Counter(), self._records.get(f"shop/{host}")
        endpoints = self._envoys.preferred(self._records, service, 80, _PLACE, subset) if service else {}
        for address, weight in endpoints.items():
            pods = self._behind(address.partition(":")[0], host, name)
            calls.update(dict.fromkeys(pods, float(weight) / len(pods)))
        return calls

    def _of_ztunnels(self, host, name):
        calls, world = Counter(), self._world
        client = Client(world.east.network, cluster="east")
        try:
            targets = self._ztunnel.request(client, host, 80)
        except RefusedError:
            return calls
        for target in targets:
            to = target.workload
            address = ip_text(to.addresses[0]) if to.addresses else ""
            if not address and not target.problem:
                ((address, _),) = self._ztunnel.gateway_addresses(client, to)
            identity = f"spiffe://cluster.local/ns/shop/sa/{name}-{world.fabric.cluster_at(address)}"
            if to.uid == "east//Pod/shop/wp-1":
                pods = ["our waypoint"]
            elif target.problem or identity not in target.identities:
                pods = [target.problem or f"a stranger at {address}"]
            else:
                pods = self._behind(address, host, name)
            calls.update(dict.fromkeys(pods, float(target.share) / len(pods)))
        return calls

    def _behind(self, address, host, name):
        world, selector = self._world, ""
        if (port := world.east.gateway_ports.get(address, 15008)) != 15008:
            ways = {_way_of_subset(replica.gateway, host, port) for replica in world.east.replicas}
            if len(ways) > 1 or None in ways:
                return [f"port {port} of our gateway, which leads to {sorted(map(str, ways))}"]
            ((address, selector),) = ways
        cluster = world.fabric.cluster_at(address)
        if pod := world.truth.pods.get((cluster, address)):
            return [pod]
        pods = _ready(world, cluster, name) if cluster else ()
        chosen = [pod for pod in pods if selector in {"", f"version={world.pods[pod].version}"}]
        return chosen or [f"no Pod behind {address} {selector}"]


def _way_of_subset(gateway, host, port):
    """Return the peer's gateway and the selector to which a *port* of our gateway leads, or None."""
    for route in gateway["subset_routes"].get(f"{host}:80") or ():
        if route.port == port and (target := gateway["hop_targets"].get(route.target)):
            return target.addresses[0][0], route.selector
    return None


def _reports(world, name, code):
    problems = (each for replica in world.east.replicas for each in replica.peerd.problems.present())
    return any((each.code, each.object) == (code, f"Service/shop/{name}") for each in problems)


def _ordinary(name):
    return f"{name}.shop.svc.cluster.local"


def _is_ordinary(world, name):
    return world.truth.services["east"][name].scope == TAKEOVER


def _is_flat(world):
    return any(world.clusters[peer].network == world.east.network for peer in world.truth.links["east"])


def _is_direct(world, cluster, name):
    return world.clusters[cluster].network == world.east.network and cluster not in world.apps[name].waypoints


def _ready(world, cluster, name):
    return world.truth.services[cluster][name].pods


def _versions(world, cluster, name):
    return [world.pods[pod].version for pod in _ready(world, cluster, name)]


def _by_cluster(world, calls):
    weights = Counter()
    for pod in filter(world.pods.__contains__, calls):
        weights[world.pods[pod].cluster] += calls[pod]
    return weights


def _shares(weights):
    return {at: weight / sum(weights.values()) for at, weight in weights.items()}


def _percent(shares):
    return {at: round(100 * share, 1) for at, share in sorted(shares.items())}
