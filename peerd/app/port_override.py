"""Asks each running istiod whether its Envoys dial port 15008 of a gateway, whatever port that lists.

Spreading requests depends on this (peerd/addon/mirrors/spreading.py), and Istio does not promise it. So
peerd requests the Envoy clusters of a waypoint without Services, once for each Pod template of istiod.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from peerd.addon.mirror_server.readers import is_ready_istiod
from peerd.files import read_token
from peerd.gateway.dialled_port import NO_TUNNEL, clusters_request, read_answer
from peerd.model import keys
from peerd.model.changes import Change, ObjectChange, PortOverrideChange
from peerd.model.config import ServeConfig
from peerd.model.kube.core import Pod
from peerd.model.mirror import PortOverride
from peerd.model.resource import DELTA_METHOD
from peerd.transport.address import join_address
from peerd.transport.base import StatusCode, StreamClosed
from peerd.transport.named_channel import NamedChannel
from peerd.transport.tasks import is_set_within

XDS_PORT = 15012
_ANSWER_SECONDS = 5.0
_START_SECONDS = 10.0
_PAUSE_SECONDS = 1.0  # the pause grows by this after each failure
_FIRST_TRIES = 4  # after these, a new replica reports that no istiod answers
_TRIES = 30  # about seven minutes. Until then, an istiod counts as busy, and the last answer stays


class _IstiodPod(NamedTuple):
    template: str
    revision: str
    ip: str


class PortOverrideCheck:
    """Follows the Pods of istiod, and gives their common answer to *emit*. Without a Pod, the last stays."""

    def __init__(self, config: ServeConfig, emit: Callable[[Sequence[Change]], None]) -> None:
        self._config, self._emit = config, emit
        self._pods: dict[str, _IstiodPod] = {}
        self._answers: dict[str, PortOverride] = {}  # by template
        self._failures = Counter[str]()
        self._ambient_revisions: set[str] = set()
        self._told: PortOverride | None = None
        self._changed, self._has_asked = asyncio.Event(), asyncio.Event()

    def apply(self, changes: Iterable[ObjectChange]) -> None:
        """Note the istiods that have become ready, or have gone."""
        for change in changes:
            if change.kind == "Pod" and change.key.namespace == self._config.system_namespace:
                before = self._pods.pop(change.key.name, None)
                pod = _ready_istiod(change.object) if isinstance(change.object, Pod) else None
                if pod is not None:
                    self._pods[change.key.name] = pod
                if pod != before:
                    self._changed.set()

    async def first_answer(self) -> None:
        """Wait briefly for the ready istiods, so that a new replica starts with the same mirrors."""
        await is_set_within(self._has_asked, _START_SECONDS)

    async def run(self) -> None:
        """Ask each new istiod until it answers. Runs until cancelled."""
        while True:
            self._changed.clear()
            await self._ask_all()
            if self._told or not self._failures:
                self._has_asked.set()
            tries = min(self._failures.values(), default=0)
            await is_set_within(self._changed, _PAUSE_SECONDS * min(tries, _TRIES) if tries else None)

    async def _ask_all(self) -> None:
        pods = list(self._pods.values())
        templates = sorted({pod.template for pod in pods})
        errors = await asyncio.gather(*(self._ask(pod) for pod in pods if pod.template not in self._answers))
        self._answers = {key: self._answers[key] for key in templates if key in self._answers}
        self._failures = Counter(
            {key: self._failures[key] + 1 for key in templates if key not in self._answers}
        )
        answers = self._answers_that_count(pods)
        if max(self._failures.values(), default=0) >= (_TRIES if self._told or answers else _FIRST_TRIES):
            answers.append(PortOverride(f"peerd cannot ask an istiod on port {XDS_PORT} ({max(errors)})"))
        worst = max(answers, key=lambda answer: (answer.dials_listed_port, answer.obstacle), default=None)
        if worst is not None and worst != self._told:
            self._told = worst
            self._emit([PortOverrideChange(worst)])

    def _answers_that_count(self, pods: Iterable[_IstiodPod]) -> list[PortOverride]:
        """Return the answers of the revisions that have had ambient mode, or all if none has had it.

        The other revisions serve only sidecars, which get none of the endpoints that spread requests.
        """
        answers = [
            (pod.revision, self._answers[pod.template]) for pod in pods if pod.template in self._answers
        ]
        ambient = self._ambient_revisions
        ambient.update(revision for revision, answer in answers if answer != NO_TUNNEL)
        return [answer for revision, answer in answers if revision in ambient or not ambient]

    async def _ask(self, pod: _IstiodPod) -> str:
        """Record the answer of one istiod. Return the kind of error, or ""."""
        try:
            self._answers[pod.template] = read_answer(await self._fetch_clusters(pod))
        except StreamClosed as closed:
            return closed.code.name
        except (OSError, ValueError) as error:
            return type(error).__name__
        return ""

    async def _fetch_clusters(self, pod: _IstiodPod) -> bytes:
        config = self._config
        token = await asyncio.to_thread(read_token, config.istiod_token_file)
        service = "istiod" if pod.revision in {"", "default"} else f"istiod-{pod.revision}"
        channel = NamedChannel(
            join_address(pod.ip, XDS_PORT),
            roots_file=config.istiod_root_file,
            server_name=f"{service}.{config.system_namespace}.svc",
        )
        try:
            async with asyncio.timeout(_ANSWER_SECONDS):
                headers = {"authorization": f"Bearer {token}", "clusterid": config.id_at_ca}
                stream = await channel.open(DELTA_METHOD, headers)
                await stream.send(clusters_request(config.system_namespace, config.id_at_ca))
                response = await stream.receive()
        finally:
            await channel.close()
        if response is None:
            raise StreamClosed(StatusCode.UNAVAILABLE)
        return response


def _ready_istiod(pod: Pod) -> _IstiodPod | None:
    labels = pod.metadata.labels
    if not (is_ready_istiod(pod) and pod.status.pod_ip):
        return None
    template = labels.get("pod-template-hash") or pod.metadata.uid
    return _IstiodPod(template, labels.get(keys.REVISION, ""), pod.status.pod_ip)
