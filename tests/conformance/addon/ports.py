"""What a user wants of each port, by docs/reference/where-calls-go.md. It reads only the drafted objects."""

from peerd.model.routing import Health
from tests.support.builders.drafts import EAST
from tests.support.rigs.routing import routed_of

_METRICS = 9090


class PortWishes:
    """Judges the calls from east to each port of one name of the Service `app` in *draft*."""

    def __init__(self, mesh, draft, host):
        self._mesh, self._draft, self._host = mesh, draft, host
        self._is_ordinary = host == draft.host("app")
        services = {site: own["app"] for site, own in draft.services.items() if "app" in own}
        self._declared = {site: {to["port"] for to in own["spec"]["ports"]} for site, own in services.items()}
        self._served = {
            site: served
            for site, ports in self._declared.items()
            if (served := {port for port in ports if draft.serving(site, "app", port)})
        }
        notes = services[EAST]["metadata"].get("annotations", {})
        self._is_steered = any("peerd.io" in key for key in notes)
        wishes = (notes.get(f"peering.peerd.io/{key}", "").split(",") for key in ("weights", "failover"))
        self._named = {to.partition("=")[0] for each in wishes for to in each if not to.endswith("=0")}
        self._ours = self._served[EAST] if 80 in self._served.get(EAST, ()) else set()
        self._has_distance = any(
            "distribution" in key and text != "Any"
            for key, text in services[EAST]["metadata"].get("annotations", {}).items()
        )
        self._has_waypoint = "waypoint" in draft.services[EAST]
        self._has_ours = self._is_ordinary or self._has_waypoint or bool(draft.selected(EAST, "app"))
        self._ports = self._declared[EAST] if self._has_ours else set().union(*self._declared.values())
        self._problems = mesh.east.codes(f"Service/{draft.name}/app")

    @property
    def standbys(self):
        """The peers that must get no call: they lack a port of our Pods, and the owner has not named them."""
        if self._is_ordinary and self._has_waypoint:
            return set()
        lacking = (site for site, ports in self._served.items() if self._ours - {_METRICS} - ports)
        return {site for site in lacking if site.name not in self._named}

    @property
    def status_is_of_port_80(self):
        """The status has one share for all ports, so it cannot show calls that only some ports have."""
        return all(80 in ports for ports in self._served.values())

    @property
    def may_move_port_80(self):
        """Whether its calls may leave a peer that is no standby.

        A port for metrics may bring calls home. Another one that we do not serve may move them among peers.
        """
        wanted = (self._ports - self._ours - {_METRICS}) | (self._ours & {_METRICS})
        having = {site: ports & wanted for site, ports in self._served.items() if 80 in ports}
        some = set().union(*having.values())
        lacks = any(
            ports != some for site, ports in having.items() if site.name not in self._named | {EAST.name}
        )
        has_workers_alone = any(80 not in ports for ports in self._served.values())
        return (lacks and not (self._is_ordinary and self._has_waypoint)) or (
            has_workers_alone and not self._works(80)
        )

    def faults(self, callers):
        """Yield each port whose calls fail, although a working cluster serves it."""
        for port in sorted(filter(self._works, self._ports)):
            failing = self._failing(callers, port)
            if failing and not self._is_excused(port, failing):
                yield f"{self._host}:{port} fails at {sorted(failing)}; problems={self._problems}"

    def _works(self, port):
        return any(
            port in ports and self._mesh.health.get(site) is not Health.FAILING
            for site, ports in self._served.items()
        )

    def _failing(self, callers, port):
        """Return the clusters and Pods that get calls to a port that they do not serve."""
        draft, clusters = self._draft, callers.of_pods(self._draft, self._host, port)
        dialled = {address.partition(":")[0] for address in callers.addresses(draft, self._host, port)}
        failing = set() if clusters else {"no endpoint"}
        for site in self._declared:
            serving = draft.serving(site, "app", port)
            others = (pod for pod in draft.selected(site, "app") if pod not in serving)
            if not serving and site.name in clusters:
                failing.add(site.name)
            elif any(pod.address in dialled for pod in others):
                failing.add(f"Pods of {site.name}")
        return failing

    def _is_excused(self, port, failing):
        """istiod cannot choose by port. The Service must then report a problem."""
        routed = routed_of(self._mesh.east, f"{self._draft.name}/app")
        is_reported = f"{port}" in routed.message or {"DefinitionsDiffer", "PodsLackPort", "PortNotReady"} & {
            *self._problems
        }
        is_uneven = any(port not in ports for ports in self._served.values())
        is_standby = any(site.name in failing for site in self.standbys)
        return port != 80 and is_uneven and bool(is_reported) and not (is_standby or self._must_move(port))

    def _must_move(self, port):
        """Whether nothing keeps the calls of a *port* with the peers that lack it."""
        is_foreign_metrics = port == _METRICS and port not in self._ours
        if is_foreign_metrics or self._is_steered or self._has_distance or not self._is_ordinary:
            return False
        pods = {site: len(self._draft.serving(site, "app", 80)) for site in self._served}
        is_well = all(
            self._mesh.health.get(site, Health.GOOD) is Health.GOOD and not self._mesh.drained.get(site)
            for site in pods
        )
        room = sum(count for site, count in pods.items() if port in self._served[site])
        return is_well and 2 * room >= sum(pods.values()) > 0
