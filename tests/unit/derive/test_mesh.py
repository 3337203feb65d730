"""The mesh configuration, and its effect on workloads, services and policies."""

import pytest

from peerd.derive.local.mesh import parse_mesh
from peerd.model.authorization import PolicyScope
from peerd.model.kube.core import ConfigMap
from peerd.model.kube.meta import LabelRequirement, LabelSelector, ObjectMeta
from peerd.model.mesh import MeshConfig, ScopeRule, Settings
from peerd.model.mode import RunMode
from peerd.modes import new_world
from tests.support.reported import Reported
from tests.support.rigs.clusters import config_map, namespace, pod, service, system
from tests.support.rigs.derived import diagnostics, workload
from tests.support.rigs.worlds import Seen, finish, from_scratch
from tests.unit.derive.builders import manifest

OBJECTS = [namespace("shop", {"env": "prod"}), pod("p", "app", "10.0.0.1"), service("s")]


def derived(*objects, **settings):
    return from_scratch([*OBJECTS, *objects], Settings(**settings))


def parse(text):
    parsed = parse_mesh(ConfigMap(ObjectMeta("istio", "istio-system"), {"mesh": text}))
    return parsed.config, [problem.field for problem in parsed.diagnostics]


def test_an_empty_configuration_has_the_defaults_of_the_ambient_profile():
    """The default trust domain is cluster.local, and a default rule handles `istio.io/global` (D6, D25)."""
    rule = ScopeRule(LabelSelector(), LabelSelector({"istio.io/global": "true"}), "GLOBAL")
    assert parse("") == (MeshConfig("cluster.local", service_scope_configs=(rule,)), [])


def test_fields_are_read_and_null_values_ignored():
    text = """
        trustDomain: td
        trustDomainAliases: [old]
        rootNamespace: null
        accessLogFile: /dev/stdout
        discoverySelectors: [{matchExpressions: [{key: env, operator: NotIn, values: [dev]}]}]
        serviceScopeConfigs:
        - {servicesSelector: {matchLabels: {a: b}}, namespaceSelector: null, scope: GLOBAL}
    """
    selector = LabelSelector(match_expressions=(LabelRequirement("env", "NotIn", ("dev",)),))
    expected = MeshConfig(
        trust_domain="td",
        trust_domain_aliases=("old",),
        discovery_selectors=(selector,),
        service_scope_configs=(ScopeRule(LabelSelector(), LabelSelector({"a": "b"}), "GLOBAL"),),
    )
    assert parse(text) == (expected, [])


@pytest.mark.provokes("MeshFieldInvalid", "MeshFieldMisspelt", "VisibilityUnknown", "MeshScopeUnknown")
@pytest.mark.parametrize(
    ("text", "field"),
    [
        ("trustDomain: [x]", "trustDomain"),
        ("discoverySelectors: 5", "discoverySelectors"),
        ("serviceEntryVisibility: {defaultVisibility: HIDDEN}", "serviceEntryVisibility"),
        ("discoverySelector: []", "discoverySelector"),
        ("TrustDomain: a", "TrustDomain"),
        ("serviceScopeConfigs: [{scope: global}]", "serviceScopeConfigs"),
    ],
)
def test_an_invalid_field_is_reported_and_has_its_default(text, field):
    """If peerd does not use a field of Istio's MeshConfig, it does not report that field."""
    config, fields = parse(f"{text}\ndefaultVirtualServiceExportTo: []\nrootNamespace: r\n")
    assert (config.trust_domain, fields) == ("cluster.local", [f"data.mesh.{field}"])


@pytest.mark.provokes("MeshConfigUnreadable")
@pytest.mark.parametrize("text", ["a: [", "just words", "trustDomain: a\n---\ntrustDomain: b\n"])
def test_an_unreadable_configuration_is_reported(text):
    assert parse(text) == (None, ["data.mesh"])


@pytest.mark.provokes("MeshFieldTwice")
def test_of_a_field_that_is_written_twice_the_last_value_counts():
    config, fields = parse("trustDomain: a\ntrustDomain: b\n")
    assert (config.trust_domain, fields) == ("b", ["data.mesh.trustDomain"])


def test_an_unreadable_configuration_keeps_the_last_good_one():
    world, seen = new_world(Settings()), Seen()
    for batch in ([*OBJECTS, config_map("trustDomain: td")], [config_map("a: [")]):
        world.apply(batch)
        seen.take(finish(world))
    assert workload(seen, "p").trust_domain == "td"
    assert [problem.field for problem in diagnostics(seen)] == ["data.mesh"]


PLAIN, OF_REVISION = config_map("trustDomain: plain"), config_map("trustDomain: r1", "istio-r1")


