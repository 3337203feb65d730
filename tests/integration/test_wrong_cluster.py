"""What each command does in a cluster that its user did not mean, and whether its errors say where they are.

The user means west, but the current context is east. Both are real API servers with a peerd.
"""

import asyncio
import os
import re
import shlex
import time

import click
import pytest

from peerd.cli.main import main
from peerd.identity import ca_create
from peerd.model.documents import write_yaml
from peerd.operate.card import write_card
from tests.support.apiserver import kubeconfig
from tests.support.builders import cards
from tests.support.builders.kube_objects import SYSTEM, deployment, kube_object
from tests.support.fakes.running_istio import PROXY_CONFIGS, recorded, secret
from tests.support.helm import helm
from tests.support.helm.build import built
from tests.support.rigs.operated import peerd, running, write_kubeconfig
from tests.support.rigs.ports import unused_ports
from tests.support.waiting import until

__all__ = ["running"]

REFUSES = "refuses"  # it fails, and changes nothing
ASKS = "asks"  # it names the cluster, and changes nothing without a yes
HARMLESS = "harmless"  # it only adds objects

# For each command line: what it does in east, and what it prints there.
IN_BOTH_MODES = {
    "install west.yaml": (REFUSES, r"(?s)(this is cluster|from) east.* (for cluster|to) west"),
    "multicluster drain west": (REFUSES, 'lead to "east", not to "west"'),
    "multicluster drain west --kubeconfig misnamed": (REFUSES, 'lead to "east", not to "west"'),
    "multicluster link --peer east.card": (REFUSES, 'both clusters have the id "east"'),
    "multicluster test --contexts east,twin": (REFUSES, "east"),
    "machine renew shop/legacy": (REFUSES, "there is no machine shop/legacy"),
    "machine remove shop/legacy": (ASKS, "in context east"),
    "multicluster unlink --cluster west": (ASKS, '"east"'),
    "certs rotate --clusters east --add-root root": (ASKS, "east: Change Secret cacerts"),
    "uninstall --context east --deployment peerd": (ASKS, "In context east"),
}
IN_ONE_MODE = {
    "standalone": {
        "join --image peerd:1": (REFUSES, "context east: peerd runs there in mode standalone"),
        "leave": (REFUSES, "standalone.*`peerd multicluster unlink --contexts east,OTHER`"),
    },
    "addon": {
        "join --name east=west": (REFUSES, "it has joined as east; to rename it, run `peerd leave`"),
        "join --set-istiod-flags": (ASKS, "east: "),
        "leave --force": (ASKS, "east: "),
    },
}
ADDING = {  # These come last, because peerd answers them with objects of its own.
    "machine add shop/legacy --address 192.0.2.5 --control-plane 192.0.2.1:15012": (HARMLESS, "created"),
    "multicluster expose --wait 0": (HARMLESS, 'in cluster "east"'),
}
CHANGE_NO_CLUSTER = {
    *("check", "status", "explain", "dashboard", "proxy-status", "demo", "charts", "completion"),
    *("multicluster card", "multicluster check", "machine list"),
    *(f"certs {name}" for name in ("root", "cluster", "show", "verify", "token", "token-issuer")),
}
RUN_IN_THEIR_CLUSTER = {"serve", "gateway"}
KINDS = {
    "v1": ("Namespace", "Secret", "ConfigMap", "Service", "ServiceAccount"),
    "apps/v1": ("Deployment", "DaemonSet"),
    "gateway.networking.k8s.io/v1": ("Gateway",),
    "networking.istio.io/v1": ("WorkloadEntry", "ServiceEntry"),
    "rbac.authorization.k8s.io/v1": ("Role", "RoleBinding", "ClusterRole"),
}


def command_names(group, *path):
    context = click.Context(group)
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        is_group = isinstance(command, click.Group)
        yield from command_names(command, *path, name) if is_group else [" ".join((*path, name))]


@pytest.mark.parametrize("mode", IN_ONE_MODE)
def test_every_command_is_classified(mode):
    """Add a new command to one of the tables above."""
    lines = [f"{line} " for line in IN_BOTH_MODES | IN_ONE_MODE[mode] | ADDING]
    untried = {name for name in command_names(main) if not any(line.startswith(f"{name} ") for line in lines)}
    assert untried == CHANGE_NO_CLUSTER | RUN_IN_THEIR_CLUSTER


def objects(cluster):
    """Return all that a command could change. peerd goes on writing statuses."""
    return {
        (kind, tree["metadata"].get("namespace"), tree["metadata"]["name"]): (
            *(tree["metadata"].get(field) for field in ("uid", "labels", "annotations")),
            *(tree.get(field) for field in ("spec", "data", "rules")),
        )
        for version, kinds in KINDS.items()
        for kind in kinds
        for tree in cluster.api.admin.items(version, kind)
        if tree["metadata"]["name"] not in {"peerd-imports", "peerd-issuers", "istio-ca-root-cert"}
    }


