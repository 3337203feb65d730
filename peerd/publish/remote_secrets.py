"""Secrets of Istio's classic multicluster that still hold credentials of other clusters (decision D36).

Peering does not need these Secrets. An istiod that still reads them uses the credentials to watch the other
clusters directly. Peerd keeps only the names of the Secrets, not their data.

The right to list Secrets can read all of them, so it is optional. peerd asks whether it has the right.
"""

import random

import structlog

from peerd.kube.base import FORBIDDEN, ApiError, ApiTransport, ApiUnreachableError
from peerd.kube.client import KubeClient
from peerd.kube.resources import SECRET
from peerd.model.mirror_secret import is_mirror_secret
from peerd.publish.events import WARNING, Events, InvolvedObject

log = structlog.get_logger("peerd.leftovers")

SELECTOR = "istio/multiCluster=true"
INTERVAL = 60.0
_PAGE = 100


class RemoteSecrets:
    """Finds Istio's remote Secrets in one namespace. `names` lists the Secrets that the last check found."""

    def __init__(
        self, transport: ApiTransport, events: Events, namespace: str, source: random.Random
    ) -> None:
        self._client = KubeClient(transport)
        self._events = events
        self._namespace = namespace
        self._random = source
        self.names: tuple[str, ...] = ()
        self.allowed: bool | None = None
        """Whether peerd may list Secrets; None until it has asked."""

    async def check(self) -> float:
        """Report the remote Secrets that exist now; return the seconds until the next check."""
        try:
            self.allowed = self.allowed or await self._may_list()
            secrets = await self._list() if self.allowed else {}
        except (ApiError, ApiUnreachableError) as error:
            log.warning("leftover_secrets_not_listed", namespace=self._namespace, reason=str(error))
            # If peerd lacks the permission to list Secrets, an early retry would not help.
            forbidden = isinstance(error, ApiError) and error.status == FORBIDDEN
            if forbidden:
                self.allowed = None
            return INTERVAL if forbidden else INTERVAL * self._random.uniform(0.1, 0.2)
        names = tuple(secrets)
        if names and names != self.names:
            log.warning("leftover_secrets", namespace=self._namespace, secrets=names)
        self.names = names
        for name, uid in secrets.items():
            self._events.record(
                InvolvedObject(SECRET, self._namespace, name, uid),
                WARNING,
                "RemoteSecretLeftover",
                "holds credentials of another cluster; peering does not need them, so delete this Secret once"
                " all clusters are linked (docs/start/replace-remote-secrets.md)",
            )
        return INTERVAL * self._random.uniform(0.9, 1.1)

    async def _may_list(self) -> bool:
        """If the API server does not say, return true: the list request will then show it."""
        try:
            return await self._client.may("list", SECRET, self._namespace)
        except ApiError:
            return True

    async def _list(self) -> dict[str, str]:
        """Return the uid of each remote Secret, by its name."""
        trees = await self._client.list(SECRET, self._namespace, labels=SELECTOR, page=_PAGE)
        metas = (tree["metadata"] for tree in trees)
        return {meta["name"]: meta.get("uid", "") for meta in metas if not is_mirror_secret(meta["name"])}
