"""The certificate of the ztunnels' port, when an external CA signs.

ztunnel checks the host name of its control plane, and Istio's protocol issues no certificates for host names.
So this certificate comes from files, usually a mounted Secret that cert-manager renews.
"""

import asyncio
from collections.abc import Iterator
from pathlib import Path

from cryptography import x509

from peerd.files import read_file
from peerd.identity import pem
from peerd.identity.ca_bundle import TLS_SECRET, anchored
from peerd.identity.ca_checks import ends_soon
from peerd.limits import CA_FILE_BYTES
from peerd.model.clock import Clock
from peerd.model.config import ServeConfig
from peerd.model.diagnostic import Diagnostic
from peerd.model.forms import ConfigError
from peerd.model.printable import moment
from peerd.model.problems.base import Problem
from peerd.model.problems.identity import ExternalCaProblem
from peerd.transport.tls import TlsMaterial

_LOOK_SECONDS = 10.0
_CHAIN, _KEY, _ = TLS_SECRET


class XdsCertificate:
    """A `TlsSource` that follows the files in `--xds-cert-dir`. If they break, the last good ones stay.

    Raises ConfigError: the files cannot be used at the start.
    """

    def __init__(self, config: ServeConfig, clock: Clock) -> None:
        self._config = config
        self._clock = clock
        self._unreadable = ""
        try:
            self._chain, self._material = _read(Path(config.xds_cert_dir))
        except pem.PemError as error:
            fix = f"with --ca-addr, put a certificate for {config.own_host} and its key there"
            raise ConfigError("--xds-cert-dir", config.xds_cert_dir, str(error), fix) from error

    def current(self) -> TlsMaterial:
        return self._material

    async def run(self) -> None:
        while True:
            await asyncio.sleep(_LOOK_SECONDS)
            await self.look()

    async def look(self) -> None:
        try:
            chain, material = await asyncio.to_thread(_read, Path(self._config.xds_cert_dir))
        except pem.PemError as error:
            self._unreadable = str(error)
            return
        self._unreadable = ""
        if material != self._material:
            self._chain, self._material = chain, material

    def problems(self, roots: tuple[x509.Certificate, ...]) -> Iterator[Diagnostic]:
        """Say why ztunnels that trust *roots* refuse the certificate, or soon will."""
        config = self._config
        place = f"Namespace/{config.system_namespace}", "(certificate for ztunnels)"
        for kind, fault in self._faults(roots):
            yield kind(*place, config.xds_cert_dir, fault, config.own_host)

    def _faults(self, roots: tuple[x509.Certificate, ...]) -> Iterator[tuple[Problem[object, str, str], str]]:
        leaf, now, host = self._chain[0], self._clock.time(), self._config.own_host
        start, end = leaf.not_valid_before_utc.timestamp(), leaf.not_valid_after_utc.timestamp()
        error, warning = ExternalCaProblem.XdsCertificateRefused, ExternalCaProblem.XdsCertificateAtRisk
        refused = "so ztunnels cannot connect"
        if self._unreadable:
            yield warning, f"cannot be read, so the last good one stays: {self._unreadable}"
        if not start <= now <= end:
            yield error, f"is valid only from {moment(start)} to {moment(end)}, {refused}"
        elif ends_soon(end - now, end - start):
            yield warning, f"ends at {moment(end)}"
        if roots and not any(anchored(each, roots) for each in self._chain):
            yield error, f"is not under a root of the mesh, or lacks its intermediates, {refused}"
        # Outside Kubernetes, peerd does not know the name by which ztunnels reach it.
        if self._config.source.startswith("kube") and not _is_for(leaf, host):
            yield error, f"is not for {host}, {refused} to that name"


def _read(directory: Path) -> tuple[tuple[x509.Certificate, ...], TlsMaterial]:
    """Read the chain and the key. Raises PemError, which names the file."""
    name = _CHAIN
    try:
        chain = pem.read_certificates(read_file(directory / name, CA_FILE_BYTES))
        name = _KEY
        key = pem.read_key(read_file(directory / name, CA_FILE_BYTES))
    except OSError as error:
        raise pem.PemError(f"{name}: {error.strerror}") from error
    except pem.PemError as error:
        raise pem.PemError(f"{name}: {error}") from error
    if not chain or pem.spki(chain[0]) != pem.spki(key):
        raise pem.PemError(f"{_CHAIN}: does not begin with the certificate of the key in {_KEY}")
    return chain, TlsMaterial(pem.write_certificates(*chain), pem.write_key(key), b"")


def _is_for(certificate: x509.Certificate, host: str) -> bool:
    try:
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound, ValueError:
        return False
    fitting = {host, f"*.{host.partition('.')[2]}"}
    return any(name.lower() in fitting for name in names.get_values_for_type(x509.DNSName))
