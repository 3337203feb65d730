"""Watch the settings of the istiod in the same cluster (decision D41)."""

from collections.abc import Callable

import msgspec

from peerd.derive.istiod_flags import has_external_ca, istiod_flags, serving_revision
from peerd.kube.messages import ObjectVersion, object_in
from peerd.kube.reflector import Handler, Reflector, Target
from peerd.kube.resources import DEPLOYMENT
from peerd.kube.watched_server import WatchedServer
from peerd.model.config import ServeConfig
from peerd.model.generated import IstiodFlags
from peerd.model.kube.core import Deployment
from peerd.model.kube.meta import ObjectKey

_EXPLICIT = {
    "right": IstiodFlags(True),
    "wrong": IstiodFlags(False, "--istiod-flags says that istiod's flags are wrong", "--istiod-flags"),
}


def explicit_flags(config: ServeConfig) -> IstiodFlags | None:
    """Return istiod's flags from our settings, or None if they must be read from istiod's Deployment."""
    return _EXPLICIT.get(config.istiod_flags)


class IstiodWatch(Handler):
    """Calls *changed* with istiod's flags once all Deployments are known, and again after each change.

    `serving` is the revision that signs for peerd and its gateways.
    A Deployment that cannot be decoded is ignored.
    """

    def __init__(self, server: WatchedServer, revision: str, changed: Callable[[IstiodFlags], None]) -> None:
        self._server = server
        self._revision = revision
        self._changed = changed
        self._deployments: dict[ObjectKey, Deployment] = {}
        self._complete = False
        self.serving = revision
        self.flags: IstiodFlags | None = None

    async def run(self) -> None:
        await Reflector(self._server, Target((DEPLOYMENT,), self._server.namespace), self).run()

    def has_external_ca(self) -> bool:
        return has_external_ca(self._deployments.values(), self.serving)

    def put(self, head: ObjectVersion, line: bytes) -> None:
        try:
            deployment = object_in(line, Deployment)
        except msgspec.ValidationError:
            return
        self._deployments[head.key] = deployment
        self._update()

    def delete(self, key: ObjectKey) -> None:
        self._deployments.pop(key, None)
        self._update()

    def listed(self) -> None:
        self._complete = True
        self._update()

    def forbidden(self, problem: str) -> None:
        """Report only a missing permission, because other failures may be temporary."""
        if self.flags is None:
            message = f"peerd may not read Deployments, so istiod's flags are unknown: {problem}"
            self.flags = IstiodFlags(False, message, f"Namespace/{self._server.namespace}")
            self._changed(self.flags)

    def _update(self) -> None:
        if not self._complete:
            return
        flags = istiod_flags(self._deployments.values(), namespace=self._server.namespace, before=self.flags)
        serving = serving_revision(self._deployments.values(), self._revision)
        if (flags, serving) != (self.flags, self.serving):
            self.flags, self.serving = flags, serving
            self._changed(flags)
