"""Edits of what surrounds the Service: other Services, policies and teams. They are like those of edits.py.

Those that keep law 1 must not move the smallest share, nor change the peers' gateways. The others are the
owner's wishes, such as steering or a closed name. They may move all calls, until they are undone.
"""

from random import Random

from tests.conformance.side_effects.edits import keeps
from tests.conformance.side_effects.extras import kinds_of
from tests.conformance.side_effects.setups import Setup
from tests.support.builders.link_kinds import PINNED

_NETWORK_POLICIES = "egress policy", "ingress policy", "policy for Jobs in shop"


def _add(setup: Setup, at: str, *extras: str) -> bool:
    setup.clusters[at].extras += extras
    return setup.lab or not any(extra.startswith("lab") for extra in extras)


def _peers_can_refuse(setup: Setup) -> bool:
    """Return whether each peer's gateway can refuse one waypoint of east, by docs/reference/waypoints.md."""
    return not setup.east.export_to and all(to.link == PINNED and not to.older for to in setup.peers.values())


def _may_use_own_gateway(setup: Setup) -> bool:
    is_mixed = (setup.scope or setup.has("alias")) and (setup.steers or setup.distribution == "Any")
    return setup.is_addon and setup.gateway and is_mixed and not setup.east.waypoint


@keeps(1)
def annotation(setup: Setup, at: str, _random: Random) -> bool:
    return _add(setup, at, "annotation")


@keeps(1)
def second_service_of_the_same_pods(setup: Setup, _at: str, random: Random) -> bool:
    extra = random.choice(kinds_of("second Service"))
    return all(_add(setup, key, extra) for key in setup.clusters)


@keeps(1)
def unused_subsets(setup: Setup, _at: str, _random: Random) -> bool:
    return not setup.subsets and all(_add(setup, key, "unused subsets") for key in setup.clusters)


@keeps(1)
def backup_pod_with_egress_policy(setup: Setup, at: str, random: Random) -> bool:
    """Unless it is a Job, it would be "all known callers" of a cluster or closed namespace without others."""
    is_closed = any(extra.startswith(_NETWORK_POLICIES) for extra in setup.clusters[at].extras)
    is_job = random.random() < 0.5 or not setup.lab or (is_closed and not setup.has("client"))
    policy = random.choice(kinds_of("backup policy"))
    _add(setup, at, "backup Job" if is_job else "backup Pod", policy)
    # This policy, with or without the Pod, keeps a mixed name here: the Pod could not call our gateway.
    return not (policy.endswith("namespace") and at == "east" and _may_use_own_gateway(setup))


@keeps(1)
def start_of_jobs(setup: Setup, _at: str, _random: Random) -> bool:
    return _add(setup, "east", "Job in shop", "Job in lab") and setup.lab


@keeps(1)
def neighbour_with_a_policy(setup: Setup, at: str, random: Random) -> bool:
    return _add(setup, at, random.choice(kinds_of("neighbour")))


@keeps(1)
def dry_run_policy(setup: Setup, at: str, random: Random) -> bool:
    return _add(setup, at, random.choice(kinds_of("dry run")))


@keeps(1)
def foreign_network_policy(setup: Setup, at: str, random: Random) -> bool:
    return _add(setup, at, random.choice(kinds_of("lab is closed")))


@keeps(1)
def foreign_route(setup: Setup, at: str, _random: Random) -> bool:
    return _add(setup, at, "lab's route") and _peers_can_refuse(setup)


@keeps(1)
def foreign_route_to_an_alias(setup: Setup, at: str, _random: Random) -> bool:
    return _add(setup, at, "lab's route to the alias") and _peers_can_refuse(setup) and setup.has("alias")


@keeps(1)
def foreign_route_to_a_similar_host(setup: Setup, at: str, _random: Random) -> bool:
    return _add(setup, at, "lab's route to a similar host")


@keeps(1)
def foreign_policy(setup: Setup, at: str, random: Random) -> bool:
    is_harmless = _peers_can_refuse(setup) or not setup.has("lab's old route")
    return _add(setup, at, random.choice(kinds_of("lab's policy"))) and is_harmless


@keeps(1)
def foreign_destination_rule(setup: Setup, at: str, random: Random) -> bool:
    return _add(setup, at, random.choice(kinds_of("lab's rule")))


@keeps(1)
def foreign_ingress(setup: Setup, _at: str, _random: Random) -> bool:
    return _add(setup, "east", "lab's ingress")


@keeps(1)
def foreign_shared_service_in_a_new_range(setup: Setup, at: str, _random: Random) -> bool:
    _add(setup, at, "lab's Pod", "lab's Pod")
    return all(_add(setup, key, "lab's shared Service") for key in setup.clusters)


@keeps(1)
def foreign_ingress_route_to_a_subset(setup: Setup, _at: str, _random: Random) -> bool:
    return _add(setup, "east", "lab's route to a subset") and bool(setup.subsets)


@keeps(1)
def foreign_ingress_without_egress(setup: Setup, _at: str, _random: Random) -> bool:
    return _add(setup, "east", "lab's ingress", "lab is closed: egress") and bool(setup.subsets)


@keeps(1)
def foreign_subsets(setup: Setup, at: str, _random: Random) -> bool:
    return _add(setup, at, "lab's subset: sticky") and bool(setup.subsets)


@keeps(1)
def foreign_subset_by_network(setup: Setup, _at: str, _random: Random) -> bool:
    return _add(setup, "east", "lab's subset: network") and bool(setup.subsets)


@keeps(1)
def upgrade_of_the_peers(setup: Setup, _at: str, _random: Random) -> bool:
    for place in setup.peers.values():
        place.older = False
    return True


@keeps()
def own_rule(setup: Setup, at: str, random: Random) -> bool:
    return _add(setup, at, random.choice([*kinds_of("new policy"), "new route", "closed namespace"]))


@keeps()
def foreign_route_with_any_release(setup: Setup, at: str, _random: Random) -> bool:
    return _add(setup, at, "lab's route")
