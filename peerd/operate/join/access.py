"""Finds the changes that would let more clients reach a cluster's gateway, and stops those that are slips."""

from collections.abc import Iterator, Mapping, Sequence
from ipaddress import ip_network

from peerd.explain.facts import dig
from peerd.model import balancers
from peerd.model.generated import FIELD_MANAGER
from peerd.operate.install.releases import Values
from peerd.operate.join import choices, values
from peerd.operate.join.choices import INTERNAL, NODE_PORTS, OFF
from peerd.operate.join.live import Live
from peerd.operate.join.site import Plan, Site
from peerd.operate.join.values import BALANCER_CLASS, SERVICE_ANNOTATIONS, map_at, with_value
from peerd.operate.trees import Tree

_RANGES = (*values.SERVICE_SPEC, "loadBalancerSourceRanges")
_BALANCER = "loadbalancer"
SOURCE_RANGES = "the source ranges"


def has_gateway(state: Values) -> bool:
    return dig(state, *values.GATEWAY, "create") is True


def source_ranges(state: Values) -> list[str]:
    """Return the ranges that the load balancer admits, or none if it admits a whole IP family."""
    listed = dig(state, *_RANGES) or map_at(state, SERVICE_ANNOTATIONS).get(balancers.SOURCE_RANGES) or ()
    items = listed if isinstance(listed, list | tuple) else str(listed).split(",")
    ranges = [str(each).strip() for each in items]
    return [] if any(_covers(ranges, whole) for whole in ("0.0.0.0/0", "::/0")) else ranges


def _covers(ranges: Sequence[str], wanted: str) -> bool:
    """Return whether *ranges* together have all addresses of *wanted*. Invalid text covers only itself."""
    if wanted in ranges:
        return True
    try:
        target, *known = (ip_network(each, strict=False) for each in (wanted, *ranges))
    except ValueError:
        return False
    first_missing = int(target[0])
    for start, end in sorted(
        (int(each[0]), int(each[-1])) for each in known if each.version == target.version
    ):
        if start <= first_missing <= end:
            first_missing = end + 1
    return first_missing > int(target[-1])


def _type(state: Values) -> str:
    return (choices.service_type(state) or _BALANCER) if has_gateway(state) else "none"


def _widenings(before: Values, after: Values, flags: Mapping[str, str]) -> Iterator[str]:
    """Describe each way in which *after* admits more than *before*, except what the *flags* ask for."""
    old_type, new_type = _type(before), _type(after)
    if new_type in {"none", "clusterip"}:
        return
    if old_type != new_type:
        is_private = new_type == _BALANCER and (INTERNAL.of(after) != OFF or source_ranges(after))
        if NODE_PORTS.name not in flags and not (is_private and old_type == "nodeport"):
            yield "gets a load balancer" if new_type == _BALANCER else "gets node ports"
    elif new_type == _BALANCER:
        old, new = map_at(before, SERVICE_ANNOTATIONS), map_at(after, SERVICE_ANNOTATIONS)
        if flags.get(INTERNAL.name) != OFF:
            lost = balancers.internal_marks(old) - balancers.internal_marks(new)
            yield from (f"loses {name}: {old[name]}" for name in sorted(lost))
            if choices.becomes_internet_facing(before, after):
                yield "gets the scheme internet-facing"
        yield from (f"loses {each}" for each in _lost_limits(old, new))
        if (balancer_class := dig(before, *BALANCER_CLASS)) not in {None, dig(after, *BALANCER_CLASS)}:
            yield f"loses loadBalancerClass: {balancer_class}"
        if ranges := source_ranges(before):
            if not source_ranges(after):
                yield f"loses the source ranges {', '.join(ranges)}"
            elif more := [each for each in source_ranges(after) if not _covers(ranges, each)]:
                yield f"also admits {', '.join(more)}"


def _lost_limits(old: Values, new: Values) -> list[str]:
    """Return the annotations of *old* that limit clients, and that *new* lacks."""
    names = sorted(filter(balancers.limits_clients, old))
    return [f"{name}: {old[name]}" for name in names if str(old[name]) != str(new.get(name))]


def _of_service(service: Tree) -> dict[tuple[str, ...], object]:
    """Return the fields of the gateway's Service that decide who reaches it, by their paths in values."""
    annotations = service["metadata"].get("annotations") or {}
    settings: dict[tuple[str, ...], object] = {
        (*SERVICE_ANNOTATIONS, name): value for name, value in annotations.items()
    }
    settings[_RANGES] = service["spec"].get(_RANGES[-1])
    if _is_peerds(service, BALANCER_CLASS[-1]):  # a cloud's webhook gives its class to each new Service too
        settings[BALANCER_CLASS] = service["spec"].get(BALANCER_CLASS[-1])
    return {path: value for path, value in settings.items() if value}


