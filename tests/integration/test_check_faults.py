"""In two linked clusters, `peerd multicluster check` reports each fault, the faulty object, and the fix."""

import asyncio
import json
import re
from contextlib import AsyncExitStack

import pytest
import pytest_asyncio

from peerd.model.diagnostic import Level
from peerd.operate.check import report
from tests.support.rigs.check_faults import AFTER_RESTART, FAULTS, TOGETHER, flat_network, host_names
from tests.support.rigs.checked_pair import CheckedPair
from tests.support.rigs.operated import paste, peerd
from tests.support.waiting import until

pytestmark = pytest.mark.asyncio(loop_scope="module")


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def pair(module_api_servers, tmp_path_factory):
    pair = CheckedPair(module_api_servers, tmp_path_factory.mktemp("pair"))
    try:
        await pair.begin()
        yield pair
    finally:
        await pair.close()


async def follow(pair, fault, checked):
    """Paste the fix, if it is a command that changes something. The complaint must then end."""
    fix = fault.named_in(checked).fix
    if command := re.match(r"kubectl \S+ \S+ (label|annotate|set env) [^,]*|peerd multicluster link .*", fix):
        await paste(command[0], pair.kubeconfig)
        await pair.until(lambda again: not fault.named_in(again), dial=fault.check == "control")
    return bool(command)


async def shares_again(pair):
    """Wait until each cluster is connected to the other, and has both its Services."""
    await pair.until(
        lambda checked: (
            "\n".join(report.text(checked, symbols=False, verbose=True)).count("2 services, last") == 2
        ),
        dial=False,
    )


@pytest.mark.parametrize("fault", FAULTS, ids=[fault.inject.__name__ for fault in FAULTS])
async def test_each_fault_is_named_with_its_object_and_fix(pair, fault):
    def named(report):
        return fault.named_in(report) and (fault.level is Level.ERROR or not report.count(Level.ERROR))

    async with fault.inject(pair):
        if await follow(pair, fault, await pair.until(named, dial=fault.check in {"control", "data"})):
            await shares_again(pair)


async def test_faults_of_several_objects_are_all_named(pair):
    async with AsyncExitStack() as stack:
        for fault in TOGETHER:
            await stack.enter_async_context(fault.inject(pair))
        checked = await pair.until(
            lambda report: all(fault.named_in(report) for fault in TOGETHER), dial=False
        )
        assert await follow(pair, TOGETHER[0], checked)


async def test_a_working_pair_is_fine(pair):
    """The pair also passes the checks after the faults of the earlier tests have been undone."""
    checked = await pair.until_fine()
    assert "Connected to east" in "\n".join(report.text(checked, symbols=False, verbose=True))


async def run(pair, *arguments):
    done = await peerd("multicluster", "check", *arguments, config=pair.kubeconfig, code=None)
    return done.exit_code, done.output


def files(root):
    return [path for path in root.rglob("*") if path.is_file()]


async def test_the_exit_code_shows_the_result_of_the_checks(pair, tmp_path):
    """The exit code is 0 if all is well, 1 with errors, and 3 if a cluster does not answer."""
    code, output = await run(pair, "--contexts", "east,west", "--directory", str(tmp_path / "report"))
    assert code == 0, output
    assert "=== Cluster: east ===" in output
    assert "Connected to west via 127.0.0.1" in output
    written = {str(path.relative_to(tmp_path / "report")): path.read_text() for path in files(tmp_path)}
    assert "Peers Check" in written["findings.txt"]
    pages = {f"1-east/pages/east-0/{name}.json" for name in ("overview", "peers", "syncz", "probes")}
    assert pages <= written.keys(), written["README.md"]
    assert "serving_peers" in written["2-west/logs/west-0.txt"]
    assert "Not included" not in written["README.md"]
    assert not [name for name, text in written.items() if "PRIVATE KEY" in text or "eyJ" in text]
    async with FAULTS[0].inject(pair):
        code, output = await run(pair, "--contexts", "east,west", "-o", "json", "--only", "control")
        (east, west) = json.loads(output)["categories"]
        assert (code, east["checks"][0]["result"], west["checks"][0]["result"]) == (1, "error", "success")
        waiting = asyncio.ensure_future(run(pair, "--contexts", "east,west", "--wait", "5m"))
        await asyncio.sleep(1.0)
    assert (await waiting)[0] == 0
    code, output = await run(pair, "--contexts", "east,gone")
    assert (code, "the cluster could not be reached" in output) == (3, True), output
    code, output = await run(pair, "--contexts", "nobody")
    assert (code, "has no context nobody" in output) == (2, True), output


async def test_links_with_host_names_are_fine(pair):
    async with host_names(pair):
        await pair.until_fine()


async def test_a_flat_network_is_fine_except_that_both_clusters_have_the_same_pod_addresses(pair):
    def only_overlaps(checked):
        text = " ".join(report.text(checked, symbols=False, short=True))
        counts = [checked.count(level) for level in (Level.ERROR, Level.WARNING, Level.UNKNOWN)]
        return counts == [0, 2, 0] and text.count("code: PodAddressesOverlap") == 2

    async with flat_network(pair):
        await pair.until(only_overlaps)


async def test_a_user_with_few_rights_gets_no_errors(pair):
    """The report names the verb and the resource for which the user lacks the right."""
    code, output = await run(pair, "--context", "reader", "--skip", "licence", "--wait", "1m")
    assert code == 0, output
    assert "you lack the right to list pods in all namespaces" in output
    assert "Connected to west via 127.0.0.1" in output


async def test_status_gives_a_verdict_to_a_user_who_may_only_read(pair):
    async def is_well():
        done = await peerd("status", "--context", "viewer", config=pair.kubeconfig, code=None)
        assert (done.exit_code, "The mesh is well" in done.output) == (0, True), done.output
        return done.output

    assert "Not checked there" in await until(is_well, seconds=90, pause=1.0, retry=AssertionError)
    done = await peerd("status", "--context", "reader", config=pair.kubeconfig, code=None)
    assert (done.exit_code, "neither peerd's Pods nor its Lease" in done.output) == (3, True), done.output


async def test_one_cluster_can_be_checked_before_it_is_linked(pair):
    code, output = await run(pair, "--context", "east", "--precheck")
    assert (code, "Peers Check" in output) == (0, False), output


async def test_faults_that_peerd_notices_at_its_start(pair):
    """This test must be the last in this file, because it leaves the two clusters broken."""
    async with AFTER_RESTART[0].inject(pair):
        checked = await pair.until(
            lambda report: all(fault.named_in(report) for fault in AFTER_RESTART), dial=False
        )
        assert await follow(pair, AFTER_RESTART[0], checked)
