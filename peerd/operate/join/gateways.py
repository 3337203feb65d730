"""Stops new values from missing a cluster's further gateways, or from removing one that peers still use."""

import json
import shlex
from collections.abc import Sequence

from peerd.explain.facts import dig
from peerd.kube.base import NOT_FOUND
from peerd.kube.resources import CONFIG_MAP, GATEWAY, SERVICE
from peerd.model.documents import UnreadableFileError, read_settings
from peerd.model.keys import GATEWAY_NAME, GENERATED_LABEL
from peerd.model.kube.gateway import EAST_WEST_CLASS
from peerd.model.printable import some
from peerd.operate.apply import owner_of
from peerd.operate.install.preflight import Preflight
from peerd.operate.install.releases import Values, releases
from peerd.operate.join import access, linking
from peerd.operate.join.choices import INTERNAL, without_internal_marks
from peerd.operate.join.live import Live
from peerd.operate.join.site import Plan, Site
from peerd.operate.join.values import GATEWAY as GATEWAY_VALUES
from peerd.operate.join.values import given, map_at, with_value
from peerd.operate.namespaces import GATEWAY_NAMESPACE
from peerd.operate.plan.tools import GATEWAYS, Tools, ask
from peerd.operate.trees import Tree, arguments, key_of

_GUIDE = "docs/platform/link.md#gateways-in-istio-eastwest"
_BY_HAND = f"change its parameters, or remove it ({_GUIDE})"
_OPEN_SERVICE: Tree = {"metadata": {}, "spec": {"type": "LoadBalancer"}}
_PARAMETERS = ("spec", "infrastructure", "parametersRef")


async def check_limits(plan: Plan, site: Site, live: Live, after: Values) -> None:
    """Refuse a new limit on access that another gateway lacks. For an old limit, only name that gateway.

    The values reach only the gateway of the release `peering`, while peers may enter through the other.
    """
    if live.service:
        is_new = bool(access.limits_lacking(live.service, after))
    else:
        if not (site.options.internal or INTERNAL.read(given(site) or {})):
            after = without_internal_marks(after)  # the default of a new gateway is no wish for the others
        is_new = map_at(live.values, GATEWAY_VALUES) != map_at(after, GATEWAY_VALUES)
    for gateway in await _other_gateways(site, live):
        metadata = gateway["metadata"]
        service = await site.cluster.client.get(SERVICE, metadata["namespace"], metadata["name"])
        if not service or not (lacking := access.limits_lacking(service, after)):
            continue
        command = ""
        # The other limits would give it another address, and so break the links to it.
        if lacking == [access.SOURCE_RANGES] and service["spec"]["type"] == "LoadBalancer":
            command = await _ranges_command(site, gateway, access.source_ranges(after))
        fix = f"run `{command}`" if command else _BY_HAND
        text = _stays_open(key_of(gateway), lacking)
        if is_new and not site.options.widen_access:
            plan.refuse(site, f"{text}. If you mean this, add --widen-access. Otherwise first {fix}")
        else:
            plan.notes.append(f"{site}: {text}; {fix}")


def check_install(preflight: Preflight, tools: Tools) -> None:
    """Do the same for `peerd install`, which reaches the cluster only through kubectl."""
    wanted = preflight.wanted
    after = {release.name: release.values for release in releases(wanted)}
    if preflight.problems or not access.limits_lacking(_OPEN_SERVICE, after):
        return
    query = f"get services --all-namespaces --selector {GATEWAY_NAME},{GENERATED_LABEL} --output json"
    listed = dig(after, "peerd", "gateways", "namespaces") or ()
    lacking = {
        key_of(service): access.limits_lacking(service, after)
        for service in json.loads(ask(f"{tools.kubectl} {query}"))["items"]
        if service["metadata"]["namespace"] in {wanted.namespace, GATEWAY_NAMESPACE, *listed}
    }
    is_new = lacking.pop(f"{wanted.namespace}/{_name_in(after)}", None)
    lines = preflight.problems if is_new else preflight.warnings
    lines.extend(f"{_stays_open(key, limits)}; {_BY_HAND}" for key, limits in lacking.items() if limits)


def _stays_open(gateway: str, lacking: Sequence[str]) -> str:
    return f"Gateway {gateway} STAYS OPEN: it does not get {' and '.join(lacking)} from the values"


def _name_in(state: Values) -> str:
    return str(dig(state, *GATEWAY_VALUES, "name") or EAST_WEST_CLASS)


async def _other_gateways(site: Site, live: Live) -> list[Tree]:
    """Return peerd's gateways besides that of the release. A tenant's Gateway must not stop the command."""
    if not site.peerd:
        return []
    listed = arguments(site.peerd, "--gateway-namespaces")
    namespaces = {*linking.trusted_namespaces(site), *listed, GATEWAY_NAMESPACE}
    return [
        tree
        for tree in await site.cluster.client.list(GATEWAY, empty_on={NOT_FOUND})
        if tree["spec"]["gatewayClassName"] == EAST_WEST_CLASS
        and tree["metadata"]["namespace"] in namespaces
        and not (live.gateway and key_of(tree) == key_of(live.gateway))
    ]


async def _ranges_command(site: Site, gateway: Tree, ranges: list[str]) -> str:
    """Return the command that adds *ranges* to a gateway's parameters, or "" if only their owner can."""
    name, namespace = gateway["metadata"]["name"], gateway["metadata"]["namespace"]
    named = map_at(gateway, _PARAMETERS).get("name")
    map_name = named or f"{name}-parameters"
    present = await site.cluster.client.get(CONFIG_MAP, namespace, map_name)
    try:
        service = read_settings(map_at(present or {}, ("data",)).get("service", "").encode()) or {}
    except UnreadableFileError:
        return ""
    if owner_of(present or gateway) or not isinstance(service, dict) or (present and not named):
        return ""
    text = json.dumps(with_value(service, ("spec", "loadBalancerSourceRanges"), ranges))
    if present:
        commands = [_patch("configmap", map_name, {"data": {"service": text}})]
    else:
        reference = with_value({}, _PARAMETERS, {"group": "", "kind": "ConfigMap", "name": map_name})
        create = "create", "configmap", map_name, f"--from-literal=service={text}"
        commands = [shlex.join(create), _patch(GATEWAYS, name, reference)]
    return " && ".join(f"{site.tools.kubectl} --namespace {namespace} {each}" for each in commands)


def _patch(kind: str, name: str, changes: Tree) -> str:
    return shlex.join(("patch", kind, name, "--type=merge", "--patch", json.dumps(changes)))


async def check_removal(plan: Plan, site: Site, live: Live, after: Values, sites: Sequence[Site]) -> None:
    """Refuse values that remove or rename the gateway while a link leads to it, or may."""
    old, new = _name_in(live.values or after), _name_in(after)
    is_ours = access.has_gateway(live.values) if live.values else live.gateway and owner_of(live.gateway)
    if not (live.gateway and is_ours) or (access.has_gateway(after) and old == new):
        return
    callers = {link.cluster for link in await linking.read_links(site)} - {other.name for other in sites}
    for other in sites:
        links = await linking.read_links(other) if other is not site else ()
        if any((link.cluster, link.namespace) == (site.name, site.gateway_namespace) for link in links):
            callers.add(other.name)
    if callers and not site.options.force:
        plan.refuse(
            site,
            f"--values: they remove Gateway {key_of(live.gateway)}, so calls from {some(sorted(callers))}"
            f" may fail. First move those links ({_GUIDE}), and name all contexts; or add --force",
        )
