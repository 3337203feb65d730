"""Sends requests through a waypoint or an ingress gateway of istiod, and asks its Envoy what it knows."""

import json
from collections.abc import Callable
from typing import Any
from urllib.parse import urlencode

from tests.support.rigs.installed.ambient import Ambient, AmbientPod


class IstioProxy:
    """The only Pod of a *deployment* in the namespace shop. A name stands for a Service there.

    *target* returns curl's URL and Host header for a name, given the Pod's address.
    """

    def __init__(
        self,
        mesh: Ambient,
        deployment: str,
        caller: AmbientPod,
        target: Callable[[str, str], tuple[str, str]],
    ) -> None:
        mesh.cluster.until(lambda: mesh.cluster.ready(deployment, "shop"), f"{deployment} is ready")
        (pod,) = (each for each in list(mesh.cluster.pods.values()) if each.name.startswith(deployment))
        self._pod, self._address = mesh.enter(pod), pod.address
        self._caller = caller
        self._target = target

    def call(self, name: str, times: int = 1, seconds: int = 20) -> list[str]:
        return self.get(name, [""] * times, seconds)

    def get(self, name: str, paths: list[str], seconds: int = 20) -> list[str]:
        """Send requests one after the other, on one connection. Return each answer as `<body> <status>`."""
        url, host = self._target(name, self._address)
        options = ("--max-time", str(seconds), "--header", f"Host: {host}", "--write-out", " %{http_code}\n")
        urls = (url + path for path in paths)
        return self._caller.run("curl", "--silent", *options, *urls, seconds=300).stdout.splitlines()

    def has_rule(self, rule: str) -> bool:
        """Return whether the DestinationRule of this name applies to one of Envoy's clusters."""
        dump = self._ask("config_dump", resource="dynamic_active_clusters", mask="cluster.metadata")
        return f'/destination-rule/{rule}"' in json.dumps(dump)

    def has_route(self, route: str) -> bool:
        """Return whether a listener has the routes of the VirtualService of this name."""
        dump = self._ask("config_dump", resource="dynamic_listeners", mask="active_state")
        return f'/virtual-service/{route}"' in json.dumps(dump)

    def retries_elsewhere(self) -> bool:
        """Return whether a route of an ingress gateway has `retryRemoteLocalities`."""
        return "previous_priorities" in json.dumps(self._ask("config_dump", resource="dynamic_route_configs"))

    def hosts(self, name: str) -> list[dict[str, Any]]:
        """Return the Pods and the gateways among which Envoy chooses."""
        clusters = self._ask("clusters", format="json")["cluster_statuses"]
        named = (each for each in clusters if each["name"].endswith(f"|{name}.shop.svc.cluster.local"))
        return [host for each in named for host in each.get("host_statuses", ())]

    def requests(self, name: str) -> int:
        """Return how many requests Envoy has sent on."""
        stats = (stat for host in self.hosts(name) for stat in host["stats"])
        return sum(int(stat.get("value", 0)) for stat in stats if stat["name"] == "rq_total")

    def _ask(self, page: str, **query: str) -> Any:
        return json.loads(self._pod.get(f"http://127.0.0.1:15000/{page}?{urlencode(query)}"))
