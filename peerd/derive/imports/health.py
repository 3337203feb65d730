"""Applies the results of probes to the addresses of a peer's gateway (decision D60)."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

import msgspec

from peerd.model.address import GatewayAddress, NetworkAddress, parse_ip
from peerd.model.federation import NetworkGateway
from peerd.model.gateway_history import host_port_text
from peerd.model.kube.gateway import Gateway
from peerd.model.record import Record
from peerd.model.routing import DATA_PLANE, LOSSY, WORKLOADS_UNREACHABLE, Health, Probed, ProbedAddress


class LinkHealth(Record, frozen=True):
    """What is known about the paths to one peer."""

    addresses: tuple[ProbedAddress, ...] = ()
    unprobed: Health = Health.GOOD  # of an address that has no result yet
    pods: Health = Health.GOOD
    answers: bool = False  # something at this peer has answered, so our probes are not blocked everywhere
    services: Mapping[str, Health] = {}  # those that are not good
    was_silent: bool = False  # the link's status says that no workload behind the gateway answers
    may_follow: bool = False  # as in `Probed`


def link_health(gateway: Gateway, probed: Probed | None) -> LinkHealth:
    """Until a probe has a result, the link's status counts.

    Otherwise each restart of peerd would send calls to a dead cluster for a few seconds.
    """
    reason = next((each.reason for each in gateway.status.conditions if each.type == DATA_PLANE), "")
    failing = Health.FAILING if reason == "Unreachable" else Health.GOOD
    answers = probed is None and reason in {"Reached", "SameNetwork", LOSSY}
    probed = probed or Probed()
    results = (probed.pods, *(each.health for each in probed.addresses))
    return LinkHealth(
        addresses=probed.addresses,
        unprobed=Health.LOSSY if reason == LOSSY else failing,
        pods=failing if probed.pods is None else probed.pods,
        answers=answers or any(each is not None and each <= Health.LOSSY for each in results),
        services=probed.services,
        was_silent=reason == WORKLOADS_UNREACHABLE,
        may_follow=probed.may_follow,
    )


def address_text(gateway: NetworkGateway) -> str:
    return host_port_text((gateway.value, gateway.address.hbone_mtls_port))


def with_health(gateways: Iterable[NetworkGateway], link: LinkHealth) -> Iterator[NetworkGateway]:
    """Yield *gateways* with their health.

    ztunnel picks any address of a host name. So if only some of them answer, these are added as gateways of
    their own, and the name counts as failing.
    """
    results = {each.address: each for each in link.addresses}
    for gateway in gateways:
        result = results.get(address_text(gateway), ProbedAddress("", link.unprobed))
        yield msgspec.structs.replace(gateway, health=Health.FAILING if result.ips else result.health)
        for text in result.ips:
            if (ip := parse_ip(text)) is not None:
                address = GatewayAddress(NetworkAddress(gateway.network, ip), gateway.address.hbone_mtls_port)
                yield msgspec.structs.replace(gateway, address=address, value=text, health=result.health)


def healthiest(gateways: Sequence[NetworkGateway]) -> tuple[NetworkGateway, ...]:
    """Return the gateways that get new connections. If all of them fail, that is all of them."""
    best = min((each.health for each in gateways), default=Health.GOOD)
    return tuple(each for each in gateways if each.health is best)
