"""Decides each choice for a cluster: by its flag, an earlier run, or the clusters that have joined."""

from collections.abc import Iterator, Mapping

from peerd.explain.facts import dig
from peerd.kube.resources import GATEWAY
from peerd.model.keys import LOCAL_HOP, SERVICE_TYPE
from peerd.operate.install.releases import Values
from peerd.operate.join import choices, values
from peerd.operate.join.choices import ASKED, GLOBAL_NAMES, HOP, INTERNAL, NODE_PORTS, OFF, ON, Choice
from peerd.operate.join.live import Live
from peerd.operate.join.site import Plan, Site
from peerd.operate.plan.steps import Write, patch

_COST_OF_HOP = (
    "with the local hop, the gateway also carries its cluster's outgoing calls. It needs about twice the CPU,"
    " its rollouts end those connections, and 3 s of silence in the network reset them. Turning it on in a"
    " running mesh can lose calls for a few seconds"
)


def asked(site: Site) -> dict[str, str]:
    """Return what the command line chooses for this cluster."""
    options = site.options
    switches = {
        INTERNAL: options.internal,
        HOP: options.local_hop,
        NODE_PORTS: options.node_ports.get(str(site)),
    }
    chosen = {choice.name: ON if is_on else OFF for choice, is_on in switches.items() if is_on is not None}
    return chosen | ({GLOBAL_NAMES.name: options.global_names} if options.global_names else {})


def choose(plan: Plan, installed: Mapping[Site, Live]) -> None:
    """Put the choices into each journal."""
    for site, live in installed.items():
        journal, file = site.journal, values.given(site) or {}
        for choice in choices.ALL:
            former = journal.choices.get(choice.name)
            # After a finished run, another value is somebody's decision, such as `helm rollback`.
            if (journal.installed and choice.of(live.values) != former) or choice.read(file) not in {
                "",
                former,
            }:
                journal.choices.pop(choice.name, None)
        # The values have this choice now. Stored ones may lack its scheme; only the flag may add one.
        if journal.installed and journal.choices.get(INTERNAL.name) == OFF:
            del journal.choices[INTERNAL.name]
        journal.choices |= asked(site)
    joined = {site: live for site, live in installed.items() if not site.is_new}
    for site in installed:
        if site.is_new and joined:
            for choice in choices.ALL:
                _inherit(plan, site, choice, joined)
        if site.is_new and not GLOBAL_NAMES.read(values.given(site) or site.journal.values):
            site.journal.choices.setdefault(GLOBAL_NAMES.name, ASKED)


def names_in_file(site: Site, installed: Mapping[Site, Live]) -> dict[str, str]:
    """Return the choice of global names for `--generate`, unless a flag or `--values` makes it.

    A cluster keeps what it runs with. A new one gets what the others share, or else `asked`.
    """
    if GLOBAL_NAMES.read(values.given(site) or {}):
        return {}
    theirs = {GLOBAL_NAMES.of(live.running) for other, live in installed.items() if other.peerd}
    for_new = theirs.pop() if len(theirs) == 1 else ASKED
    value = GLOBAL_NAMES.read(installed[site].running) if site.peerd else for_new
    return {GLOBAL_NAMES.name: value} if value else {}


def _inherit(plan: Plan, site: Site, choice: Choice, joined: Mapping[Site, Live]) -> None:
    if choice.name in site.journal.choices or choice.read(values.given(site) or {}):
        return
    theirs = {
        choice.of(
            live.running if live.gateway else choices.apply(other.journal.choices, other.journal.values)
        )
        for other, live in joined.items()
    }
    is_common = len(theirs) == 1 and theirs <= choice.flags.keys()
    value = theirs.pop() if is_common else choice.in_doubt
    # The flag has the annotations of all clouds, which the inherited --values may lack.
    is_by_flag = value != choice.default and any(choice.name in other.journal.choices for other in joined)
    if choice is GLOBAL_NAMES and not choice.read(site.journal.values):
        is_by_flag = True  # without a value, a new installation would get `asked`
    if choice is INTERNAL and value == OFF:
        is_by_flag = all(choices.is_internet_facing(live.values) for live in joined.values())
        if not is_by_flag:  # nobody has asked for a public address
            return
    if is_common and value == choice.of(site.journal.values) and not is_by_flag:
        return
    site.journal.choices[choice.name] = value
    names = " and ".join(map(str, joined))
    reason = f"as in {names}" if is_common else f"because {names} do not share one choice"
    plan.notes.append(f"{site}: gets {choice.flag(value, str(site))}, {reason}")


def differences(site: Site, live: Live, after: Values) -> Iterator[tuple[Choice, str, str]]:
    """Yield each choice in which the objects differ from the values *after*, with the flags for both."""
    for choice in choices.ALL if site.peerd else ():
        now, then = choice.of(live.running), choice.of(after)
        if now != then:
            yield choice, choice.flag(now, str(site)), choice.flag(then, str(site))


def to_change(plan: Plan, site: Site, live: Live, after: Values) -> dict[Choice, str]:
    """Return the choices that this run changes, each with a line for the plan.

    What somebody has changed in an object stays, unless a flag or a new value says otherwise.
    """
    changing = {}
    for choice, now, then in differences(site, live, after):
        if choice.name in asked(site) or choice.of(live.values) != choice.of(after):
            changing[choice] = f"{now} -> {then}"
        else:
            plan.notes.append(
                f"{site}: runs with {now}, but its Helm values say {then}; pass the flag that you want"
            )
    return changing


def corrections(site: Site, live: Live, after: Values, changing: Mapping[Choice, str]) -> list[Write]:
    """Helm does not undo a change by hand to a custom resource, such as the Gateway."""
    annotations = {}
    if HOP in changing:
        annotations[LOCAL_HOP.name] = dig(after, *choices.HOP_PATH)
    if NODE_PORTS in changing:
        annotations[SERVICE_TYPE.name] = choices.service_type(after) or "loadbalancer"
    if not (live.gateway and annotations):
        return []
    return [patch(site.cluster, GATEWAY, live.gateway, {"metadata": {"annotations": annotations}})]


def check_foreign(plan: Plan, site: Site, live: Live) -> None:
    """Refuse a flag that would change a peerd which `join` has not installed."""
    for choice in choices.ALL:
        if (value := asked(site).get(choice.name)) not in {None, choice.of(live.running)}:
            plan.refuse(
                site,
                f"{choice.flag(str(value), str(site))}: `peerd join` did not install this peerd; leave the"
                " flag out, or set its Helm value there (docs/platform/join.md#choices)",
            )


def warn(plan: Plan, site: Site, before: Values, after: Values) -> None:
    if HOP.of(before) != HOP.of(after) == ON:
        plan.notes.append(f"{site}: {_COST_OF_HOP}")
    if HOP.of(before) != HOP.of(after) == OFF:
        plan.notes.append(
            f"{site}: without the local hop, waypoints and ingress gateways REACH NO PEER THAT USES NODE"
            " PORTS. Turning it off can lose calls for a few seconds"
        )
    old, new = GLOBAL_NAMES.of(before), GLOBAL_NAMES.of(after)
    if site.peerd and old not in {new, OFF} and new != ON:
        which = "" if new == OFF else " of Services without a scope label or a ServiceExport"
        plan.notes.append(f"{site}: the GLOBAL NAMES{which} STOP RESOLVING")
