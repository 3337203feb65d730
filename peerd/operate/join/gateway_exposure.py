"""How peers reach a cluster's gateway: through a load balancer, an internal one, or node ports."""

from collections.abc import Sequence
from functools import partial

from peerd.explain.facts import dig
from peerd.kube.resources import SERVICE
from peerd.model import balancers
from peerd.operate.install.releases import Values
from peerd.operate.join import access, choices, linking, values
from peerd.operate.join.choices import INTERNAL, NODE_PORTS, ON
from peerd.operate.join.live import Live, read_objects
from peerd.operate.join.site import Plan, Site
from peerd.operate.plan.steps import Action, Later, Wait, Write, patch
from peerd.operate.trees import Tree, key_of
from peerd.status.gateway_conditions import service_addresses

_PAGE = "docs/platform/load-balancers.md"
_INTERNAL, _ORDINARY = "an internal load balancer", "an ordinary load balancer"


def _kind(state: Values) -> str:
    service_type = choices.service_type(state)
    if service_type in {"", "loadbalancer"}:
        return _INTERNAL if INTERNAL.of(state) == ON else _ORDINARY
    return "node ports" if service_type == "nodeport" else "a cluster IP"


def with_default(live: Live, state: Values) -> Values:
    """Write into the values that a new load balancer is internal, so that the plan and Git show it."""
    is_unsaid = access.has_gateway(state) and _kind(state) == _ORDINARY and not INTERNAL.read(state)
    return INTERNAL.write(state, ON) if is_unsaid and balancers.is_private_by_default(live.service) else state


def warn(plan: Plan, site: Site, before: Values, after: Values) -> None:
    if NODE_PORTS.of(before) != NODE_PORTS.of(after) == ON:
        plan.notes.append(
            f"{site}: the gateway's ports open on EVERY NODE, where peers must reach them. The peers'"
            " waypoints and ingress gateways can call such a port only with --local-hop"
        )


def check(plan: Plan, site: Site, live: Values, after: Values) -> None:
    """Refuse values that would not restrict the gateway as they promise."""
    if site.journal.choices.get(NODE_PORTS.name) == ON:
        for key, value in values.map_at(after, values.SERVICE_SPEC).items():
            if "loadbalancer" in f"{key}{value}".lower():
                path = ".".join((*values.SERVICE_SPEC, key))
                plan.refuse(site, f"--node-ports: {path} needs a load balancer; remove it from --values")
    place = (*values.GATEWAY, "annotations")
    reaching = values.map_at(after, values.SERVICE_ANNOTATIONS)
    ignored = {name for name, text in values.map_at(after, place).items() if reaching.get(name) != text}
    for name in sorted(filter(balancers.is_for_balancer, ignored)):
        text = (
            f"--values: {'.'.join(place)}: the load balancer does not get {name}; move it to"
            f" {'.'.join(values.SERVICE_ANNOTATIONS)}"
        )
        if name in values.map_at(live, place):  # an upgrade must go on
            plan.notes.append(f"{site}: {text}")
        else:
            plan.refuse(site, text)


def check_class(plan: Plan, site: Site, live: Live, after: Values) -> None:
    """Refuse values that change a load balancer's class, which the API server would refuse afterwards."""
    spec = live.service["spec"] if live.service else {}
    if spec.get("type") != "LoadBalancer" or _kind(after) not in {_INTERNAL, _ORDINARY}:
        return
    path = values.BALANCER_CLASS
    if dig(after, *path) not in {dig(live.values, *path), spec.get(path[-1])}:
        plan.refuse(
            site,
            f"{'.'.join(path)}: Kubernetes cannot change the class of a load balancer; keep it, or first"
            f" remove the load balancer with `{NODE_PORTS.flag(ON, str(site))}` and values without a class",
        )


def note_move(site: Site, live: Live, after: Values) -> None:
    """Note in the journal that the gateway gets another address, if it does."""
    if live.service and _kind(live.running) != _kind(after) and access.has_gateway(after):
        _note_move(site, live.service, after)


