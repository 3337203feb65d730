"""Keeps the Gateways in `istio-eastwest` from having an effect while no operator has set that namespace up.

It is trusted by default, but most clusters lack it, and so a tenant might create it.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress

import msgspec

from peerd.kube.base import FORBIDDEN, NOT_FOUND, ApiError, ApiUnreachableError
from peerd.kube.client import KubeClient
from peerd.kube.resources import CONFIG_MAP, DEPLOYMENT, EAST_WEST_CONFIG_MAP
from peerd.model.changes import GeneratedChange, ObjectChange
from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.gateway import (
    EAST_WEST_CLASS,
    EAST_WEST_CLASSES,
    REMOTE_CLASS,
    Gateway,
    GatewayWithoutRole,
)
from peerd.model.kube.meta import ObjectKey
from peerd.sources.base import Sink, Source
from peerd.status.conditions import ACCEPTED
from peerd.status.gateway_conditions import was_dialled
from peerd.transport.tasks import is_set_within

NAMESPACE = "istio-eastwest"
_ASK_SECONDS = 2.0


class UnusedNamespace:
    """Passes on the objects of *source*. It turns each Gateway there into a `GatewayWithoutRole`, if need be.

    The namespace is in use if peerd has dialled one of its links before. Otherwise it needs peerd's Role, and
    a sign that no tenant can write: a ConfigMap in *system_namespace*, or a gateway that peerd has run. That
    holds until its last Gateway is deleted, so a Role that is replaced interrupts no link.
    """

    def __init__(self, source: Source, client: KubeClient, system_namespace: str) -> None:
        self._system_namespace = system_namespace
        self._source = source
        self._client = client
        self._gateways: dict[ObjectKey, Gateway] = {}
        self._is_in_use: bool | None = None  # while that is unknown, the Gateways wait here
        self._owes_synced = False
        self._wake = asyncio.Event()
        self._sink: Sink

    async def run(self, sink: Sink) -> None:
        self._sink = sink
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._source.run(self))
            while True:
                self._wake.clear()
                if self._gateways and not self._is_in_use:
                    with suppress(ApiError, ApiUnreachableError):  # the source reports a failing API server
                        await self._decide()
                if self._owes_synced and (self._is_in_use is not None or not self._gateways):
                    self._owes_synced = False
                    sink.synced()
                await is_set_within(
                    self._wake, _ASK_SECONDS if self._gateways and not self._is_in_use else None
                )

    async def _decide(self) -> None:
        try:
            has_role = await self._client.may("create", DEPLOYMENT, NAMESPACE)
        except ApiError as error:
            if error.status not in {FORBIDDEN, NOT_FOUND}:
                raise
            has_role = False  # this API server will never say, and peerd must start anyway
        is_approved = has_role and (
            any(map(_was_run, self._gateways.values())) or await self._has_config_map()
        )
        is_in_use = is_approved or any(map(was_dialled, self._gateways.values()))
        if self._gateways and is_in_use != self._is_in_use:
            self._is_in_use = is_in_use
            self._sink.apply([self._judged(key) for key in self._gateways])

    async def _has_config_map(self) -> bool:
        named = f"metadata.name={EAST_WEST_CONFIG_MAP}"
        return bool(await self._client.list(CONFIG_MAP, self._system_namespace, fields=named))

    def _judged(self, key: ObjectKey) -> ObjectChange:
        gateway = self._gateways[key]
        if not self._is_in_use:
            gateway = GatewayWithoutRole(**msgspec.structs.asdict(gateway))
        return ObjectChange("Gateway", key, gateway)

    def apply(self, changes: Sequence[ObjectChange]) -> None:
        passed = []
        for change in changes:
            if change.key.namespace != NAMESPACE or change.kind != "Gateway":
                passed.append(change)
            elif isinstance(gateway := change.object, Gateway) and _joins_clusters(gateway):
                self._gateways[change.key] = gateway
                passed += [] if self._is_in_use is None else [self._judged(change.key)]
                self._wake.set()
            else:
                self._gateways.pop(change.key, None)
                passed.append(change)
        if not self._gateways:
            self._is_in_use = None
        if passed:
            self._sink.apply(passed)

    def synced(self) -> None:
        if self._gateways and self._is_in_use is None:
            self._owes_synced = True
        else:
            self._sink.synced()

    def apply_generated(self, changes: Sequence[GeneratedChange]) -> None:
        self._sink.apply_generated(changes)

    def report(self, where: str, diagnostics: tuple[Diagnostic, ...]) -> None:
        self._sink.report(where, diagnostics)


def _joins_clusters(gateway: Gateway) -> bool:
    return gateway.spec.gateway_class_name in {REMOTE_CLASS, *EAST_WEST_CLASSES}


def _was_run(gateway: Gateway) -> bool:
    accepted = (each.status == "True" for each in gateway.status.conditions if each.type == ACCEPTED)
    return gateway.spec.gateway_class_name == EAST_WEST_CLASS and any(accepted)