@pytest.mark.parametrize(
    ("objects", "settings", "trust_domain"),
    [
        ([], {}, ""),  # `cluster.local` is sent as an empty string
        ([PLAIN], {}, "plain"),
        ([PLAIN], {"trust_domain": "flag"}, "flag"),
        ([PLAIN, OF_REVISION], {"revision": "r1"}, "r1"),
        ([PLAIN, OF_REVISION], {}, "plain"),
        ([config_map("trustDomain: plain", namespace="other")], {}, ""),
    ],
)
def test_the_trust_domain_comes_from_the_flag_or_the_config_map_of_the_revision(
    objects, settings, trust_domain
):
    """`istio-<revision>` wins over `istio` (D6)."""
    assert workload(derived(*objects, **settings), "p").trust_domain == trust_domain


@pytest.mark.parametrize(
    ("selectors", "served"),
    [
        ("[]", True),
        ("[{matchLabels: {env: prod}}]", True),
        ("[{matchLabels: {env: dev}}, {matchExpressions: [{key: env, operator: Exists}]}]", True),
        ("[{matchLabels: {env: dev}}]", False),
        ("[{matchExpressions: [{key: env, operator: DoesNotExist}]}]", False),
        ("[{matchExpressions: [{key: env, operator: Guess}]}]", False),
    ],
)
def test_objects_count_only_in_selected_namespaces(selectors, served):
    seen = derived(config_map(f"discoverySelectors: {selectors}"))
    assert bool(seen.parts["addresses"]) is served


def policies(namespace):
    rule = {"from": [{"source": {"notNamespaces": ["shop"]}}]}
    return [
        manifest("PeerAuthentication", "default", {"mtls": {"mode": "STRICT"}}, namespace=namespace),
        manifest(
            "AuthorizationPolicy", "no-strangers", {"action": "DENY", "rules": [rule]}, namespace=namespace
        ),
    ]


NOWHERE = "discoverySelectors: [{matchLabels: {env: prod}}]"


@pytest.mark.parametrize(
    ("mesh", "system_namespace", "place", "everywhere"),
    [
        ("", "istio-system", "istio-system", True),
        ("", "mesh-system", "mesh-system", True),  # by default, the system namespace is the root
        ("", "mesh-system", "istio-system", False),
        ("rootNamespace: policies", "mesh-system", "policies", True),
        ("rootNamespace: policies", "mesh-system", "mesh-system", False),
        ("rootNamespace: istio-system", "mesh-system", "istio-system", True),
        # Discovery selectors never exclude mesh-wide policies.
        (NOWHERE, "mesh-system", "mesh-system", True),
        (f"rootNamespace: policies\n{NOWHERE}", "m", "policies", True),
    ],
)
def test_policies_of_the_root_namespace_apply_to_the_whole_mesh(mesh, system_namespace, place, everywhere):
    mesh = config_map(mesh, namespace=system_namespace)
    seen = derived(mesh, *policies(place), system_namespace=system_namespace)
    deny = seen.parts["policies"][f"{place}/no-strangers"]
    assert (deny.scope is PolicyScope.GLOBAL) is everywhere
    assert bool(workload(seen, "p").authorization_policies) is everywhere


@pytest.mark.provokes("NotTheRootNamespace")
def test_policies_that_are_mesh_wide_only_for_istio_are_reported():
    """Istio's default root namespace is istio-system, but peerd's is the system namespace."""
    in_istio_system = policies("istio-system")
    problems = diagnostics(derived(*in_istio_system, system_namespace="mesh-system"))
    assert [problem.object for problem in problems] == [
        "AuthorizationPolicy/istio-system/no-strangers",
        "PeerAuthentication/istio-system/default",
    ]
    assert problems == [Reported("NotTheRootNamespace", "mesh-system")] * 2
    mesh = config_map("rootNamespace: mesh-system", namespace="mesh-system")
    assert diagnostics(derived(mesh, *in_istio_system, system_namespace="mesh-system")) == []


@pytest.mark.provokes("SystemNamespaceNotDiscovered")
@pytest.mark.parametrize(
    ("mode", "places"), [(RunMode.NO_API_SERVER, []), (RunMode.ADDON, ["Namespace/istio-system"])]
)
def test_in_mode_addon_selectors_that_exclude_the_system_namespace_are_reported(mode, places):
    """istiod would ignore everything that peerd writes into that namespace."""
    mesh = config_map("discoverySelectors: [{matchLabels: {team: shop}}]")
    seen = from_scratch([system("net1"), mesh], Settings(mode=mode))
    assert [problem.object for problem in diagnostics(seen)] == places


@pytest.mark.provokes("NetworkSettingDiffers")
@pytest.mark.parametrize(
    ("objects", "flag", "network", "problems"),
    [
        ([system("net1")], "", "net1", []),
        ([], "flag", "flag", []),
        ([system("net1")], "flag", "net1", ["Namespace/istio-system"]),
    ],
)
def test_the_network_comes_from_the_label_or_otherwise_from_the_flag(objects, flag, network, problems):
    """A flag that differs from the label is reported (D6)."""
    seen = derived(*objects, network=flag)
    addresses = seen.parts["addresses"]["shop/s.shop.svc.cluster.local"].addresses
    assert seen.network == workload(seen, "p").network == addresses[0].network == network
    assert [problem.object for problem in diagnostics(seen)] == problems