def note_new_scheme(site: Site, live: Live, after: Values) -> None:
    """Note a move if AWS, which gives host names, may replace a load balancer that is internal by default."""
    gets_scheme = choices.becomes_internet_facing(live.running, after)
    if (
        live.service
        and gets_scheme
        and any(kind == "Hostname" for kind, _ in service_addresses(live.service))
    ):
        _note_move(site, live.service, after)


def _note_move(site: Site, service: Tree, after: Values) -> None:
    site.journal.moves = True
    # On AWS, the older controller would keep a load balancer public whose annotations change. The newer one
    # claims only a Service that is created with that type.
    if _kind(after) in {_INTERNAL, _ORDINARY}:
        site.journal.old_service = service["metadata"]["uid"]


async def plan_move(plan: Plan, site: Site, live: Live, after: Values, sites: Sequence[Site]) -> None:
    """Wait for the gateway's new address. The links to it then count as not made, so they are made again."""
    if not site.journal.moves:
        return
    for other in sites:
        if other is not site and any(link.cluster == site.name for link in await linking.read_links(other)):
            other.peer(site).linked = False
    if absent := sorted(site.journal.peers.keys() - {other.name for other in sites}):
        names = ", ".join(absent)
        plan.notes.append(f"{site}: CALLS FROM {names} FAIL until you give them the gateway's new address")
        plan.chores.append(
            f"{site}: give {names} the new address, with `peerd multicluster link`, or with a new card"
        )
    plan.add(
        site,
        f"Move the gateway to {_kind(after)}. It loses its present address",
        "OPEN CONNECTIONS to this cluster END, and new ones FAIL until the links have the new address",
        *_remove_marks(site, live, after),
        Wait(partial(_unchanged, site, after)),
        Later(partial(_delete_old, site, after)),
        Wait(partial(_no_address, site, after)),
        site.note(moves=False, old_service=""),
    )


def _remove_marks(site: Site, live: Live, after: Values) -> list[Action]:
    """Peerd removes only the annotations that it has written."""
    present, ours = (
        values.map_at(state, values.SERVICE_ANNOTATIONS) for state in (live.running, live.values)
    )
    marks = sorted(balancers.internal_marks(present) - ours.keys())
    if live.service and marks and _kind(after) == _ORDINARY:
        return [
            patch(site.cluster, SERVICE, live.service, {"metadata": {"annotations": dict.fromkeys(marks)}})
        ]
    return []


async def _unchanged(site: Site, after: Values) -> str:
    now = _kind((await read_objects(site, after)).running)
    return "" if now == _kind(after) else f"the gateway's Service still has {now}; see the Gateway's status"


async def _delete_old(site: Site, after: Values) -> list[Write]:
    service = (await read_objects(site, after)).service
    if service and service["metadata"]["uid"] == site.journal.old_service:
        return [Write(site.cluster, "delete", SERVICE, service)]
    return []


async def _no_address(site: Site, after: Values) -> str:
    live = await read_objects(site, after)
    if not (live.gateway and live.service):
        return "peerd has not made the gateway's Service; see the Gateway's status"
    if live.service["metadata"]["uid"] == site.journal.old_service:
        return f"the former load balancer is not deleted; see the Events of Service {key_of(live.service)}"
    announced = {
        (each["type"], each["value"]) for each in live.gateway.get("status", {}).get("addresses", ())
    }
    if announced.isdisjoint(service_addresses(live.service)):
        return f"the gateway has no new address; see the Events of Service {key_of(live.service)}"
    return ""


async def public_addresses(site: Site) -> list[str]:
    """Return the chore for a load balancer that should be internal. Other clouds ignore our annotations."""
    live = await read_objects(site, {})
    if not live.service or _kind(live.running) != _INTERNAL:
        return []
    return [
        f"{site}: the load balancer should be internal, but has the PUBLIC ADDRESS {address}; give it your"
        f" cloud's annotation ({_PAGE})"
        for _, address in service_addresses(live.service)
        if balancers.is_public_address(address)
    ]
