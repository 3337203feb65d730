"""Reads a real API server with peerd's own client and source."""

from random import Random

from peerd.kube.http import Credentials, HttpTransport
from peerd.model.changes import ObjectChange
from peerd.sources.kubernetes import KubernetesSource
from tests.support.fakes.recorded_sink import running


async def connect(kubeconfig, transport=HttpTransport):
    """Return a connection that uses peerd's own client. The caller must close it."""
    credentials = Credentials(str(kubeconfig))
    await credentials.load()
    return transport(credentials)


def source(transport):
    return KubernetesSource(transport, system_namespace="istio-system", random=Random(1))


async def read(server):
    """Return all objects of the first sync, without the API server's own Service. Fail on problems."""
    transport = await connect(server.kubeconfig())
    async with running(source(transport), 60) as sink:
        assert sink.problems == {}
        changes = [ObjectChange(kind, key, each) for (kind, key), each in sink.at_sync.items()]
    await transport.close()
    return [each for each in changes if str(each.key) != "default/kubernetes"]
