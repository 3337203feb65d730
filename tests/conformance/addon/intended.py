"""The intended differences from remote secrets, in the order of docs/reference/remote-secrets.md.

Each rule turns what remote secrets gave into what peerd must give. It reads only the users' objects, and
shares no code with peerd. Where remote secrets give nothing to start from, a rule sets paths aside; the
recordings cover those.
"""

import re
from collections import Counter
from copy import deepcopy
from fractions import Fraction

from tests.conformance.addon.meshes import PEERS
from tests.support.builders import drafts as kinds
from tests.support.builders.drafts import EAST, NORTH, WEST
from tests.support.rigs.bare_istiod.callers import INGRESS, SIDECAR, ZTUNNEL, Answer, used

DIFFERENCES = {}
_SITES = {site.number: site for site in (EAST, *PEERS)}


def site_of(path):
    numbers = path.address.rpartition(":")[0].split(".")
    return _SITES[int(numbers[1] if numbers[0] == "10" else numbers[3])]


class Case:
    """One question. `expected` begins as the paths by remote secrets, and `actual` has those by peerd."""

    def __init__(self, draft, question, by_secrets, by_peerd):
        self.draft, self.question, self.caller = draft, question, question.caller
        self.expected, self.actual = list(by_secrets.paths), used(by_peerd.paths, question.caller)
        self.settings = [by_secrets.settings, by_peerd.settings]
        self.name = question.host.partition(".")[0]  # of the Service whose endpoints the caller gets
        wants = self.caller == INGRESS and "istio.io/ingress-use-waypoint" in self.labels(EAST)
        if (wants or (self.caller == ZTUNNEL and not self.is_headless)) and self.has_waypoint(EAST):
            self.name = "waypoint"

    def spec(self, site):
        return self.draft.services[site].get(self.name, {}).get("spec", {})

    def labels(self, site):
        return self.draft.services[site].get(self.name, {}).get("metadata", {}).get("labels", {})

    def ports(self, site):
        return {port["port"]: port.get("name", "") for port in self.spec(site).get("ports", ())}

    def has_waypoint(self, site):
        return "istio.io/use-waypoint" in self.labels(site)

    @property
    def is_headless(self):
        return self.spec(EAST).get("clusterIP") == "None"

    @property
    def detects_outliers(self):
        rules = (tree["spec"] for tree in self.draft.others[EAST] if tree["spec"].get("host") == self.name)
        return self.caller != ZTUNNEL and any("outlierDetection" in r.get("trafficPolicy", ()) for r in rules)

    @property
    def subsets(self):
        """The labels of each subset. istiod applies none to a waypoint's Pods."""
        rules = (tree["spec"] for tree in self.draft.others[EAST] if tree["spec"].get("host") == self.name)
        return {subset["name"]: subset["labels"] for rule in rules for subset in rule.get("subsets", ())}

    @property
    def pod_labels(self):
        """The labels of the Pods themselves for which the question's subset asks."""
        return {
            pair for pair in self.subsets.get(self.question.subset, {}).items() if "topology" not in pair[0]
        }

    def pods(self, site):
        return self.draft.selected(site, self.name)

    def ready(self, site):
        return [
            pod for pod in self.pods(site) if pod.ready or self.spec(site).get("publishNotReadyAddresses")
        ]

    def behind(self, path):
        """Return the ready Pods that a path stands for."""
        site = site_of(path)
        if not site.is_far:
            return [pod for pod in self.ready(site) if path.address.startswith(f"{pod.address}:")]
        zone = path.details.partition(" ")[0].partition("/")[2]
        pods = (pod for pod in self.ready(site) if self.pod_labels <= pod.labels.items())
        return [pod for pod in pods if self.caller == ZTUNNEL or pod.zone == zone]

    def identity(self, account):
        return f"spiffe://cluster.local/ns/{self.draft.name}/sa/{account}"

    def drop(self, is_left_out):
        """Expect no path to the peers for which *is_left_out* holds."""
        self.expected = [p for p in self.expected if site_of(p) == EAST or not is_left_out(site_of(p))]

    def set_aside(self, is_meant):
        self.expected, self.actual = (
            [p for p in side if not is_meant(p)] for side in (self.expected, self.actual)
        )

    def reweigh(self, weight_of):
        paths = (p if site_of(p) == EAST else p._replace(weight=weight_of(p)) for p in self.expected)
        self.expected = [path for path in paths if path.weight]

    def sides(self):
        return [
            (_shares(used(paths, self.caller)), settings)
            for paths, settings in zip((self.expected, self.actual), self.settings, strict=True)
        ]


def _shares(paths):
    """Make the priorities 0, 1, 2…, and the weights of each add up to 1."""
    totals = Counter()
    for path in sorted(paths, key=lambda path: path.priority):
        totals[path.priority] += path.weight
    return [
        path._replace(
            weight=Fraction(path.weight, totals[path.priority]), priority=[*totals].index(path.priority)
        )
        for path in sorted(paths)
    ]


