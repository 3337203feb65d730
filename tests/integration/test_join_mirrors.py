"""The steps of `join` and `leave` that move a mirror between its ids, against a whole peerd."""

import asyncio
from types import SimpleNamespace

import pytest

from peerd.model.mesh import MeshConfig
from peerd.operate.clusters import open_clusters
from peerd.operate.join import mirrors, replacement
from peerd.operate.join.journal import Journal
from peerd.operate.join.site import Options, Plan, Site
from peerd.operate.plan.executor import carry_out
from peerd.operate.plan.steps import Step, Wait
from tests.support.builders.kube_objects import SYSTEM
from tests.support.fakes.mirror_reader import MirrorReader
from tests.support.rigs.mirroring import mirroring
from tests.support.rigs.operated import peerd, write_kubeconfig
from tests.support.waiting import until


def site_of(cluster):
    istio = SimpleNamespace(
        namespace=SYSTEM,
        cluster=cluster.context,
        revision="",
        domain="cluster.local",
        mesh=MeshConfig(),
        versions=[],
    )
    return Site(cluster, Options(print, patience=90), istio, None, "", Journal(cluster.context), None, [], [])


def run(*actions):
    return carry_out(Step("", actions), print, 90)


@pytest.mark.timeout(400)
async def test_a_mirror_takes_the_id_of_a_remote_secret_and_gives_it_back(two_api_servers, tmp_path):
    config = write_kubeconfig(tmp_path / "config", dict(zip(("east", "west"), two_api_servers, strict=True)))
    async with (
        mirroring(two_api_servers, tmp_path) as rig,
        open_clusters(str(config), ("east", "west"), (SYSTEM,)) as clusters,
    ):
        east, west = map(site_of, clusters)

        async def read_while(step, key):
            """The *step* must wait until istiod reads *key*."""
            task = asyncio.ensure_future(step)
            kubeconfig = await until(lambda: rig.kubeconfigs().get(key), pause=0.2)
            assert not task.done()
            async with MirrorReader(kubeconfig):
                await task
            assert {name for name in rig.kubeconfigs() if name.startswith("west")} == {key}

        east.remote_secrets = [{"data": {"west": ""}}]
        await mirrors.plan_second_ids(plan := Plan(), east, ["west"])
        await plan.carry_out(east.options)
        await rig.start("east-0")
        await rig.east.start_kubelet()
        (second,) = await until(rig.kubeconfigs, pause=0.2)
        assert second != "west"
        report = await peerd(
            "multicluster", "check", "--context=east", "--only=mirrors", config=config, code=None
        )
        assert "not every istiod follows the endpoints of cluster west" in report.output
        await read_while(run(Wait(lambda: mirrors.not_read(east, ["west"]))), second)
        assert await replacement.unreplaced_services(east, west) == []

        east.remote_secrets = []
        await mirrors.plan_wait(plan := Plan(), east, ["west"])
        await read_while(plan.carry_out(east.options), "west")
        await read_while(run(*mirrors.free_id(east, "west")), second)
