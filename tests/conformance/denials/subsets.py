"""Gives set-ups routes to the subset v1. West also runs v2, which only its canary may choose.

With FIRST_DENY, west's waypoint gains its only policy after the last message to east.
"""

from dataclasses import replace
from itertools import cycle

from tests.support.builders.drafts import EAST

FIRST_WITH_SUBSETS = 61  # earlier batches stay as they were recorded
CANARY, COOKIE, ONLY_EAST = "west adds v2", "sticky cookie", "only east has the route"
POLICIES, NO_RULE, FIRST_DENY = BY_INGRESS = "only policies", "no rule", "first DENY"
KINDS = "equal routes", CANARY, COOKIE, ONLY_EAST, *BY_INGRESS
_POLICY_KINDS = {"AuthorizationPolicy", "RequestAuthentication"}
_HASH = {"loadBalancer": {"consistentHash": {"httpCookie": {"name": "user", "ttl": "0s"}}}}


def address_of_v2(setup, west):
    return setup.members[west][0].address.removesuffix(".1") + ".2"


def draw_subsets(chance, west, setups):
    """Replace the routes of most *setups*. Each kind occurs in each batch."""
    for setup, kind in zip(chance.sample(setups, len(setups) - 3), cycle(chance.sample(KINDS, len(KINDS)))):
        setup.traits |= {"subsets": kind, "route": ""}
        targets = setup.others[west][0]["spec"]["targetRefs"]
        kept = {"ServiceExport"} | (set() if kind in {NO_RULE, FIRST_DENY} else _POLICY_KINDS)
        for site in (EAST, west):
            setup.others[site] = [tree for tree in setup.others[site] if tree["kind"] in kept]
            _add_versions(setup, site, kind)
            if kind not in BY_INGRESS and (kind, site) != (ONLY_EAST, west):
                _add_routes(
                    setup, site, {"v1": 50, "v2": 50} if (kind, site) == (CANARY, west) else {"v1": 100}
                )
        setup.pods(west, 1, setup.app, {"version": "v2"}, account="app")
        if kind in BY_INGRESS:
            setup.traits["ingress"] = "skips waypoint"
            setup.services[EAST][setup.app]["metadata"]["labels"]["istio.io/ingress-use-waypoint"] = "false"
        if setup.traits["ingress"]:
            setup.add_ingress(subset="v1")
        if kind == FIRST_DENY:
            rules = [
                {"to": [{"operation": chance.choice(({"methods": ["POST"]}, {"notMethods": ["POST"]}))}]}
            ]
            spec = {"action": "DENY", "rules": rules, "targetRefs": targets}
            setup.add(west, "AuthorizationPolicy", f"{setup.app}-first", spec)
            setup.late.append(setup.others[west][-1])


def _add_versions(setup, site, kind):
    first = setup.members[site][0]
    setup.members[site][0] = replace(first, labels=first.labels | {"version": "v1"})
    ports = [{"name": f"http-{port}", "port": port, "targetPort": 8080} for port in setup.ports]
    setup.services[site][setup.app]["spec"]["ports"] = ports
    spec = {"subsets": [{"name": to, "labels": {"version": to}} for to in ("v1", "v2")]}
    spec |= {"trafficPolicy": _HASH} if kind == COOKIE else {}
    for host in (setup.host(setup.app), setup.global_host):
        setup.add(site, "DestinationRule", host, {"host": host} | spec)


def _add_routes(setup, site, weights):
    for host in (setup.host(setup.app), setup.global_host):
        shares = [{"destination": {"host": host, "subset": to}, "weight": n} for to, n in weights.items()]
        setup.add(site, "VirtualService", host, {"hosts": [host], "http": [{"route": shares}]})
