"""The demo stays on this machine."""

from collections import defaultdict
from ipaddress import ip_address

import pytest

from peerd.demo.application import pods, write_manifests
from peerd.demo.traffic import Traffic


@pytest.mark.parametrize(("cluster", "count"), [("east", 7), ("west", 10)])
def test_every_pod_that_a_gateway_may_dial_has_its_own_loopback_address(tmp_path, cluster, count):
    traffic = Traffic()
    if traffic.missing:
        pytest.skip(traffic.missing)
    write_manifests(cluster, tmp_path, defaultdict(int), traffic.addresses(cluster))
    assert len({address for _, _, address in pods(tmp_path) if ip_address(address).is_loopback}) == count