def compare(drafts, by_secrets, by_peerd):
    """Return a text for each question with an unlisted difference, and how often each listed one showed."""
    by_name, unlisted, counts = {draft.name: draft for draft in drafts}, {}, Counter()
    for question in sorted({*by_secrets, *by_peerd}):
        if question.host.endswith(".mesh.internal"):
            continue
        answers = (side.get(question, Answer()) for side in (by_secrets, by_peerd))
        case = Case(by_name[question.host.split(".")[1]], question, *answers)
        sides = case.sides()
        counts.update(["all", *["equal"] * (sides[0] == sides[1])])
        for title, rule in DIFFERENCES.items():
            rule(case)
            before, sides = sides, case.sides()
            counts[title] += before != sides
        (expected, settings), (actual, ours) = sides
        if expected != actual:
            lines = [*(f"  expected {tuple(p)}" for p in expected), *(f"  got {tuple(p)}" for p in actual)]
            unlisted[question] = "\n".join(lines)
        elif settings != ours:
            unlisted[question] = f"  expected {settings}\n  got {ours}"
    return unlisted, counts


def difference(title):
    return lambda rule: DIFFERENCES.setdefault(title, rule)


@difference("A Service or port that only peers have")
def _only_in_peers(case):
    if (case.name != "waypoint" and case.question.port not in case.ports(EAST)) or not case.spec(EAST):
        case.expected, case.settings[0] = [], None


@difference("`ingress-use-waypoint` on a global Service")
def _ingress_skips_waypoint(case):
    def ends_at_waypoint(paths):
        return EAST in map(site_of, paths) and all(path.address.endswith(":15008") for path in paths)

    if case.caller == INGRESS and ends_at_waypoint(case.actual) and not ends_at_waypoint(case.expected):
        case.set_aside(lambda _path: case.name == "waypoint")


@difference("A Service that is global in only one of two clusters")
def _not_global(case):
    case.drop(lambda site: any("istio.io/global" not in case.labels(end) for end in (EAST, site)))


@difference("A headless Service")
def _headless(case):
    case.drop(lambda site: site.is_far and case.is_headless)
    ours = {"sidecar" in pod.kind for pod in case.pods(EAST)}
    if case.is_headless and case.caller != ZTUNNEL and ours == {True}:
        case.drop(lambda site: any("sidecar" not in pod.kind for pod in case.ready(site)))
    # One Pod without a sidecar turns mutual TLS off for all, even if it is in a peer that gets no calls.
    if case.is_headless and any("sidecar" not in pod.kind for site in PEERS for pod in case.pods(site)):
        safer = {path.address for path in case.actual if path.way == "mtls"}
        case.set_aside(lambda path: path.address in safer)


@difference("A subset by Pod labels, where no gateway can choose the Pod")
def _subsets(case):
    def is_left_out(site):
        names_network = any(
            to.get("topology.istio.io/network") == site.network for to in case.subsets.values()
        )
        is_equal = case.has_waypoint(EAST) and all(pod.kind == kinds.AMBIENT for pod in case.ready(site))
        return case.caller == SIDECAR or names_network or (case.has_waypoint(site) and not is_equal)

    if case.pod_labels:
        case.drop(lambda site: site.is_far and is_left_out(site))


@difference("A subset by network, between sidecars")
def _subsets_of_sidecars(case):
    case.drop(lambda site: site.is_far and case.caller == SIDECAR and case.question.subset == "network")


@difference("A peer that lacks one of our ports")
def _fewer_ports(case):
    """It stands by while a Pod of ours is ready. No mesh here lacks only a port for metrics."""
    if case.caller == ZTUNNEL and case.ready(EAST):
        case.drop(lambda site: case.ports(EAST).keys() - case.ports(site).keys())


@difference("A port with another name in a peer")
def _port_names(case):
    ours = case.ports(EAST).get(case.question.port)
    if case.caller != ZTUNNEL:
        case.set_aside(lambda path: case.ports(site_of(path)).get(case.question.port, ours) != ours)


@difference("A peer's waypoint on our network")
def _near_waypoint(case):
    for site in PEERS:
        if not site.is_far and (case.has_waypoint(site) or case.name == "waypoint"):
            case.drop(lambda to, site=site: to == site)
            if (
                "trafficDistribution" in case.spec(EAST)
                and site in map(site_of, case.actual)
                and not case.ready(EAST)
            ):
                case.drop(
                    lambda to: to.region != EAST.region
                )  # as among other networks, the nearest is called
            case.set_aside(lambda path, site=site: path.address == f"{site.gateway}:15008")


@difference("A shared waypoint with a Service that is not shared")
def _no_stand_in(case):
    def labels(site, name):
        return case.draft.services[site].get(name, {}).get("metadata", {}).get("labels", {})

    bound = [
        name
        for name, tree in case.draft.services[EAST].items()
        if "istio.io/use-waypoint" in labels(EAST, name) and tree["spec"]["clusterIP"] != "None"
    ]
    if case.name == "waypoint":
        case.drop(
            lambda to: any("istio.io/global" not in labels(end, name) for name in bound for end in (EAST, to))
        )


