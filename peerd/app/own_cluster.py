"""Everything that peerd writes into its own cluster. Without an API server there is no `OwnCluster`."""

import asyncio
from collections.abc import Callable, Iterator, Sequence

import msgspec

from peerd.addon.mirror_server.service import Mirrors
from peerd.app.federation import Federation
from peerd.app.intake import Intake
from peerd.app.kube import Kube
from peerd.app.parts import Parts
from peerd.app.publishing import Publishing
from peerd.derive.commit import Commit
from peerd.kube.resources import SERVICE_IMPORT
from peerd.model.changes import Change, IstiodChange
from peerd.model.config import ServeConfig
from peerd.model.diagnostic import Diagnostic
from peerd.model.generated import IstiodFlags
from peerd.model.problems.istiod import IstiodProblem
from peerd.model.problems.process import ProcessProblem
from peerd.observe.problems import Problems
from peerd.publish.generated_entries import GeneratedEntries
from peerd.sources.istiod import IstiodWatch, explicit_flags

_INTERVAL = 1.0  # seconds between two checks for unused objects and problems


class OwnCluster:
    """Writes generated objects, status and Events into our cluster. `emit` gives changes to derivation."""

    def __init__(
        self,
        config: ServeConfig,
        parts: Parts,
        kube: Kube,
        emit: Callable[[Sequence[Change]], None],
    ) -> None:
        self._config = config
        self._kube = kube
        self._emit = emit
        self.flags_known = asyncio.Event()
        if not config.mode.has_istiod:
            self.flags_known.set()
        self.flags: IstiodFlags | None = None
        """The flags of the istiod that runs beside peerd; None until they are known."""
        self._istiods = IstiodWatch(kube.server, config.revision, self._set_flags)
        self.publishing = Publishing(config, kube.transport, clock=parts.clock, source=parts.random)
        self.entries = GeneratedEntries(
            self.publishing.writer,
            self.publishing.lease,
            emit,
            parts.clock,
            system_namespace=config.system_namespace,
            has_istiod=config.mode.has_istiod,
        )

    def follow(self, intake: Intake) -> None:
        intake.followers += [self.entries.apply, self.publishing.applied]
        intake.generated_followers.append(self.entries.apply_generated)

    def committed(self, commit: Commit) -> None:
        self.entries.committed(commit)
        self.publishing.committed(commit)

    async def run(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self.entries.run())
            tasks.create_task(self.publishing.run())

    async def follow_istiod(self) -> None:
        """Follow the flags of the istiod beside peerd, until cancelled (decision D41)."""
        if self.flags_known.is_set():
            return
        explicit = explicit_flags(self._config)
        if explicit is not None:
            self._set_flags(explicit)
        else:
            await self._istiods.run()

    def of_serving_istiod(self) -> ServeConfig:
        """Return our settings with the revision that runs now, for the address of its CA."""
        return msgspec.structs.replace(self._config, revision=self._istiods.serving)

    def istiod_has_external_ca(self) -> bool:
        return self._istiods.has_external_ca()

    def _set_flags(self, flags: IstiodFlags) -> None:
        self.flags_known.set()
        self.flags = flags
        self.publishing.set_ca(self.of_serving_istiod().gateway_ca)
        self._emit([IstiodChange(flags)])

    async def clean_up(self, federation: Federation, mirrors: Mirrors | None, problems: Problems) -> None:
        """Delete unused objects and report problems, until cancelled. Call after the first derivation."""
        unread = IstiodProblem.IstiodFlagsUnread("Deployment/istiod", "spec.template")
        while True:
            self.entries.allow_imports(SERVICE_IMPORT.kind in self._kube.installed)
            if mirrors is not None:
                mirrors.follow_istiods(self.flags)
                problems.replace("mirrors", tuple(mirrors.problems()))
            if self.flags_known.is_set():
                self.entries.delete_unused(
                    frozenset(map(str, federation.unknown())), frozenset(map(str, federation.unsynced()))
                )
            problems.replace(
                "own cluster",
                (
                    *(() if self.flags_known.is_set() else (unread,)),
                    *self.entries.problems,
                    *self.publishing.diagnostics,
                    *self._missing_permissions(),
                ),
            )
            await asyncio.sleep(_INTERVAL)

    def _missing_permissions(self) -> Iterator[Diagnostic]:
        """Yield a problem for each permission that the API server refused to peerd."""
        for refusal in self._kube.permissions.missing():
            where = f" in namespace {refusal.namespace}, and perhaps in others" if refusal.namespace else ""
            yield ProcessProblem.PermissionMissing(
                f"Namespace/{self._config.system_namespace}",
                f"rules ({refusal.right})",
                f"{refusal.right}{where}",
                self._config.peer_service_account,
            )
