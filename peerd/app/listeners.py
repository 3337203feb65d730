"""Checks the addresses on which peerd is to listen, and says why it cannot."""

import errno
import socket
from itertools import takewhile

from peerd.model.config import ServeConfig
from peerd.model.forms import ConfigError
from peerd.transport.address import split_address

_ALWAYS = ("http-addr", "peer-addr", "gateway-addr", "mirror-addr")
_FOR_ZTUNNELS = ("xds-addr", "insecure-plaintext-addr")  # unused in mode addon

_PROBLEMS = {
    errno.EADDRINUSE: (
        "the port is in use by another process",
        "end that process, or choose another port",
    ),
    errno.EADDRNOTAVAIL: (
        "this machine does not have that address",
        "use an address of this machine, or write only :PORT to listen on all addresses",
    ),
    errno.EACCES: (
        "this user may not listen on that port",
        "choose port 1024 or higher, or give the process CAP_NET_BIND_SERVICE",
    ),
}
_NO_SUCH_FAMILY = {errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT}
_ANY_HOST = {"", "0.0.0.0", "::"}  # noqa: S104 (compared, not bound)


def check_addresses(config: ServeConfig) -> None:
    """Check all addresses at the start, because peerd binds some of them much later.

    Raises ConfigError: peerd cannot listen on an address, or two settings have the same port.
    """
    for name in _needed(config):
        check_clash(config, name)
        check_address(f"--{name}", _address(config, name))


def check_clash(config: ServeConfig, name: str) -> None:
    """Raise ConfigError if the flag --*name* uses the same port as an earlier flag in `_needed`."""
    host, port = split_address(_address(config, name))
    for other in takewhile(name.__ne__, _needed(config)):
        other_host, other_port = split_address(_address(config, other))
        if port and port == other_port and (host == other_host or {host, other_host} & _ANY_HOST):
            problem = f"has the same port as --{other}"
            raise ConfigError(
                f"--{name}", _address(config, name), problem, "use another port for one of them"
            )


def _needed(config: ServeConfig) -> list[str]:
    names = _ALWAYS if config.mode.has_istiod else _FOR_ZTUNNELS + _ALWAYS
    return [name for name in names if _address(config, name)]


def _address(config: ServeConfig, name: str) -> str:
    address: str = getattr(config, name.replace("-", "_"))
    return address


def check_address(flag: str, address: str) -> None:
    try:
        _bind(address)
    except OSError as error:
        raise address_error(flag, address, error) from error


def address_error(flag: str, address: str, error: Exception) -> ConfigError:
    if isinstance(error, socket.gaierror):
        return ConfigError(flag, address, f"the host is unknown: {error.strerror}", "use an IP address")
    number = error.errno if isinstance(error, OSError) else None
    reason = getattr(error, "strerror", None) or str(error)
    problem, fix = _PROBLEMS.get(number or 0, (f"peerd cannot listen there: {reason}", "use another address"))
    return ConfigError(flag, address, problem, fix)


def _bind(address: str) -> None:
    """Try to bind *address*. Either IPv4 or IPv6 is enough."""
    host, port = split_address(address)
    missing: OSError | None = None
    bound = False
    for family, kind, protocol, _, socket_address in socket.getaddrinfo(
        host or None, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
    ):
        try:
            with socket.socket(family, kind, protocol) as probe:
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                if family == socket.AF_INET6:
                    probe.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
                probe.bind(socket_address)
                bound = True
        except OSError as error:
            if error.errno not in _NO_SUCH_FAMILY:
                raise
            missing = error
    if missing is not None and not bound:
        raise missing


def own_hosts(address: str) -> tuple[str, ...]:
    """Return the host of *address*, unless it means all interfaces."""
    host, _ = split_address(address)
    return () if host in _ANY_HOST else (host,)
