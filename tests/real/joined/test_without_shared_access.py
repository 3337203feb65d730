"""East and west, with a root each, are joined by two teams, and then from generated files alone."""

import json
import re
import time
from contextlib import ExitStack

import pytest
import yaml

from tests.real.clusters import GATEWAYS, SYSTEM, at_once, until
from tests.real.empty import helm
from tests.real.joined.argo_cd import applications, central_argo_cd, needs_argo_cd
from tests.real.joined.by_hand import add_root, restart_proxies
from tests.real.joined.later import expect_new_service, ten_and_ten
from tests.real.joined.streams import streaming
from tests.real.joined.team import LOCAL, ROOT, istiod
from tests.real.operators import NAMES, NEW_IMAGE
from tests.support.rigs.documented import blocks, commands

pytestmark = pytest.mark.timeout(1500)
TEAMS, GIT = "docs/start/join-two-teams.md", "docs/start/join-from-git.md"


def _ours(text):
    return text.replace("registry.example.com/peerd:0.13.0", f"{NEW_IMAGE} --values small.yaml")


def _local_calls(team):
    """Remote calls can begin only with the link."""
    return {title: stream for title, stream in ten_and_ten(team).items() if title.endswith(LOCAL)}


def _expect_linked(team, again):
    with streaming(ten_and_ten(team)) as streams, streams.step("the last step runs again"):
        again()
        expect_new_service(team)


def test_two_teams_join_without_each_others_kubeconfig(apart):
    def run(block):
        return apart.run_seeing([re.search(r"--context (\w+)", block)[1]], _ours(block))

    def again():
        assert "nothing to do" in run(steps[-1])

    steps = commands(TEAMS, "Install and exchange") + commands(TEAMS, "Link")
    with streaming(_local_calls(apart)) as streams, streams.step("two teams join"):
        links = ["connected and in sync" in run(block) for block in steps]
    assert links == [False, False, True, True]
    assert not any("PRIVATE" in (apart.operator.folder / f"{name}.yaml").read_text() for name in NAMES)
    _expect_linked(apart, again)


def _sync(cluster, text, folder, undo):
    """Apply a file as its tool does: Flux runs Helm, and Argo CD applies what Helm renders.

    The charts come from this checkout instead of a registry.
    """
    values = folder / f"{cluster}.json"

    def run(*verb, name, chart, namespace, given):
        values.write_text(json.dumps(given))
        return helm(cluster, *verb, name, ROOT / "manifests/charts" / chart, "-n", namespace, "-f", values)

    def apply(objects, namespace):
        flags = "--server-side", "--force-conflicts", "--field-manager=argocd-controller"
        cluster.kubectl("apply", *flags, "--filename=-", text=objects, namespace=namespace)
        undo.callback(
            cluster.kubectl, "delete", "--ignore-not-found", "--filename=-", text=objects, namespace=namespace
        )

    for tree in yaml.safe_load_all(text):
        spec = tree["spec"]
        if tree["kind"] == "HelmRelease":
            name, namespace = spec["releaseName"], spec["targetNamespace"]
            run(
                "upgrade",
                "--install",
                "--reset-values",
                name=name,
                chart=spec["chart"]["spec"]["chart"],
                namespace=namespace,
                given=spec["values"],
            )
            undo.callback(
                helm, cluster, "uninstall", name, "-n", namespace, "--ignore-not-found", "--no-hooks"
            )
        elif tree["kind"] == "Application":
            source, namespace = spec["source"], spec["destination"]["namespace"]
            version = json.loads(cluster.kubectl("get", "--raw=/version"))["gitVersion"]
            verb = "template", "--include-crds", "--no-hooks", f"--kube-version={version}"
            objects = run(
                *verb,
                name=source["helm"]["releaseName"],
                chart=source["chart"],
                namespace=namespace,
                given=source["helm"]["valuesObject"],
            )
            apply(objects, namespace)
        else:
            assert tree["kind"] == "HelmRepository"


def _do_by_hand(cluster, text, undo):
    """Do what the file's comments say."""
    comments = "".join(line[2:] for line in text.splitlines(keepends=True) if line.startswith("# "))
    (root,) = re.findall(r"-----BEGIN.*?END CERTIFICATE-----\n", comments, re.DOTALL)
    add_root(cluster, root, undo)
    if flags := re.findall(r"^  ([A-Z_]+): '(\w+)'$", comments, re.MULTILINE):
        cluster.kubectl("set", "env", "deployment/istiod", *map("=".join, flags), namespace=SYSTEM)
        cluster.settle(istiod(cluster))
    else:
        cluster.roll_out(istiod(cluster))
    restart_proxies(cluster, root)


