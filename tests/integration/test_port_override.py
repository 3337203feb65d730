"""peerd relies on istiod's override of a gateway's port only while each running istiod shows it."""

import asyncio
import time
from contextlib import AsyncExitStack
from types import SimpleNamespace

import grpc
import pytest
from envoy.config.cluster.v3.cluster_pb2 import Cluster
from envoy.service.discovery.v3.discovery_pb2 import DeltaDiscoveryRequest, DeltaDiscoveryResponse

from peerd.app import port_override
from peerd.identity.own_certificate import server_certificate
from peerd.model.mirror import PortOverride
from peerd.model.resource import DELTA_METHOD
from peerd.transport.tasks import cancel_all
from tests.support.builders import kube_objects
from tests.support.builders.kube_objects import SYSTEM
from tests.support.rigs.clusters import gone, put
from tests.support.rigs.envoys import make_ca
from tests.support.rigs.ports import unused_ports
from tests.support.waiting import PATIENCE, until


def clusters(name="outer_connect_originate", port=15008):
    response = DeltaDiscoveryResponse()
    config = {"upstream_port_override": {"value": port}} if port else {}
    response.resources.add(name=name).resource.Pack(Cluster(name=name, original_dst_lb_config=config))
    return response.SerializeToString()


def istiod_pod(name, template, revision="default"):
    tree = kube_objects.pod(name, "istiod", "127.0.0.1", namespace=SYSTEM)
    tree["metadata"]["labels"] |= {"pod-template-hash": template, "istio.io/rev": revision}
    return put("Pod", tree)


@pytest.fixture
async def istiod(tmp_path, monkeypatch):
    """A server with the certificate of the default revision, and a check that has had its first answer."""
    (tmp_path / "token").write_text("secret\n")
    ca, (port,), told = tmp_path, unused_ports(1), asyncio.Queue()
    own = server_certificate(
        make_ca(ca), (f"istiod.{SYSTEM}.svc", f"istiod-sidecars.{SYSTEM}.svc"), time.time()
    )
    monkeypatch.setattr(port_override, "XDS_PORT", port)
    monkeypatch.setattr(port_override, "_PAUSE_SECONDS", 0.001)
    files = {"istiod_token_file": tmp_path / "token", "istiod_root_file": ca / "root-cert.pem"}
    config = SimpleNamespace(system_namespace=SYSTEM, id_at_ca="Kubernetes", **files)
    check = port_override.PortOverrideCheck(config, lambda changes: told.put_nowait(changes[0].override))

    async def after(*changes):
        check.apply(changes)
        return await asyncio.wait_for(told.get(), PATIENCE)

    state = SimpleNamespace(answer=clusters(), tokens=[], refusals=0, after=after, apply=check.apply)

    async def serve(requests, context):
        async for request in requests:
            headers, node = (
                dict(context.invocation_metadata()),
                DeltaDiscoveryRequest.FromString(request).node,
            )
            assert headers["clusterid"] == node.metadata["CLUSTER_ID"] == "Kubernetes"
            if state.refusals:
                state.refusals -= 1
                await context.abort(grpc.StatusCode.RESOURCE_EXHAUSTED)
            state.tokens.append(headers["authorization"])
            yield state.answer

    _, service, method = DELTA_METHOD.split("/")
    methods = {method: grpc.stream_stream_rpc_method_handler(serve)}
    server = grpc.aio.server(handlers=[grpc.method_handlers_generic_handler(service, methods)])
    server.add_secure_port(
        f"127.0.0.1:{port}", grpc.ssl_server_credentials([(own.private_key, own.certificate_chain)])
    )
    await server.start()
    async with AsyncExitStack() as stack:
        stack.push_async_callback(server.stop, None)
        stack.push_async_callback(cancel_all, asyncio.ensure_future(check.run()))
        assert await after(istiod_pod("old", "a")) == PortOverride()
        yield state


async def test_one_newer_istiod_without_the_override_counts_until_it_is_gone(istiod):
    istiod.answer = clusters(port=None)
    assert (await istiod.after(istiod_pod("twin", "a"), istiod_pod("new", "b"))).dials_listed_port
    assert await istiod.after(gone("Pod", SYSTEM, "new")) == PortOverride()
    assert istiod.tokens == ["Bearer secret"] * 2  # one question for each template


@pytest.mark.parametrize("answer", [clusters("renamed"), b"\xff"], ids=["renamed", "garbage"])
async def test_an_answer_that_peerd_does_not_understand_is_no_confirmation(istiod, answer):
    istiod.answer = answer
    told = await istiod.after(istiod_pod("new", "b"))
    assert (bool(told.obstacle), told.dials_listed_port) == (True, False)


async def test_the_last_answer_stays_while_a_new_istiod_is_busy(istiod):
    istiod.refusals, istiod.answer = 20, clusters(port=None)
    assert (await istiod.after(istiod_pod("new", "b"), gone("Pod", SYSTEM, "old"))).dials_listed_port


async def test_a_revision_without_ambient_mode_does_not_count_even_while_the_other_restarts(istiod):
    istiod.answer = clusters("connect_originate")
    istiod.apply([istiod_pod("plain", "b", "sidecars"), gone("Pod", SYSTEM, "old")])
    await until(lambda: len(istiod.tokens) == 2)
    istiod.answer = clusters(port=None)
    assert (await istiod.after(istiod_pod("new", "c"))).dials_listed_port


async def test_a_pod_without_the_certificate_of_its_revision_gets_no_token(istiod):
    assert (await istiod.after(istiod_pod("new", "b", "canary"))).obstacle
    assert len(istiod.tokens) == 1
