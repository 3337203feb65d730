"""Error messages for addresses on which peerd cannot listen."""

import errno
import os
import socket

import pytest

from peerd.app.listeners import address_error, check_address, check_addresses, check_clash
from peerd.model.config import ServeConfig
from peerd.model.forms import ConfigError

FREE = "127.0.0.1:0"


@pytest.mark.parametrize("address", ["127.0.0.1:0", "localhost:0", ":0", "0.0.0.0:0"])
def test_an_address_of_this_machine_is_fine(address):
    check_address("--xds-addr", address)


def test_another_machines_address_is_refused():
    """192.0.2.0/24 is reserved for documentation, so no machine has this address."""
    message = "--xds-addr 192.0.2.1:0: this machine does not have that address; use an address of"
    with pytest.raises(ConfigError, match=message):
        check_address("--xds-addr", "192.0.2.1:0")


def test_an_unknown_host_is_refused(monkeypatch):
    def unknown(*_host, **_hints):
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")

    monkeypatch.setattr(socket, "getaddrinfo", unknown)
    with pytest.raises(ConfigError, match="the host is unknown: Name or service not known; use an IP"):
        check_address("--xds-addr", "typo:0")


def test_an_empty_host_is_refused_where_one_interface_has_the_port():
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        with pytest.raises(ConfigError, match="the port is in use by another process"):
            check_address("--http-addr", f":{taken.getsockname()[1]}")


def test_a_port_without_rights_is_reported():
    error = OSError(errno.EACCES, os.strerror(errno.EACCES))
    assert str(address_error("--xds-addr", ":443", error)) == (
        "--xds-addr :443: this user may not listen on that port;"
        " choose port 1024 or higher, or give the process CAP_NET_BIND_SERVICE"
    )


def test_beside_an_istiod_the_port_for_ztunnels_may_be_in_use():
    with socket.socket() as istiod:
        istiod.bind(("127.0.0.1", 0))
        istiod.listen()
        config = ServeConfig(
            source="kube",
            state_dir="state",
            xds_addr=f"127.0.0.1:{istiod.getsockname()[1]}",
            peer_addr=FREE,
            http_addr=FREE,
            mode="addon",
        )
        check_addresses(config)


def test_kialis_port_may_be_that_of_another_setting():
    """The chart always sets the port for Kiali. If that port clashes, peerd starts without it."""
    config = ServeConfig(
        source="kube",
        state_dir="state",
        xds_addr=FREE,
        peer_addr=":8080",
        http_addr=FREE,
        kiali_addr="127.0.0.1:8080",
    )
    with pytest.raises(ConfigError, match="has the same port as --peer-addr"):
        check_clash(config, "kiali-addr")
    check_clash(config, "peer-addr")