def _is_peerds(service: Tree, field: str) -> bool:
    entries = service["metadata"].get("managedFields") or ()
    return any(
        each.get("manager") == FIELD_MANAGER and field in str(each.get("fieldsV1")) for each in entries
    )


def _now_and_then(site: Site, live: Live, after: Values) -> tuple[Values, Values]:
    """Return what the Service has now, and what it will have with the values *after*.

    peerd removes each field that it has written and the values lack. What others have written stays, unless
    the Service is replaced.
    """
    if not live.service:
        return live.values, after
    now, then = with_value(live.running, (*values.GATEWAY, "create"), value=True), after
    of_gateway = map_at(live.gateway or {}, ("spec", "infrastructure", "annotations"))
    for path, value in _of_service(live.service).items():
        now = with_value(now, path, value)
        is_foreign = dig(live.values, *path) is None and not _is_peerds(live.service, path[-1])
        stays = path[-1] in of_gateway or (is_foreign and not site.journal.old_service)
        if stays and dig(after, *path) is None:
            then = with_value(then, path, value)
    # Helm leaves a type alone that somebody has chosen on the Gateway.
    if live.values and _type(live.values) == _type(after) and not dig(after, *choices.TYPE_PATH):
        then = with_value(then, choices.TYPE_PATH, dig(now, *choices.TYPE_PATH))
    if balancers.is_private_by_default(live.service):
        annotations = map_at(then, SERVICE_ANNOTATIONS)
        added = balancers.default_annotations(annotations, map_at(then, values.SERVICE_SPEC))
        then = with_value(then, SERVICE_ANNOTATIONS, annotations | added)
    return now, then


def limits_lacking(service: Tree, state: Values) -> list[str]:
    """Name the limits of the values *state* that a gateway's *service* lacks."""
    kind, theirs = service["spec"].get("type", "ClusterIP").lower(), Values()
    if kind == "clusterip":
        return []
    for path, value in _of_service(service).items():
        theirs = with_value(theirs, path, value)
    wanted, present = map_at(state, SERVICE_ANNOTATIONS), map_at(theirs, SERVICE_ANNOTATIONS)
    lacking = ["the type ClusterIP"] if choices.service_type(state) == "clusterip" else []
    if INTERNAL.of(state) != OFF and INTERNAL.of(theirs) == OFF:
        lacking.append("an internal load balancer")
    lacking += _lost_limits(wanted, present)
    ranges, admitted = source_ranges(state), source_ranges(theirs)
    if ranges and not (admitted and all(_covers(ranges, each) for each in admitted)):
        lacking.append(SOURCE_RANGES)
    return lacking


def describe(site: Site, live: Live, after: Values, flags: Mapping[str, str]) -> str:
    """Return a sentence that says how the values *after* open the gateway to more clients, or ""."""
    found = "; ".join(_widenings(*_now_and_then(site, live, after), flags))
    return found and f"MORE CLIENTS, maybe the internet, could reach the gateway: its Service {found}"


def check(plan: Plan, site: Site, live: Live, after: Values, flags: Mapping[str, str]) -> None:
    """Let access widen only with a flag, or through new values whose plan a person confirms."""
    if not live.values.get("peering") or not (text := describe(site, live, after, flags)):
        return
    is_by_values = any(_widenings(live.values, after, flags))
    if site.options.widen_access or (site.options.asks and is_by_values):
        plan.notes.append(f"{site}: {text}")
        return
    cause = "" if is_by_values else ", which the Helm values lack"
    plan.refuse(
        site,
        f"{text}{cause}. To keep its limits, add --internal-load-balancer, or write them below"
        f" {'.'.join(values.SERVICE_SPEC[:-1])} in --values. If you mean this, add --widen-access",
    )


def check_new(plan: Plan, site: Site, after: Values, installed: Mapping[Site, Live]) -> None:
    """Warn if a new cluster lacks the source ranges that another one has. With --yes, refuse that."""
    if _type(after) != _BALANCER or source_ranges(after):
        return
    for other, live in installed.items():
        if other is not site and (ranges := source_ranges(_now_and_then(other, live, {})[0])):
            text = (
                f"its load balancer would have NO SOURCE RANGES, while {other} admits only"
                f" {', '.join(ranges)}; set {'.'.join(_RANGES)} in --values"
            )
            if site.options.asks or site.options.widen_access:
                plan.notes.append(f"{site}: {text}")
            else:
                plan.refuse(site, f"{text}. If you mean this, add --widen-access")
            return
