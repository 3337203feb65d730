"""Follows a request through several clusters, to find which workload answers or why the request fails.

First ztunnel chooses a workload (tests/support/oracles/ztunnel_choice.py). With double HBONE, the gateway of
the remote cluster then chooses an endpoint by host name (wire-contract §3.5). Finally the caller checks the
identity of that endpoint.
"""

from collections import defaultdict
from fractions import Fraction

from peerd.model.address import Service, TunnelProtocol, WorkloadStatus
from tests.support.oracles.ztunnel_choice import DOUBLE_HBONE, Client, RefusedError, Ztunnel, identity_of


def answers(clusters, client, destination, port):
    """Return the possible answers to a request of *client*, each with its share. The shares add up to 1.

    An answer is `west`, `west by waypoint wp`, or `error: <reason>`.
    """
    home = clusters[client.cluster]
    try:
        targets = Ztunnel(home.addresses.values()).request(client, destination, port)
    except RefusedError as error:
        return {f"error: {error}": Fraction(1)}
    shares = defaultdict(Fraction)
    for target in targets:
        for answer, share in _end(clusters, client, target).items():
            shares[answer] += target.share * share
    return dict(shares)


def words(shares):
    """Return a text such as `east 1/4, west 3/4`. If there is only one answer, its share is left out."""
    if len(shares) == 1:
        return next(iter(shares))
    return ", ".join(f"{answer} {share}" for answer, share in sorted(shares.items()))


def _end(clusters, client, target):
    if target.problem:
        return {f"error: {target.problem}": Fraction(1)}
    workload = target.workload
    if target.path != DOUBLE_HBONE:
        by = f" by waypoint {_account(workload)}" if target.waypoint else ""
        if workload.cluster_id == client.cluster:
            return {f"{client.cluster}{by}": Fraction(1)}
        return {_direct(clusters, client, target): Fraction(1)}
    far = clusters[workload.cluster_id]
    here, there = clusters[client.cluster].info, far.info
    if here is not None and there is not None and here.trust_domain != there.trust_domain:
        refused = f"error: ztunnels of {workload.cluster_id} refuse trust domain {here.trust_domain}"
        return {refused: Fraction(1)}
    host, _, port = target.authority.rpartition(":")
    return _behind_gateway(workload.cluster_id, far, host, int(port), target)


def _direct(clusters, client, target):
    """Return the answer of a Pod that is in another cluster but on the same network (wire-contract §3.4)."""
    name = target.workload.cluster_id
    here, there = clusters[client.cluster].info, clusters[name].info
    if here is not None and there is not None and here.trust_domain != there.trust_domain:
        return f"error: ztunnels of {name} refuse trust domain {here.trust_domain}"
    known = Ztunnel(clusters[name].addresses.values())
    asked = known.named(Client(client.network, "istio-system", name), target.authority.rpartition(":")[0])
    if asked is not None and asked.waypoint is not None:
        return f"error: past the waypoint of {name}"
    there_too = known.at(client.network, target.workload.addresses[0])
    if there_too is None or identity_of(there_too) not in target.identities:
        return f"error: {name} has somebody else at that address"
    return name


def _behind_gateway(name, far, host, port, target):
    """Return the answers through the gateway of cluster *name*. The caller checks each identity."""
    known = Ztunnel(far.addresses.values())
    inside = Client(far.network, "istio-system", name)
    service = known.named(inside, host)
    if service is None or all(entry.service_port != port for entry in service.ports):
        return {f"error: the gateway of {name} does not know {host}:{port}": Fraction(1)}
    by = ""
    own = getattr(far, "of_peerd", far)
    members = _local(own, own.addresses.get(service.resource_name, service), port)
    if service.waypoint is not None:
        waypoint = known.gateway(inside, service.waypoint)
        members = _local(far, waypoint, 0) if isinstance(waypoint, Service) else []
        by = " by waypoint"
    if not members:
        return {f"error: {name} has no healthy endpoint of {host}": Fraction(1)}
    shares = defaultdict(Fraction)
    for member in members:
        if identity_of(member) in target.identities:
            answer = f"{name}{by} {_account(member)}" if by else name
        else:
            answer = f"error: {identity_of(member)} is not among the identities of {host}"
        shares[answer] += Fraction(1, len(members))
    return dict(shares)


def _local(far, service, port):
    """Return the usable endpoints in the gateway's network that accept HBONE. *port* 0 means any."""
    members = []
    for member in far.workloads_of(service.resource_name):
        (entry,) = [entry for entry in member.services if entry.service == service.resource_name]
        if (
            member.network == far.network
            and (member.tunnel_protocol is TunnelProtocol.HBONE or _listens_itself(entry))
            and not member.sidecar
            and (member.status is WorkloadStatus.HEALTHY or service.publishes_unready)
            and (not port or any(each.service_port == port for each in entry.ports))
        ):
            members.append(member)
    return members


def _listens_itself(entry):
    """A waypoint's Pod listens on port 15008 itself, because ztunnel does not capture it."""
    return any(port.service_port == 15008 for port in entry.ports)


def _account(workload):
    return workload.service_account or workload.name
