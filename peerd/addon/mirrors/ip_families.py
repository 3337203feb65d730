"""Chooses the addresses of mirrored Pods by IP family, and reports gateways that Envoys cannot use."""

from msgspec.structs import replace

from peerd.addon.routing.assignment import LoadAssignment
from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.given import Given
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.problems import keyed
from peerd.model.address import IPFamilies, Workload
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.addon import AddonProblem


def with_callable_addresses(pod: Workload, local: IPFamilies, of_peer: IPFamilies) -> Workload:
    """Return a peer's Pod with the addresses that callers may use, beginning with the one for Envoys.

    *local* and *of_peer* are the IP families of the two Services. If the peer's has only one, the Pod may not
    listen on the other. For a dual-stack Service, istiod reads only the IPv4 EndpointSlice, and it waits for
    a slice's Pod under that Pod's first address.
    """
    if len(pod.addresses) < 2:
        return pod
    if of_peer.single:
        return replace(pod, addresses=((local.single or of_peer).choose(pod.addresses),))
    first = (IPFamilies.IPV4_ONLY if local is IPFamilies.DUAL else local).choose(pod.addresses)
    return replace(pod, addresses=(first, *(each for each in pod.addresses if each != first)))


def check_gateway_families(
    engine: Engine,
    given: Given,
    assignments: Collection[str, LoadAssignment],
    called_by_envoys: Collection[str, bool],
) -> Collection[str, Diagnostic]:
    """Return an error for each hostname whose Envoys get no endpoint of a peer, for want of an IP family."""

    def check(ctx: Context, key: str, assignment: LoadAssignment) -> dict[str, Diagnostic]:
        """Return the errors of one hostname, on its Service, or on its Namespace if only peers have it."""
        name, host, problems = assignment.name, key.partition("/")[2], dict[str, Diagnostic]()
        for peer in assignment.peers if ctx.same(called_by_envoys) else ():
            if (family := peer.envoys_lack_family) and peer.envoy.is_eligible and peer.ready_pods:
                is_local = ctx.get(given.inputs.services, name.service) is not None
                where = f"Service/{name.service}" if is_local else f"Namespace/{key.partition('/')[0]}"
                problem = AddonProblem.EnvoysLackIpFamily(where, ATTACHED_FIELD, host, peer.cluster, family)
                problems |= keyed([problem], f"{host} {peer.cluster}")
        return problems

    return engine.derive_many("names without an IP family", assignments, check, joined=(called_by_envoys,))
