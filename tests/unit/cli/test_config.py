"""Settings of `peerd serve`: their sources and values. Each error shows the setting, its value and a fix."""

import re
import subprocess
import sys

import pytest
from click.testing import CliRunner

from peerd.cli.config import resolve
from peerd.cli.main import main
from peerd.model.config import SETTINGS, ServeConfig
from peerd.model.forms import ConfigError


def test_each_field_is_a_setting():
    assert {setting.field for setting in SETTINGS} == set(ServeConfig.__struct_fields__) - {"drain_seconds"}


def test_each_setting_shows_how_to_write_its_value():
    for setting in SETTINGS:
        assert setting.choices or setting.example or setting.default, setting.name


def test_flag_wins_over_environment_file_and_default(base, tmp_path):
    file = tmp_path / "peerd.yaml"
    file.write_text("cluster-id: file\nnetwork: file\ntrust-domain: file\n")
    flags = {**base, "cluster_id": "flag", "network": None}
    config = resolve(flags, {"PEERD_CLUSTER_ID": "env", "PEERD_NETWORK": "env"}, file)
    assert (config.cluster_id, config.network, config.trust_domain) == ("flag", "env", "file")
    assert config.system_namespace == "istio-system"


@pytest.mark.parametrize(
    ("text", "field", "value"),
    [
        ("peering: off", "peering", False),
        ("probe-failover: off", "probe_failover", False),
        ("peering: 'on'", "peering", True),
        ("token-audiences: [a, b]", "token_audiences", ("a", "b")),
        ("token-audiences: a, b", "token_audiences", ("a", "b")),
        ("network: 7", "network", "7"),
        ("network: null", "network", ""),
        ("xds-addr: '[::1]:15012'", "xds_addr", "[::1]:15012"),
        ("heartbeat-seconds: 5", "heartbeat_seconds", 5),
    ],
)
def test_file_may_use_yaml_types(base, tmp_path, text, field, value):
    file = tmp_path / "peerd.yaml"
    file.write_text(text)
    assert getattr(resolve(base, {}, file), field) == value


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("cluster_id: x", "has unknown keys: cluster_id; did you mean cluster-id?"),
        ("zzz: x\naaa: y", "has unknown keys: aaa, zzz; see peerd serve --help"),
        ("- a", "is not a mapping; write one"),
        ("a: [", "is not valid YAML: .* correct the file"),
        ("network: a\nnetwork: b", r"has network twice \(line 2\); remove one of the two"),
        ("network: a\n---\nnetwork: b", "has several documents"),
        ("cluster-id: [a]", r"cluster-id is \['a'\]; write it as ID"),
        ("peering: 3", "peering 3: is not an allowed value; use one of on, off"),
    ],
)
def test_error_in_file_names_file_key_and_fix(base, tmp_path, text, message):
    file = tmp_path / "peerd.yaml"
    file.write_text(text)
    with pytest.raises(ConfigError, match=rf"{file}.*{message}"):
        resolve(base, {}, file)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-32"])
def test_file_may_have_any_unicode_encoding(base, tmp_path, encoding):
    file = tmp_path / "peerd.yaml"
    file.write_bytes("network: east  # café\r\n".encode(encoding))
    assert resolve(base, {}, file).network == "east"
    file.write_bytes("\nnetwork: café\n".encode("latin-1"))
    with pytest.raises(ConfigError, match=r"line 2 is not UTF-8 text .* save it as UTF-8"):
        resolve(base, {}, file)


def test_missing_file_is_named(base, tmp_path):
    with pytest.raises(ConfigError, match=r"--config .*no.yaml: cannot be read: No such file.*; name a YAML"):
        resolve(base, {}, tmp_path / "no.yaml")


