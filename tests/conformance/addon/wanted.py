"""The shares that a user wants, by docs/reference/where-calls-go.md. It reads nothing that peerd derives.

`Wish.shares` follows the manual from the user's objects and the peers' health. `Wish.exception` names each
case in which istiod cannot give these shares, and `Wish.tolerance` says how far they may be rounded.
"""

from collections import Counter
from itertools import permutations
from typing import NamedTuple

from peerd.model.routing import Health
from tests.support.builders.drafts import EAST


class Excuse(NamedTuple):
    """Why calls may go elsewhere. The Service must then report one of the *problems*, if there are any."""

    why: str
    problems: tuple[str, ...] = ()


class Wish:
    """What east's objects ask for one name of the Service `app` in *draft*."""

    def __init__(self, mesh, draft, *, is_ordinary, standbys=()):
        self._mesh, self._draft, self._is_ordinary = mesh, draft, is_ordinary
        meta = draft.services[EAST]["app"]["metadata"]
        notes = {name.partition("/")[2]: text for name, text in meta.get("annotations", {}).items()}
        pairs = (pair.split("=") for pair in notes.get("weights", "").split(",") if pair)
        self._weights = {name: int(weight) for name, weight in pairs}
        self._failover = [name for name in notes.get("failover", "").split(",") if name]
        self._min_ready = int(notes.get("min-ready", 0))
        self._distribution = notes.get("traffic-distribution", "Any" if is_ordinary else "PreferNetwork")
        self._asks_for_name = "solo.io/service-scope" in meta["labels"]
        sites = [site for site in draft.services if site not in standbys]
        self._pods = {site: pods for site in sites if (pods := draft.serving(site, "app", 80))}
        self._sites = self._healthiest()
        drained = [site for site in self._sites if self._keeps(site) < 1]
        self._outcomes = [self._shares_after(order) for order in permutations(drained)]

    def shares(self):
        """Return each cluster's share of the calls in per cent: the mean of all orders of the drains."""
        outcomes = self._outcomes
        return {cluster: sum(each[cluster] for each in outcomes) / len(outcomes) for cluster in outcomes[0]}

    def _shares_after(self, drains):
        """Return the shares if these clusters are drained in turn, and each loses exactly its percentage."""
        if not self._sites:
            return {}
        if EAST in self._sites and not (self._is_ordinary or self._asks_for_name):
            return {EAST.name: 100}
        parts = self._divide(self._groups(), drains)
        if self._takes_nearest_pods():
            parts = self._nearest_pods(parts)
        return {site.name: 100 * part / sum(parts.values()) for site, part in parts.items()}

    def shares_of(self, version):
        """Return the same for a subset. Weights hold within it; otherwise each Pod keeps its weight."""
        shares, parts = self.shares(), {}
        for site in self._sites:
            if site.name in shares and (pods := self._count(site, version)):
                is_weighted = self._weights.get(site.name)
                parts[site.name] = shares[site.name] * (1 if is_weighted else pods / len(self._pods[site]))
        return {cluster: 100 * part / sum(parts.values()) for cluster, part in parts.items()}

    def exception(self):
        """Return why the calls may differ from `shares` by more than rounding, or None."""
        wanted = [site for site in self._sites if site != EAST and site.name in self.shares()]
        kinds, has_pods = {self._is_direct(site) for site in wanted}, EAST in self._sites
        splits = self._weights or self._min_ready
        if self._is_ordinary and self._distribution == "PreferClose" and splits:
            return Excuse("istiod applies PreferClose first", ("DistributionBeforeSteering",))
        if not self._is_ordinary and not self._has_waypoint(EAST):
            problems = "SharesAcrossNetworks", "GlobalNameStaysHere"
            if len(kinds) == 2:
                return Excuse(
                    "a global name has one kind of peer", problems * bool(self._weights or has_pods)
                )
            if has_pods and True in kinds and not any(self._weights.get(site.name) for site in wanted):
                return Excuse("only weights mix a global name on our network", problems)
            if has_pods and False in kinds and not self._mesh.has_gateway:
                return Excuse("a mixed name needs our gateway", problems)
        subsets = [to for tree in self._draft.others[EAST] for to in tree.get("spec", {}).get("subsets", ())]
        if self._is_ordinary and subsets and has_pods and any(self._keeps(site) < 1 for site in wanted):
            return Excuse("a partly drained peer keeps one Pod for a route to its subset")
        has_own_subset = any(EAST.name in subset["labels"].values() for subset in subsets)
        if self._is_ordinary and self._has_waypoint(EAST) and True in kinds and has_own_subset:
            return Excuse("a peer's entries would join our subset", ("SubsetBeforeWeights",))
        if self._takes_nearest_pods() and any(self._keeps(site) < 1 for site in self._divide(self._groups())):
            return Excuse("a partial drain does not know the callers' zones")
        return None

    def tolerance(self, cluster, version=""):
        """Return by how many points the share of *cluster* may be off."""
        shares = self.shares_of(version)
        called = [site for site in self._sites if site.name in shares]
        # The manual does not say which of several drains comes first.
        by_order = [each.get(cluster, 0) for each in self._outcomes]
        exact = max(1, shares.get(cluster, 0) / 10) + (max(by_order) - min(by_order)) / 2
        is_whole = all(self._keeps(site) == 1 and len(self._pods[site]) >= self._min_ready for site in called)
        if EAST not in called or len(called) == 1 or (self._weights.get(EAST.name) and is_whole):
            return exact
        # Without entries, each peer is rounded by half a Pod. ztunnels count a peer's waypoint as a Pod.
        pods = 0 if is_whole else (len(called) - 1) / 2
        if not self._has_waypoint(EAST) and any(map(self._has_waypoint, self._draft.services)):
            pods += len(called) - 1
        return exact + pods * shares[EAST.name] / self._count(EAST, version)

    def _count(self, site, version):
        return sum(version in {"", pod.labels.get("version")} for pod in self._pods[site])

    def _healthiest(self):
        """Step 3: return the clusters of the best rank that has a ready Pod."""

        def rank(site):
            health, is_drained = self._mesh.health.get(site, Health.GOOD), self._mesh.drained.get(site) == 100
            doubts = {Health.RECOVERING: 1, Health.FLAPPING: 2, Health.LOSSY: 2}.get(health, 0)
            return health is Health.FAILING, is_drained, 0 if is_drained else doubts

        pods = Counter()
        for site, members in self._pods.items():
            pods[rank(site)] += len(members)

        def is_called(site):
            healthier = sum(count for other, count in pods.items() if other < rank(site))
            enough = {1: 2 * pods[rank(site)], 2: pods[rank(site)] / 2}.get(rank(site)[2])
            return not healthier or (enough and healthier < max(enough, self._min_ready))

        return list(filter(is_called, self._pods))

    def _groups(self):
        """Steps 4 and 5: return the groups of clusters in their order, each member with its weight."""
        stays_here = (
            self._weights or self._failover or (not self._is_ordinary and self._distribution != "Any")
        )
        order = [EAST.name] * bool(stays_here) + self._failover

        def priority(site):
            if self._weights.get(site.name):
                return 0, 0
            return (1, order.index(site.name)) if site.name in order else (2, self._distance(site))

        return [
            {
                site: self._weights.get(site.name) or len(self._pods[site])
                for site in self._sites
                if priority(site) == at
            }
            for at in sorted(set(map(priority, self._sites)))
        ]

    def _distance(self, site):
        """Step 5: a higher number is farther away."""
        elsewhere = site.region != EAST.region
        if self._distribution == "Any":
            return 0
        if self._distribution == "PreferRegion" and (self._is_ordinary or self._has_order()):
            return elsewhere
        if self._is_direct(site):
            return 0
        if self._distribution == "PreferNetwork":
            return 1
        has_zone = self._distribution == "PreferClose" and any(
            pod.zone == self._mesh.zones for pod in self._pods[site]
        )
        return 3 if elsewhere else 2 - has_zone

    def _divide(self, groups, drains=()):
        """Offer the calls to each group in turn. What a cluster gives up goes to those with enough Pods."""
        parts = {}
        for group in groups:
            total, left = sum(group.values()), 1 - sum(parts.values())
            for site, weight in group.items():
                ready = len(self._pods[site]) if self._weights.get(site.name) else total
                if ready < self._min_ready:
                    parts[site] = left * weight / total * ready / self._min_ready * self._keeps(site)
            able = {site: weight for site, weight in group.items() if site not in parts}
            is_steered, left = self._has_order() or bool(parts), 1 - sum(parts.values())
            parts |= {site: left * weight / sum(able.values()) for site, weight in able.items()}
            if len(able) == 1 and is_steered and self._keeps(*able) < 1:
                parts[next(iter(able))] *= self._keeps(*able)
            elif able:
                for site in drains:
                    _pass_on(parts, site, 1 - self._keeps(site), able.keys())
                break
        return parts

    def _takes_nearest_pods(self):
        """Whether proxies choose by locality among the Pods on our network."""
        first = self._groups()[0]
        is_one_pool = self._divide(self._groups()).keys() == first.keys() and not any(
            self._weights.get(to.name) for to in first
        )
        prefers = self._distribution == "PreferClose" or (
            not self._is_ordinary and self._distribution != "Any"
        )
        return prefers and is_one_pool and all(map(self._is_direct, first))

    def _nearest_pods(self, sites):
        """The callers of each zone make equally many calls. A waypoint runs in zone a."""
        parts = Counter()
        for zone in "a" if self._has_waypoint(EAST) else self._mesh.zones:
            pods = [
                (site.region == EAST.region and 1 + (pod.zone == zone), site)
                for site in sites
                for pod in self._pods[site]
            ]
            nearest = [site for level, site in pods if level == max(level for level, _ in pods)]
            for site in nearest:
                parts[site] += 1 / len(nearest)
        return parts

    def _has_order(self):
        return bool(self._weights or self._failover)

    def _keeps(self, site):
        """A fully drained cluster gets calls only if no other is left, and then keeps them."""
        return 1 - self._mesh.drained.get(site, 0) % 100 / 100

    def _has_waypoint(self, site):
        return "waypoint" in self._draft.services[site]

    def _is_direct(self, site):
        return site == EAST or not (site.is_far or self._has_waypoint(site))


def _pass_on(parts, site, fraction, group):
    """Give a *fraction* of the calls of a *site* to the others of its *group*, by what these have."""
    if site in group and (others := group - {site}):
        lost, theirs = parts[site] * fraction, sum(parts[other] for other in others)
        parts[site] -= lost
        for other in others:
            parts[other] *= 1 + lost / theirs
