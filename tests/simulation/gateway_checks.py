"""Compares what gateways receive with the truth: gateways must route to exactly the exported services."""

from peerd.model.resource import CLUSTER, ENDPOINT
from tests.simulation.checks import Checks
from tests.simulation.clients import addresses
from tests.simulation.guarantees import ISOLATION, NO_PHANTOM_DELETE, ORIGIN, RESTART
from tests.simulation.history import Violation
from tests.simulation.truth import LOCAL

_BOUND = 2.0  # seconds within which a gateway must stop routing to a deleted Pod


class GatewayChecks(Checks):
    def __init__(self, *run):
        super().__init__(*run)
        self._deleted = []  # for each deleted Pod: the time of deletion, its cluster and its address

    def before(self, gateway, response):
        if response.type_url == CLUSTER:
            for each in response.resources:
                self._can_be_called(gateway, each.name)
            for name in response.removed:
                if name in gateway.clusters:
                    fine = not self.armed or self._touched(gateway, name)
                    self.check(NO_PHANTOM_DELETE, fine, f"{gateway.name} got a wrong removal of {name}")
        elif response.type_url == ENDPOINT:
            for each in response.resources:
                self._endpoints(gateway, each.name, addresses(each.payload))

    def _can_be_called(self, gateway, authority):
        service = self.truth.services[gateway.cluster].get(authority.partition(".")[0])
        touched = self._touched(gateway, authority)
        exported = service is not None and service.scope != LOCAL
        problem = f"{gateway.name} lets others call {authority}, which is not exported"
        self.check(ORIGIN, exported or touched, problem)
        if self.armed and authority in gateway.held[CLUSTER] and not touched:
            raise Violation(RESTART, f"{gateway.name} got an update of {authority}, which did not change")

    def _endpoints(self, gateway, name, targets):
        service, pods = name.rpartition("/")[2].partition(":")[0], self.truth.pods
        foreign = [each for each in targets if not pods.get((gateway.cluster, each), "").startswith(service)]
        self.check(ORIGIN, not foreign, f"{gateway.name} routes {name} to wrong Pods: {sorted(foreign)}")
        lost = gateway.endpoints.get(name, frozenset()) - targets
        fine = not lost or not self.armed or self._touched(gateway, f"{service}.shop")
        problem = f"{gateway.name} lost endpoints {sorted(lost)} of {name}, which did not change"
        self.check(NO_PHANTOM_DELETE, fine, problem)

    def _touched(self, gateway, host):
        return self.truth.touched_since(gateway.cluster, host.partition(".")[0], self.quiet_at)

    def pod_deleted(self, cluster, address, now):
        self._deleted.append((now, cluster, address))

    def look(self, now, gateways):
        due = [each for each in self._deleted if now - each[0] > _BOUND]
        if not due:
            return
        self._deleted = [each for each in self._deleted if now - each[0] <= _BOUND]
        for since, cluster, address in due:
            for gateway in gateways:
                if gateway.cluster == cluster and self.undisturbed(gateway, since):
                    called = any(address in addresses for addresses in gateway.endpoints.values())
                    self.check(
                        ISOLATION, not called, f"{gateway.name} routes to deleted {address} after {_BOUND} s"
                    )
