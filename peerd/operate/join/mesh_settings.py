"""The settings of a cluster's istiod that peerd relies on, or does not follow."""

from collections.abc import Iterator, Sequence

from peerd.derive.istiod_flags import COMPLIANCE_POLICY, ONLY_TLS_1_2, WITHOUT_TLS_1_3
from peerd.derive.names.scope import SHARING_LABEL, is_global_by_rule
from peerd.derive.names.takeover_rules import sharing_rules
from peerd.kube.resources import ROOTS_CONFIG_MAP
from peerd.model.keys import ISTIO_GLOBAL
from peerd.model.kube.meta import LabelSelector
from peerd.model.mesh import ScopeRule
from peerd.operate.join.reach import variables_of
from peerd.operate.join.scope_rules import as_values
from peerd.operate.join.site import Plan, Site, manager_of
from peerd.operate.trees import Tree, argument, containers, key_of, variable

_BAGGAGE = "AMBIENT_ENABLE_BAGGAGE"
_LABEL = {ISTIO_GLOBAL: "true"}
_RULE = ScopeRule(LabelSelector(), LabelSelector(_LABEL), "GLOBAL")
_MESH_FILE = "/etc/istio/config/mesh"


async def check(plan: Plan, site: Site) -> None:
    """Refuse a new cluster whose settings break calls. A joined one gets notes, so that upgrades go on."""
    serving = site.istio.istiods[0]
    variables = await variables_of(site, containers(serving)[0])
    notes = [*_not_followed(site)]
    for obstacle in _obstacles(site, variables):
        if site.peerd:
            notes.append(obstacle)
        else:
            plan.refuse(site, obstacle)
    is_first_run = not (site.peerd and site.journal_version)
    rules = site.istio.mesh.service_scope_configs
    if rules and not sharing_rules(rules):
        notes.append(
            f"the label {SHARING_LABEL} SHARES NOTHING, because the rules for takeovers have"
            f" replaced Istio's own rule. Add {_with_usual_rule(site)}"
        )
    elif is_first_run:
        notes += _unusual_rules(site)
    if is_first_run and not variables.get(_BAGGAGE):
        notes.append(
            "in the metrics of waypoints, and so in Kiali's graph, the workloads of other networks are"
            f' "unknown"; to name them, give istiod the flag {_BAGGAGE}=true'
        )
    plan.notes += (f"{site}: {note}" for note in notes)
    if (bundle := variables.get("PILOT_CA_CERT_CONFIGMAP") or ROOTS_CONFIG_MAP) != ROOTS_CONFIG_MAP:
        plan.refuse(
            site,
            f"istiod writes its roots to ConfigMap {bundle}, but peerd reads {ROOTS_CONFIG_MAP}; remove"
            " global.trustBundleName",
        )


def label_shares(sites: Sequence[Site]) -> bool:
    """Return whether Istio's usual label makes a Service global in every namespace of these clusters."""
    return all(is_global_by_rule(_LABEL, {}, site.istio.mesh.service_scope_configs) for site in sites)


def _obstacles(site: Site, variables: dict[str, str]) -> Iterator[str]:
    istio, serving = site.istio, site.istio.istiods[0]
    name = f"istio-{istio.revision}".rstrip("-")
    where = f"ConfigMap {istio.namespace}/{name}"
    if (volume := _mesh_volume(serving)) and volume.get("configMap", {}).get("name") != name:
        yield (
            f"Deployment {key_of(serving)} reads the mesh configuration from its volume {volume['name']},"
            f" but peerd reads {where}; move the configuration there, and remove that volume"
        )
    elif not any(rule.scope == "GLOBAL" for rule in istio.mesh.service_scope_configs):
        yield (
            f"{where} has no GLOBAL rule in serviceScopeConfigs, so istiod keeps every Service local,"
            f" whatever its labels. If you write that ConfigMap yourself, add the rule to its key mesh."
            f" Otherwise add {_with_usual_rule(site)}"
        )
    if variables.get(COMPLIANCE_POLICY) == WITHOUT_TLS_1_3:
        yield (
            f"Deployment {key_of(serving)} has {COMPLIANCE_POLICY}={WITHOUT_TLS_1_3}, so {ONLY_TLS_1_2};"
            " set it to fips-140-3"
        )


def _with_usual_rule(site: Site) -> str:
    return as_values(manager_of(site.istio.istiods[0]), (*site.istio.mesh.service_scope_configs, _RULE))


def _mesh_volume(deployment: Tree) -> Tree | None:
    """Return the volume with the file that istiod prefers to its ConfigMap."""
    file = "/" + (argument(deployment, "--meshConfig") or _MESH_FILE).removeprefix("./").lstrip("/")
    names = {
        mount["name"]
        for mount in containers(deployment)[0].get("volumeMounts") or ()
        if mount["mountPath"].rstrip("/") in {file, file.rpartition("/")[0]}
    }
    volumes = deployment["spec"]["template"]["spec"].get("volumes") or ()
    return next((volume for volume in volumes if volume["name"] in names), None)


def _unusual_rules(site: Site) -> Iterator[str]:
    rules = [rule for rule in site.istio.mesh.service_scope_configs if rule.scope == "GLOBAL"]
    field, label = "meshConfig.serviceScopeConfigs", SHARING_LABEL
    if is_global_by_rule({}, {}, rules):
        yield f"by {field}, Services WITHOUT ANY LABEL are global, so the other clusters can call them"
    elif rules and not any(rule.services_selector.matches(_LABEL) for rule in rules):
        yield f"the label {label} SHARES NOTHING there, because no GLOBAL rule of {field} selects it"
    elif rules and not is_global_by_rule(_LABEL, {}, rules):
        yield f"the label {label} works only in the namespaces that {field} selects"


def _not_followed(site: Site) -> Iterator[str]:
    istio = site.istio
    if shared := variable(istio.istiods[0], "SHARED_MESH_CONFIG"):
        yield (
            f"peerd does not read ConfigMap {shared}; if that has serviceScopeConfigs or"
            " discoverySelectors, move them to istiod's meshConfig"
        )
    if not istio.is_discovered:
        yield (
            f"meshConfig.discoverySelectors leave out {istio.namespace}, so istiod SEES NO LINK"
            " there; label that Namespace so that they match it"
        )
    if istio.has_mesh_networks:
        yield (
            "peerd does not read global.meshNetworks; remove the networks of linked clusters there,"
            " or Envoys may use other gateways for them"
        )
