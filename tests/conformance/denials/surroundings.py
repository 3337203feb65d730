"""Draws what lies around the set-ups of a batch: links, lists of clusters, aliases and other teams.

`lab` has a waypoint in east, and routes to the Services of `shop`. The namespace `guest` has egress policies
there, which east's own gateway must enforce for mixed names.
"""

from random import Random

from peerd.derive.names.generated_names import service_entry_name
from tests.conformance.denials.policies import SOURCE
from tests.conformance.denials.route_differences import draw_route_differences
from tests.conformance.denials.subsets import FIRST_WITH_SUBSETS, draw_subsets
from tests.support.builders.drafts import EAST, Draft
from tests.support.builders.kube_objects import SYSTEM
from tests.support.builders.link_kinds import LINK_KINDS, PINNED
from tests.support.builders.network_policies import network_policy, to_namespace, to_ranges

FIRST_SURROUNDED = 41  # earlier batches stay as they were recorded
OWN_GATEWAY = "our own gateway"
_LINKS = *LINK_KINDS, PINNED, PINNED  # they take turns, so that each meets both kinds of network
_ALIAS_DOMAIN = "svc.clusterset.local"


class Surroundings:
    """Adds to the objects, traits and `more_ways` of *setups*. `link` is how west knows east."""

    def __init__(self, seed, west, setups):
        self.is_drawn, self.link, self.has_importers = seed >= FIRST_SURROUNDED, PINNED, False
        self.lab, self.guests = Draft("lab", 201), Draft("guest", 202)
        self.has_subsets = seed >= FIRST_WITH_SUBSETS
        if not self.is_drawn:
            return
        self._chance, self._west = Random(f"surroundings {seed}"), west
        turn = (seed - FIRST_SURROUNDED) % len(_LINKS)
        self.link = _LINKS[turn]
        self.lab.waypoint(EAST)
        self.guests.pods(EAST, 1, "guest", {"service.istio.io/workload-name": "guest"})
        rules = [to_namespace(SYSTEM), to_ranges(f"{west.gateway}/32")]
        self.guests.others[EAST].append(network_policy("", "guest", egress=rules))
        if turn == len(_LINKS) - 1:
            draw_route_differences(self._chance, west, setups)
            return
        self.has_importers = self.link == PINNED and self._chance.random() < 0.25
        for setup in setups:
            setup.traits["link"] = self.link
            self._restrict(setup)
            hosts = [setup.host(setup.app)] * 2 + [setup.global_host]
            if self._chance.random() < 0.25:
                hosts += [self._add_alias(setup)] * 4
            if self._chance.random() < 0.5:
                self._add_foreign_route(setup, self._chance.choice(hosts))
            if setup.traits["east mixes"]:
                self._add_egress(setup)
        if self.has_subsets:
            draw_subsets(self._chance, west, setups)

    def _restrict(self, setup):
        for site, values in ((EAST, ("none", "none", "west")), (self._west, ("east", "east", "none"))):
            if self._chance.random() < 0.2:
                setup.traits[f"{site.name} exports to"] = value = self._chance.choice(values)
                for service in setup.services[site].values():
                    meta = service["metadata"]
                    meta["annotations"] = meta.get("annotations", {}) | {"peering.peerd.io/export-to": value}

    def _add_alias(self, setup):
        """Give the app an alias, which each policy for its global name targets too."""
        entry = {"group": "networking.istio.io", "kind": "ServiceEntry"}
        usual, own = (
            entry | {"name": service_entry_name(setup.name, setup.app, to)} for to in ("", _ALIAS_DOMAIN)
        )
        for site in (EAST, self._west):
            for tree in setup.others[site]:
                if usual in (targets := tree["spec"].get("targetRefs", ())):
                    tree["spec"] = tree["spec"] | {"targetRefs": [*targets, own]}
            setup.add(site, "ServiceExport", setup.app, {})
        setup.traits["alias"] = alias = f"{setup.app}.{setup.name}.{_ALIAS_DOMAIN}"
        setup.more_ways.append((alias, ""))
        return alias

    def _add_foreign_route(self, setup, host):
        front = f"to-{setup.app}"
        # Batches share an API server, so a name must have the same address in each.
        address = f"10.97.203.{int(setup.app.rpartition('-')[2]) + 1}"
        self.lab.service(EAST, front, {"istio.io/use-waypoint": "waypoint"}, clusterIP=address)
        http = [{"route": [{"destination": {"host": host, "port": {"number": 80}}}]}]
        self.lab.add(EAST, "VirtualService", front, {"hosts": [self.lab.host(front)], "http": http})
        setup.traits["foreign route to"] = host
        setup.more_ways.append((host, self.lab.host(front)))
        if self._chance.random() < 0.5:
            self._judge_callers(setup)

    def _judge_callers(self, setup):
        """Let the app's first policy name callers. Each waypoint hides these, but few drawn policies ask."""
        field = self._chance.choice(("principals", "namespaces", "serviceAccounts"))
        rules = [{"from": [{"source": {field: self._chance.choice(SOURCE[field])}}]}]
        action, drawn = self._chance.choice(("DENY", "DENY", "ALLOW")), setup.others[self._west][0]["spec"]
        for tree in (*setup.others[EAST], *setup.others[self._west]):
            if tree["spec"] == drawn:
                tree["spec"] = {"action": action, "rules": rules, "targetRefs": drawn["targetRefs"]}

    def _add_egress(self, setup):
        setup.traits["guest may call"] = self._chance.random() < 0.5
        if setup.traits["guest may call"]:
            rule = to_namespace(setup.name, app=setup.app)
            policy = network_policy(self._chance.choice(("", "guest")), "guest", egress=[rule])
            policy["metadata"]["name"] = setup.app
            self.guests.others[EAST].append(policy)
        setup.more_ways.append((setup.global_host, OWN_GATEWAY))