@pytest.mark.parametrize("name", ["source", "state_dir"])
def test_missing_required_setting_is_named(base, name):
    flag = name.replace("_", "-")
    with pytest.raises(ConfigError, match=rf"--{flag}: is required; give --{flag} .*PEERD_.*--config"):
        resolve({**base, name: None}, {}, None)


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ({"xds_addr": "nonsense"}, "--xds-addr nonsense: is not an address"),
        ({"xds_addr": "::1:80"}, "--xds-addr ::1:80: is not an address .*in brackets"),
        ({"xds_addr": "h:70000"}, "--xds-addr h:70000: is not an address"),
        ({"source": "kube:"}, "--source kube:: is not a source; write kube, kube:PATH"),
        ({"source": "etcd:x"}, "--source etcd:x: is not a source; write kube, kube:PATH"),
        ({"source": "dir:/no/such"}, "--source dir:/no/such: is not a directory; create it"),
        ({"mode": "addon"}, "--mode addon: needs a cluster to write into, .*; use --source kube"),
        ({"mode": "Split"}, "--mode split: was removed; .* while it still runs peerd 0.12.0"),
        ({"mode": "alone"}, "--mode alone: is not an allowed value; use one of standalone, addon$"),
        ({"mode": "addon", "source": "http://me:secret@host/"}, "^(?!.*secret)--mode addon: needs a cluster"),
        ({"ca_addr": "istio-csr"}, "--ca-addr istio-csr: is not an address"),
        ({"ca_addr": "ca:443", "ca_dir": "certs"}, "--ca-addr ca:443: .* remove one of the two"),
        ({"ca_addr": "istiod.istio-system.svc.cluster.local:15012"}, "is peerd's own Service"),
        ({"log_level": "loud"}, "--log-level loud: is not an allowed value; use one of debug"),
        ({"cluster_domain": ".example"}, r"--cluster-domain .* is not a DNS domain"),
        ({"cluster_domain": "example."}, r"--cluster-domain .* is not a DNS domain"),
        ({"cluster_domain": "Example"}, r"--cluster-domain .* is not a DNS domain"),
        ({"cluster_domain": "a..b"}, r"--cluster-domain .* is not a DNS domain"),
        ({"cluster_domain": "*.example"}, r"--cluster-domain .* is not a DNS domain"),
        ({"insecure_plaintext_addr": "0.0.0.0:15010"}, "refused for anything but loopback; use 127.0.0.1"),
        ({"insecure_plaintext_addr": ":15010"}, "refused for anything but loopback"),
        ({"insecure_plaintext_addr": "example.com:1"}, "refused for anything but loopback"),
    ],
)
def test_invalid_value_is_named_with_fix(base, flags, message):
    with pytest.raises(ConfigError, match=message):
        resolve({**base, **flags}, {}, None)


@pytest.mark.parametrize("address", ["127.0.0.1:15010", "127.9.9.9:1", "[::1]:15010", "localhost:15010"])
def test_loopback_addresses_may_be_plaintext(base, address):
    assert resolve(base, {}, None).insecure_plaintext_addr == ""
    assert resolve({**base, "insecure_plaintext_addr": address}, {}, None).insecure_plaintext_addr == address


@pytest.mark.parametrize("source", ["kube", "kube:/root/.kube/config"])
@pytest.mark.parametrize("mode", ["standalone", "addon"])
def test_api_server_allows_each_mode(base, source, mode):
    config = resolve({**base, "source": source, "mode": mode}, {}, None)
    assert (config.source, config.mode) == (source, mode)


def test_help_shows_each_setting_with_its_variable():
    result = CliRunner().invoke(main, ["serve", "--help"], terminal_width=200)
    assert result.exit_code == 0
    text = " ".join(result.output.split())
    for setting in SETTINGS:
        assert f"--{setting.name} {setting.metavar} {setting.help}" in text
        assert f"[env: {setting.variable}]" in text


def test_invalid_setting_exits_2_with_one_line():
    result = CliRunner().invoke(main, ["serve", "--source", "dir:/no/such", "--state-dir", "y"])
    assert result.exit_code == 2
    problem = "is not a directory; create it, or name a directory of manifests"
    assert result.stderr == f"peerd: error: --source dir:/no/such: {problem}\n"


def test_help_imports_no_server():
    """`peerd --help` is fast because it imports no subcommand, and no library except click."""
    code = (
        "import sys; from peerd.cli.main import main; main(['--help'], standalone_mode=False);"
        "print(*(m for m in sys.modules if m.startswith('peerd.') or m in ('asyncio', 'msgspec')))"
    )
    result = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    *output, modules = result.stdout.splitlines()
    assert set(modules.split()) == {"peerd.cli", "peerd.cli.main", "peerd.cli.lazy_group"}
    assert re.search(r"serve +Run the control plane of one cluster\.", "\n".join(output))


def test_the_variable_of_the_removed_setting_steering_is_not_ignored():
    with pytest.raises(ConfigError, match="rename it to PEERD_PROBE_FAILOVER"):
        resolve({"source": "dir:.", "state_dir": "state"}, {"PEERD_STEERING": "off"}, None)
