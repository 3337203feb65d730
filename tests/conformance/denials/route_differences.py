"""Draws set-ups in which west's route differs from east's: harmlessly, and in half of them also otherwise.

The judge only sees whether a numbered request reaches west's Pods. So the header that west strips is that
number, and its proxy has no Pod: a request that arrives with its number has skipped west's route.

No policy names a caller, and no backend is shared. With either, requests fail instead of entering west's
waypoint, which tests/unit/addon/test_owners_rules.py and test_route_differences.py check.
"""

from dataclasses import replace
from itertools import cycle, product
from typing import NamedTuple

from tests.support.builders.drafts import EAST

HARMLESS = "a weight", "a further rule", "a mirror", "a timeout", "a pool"
BINDING = "a 403", "fewer paths", "a stripped header", "a proxy"
_STRIP = {"remove": ["x-number"]}


class _Rule(NamedTuple):
    weights: dict[str, int]  # without any, it refuses the request
    path: str = "/"
    role: str = ""
    mirror: str = ""
    timeout: str = ""
    strips: bool = False


def draw_route_differences(chance, west, setups):
    """Replace the policies and routes of *setups*. East has Pods in some, and fails over in others."""
    plans = [*product(BINDING, (True, False)), *[("", True)] * len(HARMLESS), *[("", False)] * 2]
    for setup, (binding, has_pods), first in zip(setups, cycle(plans), cycle(HARMLESS)):
        harmless = sorted({first, chance.choice(HARMLESS)})
        setup.traits |= {"route": "", "ingress": "", "east has Pods": has_pods}
        setup.traits |= {"harmless": harmless, "binding": binding}
        setup.members[EAST][0] = replace(setup.members[EAST][0], ready=has_pods)
        add_route = chance.choice((_add_virtual_service, _add_http_route))
        for site, differences in ((EAST, ()), (west, (*harmless, binding))):
            setup.others[site].clear()
            ports = [{"name": f"http-{port}", "port": port, "targetPort": 8080} for port in setup.ports]
            setup.services[site][setup.app]["spec"]["ports"] = ports
            setup.service(site, setup.backend, {}, ports=ports, selector={"app": setup.app})
            setup.service(site, f"proxy-{setup.app}", {}, ports=ports, selector={"app": "proxy"})
            add_route(setup, site, _rules(setup, differences))
            if "a pool" in differences:
                pool = {"connectionPool": {"tcp": {"maxConnections": 100}}}
                setup.add(site, "DestinationRule", setup.app, {"host": setup.app, "trafficPolicy": pool})


def _rules(setup, differences):
    percent = 30 if "a weight" in differences else 0
    main = _Rule(
        {setup.app: 100 - percent, setup.backend: percent},
        path="/x" if "fewer paths" in differences else "/",
        mirror=setup.backend if "a mirror" in differences else "",
        timeout="30s" if "a timeout" in differences else "",
        strips="a stripped header" in differences,
    )
    earlier = {
        "a 403": _Rule({}, "/admin"),
        "a proxy": _Rule({f"proxy-{setup.app}": 100}, "/admin"),
        "a further rule": _Rule({setup.backend: 100}, role="guest"),
    }
    return [*(rule for name, rule in earlier.items() if name in differences), main]


def _filled(**fields):
    return {name: value for name, value in fields.items() if value}


def _add_virtual_service(setup, site, rules):
    http = [
        _filled(
            match=[_filled(uri={"prefix": to.path}, headers=to.role and {"x-role": {"exact": to.role}})],
            route=[{"destination": {"host": name}, "weight": share} for name, share in to.weights.items()],
            directResponse=not to.weights and {"status": 403},
            mirror=to.mirror and {"host": to.mirror},
            timeout=to.timeout,
            headers=to.strips and {"request": _STRIP},
        )
        for to in rules
    ]
    setup.add(site, "VirtualService", setup.app, {"hosts": [setup.app, setup.global_host], "http": http})


def _add_http_route(setup, site, rules):
    """An HTTPRoute cannot answer 403. Its rule without backends answers 500."""

    def filters(rule):
        if rule.mirror:
            yield {
                "type": "RequestMirror",
                "requestMirror": {"backendRef": {"name": rule.mirror, "port": 80}},
            }
        if rule.strips:
            yield {"type": "RequestHeaderModifier", "requestHeaderModifier": _STRIP}

    written = [
        _filled(
            matches=[
                _filled(path={"value": to.path}, headers=to.role and [{"name": "x-role", "value": to.role}])
            ],
            backendRefs=[{"name": name, "port": 80, "weight": share} for name, share in to.weights.items()],
            filters=list(filters(to)),
            timeouts=to.timeout and {"request": to.timeout},
        )
        for to in reversed(rules)  # istiod sorts them
    ]
    parents = [
        {"group": "", "kind": "Service", "name": setup.app},
        {"group": "networking.istio.io", "kind": "ServiceEntry", "name": f"autogen.{setup.name}.{setup.app}"},
    ]
    setup.add(site, "HTTPRoute", setup.app, {"parentRefs": parents, "rules": written})
