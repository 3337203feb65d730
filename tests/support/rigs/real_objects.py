"""A real API server with the interface of `fake_objects`: requests are recorded, and can be made to fail.

It has no watch. After each write, it reads the object and passes it to the callback `changed`. So a test
decides when the tested code learns of a change, as with `fake_objects`.
"""

from peerd.kube.resources import GATEWAY, SERVICE_ENTRY, WORKLOAD_ENTRY
from tests.support.builders.kube_objects import kube_object
from tests.support.fakes.fake_objects import RecordedApi
from tests.support.rigs.kube_read import connect

RESOURCES = {resource.plural: resource for resource in (SERVICE_ENTRY, WORKLOAD_ENTRY, GATEWAY)}


class RealObjects(RecordedApi):
    """Reads and writes objects of the generated kinds. Call `open` first."""

    def __init__(self, server):
        super().__init__()
        self._server = server
        self._transport = None

    async def open(self, *namespaces):
        self._transport = await connect(self._server.kubeconfig())
        for name in namespaces:
            self.namespace(name)

    # -- for tests

    def namespace(self, name):
        self._server.admin.create(kube_object("Namespace", name))

    @property
    def objects(self):
        return {
            (plural, tree["metadata"]["namespace"], tree["metadata"]["name"]): tree
            for plural, resource in RESOURCES.items()
            for tree in self._server.admin.items(resource.api_version, resource.kind)
        }

    def get(self, plural, namespace, name):
        return self._server.admin.get(_manifest(plural, {"metadata": {"namespace": namespace, "name": name}}))

    def put(self, plural, tree):
        """Write as another client."""
        manifest = _manifest(plural, tree)
        if self._server.admin.get(manifest) is None:
            self._server.admin.create(manifest)
        else:
            self._server.admin.request("PUT", self._server.admin.path(manifest), manifest)
        self._tell(plural, tree["metadata"]["namespace"], tree["metadata"]["name"])

    def drop(self, plural, namespace, name):
        metadata = {"namespace": namespace, "name": name}
        self._server.admin.delete(_manifest(plural, {"metadata": metadata}))
        self._tell(plural, namespace, name)

    async def answer(self, method, path, key, _subresource, **options):
        answer = await self._transport.request(method, path, **options)
        if method != "GET":
            self._tell(*key)
        return answer

    async def close(self):
        await self._transport.close()

    def _tell(self, plural, namespace, name):
        if self.changed is not None:
            self.changed(plural, namespace, name, self.get(plural, namespace, name))


def _manifest(plural, tree):
    resource = RESOURCES[plural]
    return {"apiVersion": resource.api_version, "kind": resource.kind, **tree}
