"""The test's namespace in one cluster, from its creation to its deletion."""

import asyncio
import secrets
from collections.abc import Callable, Mapping, Sequence

from peerd.explain.unready import why_unready
from peerd.kube import resources
from peerd.kube.base import CONFLICT, FORBIDDEN, ApiError, ApiUnreachableError
from peerd.model.keys import TEST_RUN
from peerd.operate.connectivity import objects
from peerd.operate.connectivity.plan import ROLES, Direction, Member
from peerd.operate.errors import NotDoneError, explain
from peerd.operate.install.readiness import why_not_ready
from peerd.operate.plan.steps import MANAGER
from peerd.operate.trees import NAMESPACE, Tree, conditions, is_ready, label

_PULL_SECRET_TYPES = frozenset({"kubernetes.io/dockerconfigjson", "kubernetes.io/dockercfg"})
_PAUSE_SECONDS = 1.0
_REQUEST_SECONDS = 15.0  # for the requests that Ctrl-C does not interrupt
_DELETIONS = 3


class Sandbox:
    """Writes only into the namespace *name*, and only if it has created that namespace itself."""

    def __init__(self, member: Member, name: str) -> None:
        self.member = member
        self.name = name
        self._cluster = member.side.cluster
        self._client = self._cluster.client
        self._run = secrets.token_hex(8)
        self._may_exist = False

    async def create(self, labels: Mapping[str, str]) -> None:
        """Create the namespace. Raises NotDoneError if it exists, and the errors of the API."""
        self._may_exist = True  # even if the answer is lost
        try:
            async with asyncio.timeout(_REQUEST_SECONDS):
                manifest = objects.namespace_object(self.name, self._run, labels)
                await self._client.create(NAMESPACE, manifest, manager=MANAGER)
        except TimeoutError as error:
            raise ApiUnreachableError(f"create Namespace: no answer in {_REQUEST_SECONDS:.0f} s") from error
        except ApiError as error:
            self._may_exist = error.status >= 500
            if error.status == CONFLICT:
                raise NotDoneError(
                    f"the namespace {self.name} exists, and the test uses only one that it creates; name"
                    " another with --namespace"
                ) from error
            raise

    async def fill(self, directions: Sequence[Direction], tell: Callable[[str], None]) -> None:
        """Create the Pods, Services and policies."""
        pull_secrets = await self._copy_pull_secrets(tell)
        for resource, manifest in objects.contents(self.member, directions, self.name, pull_secrets):
            await self._client.create(resource, manifest, manager=MANAGER)

    async def _copy_pull_secrets(self, tell: Callable[[str], None]) -> list[str]:
        peerd, copied = self.member.replicas[0], []
        home = peerd["metadata"]["namespace"]
        for name in dict.fromkeys(each.get("name") for each in peerd["spec"].get("imagePullSecrets") or ()):
            try:
                secret = await self._client.get(resources.SECRET, home, name) if name else None
                if secret and secret["type"] in _PULL_SECRET_TYPES:
                    metadata = {"name": name, "namespace": self.name}
                    copy = {"metadata": metadata, "type": secret["type"], "data": secret["data"]}
                    await self._client.create(resources.SECRET, copy, manager=MANAGER)
                    copied.append(name)
            except ApiError as error:
                if error.status not in {FORBIDDEN, CONFLICT}:
                    raise
                if error.status == CONFLICT:  # a controller of the cluster copies it into every namespace
                    copied.append(name)
                else:
                    tell(f"{self.member.name}: going on without the pull secret {name}: {explain(error)}")
        return copied

    async def wait_for_pods(self, seconds: float) -> None:
        """Wait until all Pods are ready.

        Raises NotDoneError if a Pod is not ready after *seconds*, or has ended.
        """
        loop = asyncio.get_running_loop()
        end = loop.time() + seconds
        while True:
            listed = await self._client.list(resources.POD, self.name)
            pods = {tree["metadata"]["name"]: tree for tree in listed}
            if missing := [role for role in ROLES if role not in pods]:
                raise NotDoneError(f"something has deleted Pod {self.name}/{missing[0]}")
            late = [pods[role] for role in ROLES if not is_ready(pods[role])]
            if not late:
                return
            if ended := [tree for tree in late if tree["status"].get("phase") in {"Failed", "Succeeded"}]:
                raise NotDoneError(
                    f"the test's Pod {ended[0]['metadata']['name']} {why_unready(ended[0]).text}"
                )
            if loop.time() >= end:
                events = [
                    {"kind": "Event", **each} for each in await self._client.list(resources.EVENT, self.name)
                ]
                why, _ = why_not_ready(late[0], set(), events)
                raise NotDoneError(f"the test's Pods are not ready after {seconds:.0f} s (--wait): {why}")
            await asyncio.sleep(_PAUSE_SECONDS)

    async def delete(self) -> None:
        """Order the deletion of the namespace, if this run has made it. Raises NotDoneError."""
        for left in reversed(range(_DELETIONS)):
            try:
                async with asyncio.timeout(_REQUEST_SECONDS):
                    if own := await self._own():
                        await self._client.delete(NAMESPACE, "", self.name, uid=own["metadata"]["uid"])
            except (ApiError, ApiUnreachableError, TimeoutError) as error:
                if not left:
                    raise NotDoneError(
                        f"the namespace {self.name} may be left ({explain(error) or 'no answer'}); run"
                        f" `kubectl {self._cluster.option} delete namespace -l {TEST_RUN}={self._run}`"
                    ) from error
                await asyncio.sleep(_PAUSE_SECONDS)
            else:
                return

    async def wait_until_gone(self, seconds: float) -> None:
        """Wait until the namespace is gone.

        Raises NotDoneError if Kubernetes has not removed the namespace after *seconds*.
        """
        loop = asyncio.get_running_loop()
        end = loop.time() + seconds
        while own := await self._own():
            if loop.time() >= end:
                reasons = [each["message"] for each in conditions(own).values() if each["status"] == "True"]
                raise NotDoneError(
                    f"the namespace {self.name} is deleted, but Kubernetes has not removed it in"
                    f" {seconds:.0f} s: {'; '.join(reasons) or 'it gives no reason'}"
                )
            await asyncio.sleep(_PAUSE_SECONDS)

    async def _own(self) -> Tree | None:
        tree = await self._client.get(NAMESPACE, "", self.name) if self._may_exist else None
        return tree if tree and label(tree, TEST_RUN) == self._run else None
