"""Where entries are kept. tests/integration/test_aws.py has the ordinary writes to an API server."""

import time

import pytest

from peerd.inventories.entries import is_same, manifest_of, marked
from peerd.inventories.stores import InCluster, OnDisk, WriteError
from peerd.kube.lease import AlwaysAllowed
from peerd.model.kube.kinds import KINDS_BY_NAME
from peerd.sources.decode import decode_tree
from peerd.state.keyed_log import Table
from tests.support.builders.inventory_entries import machine, named
from tests.support.fakes.recorded_sink import running


def stored(tree, inventory="vms"):
    entry = marked(decode_tree(KINDS_BY_NAME[tree["kind"]], tree), inventory)
    return (tree["kind"], entry.key), entry


async def test_without_an_api_server_entries_outlive_a_restart_in_the_namespaces_that_are_still_given(
    tmp_path,
):
    entries = dict(map(stored, (named(), machine("a"), machine("b"), machine("c", "bank"))))
    name, kept, deleted, _ = entries
    table = Table(tmp_path / "inventories")
    async with running(store := OnDisk(table, time, {"vms": {"shop": (), "bank": ()}})) as sink:
        for key, entry in (*entries.items(), (kept, entries[kept]), (deleted, None)):
            await store.put("vms", key, entry)
        assert sink.objects.keys() == entries.keys() - {deleted}
    table.close()
    table = Table(tmp_path / "inventories")
    async with running(OnDisk(table, time, {"vms": {"shop": ()}})) as sink:
        assert sink.at_sync.keys() == {name, kept}
        assert all(is_same(value, entries[key]) for key, value in sink.at_sync.items())
    table.close()


@pytest.mark.parametrize("live", [machine(), manifest_of(stored(machine(), "other")[1])])
@pytest.mark.parametrize("deletes", [False, True])
async def test_an_object_that_the_watch_has_not_shown_yet_is_neither_replaced_nor_deleted(live, deletes):
    class OnlyReads:
        async def get(self, *_):
            return live

    key, entry = stored(machine())
    with pytest.raises(WriteError, match="another object has this name"):
        await InCluster(OnlyReads(), AlwaysAllowed()).put("vms", key, None if deletes else entry)
