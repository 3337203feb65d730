"""On an invalid value, each command exits with code 2. One line shows the setting, the value and a fix."""

import pytest
from click.testing import CliRunner

from peerd.cli.config import resolve
from peerd.cli.main import main
from peerd.model.config import SETTINGS
from peerd.model.forms import ConfigError

MAY_BE_EMPTY = {
    *("assume-ztunnel-features", "endpoint-ranges", "linking-expire-after"),
    *("kube-context", "trust-domain", "revision", "network", "gateway-image", "prometheus-url"),
    *("gateway-namespaces", "trusted-gateway-namespaces", "peer-trust-domains"),
}


@pytest.mark.parametrize("setting", SETTINGS, ids=lambda setting: setting.name)
def test_empty_text_is_refused_unless_it_means_the_default(base, setting):
    """`--cluster-id "$UNSET"` in a shell gives an empty value. An empty PEERD_… variable counts as unset."""
    given = {**base, setting.field: ""}
    if setting.name in MAY_BE_EMPTY:
        assert resolve(given, {}, None) == resolve(base, {}, None) or setting.kind == "list"
    else:
        with pytest.raises(ConfigError, match=f"--{setting.name}"):
            resolve(given, {}, None)
    if not setting.required:
        assert resolve(base, {setting.variable: ""}, None) == resolve(base, {}, None)


def test_a_key_without_a_value_means_the_default_except_for_the_cluster_id(base, tmp_path):
    (file := tmp_path / "peerd.yaml").write_text("ca-dir:\npeering:\ngateway-addr:\n")
    assert resolve(base, {}, file) == resolve(base, {}, None)
    file.write_text("cluster-id:\n")
    with pytest.raises(ConfigError, match=f"{file}: cluster-id"):
        resolve(base, {}, file)


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("cluster-id", "my cluster"),
        ("cluster-id", "east\n"),
        ("cluster-id", "east,west"),
        ("cluster-id", "x" * 300),
        ("trust-domain", "spiffe://cluster.local"),
        ("trust-domain", "cluster.local/ns"),
        ("system-namespace", "Istio_System"),
        ("system-namespace", "istio-system/peerd"),
        ("revision", "1.28"),
        ("network", "east net"),
        ("network", "x" * 64),
        ("gateway-image", "peerd latest"),
        ("envoy-image", "-"),
        ("gateway-namespaces", "a,B"),
        ("trusted-gateway-namespaces", "a/b"),
        ("endpoint-ranges", "any"),
        ("endpoint-ranges", "shop=10.0.0.1/8"),
        ("endpoint-ranges", "=10.0.0.0/8"),
        ("token-issuer", "https://a b"),
        ("token-audiences", " , "),
        ("trusted-ztunnel-accounts", "ztunnel"),
        ("trusted-ztunnel-accounts", "istio-system/ztunnel,istio-system/"),
        ("trusted-ztunnel-accounts", "a/b/c"),
        ("peer-service-account", "istio-system/peerd"),
        ("peer-trust-domains", "a,b/c"),
        ("istiod-addr", ":15012"),
        ("istiod-addr", "istiod:0"),
        ("heartbeat-seconds", "0"),
        ("heartbeat-seconds", "1.5"),
    ],
)
def test_serve_refuses_invalid_value(base, tmp_path, name, value):
    field, variable = name.replace("-", "_"), f"PEERD_{name.replace('-', '_').upper()}"
    (tmp_path / "peerd.yaml").write_text(f"{name}: {value!r}")
    for flags, environment, file, origin in (
        ({**base, field: value}, {}, None, f"--{name}"),
        (base, {variable: value}, None, variable),
        (base, {}, tmp_path / "peerd.yaml", f"peerd.yaml: {name}"),
    ):
        with pytest.raises(ConfigError) as refused:
            resolve(flags, environment, file)
        assert origin in str(refused.value)
        assert "; " in str(refused.value)
        assert "\n" not in str(refused.value)


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("cluster-id", "gke_project_europe-west1_east"),
        ("cluster-id", "arn:aws:eks:eu-west-1:123456789012:cluster/east"),
        ("cluster-id", "Kubernetes"),
        ("trust-domain", "td_1.example.org"),
        ("network", "vpc_1.a"),
        ("revision", "1-28-0"),
        ("envoy-image", "registry:5000/a/envoy@sha256:0a"),
        ("token-issuer", "https://oidc.eks.eu-west-1.amazonaws.com/id/ABC"),
        ("trusted-ztunnel-accounts", "istio-system/ztunnel,kube-system/ztunnel.1"),
    ],
)
def test_names_of_real_clusters_are_accepted(base, name, value):
    """Cloud providers and Istio generate names like these."""
    resolve({**base, name.replace("-", "_"): value}, {}, None)


@pytest.mark.parametrize(
    ("command", "named"),
    [
        (["certs", "root", "--dir", ""], "--dir"),
        (["certs", "root", "--dir", "c", "--organization", ""], "--organization"),
        (["certs", "root", "--dir", "c", "--days", "999999999"], "--days"),
        (["certs", "cluster", "", "--root", "c", "--dir", "c"], "NAME"),
        (["certs", "cluster", "../east", "--root", "c", "--dir", "c"], "NAME"),
        (["certs", "cluster", "my cluster", "--root", "c", "--dir", "c"], "NAME"),
        (["certs", "token-issuer", "--dir", ""], "--dir"),
        (["certs", "token", "ztunnel", "--issuer", "c"], "NAMESPACE/ACCOUNT"),
        (["certs", "token", "a/b/c", "--issuer", "c"], "NAMESPACE/ACCOUNT"),
        (["certs", "token", "a/b", "--issuer", "c", "--ttl", "99999999999999"], "--ttl"),
        (["demo", "--patience", "0"], "--patience"),
        (["machine", "remove", "legacy"], "NAMESPACE/NAME"),
        (["machine", "add", "shop/le.gacy", "--address", "192.0.2.1"], "NAMESPACE/NAME"),
        (["machine", "add", "shop/vm", "--address", "vm.example"], "--address"),
        (["machine", "add", "shop/vm", "--address", "2001:db8::1"], "--address"),
        (["machine", "add", "shop/vm", "--address", "192.0.2.1", "--ports", "80:"], "--ports"),
        (["machine", "add", "shop/vm", "--address", "192.0.2.1", "--ports", "99999"], "--ports"),
        (["machine", "add", "shop/vm", "--address", "192.0.2.1", "--ports", "a:1,a:2"], "--ports"),
        (["machine", "add", "shop/vm", "--address", "192.0.2.1", "--ports", "a:1:2,b:1:3"], "--ports"),
        (["machine", "list", "--kubeconfig", "missing"], "missing"),
        (["demo", "--patience", "nan"], "--patience"),
        (["uninstall", "--system-namespace", ""], "--system-namespace"),
        (["uninstall", "--deployment", "peerd istiod"], "--deployment"),
        (["uninstall", "--patience", "-1"], "--patience"),
    ],
    ids=lambda value: " ".join(value) if isinstance(value, list) else value,
)
def test_other_commands_refuse_invalid_value(monkeypatch, tmp_path, command, named):
    monkeypatch.chdir(tmp_path)
    result = CliRunner().invoke(main, command)
    assert (result.exit_code, list(tmp_path.iterdir())) == (2, [])
    assert named in result.stderr
