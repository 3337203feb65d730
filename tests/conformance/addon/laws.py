"""What must hold for each combination of features. It reads the users' objects, the proxies and the status.

1. A request that a healthy peer would answer for its own caller has an endpoint, also after HTTP errors,
   unless a policy or the user's own setting forbids it. It reaches only versions that a route chooses.
2. `Routed` shows the shares that the proxies get, and these are the shares that the user wants.

Each exception is an `Excuse` in excuses.py or wanted.py.
"""

import re
from collections import Counter

from peerd.status.service_conditions import ROUTED, service_conditions
from tests.conformance.addon.combined import DEAD, DRAINED
from tests.conformance.addon.excuses import Excuses
from tests.conformance.addon.followed import follow
from tests.conformance.addon.wanted import Wish
from tests.support.builders.drafts import EAST
from tests.support.rigs.bare_istiod.callers import INGRESS, WAYPOINT, ZTUNNEL


class Judge:
    """Judges one combination. `excused` lists the exceptions that it has needed."""

    def __init__(self, mesh, callers, combination):
        self._case, self._features, name = combination, combination.features, combination.draft.name
        self._wish = Wish(mesh, combination.draft, is_ordinary=combination.is_ordinary)
        self._ends = {to: follow(mesh, callers, combination, to) for to in combination.requests()}
        self._problems = mesh.east.problems(f"Service/{name}/app")
        names = [mesh.east.federation[f"{name}/{combination.host}"]]
        (self._routed,) = (
            c for c in service_conditions(EAST.name, names, self._problems) if c.type == ROUTED
        )
        self.excused = []

    def faults(self):
        laws = self._has_endpoint, self._survives_errors, self._keeps_version, self._has_wanted_shares
        found = [
            f"{fault}: {request}"
            for request in self._ends
            for law in laws
            for fault in law(request, Excuses(self._case, request))
        ]
        about = f"{self._features}\n  {self._routed.message}\n  {[to.code for to in self._problems]}"
        return [f"{fault}\n  {about}" for fault in (*found, *self._routed_is_true())]

    def _has_endpoint(self, request, excuses):
        able = self._able(request)
        if able and not self._works(request) and not self._accepts(*excuses.no_endpoint(able)):
            yield f"no endpoint: {[site.name for site in able]} could answer, but {self._ends[request]}"
        if not all(map(self._accepts, excuses.omitted(self._case.peers))):
            yield "no warning: a fail-over would have no endpoint"

    def _survives_errors(self, request, excuses):
        """If one cluster answers with errors, outlier detection needs an endpoint in another."""
        known = {end.site for ends in self._ends[request] for end in ends if end.versions}
        others = [site for site in self._able(request) if site not in {*known, DRAINED}]
        is_stuck = "outlierDetection" in self._case.policy(request) and len(known) == 1 and others
        if is_stuck and not self._accepts(*excuses.no_endpoint_after_errors(others)):
            yield f"no endpoint after errors: the proxy lacks {[site.name for site in others]}"

    def _keeps_version(self, request, excuses):
        policy = self._features.get("policy")
        for end in (end for ends in self._ends[request] for end in ends):
            is_other = request.subset and end.versions - {request.subset}
            if is_other and not (end.by_waypoint and self._accepts(*excuses.other_version())):
                yield f"wrong version: {end}"
            is_checked = end.by_waypoint or (request.caller, policy) == (WAYPOINT, "deny")
            if (
                policy
                and end.site != EAST
                and self._case.has_waypoint(end.site)
                and end.versions
                and not is_checked
            ):
                yield f"skipped policy: {end}"

    def _has_wanted_shares(self, request, excuses):
        real, wanted = self._shares(request), self._wish.shares_of(request.subset)
        clusters = {*real, *wanted} if wanted and self._works(request) else ()
        if any(
            abs(real[to] - wanted.get(to, 0)) > self._wish.tolerance(to, request.subset) for to in clusters
        ):
            stays = all(end.site == EAST or self._case.is_direct(end.site) for end in self._ends[request][0])
            causes = excuses.stays_here() if stays else ()
            if not self._accepts(*causes, *excuses.other_shares(), self._wish.exception()):
                yield f"unwanted shares: the user wants {_text(wanted)}, but proxies have {_text(real)}"

    def _routed_is_true(self):
        """A dead replica of our gateway fails some of the requests that pass it."""
        works = all(map(self._works, self._ends))
        used = (end for priorities in self._ends.values() for ends in priorities[:1] for end in ends)
        is_lossy = "gateway" in self._features and any(end.by_our_gateway for end in used)
        is_true, alarms = self._routed.status == "True", Excuses(self._case, min(self._ends)).false_alarm()
        if (works and not is_lossy) != is_true and (is_true or not self._accepts(*alarms)):
            yield f"wrong status: Routed is {self._routed.status}, but {self._ends}"
        elif works:
            yield from self._routed_has_shares()

    def _routed_has_shares(self):
        """It begins with the calls of Pods. These shares hold for each subset that it does not list apart."""
        first, *others = self._routed.message.replace("this cluster", EAST.name).split("; of the requests ")
        usual = dict.fromkeys(re.search(r"go to ([^;]*)", first)[1].split(", "))
        usual |= {to: float(n) for to, n in re.findall(r"; (\w+) [^;]*?gets ([\d.]+) %", first) if float(n)}
        listed, of_pods = dict(map(_listed_shares, others)), Counter()
        for request in self._ends:
            real = self._shares(request)
            if request.caller != INGRESS and not request.is_preview:
                of_pods.update({to: share * request.percent / 100 for to, share in real.items()})
            if request.caller != ZTUNNEL and not _agree(listed.get(request.subset, usual), real):
                yield f"wrong shares in Routed: proxies have {_text(real)}: {request}"
        if not _agree(usual, of_pods):
            yield f"wrong shares in Routed: the calls of Pods go to {_text(of_pods)}"

    def _accepts(self, *excuses):
        for excuse in filter(None, excuses):
            if not excuse.problems or any(to.code in excuse.problems for to in self._problems):
                self.excused.append(excuse.why)
                return True
        return False

    def _able(self, request):
        """Return the healthy clusters that have a Pod for a request."""
        return [to for to in (EAST, *self._case.peers) if to != DEAD and self._case.pods(to, request.subset)]

    def _works(self, request):
        return bool(self._ends[request]) and all(end.versions for end in self._ends[request][0])

    def _shares(self, request):
        shares = Counter()
        for end, percent in next(iter(self._ends[request]), {}).items():
            shares[end.site.name] += percent
        return shares


def _listed_shares(sentence):
    subset, parts = re.match(r"(?:for subset (\w+))?.*? send (?:all to )?([^;]*)", sentence).groups("")
    shares = (part.rpartition(" % to ") for part in parts.split(", "))
    return subset, {cluster: float(share) if share else None for share, _, cluster in shares}


def _agree(told, real):
    """*told* has None for a cluster without a number. The others may be two points off."""
    if not {to for to in real if real[to] > 2} <= told.keys():
        return False
    return all(to in real if share is None else abs(real[to] - share) <= 2 for to, share in told.items())


def _text(shares):
    return ", ".join(f"{cluster} {share:.1f} %" for cluster, share in sorted(shares.items()))