def test_two_clusters_join_from_generated_files_alone(apart, tmp_path):
    """East's file is Flux's, and west's is Argo CD's."""
    (command,), both = commands(GIT, "Generate the files"), apart.clusters[:2]

    def generate():
        files = {}
        for cluster, name, tool in zip(both, NAMES, ("flux", "argocd"), strict=True):
            apart.run(_ours(command).replace("flux", tool))
            files[cluster] = (apart.operator.folder / "clusters" / name / "peerd.yaml").read_text()
        return files

    def sync(files):
        at_once(lambda cluster: _sync(cluster, files[cluster], tmp_path, undo), both)

    def complete():
        files = generate()
        print(*re.findall("BY HAND.*", "".join(files.values())), sep="\n")
        return "BY HAND" not in "".join(files.values()) and files

    def clean_up(role):
        cluster = both[NAMES.index(role)]
        apart.run(f"peerd uninstall --kubeconfig $KUBECONFIG --context {role} --yes")
        cluster.roll_out(istiod(cluster))

    with ExitStack() as undo:
        undo.callback(at_once, clean_up, NAMES)
        with streaming(_local_calls(apart)) as streams, streams.step("the files are applied"):
            sync(first := generate())
            at_once(lambda cluster: _do_by_hand(cluster, first[cluster], undo), both)
            sync(second := until(complete, "the files have their links", pause=5))
        _expect_linked(apart, lambda: sync(second))
        assert generate() == second
        assert not any(cluster.get("secret", "peerd-join", SYSTEM) for cluster in both)


class _Repository:
    """The guide's Git repository, and the Application in north that reads it."""

    def __init__(self, team, charts):
        self._team, self.folder = team, team.operator.folder / "repository"
        (command,) = commands(GIT, "With a central Argo CD")
        self._command = _ours(command).replace("oci://registry.example.com/charts", charts)
        (self._parent,) = (yaml.safe_load(text) for language, text in blocks(GIT) if language == "yaml")
        self._parent["spec"]["source"]["repoURL"] = self.folder.as_uri()
        self._parent["metadata"]["annotations"] = {"argocd.argoproj.io/refresh": "hard"}  # like a webhook
        team.run("git init --quiet --initial-branch main repository; cp small.yaml repository")

    def run(self, text):
        return self._team.run(f"cd repository; {text}")

    def generate(self, without=""):
        self.run(
            re.sub(rf"--destination {without}=\S+|{without},|,{without}", "", self._command)
            if without
            else self._command
        )
        return [(self.folder / "clusters" / name / "peerd.yaml").read_text() for name in NAMES]

    def push(self):
        self.run("git add --all; git -c user.name=test -c user.email=test@example.com commit -qm Change")
        self._team.north.apply(self._parent)


def _links(cluster):
    return [
        tree for tree in cluster.items(GATEWAYS, namespace=SYSTEM) if "remote" in tree["metadata"]["name"]
    ]


def _of_peerd(cluster):
    kinds = f"deployments,services,secrets,configmaps,leases,clusterroles,serviceentries,{GATEWAYS}"
    names = cluster.kubectl("get", kinds, "--all-namespaces", "--output=name").split()
    return {name for name in names if re.search("peerd|autogen|eastwest|remote-peer", name)}


@needs_argo_cd
def test_a_central_argo_cd_joins_two_clusters_and_removes_peerd(apart, tmp_path):
    """North is the management cluster."""
    *both, north = apart.clusters
    before = at_once(_of_peerd, apart.clusters)

    def synced():
        seen = applications(north)
        return [each[:2] for each in seen.values()] == [["Synced", "Healthy"]] * 5 and seen

    destinations = dict(zip(NAMES, both, strict=True))
    with ExitStack() as undo, central_argo_cd(north, destinations, tmp_path) as charts:
        undo.callback(at_once, lambda cluster: cluster.roll_out(istiod(cluster)), both)
        git = _Repository(apart, charts)
        with streaming(_local_calls(apart)) as local:
            with local.step("Argo CD installs and links"):
                first = dict(zip(both, git.generate(), strict=True))
                git.push()
                at_once(lambda cluster: _do_by_hand(cluster, first[cluster], undo), both)
                until(synced, "Argo CD has installed peerd", 300, pause=3)
                until(lambda: "BY HAND" not in "".join(git.generate()), "the files have links", pause=5)
                git.push()
                at_rest = until(lambda: all(map(_links, both)) and synced(), "the links work", pause=3)
            with streaming(ten_and_ten(apart)) as streams, streams.step("five minutes with self-healing"):
                expect_new_service(apart)
                for _ in range(30):
                    time.sleep(10)
                    assert applications(north) == at_rest
            git.generate()
            assert not git.run("git status --porcelain")
            assert _of_peerd(north) == before[-1]
            with local.step("Argo CD removes peerd"):
                for name in NAMES:
                    git.generate(without=name)
                git.push()
                until(lambda: not any(map(_links, both)), "the links are gone", pause=3)
                deletion, cleaning = commands(GIT, "Remove peerd")
                git.run(deletion)
                git.push()
                until(lambda: len(applications(north)) == 1, "the Applications are gone", 300, pause=3)
                git.run(cleaning.replace("~/.kube/config", "$KUBECONFIG --yes"))
        # Argo CD deletes in the foreground, so the gateway's Deployment stays until its Pods have drained.
        until(lambda: at_once(_of_peerd, apart.clusters) == before, "nothing of peerd is left", 90, pause=3)