@difference("Two waypoints that are not equal")
def _waypoints_in_series(case):
    if case.has_waypoint(EAST) and case.ready(EAST):
        case.drop(
            lambda to: case.has_waypoint(to) and any(pod.kind != kinds.AMBIENT for pod in case.ready(to))
        )


@difference("A Pod in another network that is not ready")
def _unready(case):
    def weight_of(path):
        counted = [pod for pod in case.behind(path) if case.caller != SIDECAR or "sidecar" in pod.kind]
        return min(path.weight, len(counted)) if site_of(path).is_far else path.weight

    case.reweigh(weight_of)


@difference("A Pod that the caller cannot reach with mutual TLS")
def _unreachable(case):
    def weight_of(path):
        site = site_of(path)
        if site.is_far and case.caller == SIDECAR:
            return 0 if case.has_waypoint(site) or case.has_waypoint(EAST) else path.weight
        if case.has_waypoint(site) or case.name == "waypoint":
            return path.weight
        reached = {kinds.AMBIENT} if site.is_far else {kinds.AMBIENT, kinds.SIDECAR}
        return path.weight - sum(pod.kind not in reached for pod in case.behind(path))

    case.reweigh(weight_of)


@difference("A peer in several zones")
def _zones(case):
    totals = Counter()
    for path in case.expected:
        totals[path.address] += path.weight
    case.expected = [path._replace(weight=totals[path.address]) for path in used(case.expected, case.caller)]
    if case.pod_labels:  # a version has the zone of its whole peer
        case.expected, case.actual = ([*map(_without_zone, side)] for side in (case.expected, case.actual))


def _without_zone(path):
    is_far = site_of(path).is_far and path.way == "double-hbone"
    return path._replace(details=re.sub(r"/\S*", "", path.details, count=1)) if is_far else path


@difference("Pods with a sidecar in another network")
def _sidecars(case):
    def on_own_port(path):
        site = site_of(path)
        details = f"{site.region} {path.details.partition(' ')[2]}"
        return path._replace(address=f"{site.gateway}:15443", details=details) if site.is_far else path

    def has_sidecars(site):
        return any(pod.kind in {kinds.SIDECAR, kinds.OLD_SIDECAR} for pod in case.ready(site))

    if case.caller == SIDECAR:
        case.expected = [*map(on_own_port, case.expected)]
    elif case.caller == INGRESS:
        case.set_aside(lambda path: path.address.endswith(":15443") and has_sidecars(site_of(path)))


@difference("PreferClose among other networks")
def _nearest(case):
    if "trafficDistribution" in case.spec(EAST) and {*map(site_of, case.expected)} == {WEST, NORTH}:
        case.drop(lambda site: site.region != EAST.region)
        if case.detects_outliers:
            whole = sum(path.weight for path in case.actual)
            case.actual = [p for p in case.actual if site_of(p) != NORTH or p.weight * 900 > whole]


@difference("A peer's zone, with outlier detection")
def _no_zone(case):
    def by_distance(path):
        place = path.details.partition(" ")[0].split("/")
        return path._replace(priority=(place[0] != EAST.region) + (place != [EAST.region, "a"]))

    if case.detects_outliers:
        case.expected = [*map(_without_zone, case.expected)]
        case.actual = [p._replace(details=re.sub(r"//gateway-\w+", "", p.details)) for p in case.actual]
        if "trafficDistribution" not in case.spec(EAST):
            case.expected = [*map(by_distance, case.expected)]


@difference("A peer with more accounts than ready Pods")
def _more_accounts(case):
    def weight_of(path):
        site = site_of(path)
        has_port = not case.has_waypoint(site) and any("sidecar" in pod.kind for pod in case.ready(site))
        accounts = {
            p.account
            for p in case.pods(site)
            if p.kind == kinds.AMBIENT or (has_port and "sidecar" in p.kind)
        }
        return max(path.weight, site.is_far * (len(accounts) + case.has_waypoint(site)))

    if case.caller == ZTUNNEL and case.ready(EAST):
        case.reweigh(weight_of)


@difference("Envoy's metrics")
def _metrics(case):
    if case.caller != ZTUNNEL:
        case.settings = deepcopy(case.settings)
        for config in filter(None, case.settings):
            config.metadata.filter_metadata["istio"].fields.pop("disable_mx", None)
    case.expected = [
        p._replace(details=p.details.replace(";;;;east", f";;;;{site_of(p).name}")) for p in case.expected
    ]


@difference("The accounts that a caller accepts")
def _accounts(case):
    known = {identity for path in case.expected for identity in path.identities}
    for site in PEERS:
        known |= {case.identity(pod.account) for pod in case.pods(site)}
        known |= {case.identity("waypoint")} if case.has_waypoint(site) else set()

    def needed(path):
        answering = {case.identity(pod.account) for pod in case.behind(path)}
        return path._replace(identities=path.identities - {i for i in known - answering if "*" not in i})

    case.expected, case.actual = ([*map(needed, side)] for side in (case.expected, case.actual))
