"""`peerd join` after a cluster has changed its CA or its root."""

import json
import time

import pytest
from click.testing import CliRunner

from peerd.cli.main import main
from peerd.identity.ca_create import make_cluster_ca
from peerd.model.keys import EXPORT_TO, IMPORTERS, ISSUER
from peerd.operate.trees import annotation
from peerd.peering.renewals.records import merge_records, read_records
from peerd.transport.tls import public_key_sha256
from tests.support.fakes.running_istio import Meshes, root, root_pem, secret, tree_of
from tests.support.wording import says
from tests.unit.operate.joining import JOIN, apart, refusal, steps, succeed, with_secrets


@pytest.fixture
def meshes(monkeypatch):
    return Meshes(monkeypatch)


def key(name):
    return public_key_sha256(root(name).certificate)


def sign_under(cluster, name, *also_trusted, restart=("istiod", "ztunnel")):
    files = make_cluster_ca(root(name), "any", time.time()) | {"root-cert.pem": root_pem(name, *also_trusted)}
    cluster.api.put(secret("cacerts", files))
    for program in restart:
        cluster._start(program)


def pin(cluster, other):
    return annotation(cluster.get("Gateway", other), ISSUER.name)


def record(cluster, pinned, **followed):
    records = [[{"cluster": "west", "issuer": pinned}, followed]]
    cluster.api.put(
        tree_of("v1", "ConfigMap", "peerd-issuers") | {"data": {"state.json": json.dumps(records)}}
    )


def records(cluster):
    return read_records(cluster.get("ConfigMap", "peerd-issuers")["data"]["state.json"].encode())


def as_cert_manager(cluster):
    data = cluster.get("Secret", "cacerts")["data"]
    names = {"tls.crt": "ca-cert.pem", "tls.key": "ca-key.pem", "ca.crt": "root-cert.pem"}
    cluster.api.put(secret("cacerts", {}) | {"data": {new: data[old] for new, old in names.items()}})


def system(cluster, **changes):
    tree = cluster.api.objects("Namespace")["", cluster.namespace]
    if changes:
        cluster.api.delete("Namespace", "", cluster.namespace)
        cluster.api.put({"apiVersion": "v1", "kind": "Namespace", "metadata": tree["metadata"] | changes})
    return tree


def test_a_next_root_needs_approval_and_the_old_one_goes_when_its_cluster_has_dropped_it(meshes):
    east, west = apart(meshes)
    succeed(meshes, JOIN)
    sign_under(west, "west", "east", "west's next")
    approval = "--approve-root " + key("west's next")
    assert approval in succeed(meshes, JOIN)
    assert east.trusted == root_pem("east", "west")
    succeed(meshes, f"{JOIN} {approval}")
    assert east.trusted == root_pem("east", "west", "west's next")
    sign_under(west, "west's next", "west", "east")
    assert "Stop trusting" not in succeed(meshes, JOIN)
    sign_under(west, "west's next", "east", restart=())
    assert says(meshes.run(JOIN).stderr, "join.root-still-used")
    assert root_pem("west") in east.trusted
    west._start("istiod")
    succeed(meshes, JOIN)
    assert east.trusted == root_pem("east", "west's next")
    assert says(succeed(meshes, JOIN), "join.nothing-to-do")
    succeed(meshes, "leave --lost west --peers east")
    assert east.trusted == root_pem("east")


def test_a_root_stays_while_a_peer_that_is_not_named_needs_it(meshes):
    east, west, north = apart(meshes, "east", "west", "north")
    sign_under(north, "west")
    succeed(meshes, JOIN.replace("west", "west,north"))
    sign_under(west, "west's next", "east")
    for _ in range(2):
        succeed(meshes, JOIN)
    assert root_pem("west") in east.trusted


@pytest.mark.parametrize("has_followed", [True, False])
def test_only_a_link_that_has_not_followed_a_renewal_is_pinned_again(meshes, has_followed):
    east, west = apart(meshes)
    succeed(meshes, JOIN)
    first = west.issuer
    sign_under(west, "west", "east")
    if has_followed:
        record(east, first, current=west.issuer)
    assert bool(steps(succeed(meshes, JOIN))) is not has_followed
    assert pin(east, "west") == (first if has_followed else west.issuer)


def test_a_ca_of_cert_manager_is_pinned(meshes):
    east, west = with_secrets(meshes)
    succeed(meshes, JOIN.replace("east,west", "west"))
    as_cert_manager(west)
    succeed(meshes, f"{JOIN} --keep-remote-secrets east,west")
    assert pin(east, "west") == west.issuer


def test_a_card_approves_and_retires_roots_but_an_outdated_one_removes_no_newer_root(meshes, tmp_path):
    east, west = apart(meshes)
    succeed(meshes, JOIN)

    def with_file(name):
        (tmp_path / name).write_text(CliRunner().invoke(main, "multicluster card --context west").stdout)
        return f"join --contexts east --peer {tmp_path / name}"

    outdated = with_file("first")
    time.sleep(1)  # certificates count in seconds
    sign_under(west, "west", "east", "later")
    succeed(meshes, f"{with_file('second')} --approve-root {key('later')}")
    succeed(meshes, outdated)
    assert east.trusted == root_pem("east", "west", "later")
    sign_under(west, "later", "east")
    assert says(refusal(meshes, with_file("third") + " --yes"), "join.ends-trust", "west")
    succeed(meshes, with_file("third"))
    assert east.trusted == root_pem("east", "later")


