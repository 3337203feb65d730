"""Reads and watches the CA's Secret in the system namespace, or creates it if missing (wire-contract §5.2).

The CA is in one of two Secrets: `cacerts`, which the operator provides, or `istio-ca-secret`, which a control
plane creates for itself. Peerd chooses between them only once, at the start, because a later switch to an
unrelated root would break every connection of the mesh. Decision D42 describes how to rotate roots.
"""

import asyncio
import base64
import binascii
from collections.abc import Callable
from datetime import datetime
from typing import Any

import structlog

from peerd.identity import ca_create
from peerd.identity.ca_bundle import BundleError, CaBundle, bundle_of
from peerd.kube.base import CONFLICT, FORBIDDEN, ApiError
from peerd.kube.client import KubeClient
from peerd.kube.messages import ObjectVersion, object_in
from peerd.kube.reflector import Handler, Reflector, Target
from peerd.kube.resources import OPERATOR_CA, SECRET, SELF_SIGNED_CA
from peerd.kube.watched_server import WatchedServer
from peerd.model.clock import Clock
from peerd.model.generated import FIELD_MANAGER
from peerd.model.kube.meta import ObjectKey

log = structlog.get_logger("peerd.ca")

_TYPE = "istio.io/ca-root"  # the type that istiod uses; a Secret's type cannot be changed later

_Tree = dict[str, Any]


class CaSecret(Handler):
    """The CA that is stored in the Secret *name*: `cacerts` or `istio-ca-secret`.

    `bundle` is the CA that signs now. If the Secret has newer content that is not used, `problem` says why.
    """

    def __init__(self, server: WatchedServer, name: str, bundle: CaBundle, clock: Clock) -> None:
        self._server = server
        self._name = name
        self._label = f"Secret/{server.namespace}/{name}"
        self._clock = clock
        self._changed: Callable[[CaBundle], None] = lambda _bundle: None  # until `watch`
        self._faulty: Callable[[str], None] = lambda _problem: None
        self.bundle = bundle
        self.problem = ""

    async def watch(self, changed: Callable[[CaBundle], None], faulty: Callable[[str], None]) -> None:
        """Watch until cancelled. Call *changed* with each new CA, and *faulty* with each new problem."""
        self._changed, self._faulty = changed, faulty
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._follow(self._name, self))
            if self._name != OPERATOR_CA:
                tasks.create_task(self._follow(OPERATOR_CA, _UnusedSecret(self._report)))

    async def _follow(self, name: str, handler: Handler) -> None:
        target = Target((SECRET,), self._server.namespace, f"metadata.name={name}")
        await Reflector(self._server, target, handler).run()

    # -- Handler -----------------------------------------------------------------------------------------

    def put(self, _head: ObjectVersion, line: bytes) -> None:
        tree = object_in(line, dict)
        try:
            bundle = _read(self._label, tree, self._clock.time(), self._name)
        except BundleError as error:
            self._report(f"{error}; the last good CA continues to sign")
            return
        self.problem = ""
        if bundle != self.bundle:
            self.bundle = bundle
            self._changed(bundle)

    def delete(self, _key: ObjectKey) -> None:
        self._report(f"{self._label}: is gone; until peerd restarts, it signs with the last good CA")

    def trouble(self, problem: str) -> None:
        if problem:
            self._faulty(f"{self._label}: cannot be followed: {problem}")

    def _report(self, problem: str) -> None:
        if problem != self.problem:
            self.problem = problem
            self._faulty(problem)


class _UnusedSecret(Handler):
    """Reports a Secret `cacerts` that appears while peerd signs with the CA in `istio-ca-secret`.

    It ignores the trouble of its watch, because the watch of that Secret reports the same.
    """

    def __init__(self, report: Callable[[str], None]) -> None:
        self._report = report

    def put(self, head: ObjectVersion, _line: bytes) -> None:
        self._report(
            f"Secret/{head.key}: appeared while {SELF_SIGNED_CA} signs; to use it, add its root to"
            f" root-cert.pem of {SELF_SIGNED_CA}, wait until all workloads trust the root, then restart peerd"
        )


async def open_ca(server: WatchedServer, organization: str, clock: Clock) -> CaSecret:
    """Return the CA from Secret `cacerts`, or else from `istio-ca-secret`, which is created if missing.

    If several replicas start at once, one replica creates the root and all replicas use that root.

    Raises:
        BundleError: the Secret exists, but does not contain a usable CA.
        ApiError, ApiUnreachableError: the Secret can be neither read nor created.
    """
    client, namespace = KubeClient(server.transport), server.namespace
    name, tree = OPERATOR_CA, await client.get(SECRET, namespace, OPERATOR_CA)
    if tree is None:
        name = SELF_SIGNED_CA
        tree = await client.get(SECRET, namespace, name)
        tree = tree or await _create(client, namespace, organization, clock.time())
    # A damaged revocation list is not reported here. `watch` reads the Secret again and reports it then.
    bundle = _read(f"Secret/{namespace}/{name}", tree, clock.time(), name, at_start=True)
    return CaSecret(server, name, bundle, clock)


async def _create(client: KubeClient, namespace: str, organization: str, now: float) -> _Tree:
    root = ca_create.make_root(organization, now)
    files = ca_create.cacerts_files(root.certificate, root.key, (), (root.certificate,))
    manifest = {
        "metadata": {"namespace": namespace, "name": SELF_SIGNED_CA},
        "type": _TYPE,
        "data": {name: base64.b64encode(value).decode("ascii") for name, value in files.items()},
    }
    try:
        created = await client.create(SECRET, manifest, manager=FIELD_MANAGER)
    except ApiError as error:
        if error.status == FORBIDDEN:
            fix = f"create Secret {OPERATOR_CA}, or set the chart's value rights.createCaSecret to always"
            log.warning("root_not_made", secret=f"{namespace}/{SELF_SIGNED_CA}", fix=fix)
        # Another replica may have created the Secret first.
        existing = None
        if error.status == CONFLICT:
            existing = await client.get(SECRET, namespace, SELF_SIGNED_CA)
        if existing is None:
            raise
        return existing
    log.info("root_made", secret=f"{namespace}/{SELF_SIGNED_CA}")
    return created


def _read(label: str, tree: _Tree, now: float, name: str, *, at_start: bool = False) -> CaBundle:
    try:
        data = {
            key: base64.b64decode(value, validate=True) for key, value in (tree.get("data") or {}).items()
        }
    except (binascii.Error, TypeError) as error:
        raise BundleError(f"{label}: data is not base64: {error}") from error
    self_made = name == SELF_SIGNED_CA
    return bundle_of(data, label, now, self_made=self_made, changed=_changed(tree), at_start=at_start)


def _changed(tree: _Tree) -> float:
    """Return when the Secret was last written. `managedFields` has the time of each manager's last write."""
    metadata = tree.get("metadata") or {}
    times = [metadata.get("creationTimestamp")]
    times += [entry.get("time") for entry in metadata.get("managedFields") or ()]
    return max((datetime.fromisoformat(each).timestamp() for each in times if each), default=0.0)
