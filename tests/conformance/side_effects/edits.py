"""Edits of a random mesh in one cluster. Each returns False if it does not apply to that mesh.

Those in `MOVING` may move all calls, and docs/reference/routing.md lists them. The others must move none.
"""

from tests.conformance.side_effects.clusters import ALIAS
from tests.conformance.side_effects.meshes import (
    BOUND,
    POLICIES,
    TO_APP,
    TRAFFIC_POLICIES,
    add_ingress,
    of_service,
)
from tests.support.builders.drafts import BY_RULE, EAST
from tests.support.builders.network_policies import IN_CLUSTER, IN_NAMESPACE, network_policy, to_ranges

UNRELATED, MOVING = [], []


def unrelated(edit):
    UNRELATED.append(edit)
    return edit


def moving(edit):
    MOVING.append(edit)
    return edit


@unrelated
def backup_pod_with_egress_policy(mesh, site, random):
    """Unless it is a Job, it would be "all known callers" of a closed namespace that has no other."""
    is_closed = any(tree["kind"] == "NetworkPolicy" for tree in mesh.shop.others[site])
    is_job = random.random() < 0.5 or (is_closed and not mesh.has_client)
    mesh.shop.pods(site, 1, "backup", {"job-name": "backup-1"} if is_job else {})
    rule = random.choice([IN_NAMESPACE, IN_CLUSTER, to_ranges("203.0.113.7/32")])
    mesh.shop.others[site].append(network_policy("backup", egress=[rule]))
    # This policy, with or without the Pod, keeps a mixed name here: the Pod could not call our gateway.
    return not (rule is IN_NAMESPACE and site == EAST and mesh.may_use_own_gateway)


@unrelated
def start_of_jobs(mesh, _site, _random):
    for draft in (mesh.shop, mesh.lab):
        draft.pods(EAST, 1, "nightly", {"job-name": "nightly-1"})


@unrelated
def foreign_network_policy(mesh, site, random):
    mesh.lab.others[site].append(network_policy("", "lab", **{random.choice(["ingress", "egress"]): []}))


@unrelated
def foreign_route(mesh, site, random):
    return mesh.peers_can_refuse and foreign_route_with_any_release(mesh, site, random)


@unrelated
def foreign_route_to_an_alias(mesh, site, _random):
    http = [{"route": [{"destination": {"host": ALIAS}}]}]
    mesh.lab.add(site, "VirtualService", "new", {"hosts": ["try"], "http": http})
    return mesh.peers_can_refuse and mesh.has_alias


@unrelated
def foreign_route_to_a_similar_host(mesh, site, _random):
    http = [{"route": [{"destination": {"host": "app.shop.example.com"}}]}]
    mesh.lab.add(site, "VirtualService", "new", {"hosts": ["try"], "http": http})


@unrelated
def foreign_policy(mesh, site, random):
    spec = random.choice(POLICIES) | {"targetRefs": of_service("try")}
    mesh.lab.add(site, "AuthorizationPolicy", "new", spec)
    return mesh.peers_can_refuse or not mesh.with_foreign_route


@unrelated
def foreign_destination_rule(mesh, site, random):
    spec = {"host": mesh.shop.host("app"), "trafficPolicy": random.choice(TRAFFIC_POLICIES)}
    mesh.lab.add(site, "DestinationRule", "new", spec)


@unrelated
def foreign_ingress(mesh, _site, _random):
    add_ingress(mesh.lab)


@unrelated
def foreign_shared_service_in_a_new_range(mesh, site, _random):
    for each in mesh.sites:
        mesh.lab.service(each, "other", BY_RULE, selector={"app": "other"})
    mesh.lab.pods(site, 2, "other")


@unrelated
def neighbour_with_a_policy(mesh, site, random):
    mesh.shop.service(site, "other", BOUND if site in mesh.guarded else {}, selector={"app": "other"})
    spec = random.choice(POLICIES) | {"targetRefs": of_service("other")}
    mesh.shop.add(site, "AuthorizationPolicy", "other", spec)


@unrelated
def dry_run_policy(mesh, site, random):
    spec = random.choice(POLICIES) | {"targetRefs": of_service("app")}
    mesh.shop.add(site, "AuthorizationPolicy", "trial", spec, annotations={"istio.io/dry-run": "true"})


@unrelated
def pod_that_is_not_ready(mesh, site, _random):
    mesh.shop.pods(site, ready=False)


@unrelated
def upgrade_of_a_peer(mesh, _site, _random):
    """It is meant to let requests spread where a peer's waypoint has a harmless rule that ours lacks."""

    def rules(site):
        return {to["kind"] for to in mesh.shop.trees(site) if to["metadata"]["name"] == "app"}

    paired = mesh.older.intersection(mesh.guarded) if EAST in mesh.guarded else ()
    differs = any((rules(site) - rules(EAST)) & {"HTTPRoute", "DestinationRule"} for site in paired)
    was_older, mesh.older = bool(mesh.older), set()
    return was_older and not mesh.with_foreign_route and not differs


@unrelated
def port_in_a_peer_or_under_steering(mesh, site, random):
    return (site != EAST or bool(mesh.steering) or EAST in mesh.guarded) and port(mesh, site, random)


@moving
def port(mesh, site, _random):
    spec = mesh.shop.services[site]["app"]["spec"]
    spec["ports"] = [*spec["ports"], {"name": "http-metrics", "port": 9090, "targetPort": 9090}]


@moving
def foreign_route_with_any_release(mesh, site, _random):
    mesh.lab.add(site, "HTTPRoute", "new", {"parentRefs": of_service("try"), "rules": TO_APP})


@moving
def own_policy(mesh, site, random):
    spec = random.choice(POLICIES) | {"targetRefs": of_service("app")}
    mesh.shop.add(site, "AuthorizationPolicy", "new", spec)


@moving
def own_route(mesh, site, _random):
    rules = [TO_APP[0] | {"timeouts": {"request": "5s"}}]
    mesh.shop.add(site, "HTTPRoute", "new", {"parentRefs": of_service("app"), "rules": rules})


@moving
def closed_namespace(mesh, site, _random):
    mesh.shop.others[site].append(network_policy(ingress=[{"from": IN_NAMESPACE["to"]}], egress=[IN_CLUSTER]))


@moving
def loss_of_all_pods(mesh, site, _random):
    mesh.shop.members[site] = [pod for pod in mesh.shop.members[site] if pod not in mesh.ready(site)]
