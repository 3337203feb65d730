"""`peerd status --services` and `-o json` with real peerds, for an operator and for an app team."""

import json

import pytest
import pytest_asyncio

from peerd.model.diagnostic import Level
from tests.support.builders.kube_objects import HTTP, kube_object, namespace, pod, service
from tests.support.rigs.checked_pair import GLOBAL, CheckedPair
from tests.support.rigs.operated import peerd, write_kubeconfig

pytestmark = pytest.mark.asyncio(loop_scope="module")
EXPORT_TO = "peering.peerd.io/export-to"


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def pair(module_api_servers, tmp_path_factory):
    pair = CheckedPair(module_api_servers, tmp_path_factory.mktemp("pair"))
    try:
        await pair.begin()
        await pair.until_fine()
        add_services(pair.east)
        contexts = {"east": pair.east.api, "west": pair.west.api, "team": pair.east.api}
        write_kubeconfig(pair.kubeconfig, contexts, {"team": token_of_team(pair.east.api)})
        yield pair
    finally:
        await pair.close()


def add_services(east):
    admin = east.api.admin
    east.service("local", "0.20", 1)
    kept = east.service("kept", "0.21", 1)
    admin.patch(kept, {"metadata": {"labels": GLOBAL, "annotations": {EXPORT_TO: "none"}}})
    admin.create(namespace("bank"))
    admin.create(service("ledger", GLOBAL, ports=(HTTP,), namespace="bank", clusterIP="10.96.0.22"))
    admin.create(pod("ledger-1", "ledger", "10.244.22.1", namespace="bank"))


def token_of_team(api):
    """The team may list the Services of `shop`, and nothing else."""
    rules = [{"apiGroups": [""], "resources": ["services"], "verbs": ["list"]}]
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "team"}
    subjects = [{"kind": "ServiceAccount", "name": "team", "namespace": "shop"}]
    api.admin.create(kube_object("ClusterRole", "team", rules=rules))
    binding = kube_object("ClusterRole", "team", "shop", roleRef=role, subjects=subjects)
    api.admin.create(binding | {"kind": "RoleBinding"})
    return api.token("shop", "team")


async def status(pair, line, code=0):
    done = await peerd("status", *line.split(), "-o", "json", config=pair.kubeconfig, code=code)
    return json.loads(done.stdout)


async def listed(pair, line, count):
    """Return the source, and the rows by name, when there are *count* and all are well."""

    async def look():
        (cluster,) = (await status(pair, line, code=None))["clusters"]
        assert [row["verdict"] for row in cluster["services"]] == ["ok"] * count, cluster
        return cluster["source"], {row["name"]: row for row in cluster["services"]}

    return await pair.east.until(look, 30, "the list")


async def test_the_list_names_the_importers_that_really_import(pair):
    source, rows = await listed(pair, "--context east --services", 4)
    assert (source, set(rows)) == ("peerd", {"both", "east-only", "kept", "ledger"})
    for_west = {name for name, row in rows.items() if {"west", "*"} & set(row["importers"])}

    async def imported():
        names = (await pair.west.replicas["west-0"].debug("names"))["names"]
        found = {each["name"] for each in names if any(to["cluster"] == "east" for to in each["clusters"])}
        assert found == for_west == {"both", "east-only", "ledger"}
        return True

    await pair.west.until(imported, 10, "west's imports")
    # A global name prefers the local Pods.
    assert rows["both"]["servedBy"] == [
        {"cluster": "east", "share": 100, "readyEndpoints": 1},
        {"cluster": "west", "share": 0, "readyEndpoints": 1},
    ]


async def test_a_team_sees_the_same_in_its_namespace_without_other_rights(pair):
    def facts(rows):
        shares = {name: [(to["cluster"], to["share"]) for to in rows[name]["servedBy"]] for name in rows}
        return {name: row | {"servedBy": shares[name]} for name, row in rows.items()}

    async def look():
        _, live = await listed(pair, "--context east --namespace shop", 3)
        source, written = await listed(pair, "--context team -n shop", 3)
        assert (source, facts(written)) == ("conditions", facts(live))
        return written

    written = await pair.east.until(look, 30, "conditions that are up to date")
    assert written["both"]["importers"] == ["west"]
    assert (written["kept"]["importers"], "export-to" in written["kept"]["message"]) == ([], True)


@pytest.mark.parametrize("line", ["--services", "-n bank"])
async def test_a_list_that_may_not_be_read_is_not_an_empty_one(pair, line):
    shown = await status(pair, f"--context team {line}", code=3)
    assert (shown["success"], shown["clusters"][0]["source"]) == (False, "none")


async def test_the_table_has_a_line_for_each_service_of_each_cluster(pair):
    await listed(pair, "--context east --services", 4)
    done = await peerd("status", "--contexts=east,west", "-n", "shop", config=pair.kubeconfig)
    print(done.output)
    assert [line.split()[:3:2] for line in done.stdout.splitlines()] == [
        ["CLUSTER", "SERVICE"],
        *(["east", name] for name in ("both", "east-only", "kept")),
        *(["west", name] for name in ("both", "west-only")),
    ]


async def test_status_as_json_counts_what_is_shared_now(pair):
    await listed(pair, "--context east --services", 4)
    shown = await status(pair, "--contexts east,west")
    assert (shown["verdict"], shown["problems"]) == ("ok", [])
    seen = [
        (each["sharedServices"], [(to["name"], to["health"], to["services"]) for to in each["peers"]])
        for each in shown["clusters"]
    ]
    assert seen == [(4, [("west", "ok", 2)]), (2, [("east", "ok", 3)])]


async def test_check_fails_on_a_warning_only_with_that_threshold(pair):
    async def check(*words, code):
        done = await peerd(
            "check", "--contexts=east,west", "-ojson", *words, config=pair.kubeconfig, code=code
        )
        return json.loads(done.stdout)["success"]

    admin, strict = pair.east.api.admin, "--failure-threshold=warning"
    misspelt = admin.create(
        service("misspelt", annotations={"peering.peerd.io/min-redy": "2"}, clusterIP="10.96.0.23")
    )
    try:
        await pair.until(lambda result: result.count(Level.WARNING), dial=False)
        assert await check(code=0)
        assert not await check(strict, code=1)
    finally:
        admin.delete(misspelt)
    assert await check(strict, "--wait=1m", code=0)


async def test_a_service_without_a_ready_pod_fails_the_list_of_its_namespace_alone(pair):
    await listed(pair, "--context east --services", 4)
    unready = {"conditions": [{"type": "Ready", "status": "False"}]}
    pair.east.api.admin.set_status(pod("ledger-1", "ledger", "10.244.22.1", namespace="bank"), unready)

    async def look():
        (row,) = (await status(pair, "--context east -n bank", code=1))["clusters"][0]["services"]
        return row["verdict"], row["reason"], row["servedBy"][0]["share"]

    assert await pair.east.until(look, 30, "the verdict") == ("error", "NotReady", 0)
    await status(pair, "--context east -n shop", code=0)
