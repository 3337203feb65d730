"""A CA whose files may change while peerd runs (decision D42).

The directory is checked at regular intervals. New files are used if they match each other and did not change
for a whole interval. Otherwise the last good CA continues to sign, and `problem` has the reason.
"""

import asyncio
import os
from collections.abc import Callable
from pathlib import Path
from typing import Protocol

import structlog

from peerd.identity import pem
from peerd.identity.ca_bundle import CACERTS, CRL, TLS_SECRET, BundleError, CaBundle, load_bundle
from peerd.identity.ca_checks import DAY, ends_soon
from peerd.identity.ca_create import ensure_self_signed
from peerd.model.clock import Clock
from peerd.model.config import ServeConfig
from peerd.model.forms import ConfigError

INTERVAL = 1.0  # seconds

_Signature = tuple[tuple[str, int, int, int], ...]


class CaDirectory:
    """The CA in *directory*, kept up to date. Raises BundleError: there is no usable CA at the start."""

    def __init__(self, directory: Path, clock: Clock) -> None:
        self._directory = directory
        self._clock = clock
        self._taken = self._seen = _signature(directory)
        self.bundle = load_bundle(directory, clock.time(), at_start=True)
        if not self.bundle.crl and (directory / CRL).exists():
            self._taken = ()  # the revocation list is damaged: let `look` report it
        self.problem = ""

    def look(self) -> bool:
        """Check the files once, and return whether `bundle` changed. Call it outside the event loop."""
        signature = _signature(self._directory)
        rested, self._seen = signature == self._seen, signature
        if signature == self._taken:
            self.problem = ""
            return False
        if not rested:
            return False
        try:
            bundle = load_bundle(self._directory, self._clock.time())
        except BundleError as error:
            self.problem = str(error)
            return False
        if _signature(self._directory) != signature:
            return False  # the files changed while they were read
        self._taken, self.problem = signature, ""
        if bundle == self.bundle:
            return False
        self.bundle = bundle
        return True

    async def watch(
        self,
        changed: Callable[[CaBundle], None],
        faulty: Callable[[str], None],
        interval: float = INTERVAL,
    ) -> None:
        """Check the files every *interval* seconds until cancelled. *faulty* receives each new problem."""
        reported = ""
        while True:
            await asyncio.sleep(interval)
            if await asyncio.to_thread(self.look):
                changed(self.bundle)
            if self.problem and self.problem != reported:
                faulty(f"{self.problem}; the last good CA continues to sign")
            reported = self.problem


def expiry_warnings(bundle: CaBundle, now: float) -> tuple[str, ...]:
    warnings = []
    for certificate in dict.fromkeys((bundle.certificate, *bundle.intermediates, *bundle.roots)):
        end = certificate.not_valid_after_utc
        lifetime = (end - certificate.not_valid_before_utc).total_seconds()
        left = end.timestamp() - now
        if ends_soon(left, lifetime):
            kind = "root" if certificate in bundle.roots else "signing certificate"
            state = f"expires in {left / DAY:.1f} days" if left > 0 else "has expired"
            warnings.append(
                f"{bundle.source}: the {kind} {pem.name_of(certificate)} {state},"
                f" on {end:%Y-%m-%d %H:%M} UTC; rotate it (`peerd certs rotate --help`)"
            )
    return tuple(warnings)


def root_expiry(bundle: CaBundle) -> float:
    """Return the metric `citadel_server_root_cert_expiry_timestamp`, in Unix seconds."""
    return min(each.not_valid_after_utc.timestamp() for each in bundle.roots)


def _signature(directory: Path) -> _Signature:
    """Return a value that changes whenever a file of the CA changes.

    An update of a Secret volume changes the inodes. An editor changes the times and sizes.
    """
    files = []
    within = f"{directory}/"  # this runs every second, and strings are faster than Path objects
    for name in (*CACERTS, CRL, *TLS_SECRET):
        try:
            status = os.stat(within + name)  # noqa: PTH116
        except OSError:
            continue
        files.append((name, status.st_ino, status.st_size, status.st_mtime_ns))
    return tuple(files)


log = structlog.get_logger("peerd")


class WatchedCa(Protocol):
    """A CA that is kept up to date. `bundle` is the CA in use."""

    bundle: CaBundle

    async def watch(self, changed: Callable[[CaBundle], None], faulty: Callable[[str], None]) -> None:
        """Watch until cancelled. Call *changed* with each new CA. Call *faulty* with each new problem."""


def from_files(config: ServeConfig, clock: Clock) -> WatchedCa:
    """Return the CA in `--ca-dir`. Without that flag, return a self-signed CA in the state directory.

    Raises ConfigError: there is no CA that can sign.
    """
    directory = Path(config.ca_dir or Path(config.state_dir) / "ca")
    if not config.ca_dir:
        try:
            ensure_self_signed(directory, config.cluster_id, clock.time())
        except BundleError as error:
            fix = "free some space there, make it writable, or name a CA with --ca-dir"
            raise ConfigError("--state-dir", config.state_dir, str(error), fix) from error
    try:
        return CaDirectory(directory, clock)
    except BundleError as error:
        raise ConfigError(
            "--ca-dir", config.ca_dir, str(error), "give a directory made by `peerd certs cluster`"
        ) from error


async def follow(authority: WatchedCa, clock: Clock, changed: Callable[[CaBundle], None]) -> None:
    """Call *changed* now and after each change, until cancelled. Warn of expiry at least once a day."""

    def tell(bundle: CaBundle) -> None:
        warn_of_expiry(bundle, clock)
        changed(bundle)

    tell(authority.bundle)
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(authority.watch(tell, lambda reason: log.error("ca_not_followed", reason=reason)))
        while True:
            await asyncio.sleep(DAY)
            warn_of_expiry(authority.bundle, clock)


def warn_of_expiry(bundle: CaBundle, clock: Clock) -> None:
    for warning in expiry_warnings(bundle, clock.time()):
        log.warning("certificate_ends_soon", problem=warning)
