"""East and west are joined with only helm, kubectl and the files of docs/start/join-with-helm.md."""

import json
import shlex
from contextlib import ExitStack

import pytest
import yaml

from peerd.operate.install.releases import with_defaults
from tests.real import istio
from tests.real.clusters import GATEWAYS, SYSTEM, at_once, until
from tests.real.empty import helm
from tests.real.joined import by_hand
from tests.real.joined.streams import Stream, contexts, streaming
from tests.real.joined.team import REMOTE, istiod
from tests.real.operators import NAMES, NEW_IMAGE
from tests.real.with_istiod import shop
from tests.support.rigs.documented import commands
from tests.support.rigs.helm_guide import GUIDE, values, write_files

pytestmark = pytest.mark.timeout(900)
_KINDS = f"deployments,pods,services,networkpolicies,poddisruptionbudgets,{GATEWAYS}"


def _write(team, addresses=None):
    """Write the guide's files with our image, and with requests that fit on a small node."""
    folder, (repository, _, tag) = team.operator.folder, NEW_IMAGE.rpartition(":")
    write_files(folder, addresses)
    small = json.loads((folder / "small.yaml").read_text())
    own = {
        "peerd": small["peerd"] | {"image": {"repository": repository, "tag": tag}},
        "peering": {"eastwest": {"deployment": small["peering"]["eastwest"]["deployment"]}},
    }
    for name in NAMES:
        for release, more in own.items():
            merged = with_defaults(more, values(folder, name, release))
            (folder / "clusters" / name / f"{release}.values.yaml").write_text(yaml.safe_dump(merged))


def _state(cluster):
    """A status changes no generation. A replaced Pod has another uid."""
    trees = cluster.items(_KINDS, namespace=SYSTEM)
    return {
        (tree["kind"], tree["metadata"]["name"]): (
            tree["metadata"]["uid"],
            tree["metadata"].get("generation"),
            tree["spec"],
        )
        for tree in trees
        if "deletionTimestamp" not in tree["metadata"]
    }


def _own_root(cluster):
    return "".join(by_hand.roots_of(cluster).partition("-----END CERTIFICATE-----")[:2]) + "\n"


def _is_green(team):
    """The age of the clusters' Istio says nothing about how peerd was installed."""
    status = json.loads(team.run("peerd status --contexts east,west -o json 2>/dev/null || true"))
    return status["success"] and {each["code"] for each in status["problems"]} <= {"IstioLacksSecurityFixes"}


def test_two_clusters_join_with_helm_and_kubectl_alone(apart):
    def follow(heading, *replaced):
        text = "".join(commands(GUIDE, heading))
        return apart.run(text.replace(*replaced) if replaced else text)

    def restore(cluster):
        helm(cluster, "uninstall", "peering", "peerd", "-n", SYSTEM, "--ignore-not-found")
        helm(cluster, "rollback", "istiod", "-n", SYSTEM)
        cluster.settle(istiod(cluster))

    east, west = both = apart.clusters[:2]
    others_root = {east: _own_root(west), west: _own_root(east)}
    _write(apart)
    with ExitStack() as undo:
        undo.callback(at_once, restore, both)
        at_once(lambda cluster: by_hand.add_root(cluster, others_root[cluster], undo), both)
        follow(
            "Give istiod its flags",
            'istio/istiod --version "$ISTIO_VERSION"',
            shlex.join(istio.source("istiod")),
        )
        at_once(lambda cluster: by_hand.restart_proxies(cluster, others_root[cluster]), both)

        follow("Install with Helm")
        addresses = {
            name: follow("Add the links", "context west", f"context {name}").split()[-1] for name in NAMES
        }
        _write(apart, addresses)
        follow("Install with Helm")

        calls = {"east calls west": Stream(east, [shop.ordinary(REMOTE)], contexts(west), rate=5)}
        with streaming(calls) as streams:
            before = at_once(_state, both)
            with streams.step("helm runs again"):
                follow("Install with Helm")
            assert at_once(_state, both) == before
            with streams.step("kustomize applies the same files"):
                follow("Install with kustomize")
            assert at_once(_state, both) == before
        apart.run(
            "peerd status --contexts east,west --services || true; peerd status --contexts east,west || true"
        )
        until(lambda: _is_green(apart), "`peerd status` is green", 60, pause=5)

        follow(
            "Let peerd write the files",
            "registry.example.com/peerd:0.13.0",
            f"{NEW_IMAGE} --values small.yaml",
        )
        (link,) = values(apart.operator.folder, "east", "peering")["remote"]["items"]
        assert (link["cluster"], link["address"]) == ("west", addresses["west"])

        _write(apart)
        follow("Install with Helm")
        follow("Remove peerd")
        assert not any(cluster.get("deployment", "peerd", SYSTEM) for cluster in both)
