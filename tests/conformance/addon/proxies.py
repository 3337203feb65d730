"""The endpoints among which east's proxies choose, by the model of istiod or by a real one."""

from collections import Counter, defaultdict
from fractions import Fraction

from peerd.model.address import Locality
from tests.support.builders.drafts import EAST
from tests.support.builders.kube_objects import SYSTEM
from tests.support.oracles.istiod_model.destination_rules import by_priority
from tests.support.oracles.istiod_model.envoys import Envoys
from tests.support.oracles.through_istiod import sent_by_istiod
from tests.support.oracles.ztunnel_choice import Client, RefusedError, Ztunnel
from tests.support.rigs.addon import FLAGS, mirrors
from tests.support.rigs.bare_istiod import ServedMirrors
from tests.support.rigs.bare_istiod.callers import INGRESS, WAYPOINT, AskedIstiod, Question, used
from tests.support.rigs.clusters import put
from tests.support.rigs.drafted import StoredWithoutRoutes
from tests.support.rigs.hop import HOP_IPS, choices


class Callers:
    """Each cluster's share in per cent, by the model of istiod. Envoys are in zone a."""

    def __init__(self, mesh):
        objects = [put(tree["kind"], tree).object for tree in mesh.clusters.of_east()]
        self._mesh, remotes = mesh, mirrors(mesh.east)
        self._sites = {str(site.number): site.name for site in (EAST, *mesh.peers)}
        self._envoys = Envoys(objects, remotes)
        self._take(sent_by_istiod(objects, {}, EAST.name, FLAGS, remotes=remotes))

    def _take(self, records):
        self._records = defaultdict(dict)
        for name, record in records.items():
            self._records[record.namespace][name] = record

    def of_pods(self, draft, host, port=80):
        """Each zone makes equally many calls."""
        is_envoy = "waypoint" in draft.services[EAST]
        return self._by_cluster(host, self.addresses(draft, host, port), envoy=is_envoy, port=port)

    def addresses(self, draft, host, port):
        """Return the weight of each address among which our waypoint chooses, or else a ztunnel."""
        if "waypoint" in draft.services[EAST]:
            return self._of_envoy(draft, host, {}, port)
        return self.of_ztunnels(draft, host, port)

    def of_ztunnels(self, draft, host, port=80):
        """Return the fraction of each address, added up over the zones."""
        ztunnel = Ztunnel([*self._records[draft.name].values(), *self._records[SYSTEM].values()])
        weights = Counter()
        for zone in self._mesh.zones:
            client = Client(EAST.network, cluster=EAST.name, locality=Locality(EAST.region, zone))
            try:
                weights.update(ztunnel.dialled(client, host, port))
            except RefusedError:
                return {}
        return weights

    def priorities(self, combination, request):
        """Return the fraction of each address, for each priority of an Envoy."""
        records = self._records[name := combination.draft.name]
        service, (labels, policy) = records[f"{name}/{combination.host}"], combination.subset(request.subset)
        return by_priority(
            self._envoys.groups(records, service, 80, Locality(EAST.region, "a"), labels, policy=policy)
        )

    def of_subset(self, situation):
        host = situation.draft.host("app")
        return self._by_cluster(host, self._of_envoy(situation.draft, host, situation.subset), envoy=True)

    def _of_envoy(self, draft, host, subset, port=80):
        records = self._records[draft.name]
        return self._envoys.preferred(
            records, records[f"{draft.name}/{host}"], port, Locality(EAST.region, "a"), subset
        )

    def _by_cluster(self, host, weights, *, envoy, port=80):
        shares = Counter()
        for address, weight in weights.items():
            ip, part = address.partition(":")[0], 100 * Fraction(weight) / sum(weights.values())
            if ip not in HOP_IPS:
                shares[self._sites[ip.split(".")[1] if ip.startswith("10.") else ip[-1]]] += part
                continue
            orders = choices(self._mesh.east, host, port=port, envoy=envoy)
            for order, chosen in orders.items():
                shares[order.split()[0]] += part * chosen / sum(orders.values())
        return {cluster: float(share) for cluster, share in shares.items()}


class RealCallers(Callers):
    """The same by a real istiod."""

    def __init__(self, mesh, api, directory):
        super().__init__(mesh)
        with ServedMirrors(mesh.east.mirrored) as served:
            StoredWithoutRoutes(api).show([*mesh.clusters.of_east(), served.secret()])
            with AskedIstiod(api, directory) as istiod:
                self._answers = istiod.settled(mesh.drafts)
                self._take(istiod.ztunnel())

    def priorities(self, combination, request):
        return by_priority(
            self._answers[Question(combination.host, 80, request.subset, request.caller)].groups
        )

    def _of_envoy(self, _draft, host, subset, port=80):
        question = Question(host, port, "some", INGRESS) if subset else Question(host, port, "", WAYPOINT)
        paths = used(self._answers[question].paths, question.caller)
        return {to.address: to.weight for to in paths if to.priority == min(path.priority for path in paths)}
