"""Checks where ztunnels would send new connections, against the paths that work."""

from peerd.model.address import Workload, WorkloadStatus, ip_text
from peerd.model.resource import ADDRESS
from tests.simulation.checks import Checks
from tests.simulation.guarantees import DEAD_PATHS, HEALTHY_PATHS, LAST_PATH
from tests.simulation.replica import gateway_key

LEFT_WITHIN = {"vanish": 5.0, "refuse": 2.0}  # by what happens to a connection to a gateway
PODS_LEFT_WITHIN = 15.0
BACK_WITHIN = 60.0


class CallChecks(Checks):
    def __init__(self, fabric, *run):
        super().__init__(*run)
        self._fabric = fabric
        self._paths = {}  # by ztunnel, peer, gateway address and its owner: the fault, and since when

    def look(self, now, clients):
        before, self._paths = self._paths, {}
        for client in clients:
            if self.armed and not client.on_demand and not client.rests and self.undisturbed(client, now - 1):
                self._look_at(client, before, now)

    def _look_at(self, client, before, now):
        replica = self.replicas[client.at]
        served = replica.peerd.store.collection(ADDRESS)
        start = max(replica.disturbed_at, client.connected_since, client.rested_at)
        dead, good, offered, called = [], set(), set(), set()
        for workload in client.addresses.values():
            if not isinstance(workload, Workload) or workload.status is not WorkloadStatus.HEALTHY:
                continue
            if "/weighted/" in workload.uid:
                continue  # a copy has calls only while its original has; share_checks.py looks at copies
            # A dead path keeps the calls to a port that no working one has.
            names = {(each.service, to.service_port) for each in workload.services for to in each.ports}
            called |= {each.service.partition("/")[2].partition(".")[0] for each in workload.services}
            if not workload.uid.startswith("autogen"):
                good |= names
                continue
            # After a restart without imports, a ztunnel keeps endpoints of which peerd knows nothing.
            if served.get(workload.uid) is None:
                continue
            peer, service = workload.cluster_id, workload.uid.split(".")[3].partition("-")[0]
            if _has_named_another_network(replica, workload):
                continue
            offered.add(service)
            # When a gateway moves, its old address fails for a new reason. So the time starts again.
            path = client.name, peer, (gateway := _gateway_of(workload)), self._fabric.cluster_at(gateway)
            if path not in self._paths:
                fault = self._fault(replica, path)
                same = path in before and before[path][0] == fault
                edited = self.truth.edited_at(client.cluster, peer)
                self._paths[path] = fault, max(before[path][1] if same else now, start, edited)
            fault, since = self._paths[path]
            if fault and now - since > (
                LEFT_WITHIN.get(fault, PODS_LEFT_WITHIN) if gateway else PODS_LEFT_WITHIN
            ):
                dead.append((workload, names, now - since))
            elif (
                fault == "" and now - since > BACK_WITHIN and (client.cluster, peer) not in self.truth.drained
            ):
                problem = (
                    f"{client.name} does not call {workload.uid}, which has worked for {now - since:.0f} s"
                )
                self.check(HEALTHY_PATHS, workload.services or self._may_idle(client, peer, service), problem)
                good |= names
        for workload, names, seconds in dead:
            problem = f"{client.name} still calls {workload.uid}, which has been dead for {seconds:.0f} s"
            self.check(DEAD_PATHS, not names & good, problem)
        self.check(LAST_PATH, offered <= called, f"{client.name} has no path to {sorted(offered - called)}")

    def _may_idle(self, client, peer, name):
        """share_checks.py judges steered names, and those with unequal policies, at each quiet moment."""
        truth = self.truth
        return name in truth.steered or truth.may_be_kept_out(client.cluster, peer, name, self.quiet_at)

    def _fault(self, replica, path):
        """Return what happens to a new connection: "" if it works, and None if that depends on the Pods."""
        _, peer, gateway, _ = path
        if any(cluster == peer for cluster, _ in self._fabric.unreached):
            return None
        if gateway:
            # If another cluster has inherited the address, its Pods show the wrong identities.
            is_own = self._fabric.cluster_at(gateway) == peer
            return self._fabric.fault(replica.name, gateway) or ("" if is_own else None)
        pods = [
            workload
            for workload in replica.peerd.world.flat.owned.values.values()
            if workload.cluster_id == peer
        ]
        faults = {self._fabric.fault(replica.name, ip_text(each.addresses[0])) for each in pods}
        return faults.pop() if len(faults) == 1 else None


def _has_named_another_network(replica, workload):
    """The peer was lost while it changed its network. Its link then gives no gateway into the last one."""
    view = replica.peerd.world.inputs.views.values.get(str(gateway_key(workload.cluster_id)))
    return not workload.services and view and view.info and view.info.network != workload.network


def _gateway_of(workload):
    """Return the gateway's address, or "" for a Pod on the ztunnel's own network."""
    return "" if workload.addresses else ip_text(workload.network_gateway.destination.address)
