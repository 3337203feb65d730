"""A real Prometheus reads a real gateway as the chart's PodMonitor says, and judges the chart's rules.

The rules wait for seconds here. With PEERD_TEST_FULL_DELAYS=1 they keep their minutes.
"""

import asyncio
import json
import os
import re
import shutil
from contextlib import asynccontextmanager, suppress
from dataclasses import replace

import msgspec
import pytest

from peerd.demo.hbone import Caller
from peerd.gateway.manifests import workloads
from peerd.kube.resources import DEPLOYMENT
from peerd.model.kube.gateway import Gateway
from peerd.transport.pipes import HboneError
from tests.e2e.gateway_clusters import clusters
from tests.real.joined.game_day.prometheus import Prometheus
from tests.support.builders import identities
from tests.support.builders.kube_objects import SYSTEM
from tests.support.helm import template
from tests.support.helm.made import by_name
from tests.support.oracles.prometheus import ALERTS, board
from tests.support.rigs.gateway_objects import INSTALLATION, a_gateway
from tests.support.rigs.gateways import GATEWAY_IDENTITY
from tests.support.rigs.ports import unused_ports
from tests.support.skips import cannot_run
from tests.support.waiting import until

__all__ = ["clusters"]

FULL_DELAYS = bool(os.environ.get("PEERD_TEST_FULL_DELAYS"))
VALUES = {"podMonitor": {"create": True}, "prometheusRule": {"create": True}}


def job(monitor, address):
    """Do the work of the Prometheus operator, for a Pod of peerd's gateway at *address*."""
    objects = workloads(msgspec.convert(a_gateway("edge"), Gateway), {}, INSTALLATION)
    pod = next(tree for ref, tree in objects.items() if ref.resource is DEPLOYMENT)["spec"]["template"]
    labels, selector = pod["metadata"]["labels"], monitor["selector"]
    assert SYSTEM in monitor["namespaceSelector"]["matchNames"]
    assert selector["matchLabels"].items() <= labels.items()
    assert all(
        (each["key"] in labels) == (each["operator"] == "Exists") for each in selector["matchExpressions"]
    )
    (endpoint,) = monitor["podMetricsEndpoints"]
    found = {f"pod_label_{re.sub('[./-]', '_', key)}": value for key, value in labels.items()}
    targets = [
        {
            "targets": [f"{address}:{port['containerPort']}"],
            "labels": {
                f"__meta_kubernetes_{key}": value
                for key, value in (found | {"namespace": SYSTEM, "pod_container_name": each["name"]}).items()
            },
        }
        for each in pod["spec"]["containers"]
        for port in each.get("ports", ())
        if port["name"] == endpoint["port"]
    ]
    rules = [
        {re.sub("Label", "_label", key): value for key, value in each.items()}
        for each in endpoint["relabelings"]
    ]
    return {
        "job_name": "a",
        "metrics_path": endpoint["path"],
        "static_configs": targets,
        "relabel_configs": rules,
    }


@asynccontextmanager
async def prometheus_for(address, folder):
    objects = by_name(template("peerd", VALUES, namespace=SYSTEM))
    rules, interval = json.dumps(objects["PrometheusRule", "peerd"]["spec"]), "15s"
    if not FULL_DELAYS:
        rules, interval = re.sub(r'"for": "\w+"', '"for": "1s"', rules), "1s"
    (folder / "rules.json").write_text(rules)
    config = {
        "global": {"scrape_interval": interval, "evaluation_interval": interval},
        "rule_files": ["rules.json"],
        "scrape_configs": [job(objects["PodMonitor", "peerd-gateways"]["spec"], address)],
    }
    (folder / "prometheus.json").write_text(json.dumps(config))
    (port,) = unused_ports(1)
    options = (
        "--config.file=prometheus.json",
        "--storage.tsdb.path=data",
        f"--web.listen-address=127.0.0.1:{port}",
    )
    with (folder / "prometheus.log").open("w") as log:
        process = await asyncio.create_subprocess_exec("prometheus", *options, cwd=folder, stderr=log)
    try:
        yield lambda text: asyncio.to_thread(Prometheus(port).query, text)
    finally:
        process.kill()
        await process.wait()


@pytest.mark.timeout(1_200)
async def test_alerts_fire_when_pods_refuse_connections_and_callers_are_not_trusted(clusters, tmp_path):
    if not shutil.which("prometheus"):
        cannot_run("no prometheus on the PATH")
    _, west, _ = clusters
    await west.deploy("reviews", 10, 11)
    await west.deploy("ratings", 20)
    west.own_gateway(1)
    await west.start()
    replica = await west.replica(1)
    own, foreign = west.material("front"), identities.cluster_bundle(identities.new_root(), "other")
    stranger = identities.material(foreign, "spiffe://cluster.local/ns/shop/sa/front")
    stranger = replace(stranger, roots=own.roots)

    async def answers(name, material=own):
        caller = Caller(replica.hbone, material, GATEWAY_IDENTITY, "east-net")
        try:
            with suppress(HboneError, OSError):
                return await caller.request(
                    f"{name}.shop.mesh.internal:80", (f"spiffe://cluster.local/ns/shop/sa/{name}",), b"hello"
                )
        finally:
            await caller.close()

    async def firing(*materials):
        for name in ("reviews", "ratings"):
            await answers(name)
        for material in materials:
            await answers("ratings", material)
        found = await query('ALERTS{alertstate="firing",peerd_gateway="istio-system/edge"}')
        return {each["metric"]["alertname"]: each["metric"].get("envoy_cluster_name") for each in found}

    await until(lambda: answers("reviews"), pause=0.2)
    async with prometheus_for(replica.address, tmp_path) as query:
        await until(
            lambda: query("count_over_time(up[2m]) > 3 and up == 1"), retry=OSError, seconds=120, pause=1
        )
        assert await firing() == {}

        for number in (10, 11):  # they stay ready
            await west.receivers.pop(f"{west.block}.{number}").stop()
        expected = {"PeerdGatewayCannotReachPods": "reviews_shop_mesh_internal_80"}
        assert await until(firing, seconds=300, pause=1) == expected
        expected |= {"PeerdGatewayRefusesCertificates": None}
        await until(lambda: firing(stranger), lambda seen: seen == expected, seconds=720, pause=1)

        # Envoy has each metric that the rules name. Only the panel for limits that refuse is empty.
        names = set(re.findall(r"\b(envoy_\w+)\{", ALERTS.read_text()))
        assert [name for name in names if not await query(name)] == []
        empty = [each for each in board(gateway=True) if not await query(each)]
        assert [each for each in board(gateway=True) if "overflow" in each] == empty