@pytest.mark.parametrize("command", [JOIN, "multicluster link --from east --to west --pin"])
def test_pinning_the_first_ca_again_ends_the_one_to_which_the_pin_had_moved(meshes, command):
    east, west = apart(meshes)
    succeed(meshes, JOIN)
    record(east, west.issuer, current=key("lost"), made=2**63, former={west.issuer: 2**40})
    system(east, annotations={IMPORTERS.name: f"north,west={key('lost')}"})
    in_a_replica = records(east)
    succeed(meshes, command)
    (followed,) = merge_records(in_a_replica, records(east)).values()
    assert followed.accepted(0) == (west.issuer,)
    assert annotation(system(east), IMPORTERS.name) == f"north,west={west.issuer}"
    assert says(succeed(meshes, JOIN), "join.nothing-to-do")


def test_only_a_confirmed_card_moves_a_pin_back(meshes, tmp_path):
    east, west = apart(meshes)
    succeed(meshes, JOIN)
    (tmp_path / "card").write_text(CliRunner().invoke(main, "multicluster card --context west").stdout)
    for command in ("join --contexts east", "multicluster link --context east --pin"):
        record(east, west.issuer, current=key("next"))
        for option, expected in (("", key("next")), ("--replace west", west.issuer)):
            succeed(meshes, f"{command} --peer {tmp_path / 'card'} {option}")
            assert [each.current for each in records(east).values()] == [expected]


def test_a_restored_cluster_takes_over_the_links_only_if_the_operator_says_so(meshes):
    east, west = apart(meshes)
    succeed(meshes, JOIN)
    system(west, uid="restored")
    west.api.delete("Gateway", west.namespace, "east")
    west.address = "203.0.113.9"
    assert "--replace west" in meshes.run(JOIN).stderr
    assert "--replace wset: is none" in meshes.run(f"{JOIN} --replace wset").stderr
    succeed(meshes, f"{JOIN} --replace west")
    assert east.get("Gateway", "west")["spec"]["addresses"][0]["value"] == west.address
    assert pin(west, "east") == east.issuer
    assert says(succeed(meshes, JOIN), "join.nothing-to-do")


@pytest.mark.parametrize("is_external", [False, True])
def test_a_pin_is_also_corrected_for_a_ca_that_a_program_renews(meshes, monkeypatch, is_external):
    east, west = apart(meshes)
    for cluster in (east, west):
        sign_under(cluster, "common")
    succeed(meshes, JOIN)
    sign_under(west, "common")
    as_cert_manager(west)
    if is_external:
        monkeypatch.setattr("peerd.operate.install.running_istio.Istio.ca_address", "istio-csr:443")
    succeed(meshes, JOIN)
    assert pin(east, "west") == west.issuer
    assert says(succeed(meshes, JOIN), "join.nothing-to-do")


def test_generated_steps_name_the_file_in_which_istiod_reads_the_roots(meshes, tmp_path):
    _, west = apart(meshes)
    sign_under(west, "west")
    as_cert_manager(west)
    succeed(meshes, f"{JOIN} --generate --dir {tmp_path}")
    for name, file in (("east", "root-cert.pem"), ("west", "ca.crt")):
        (written,) = tmp_path.glob(f"{name}*")
        assert f"{file} of Secret cacerts" in " ".join(written.read_text().replace("#", "").split())


@pytest.mark.parametrize(
    ("who", "before", "after"),
    [
        ("--lost west", f"north, west={'a' * 64}", "north"),
        ("--context west", "west", "none"),
        ("--lost north", f"north={'a' * 64},west", "west"),
    ],
)
def test_a_forgotten_cluster_is_no_importer(meshes, who, before, after):
    east, _ = apart(meshes)
    succeed(meshes, JOIN)
    system(east, annotations={IMPORTERS.name: before})
    succeed(meshes, f"leave {who} --peers east")
    assert annotation(system(east), IMPORTERS.name) == after


def test_lists_that_others_own_are_named_when_a_cluster_is_forgotten(meshes):
    east, _ = apart(meshes)
    succeed(meshes, JOIN)
    system(east, annotations={IMPORTERS.name: "west", "argocd.argoproj.io/instance": "mesh"})
    east.api.put(tree_of("v1", "Service", "pay", "shop", annotations={EXPORT_TO.name: "west"}) | {"spec": {}})
    output = " ".join(succeed(meshes, "leave --lost west --peers east").split())
    assert "belongs to Argo CD (mesh); set it to 'none' there" in output
    assert f"{EXPORT_TO} of Service shop/pay" in output
    assert annotation(system(east), IMPORTERS.name) == "west"