async def install_east(east, west, mode):
    """Write what an installation in *mode* leaves in east. Its running peerd is always standalone."""
    admin = east.api.admin
    container = {"name": "peerd", "image": "peerd:1", "args": [f"--mode={mode}", "--cluster-id=east"]}
    tree = deployment("peerd", container, namespace=SYSTEM)
    tree["metadata"]["labels"] = {"app.kubernetes.io/name": "peerd"}
    admin.create(tree)
    east.link(west)
    if mode == "addon":
        for tree in recorded("multicluster"):
            if tree["metadata"]["name"] in {"istiod", "ztunnel", "istio", "istio-sidecar-injector"}:
                admin.create(tree)
        admin.create(secret("peerd-join", {"journal": b'{"name": "east", "network": "east-net"}'}))
        admin.create(PROXY_CONFIGS)
        await until(lambda: "InitialNamesAccepted" in str(admin.get(PROXY_CONFIGS)))


@pytest.fixture
def pair(running, tmp_path, monkeypatch):
    helm("version")  # skips the test if there is none
    monkeypatch.setenv("PATH", str(built()), prepend=os.pathsep)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    # The commands run in a thread here, which cannot handle signals.
    monkeypatch.setattr(asyncio.SelectorEventLoop, "add_signal_handler", lambda *_: None)
    ca_create.write_new(tmp_path / "root", ca_create.root_files(ca_create.make_root("new", time.time())))
    yield running
    for cluster in running:
        cluster.api.reset()


@pytest.mark.asyncio(loop_scope="module")
@pytest.mark.parametrize("mode", IN_ONE_MODE)
async def test_in_the_wrong_cluster_each_command_refuses_or_asks_or_is_harmless(
    pair, mode, tmp_path, monkeypatch
):
    east, west = pair
    config = write_kubeconfig(tmp_path / "config", {"east": east.api, "twin": east.api, "far": west.api})
    write_kubeconfig(tmp_path / "misnamed", {"west": east.api})
    (tmp_path / "west.yaml").write_text(
        f"{{cluster: west, network: west-net, version: 1.31.6, mode: {mode}}}"
    )
    (tmp_path / "east.card").write_text(write_yaml([write_card(cards.card("east"))]))
    await install_east(east, west, mode)
    questions: list[str] = []
    monkeypatch.setattr("click.confirm", lambda question: bool(questions.append(question)))
    in_west, wanted, seen = objects(west), IN_BOTH_MODES | IN_ONE_MODE[mode] | ADDING, {}
    after = await asyncio.to_thread(objects, east)
    for line, (_, words) in wanted.items():
        questions.clear()
        result = await peerd(*shlex.split(line), config=config, code=None)
        assert isinstance(result.exception, SystemExit | None), (line, result.exception)
        before, after = after, await asyncio.to_thread(objects, east)
        if result.exit_code == 1 and after == before:
            verdict = ASKS if questions else REFUSES
        else:
            verdict = HARMLESS if not result.exit_code and after | before == after else "harms or fails"
        seen[line] = verdict, words if re.search(words, result.output) else result.output
    assert seen == wanted
    assert objects(west) == in_west


@pytest.mark.asyncio(loop_scope="module")
@pytest.mark.parametrize("fault", ["forbidden", "unreachable"])
async def test_each_error_of_a_command_with_several_contexts_names_its_context(pair, fault, tmp_path):
    east, west = pair
    await install_east(east, west, "addon")
    west.api.admin.create(kube_object("ServiceAccount", "nobody", SYSTEM))
    server, user = west.api.access(west.api.token(SYSTEM, "nobody"))
    if fault == "unreachable":
        server = {"server": f"https://127.0.0.1:{unused_ports(1)[0]}"}
    config = kubeconfig.write(tmp_path / "config", {"east": east.api.access(), "far": (server, user)})
    for line in (
        *(
            "join",
            "leave",
            "proxy-status",
            "machine list",
            "certs rotate --add-root root --clusters east,far",
        ),
        *(f"multicluster {name}" for name in ("link", "unlink", "card", "test", "expose --generate")),
        "multicluster drain west --dry-run",
    ):
        result = await peerd(*line.split(), "--contexts=east,far", config=config, code=None)
        errors = [each for each in result.output.splitlines() if re.search(r"403|127\.0\.0\.1:", each)]
        assert errors, (line, result.output)
        assert all(re.search(r"\bfar: ", each) for each in errors), (line, errors)
