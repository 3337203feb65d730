"""Leads ztunnels through the gateway of a peer on our own network, to a service behind its waypoint.

For ztunnels, all Pods of that peer's mirror are on our network. But a WorkloadEntry has a network of its own,
and istiod lets a mirror's Service select local ones. The entries stay while the peer gets no calls: only
that selector changes, so a fail-over needs no write.
"""

from peerd.addon.mirrors.networks import private_network
from peerd.addon.routing.assignment import LoadAssignment, MirroredAssignment
from peerd.addon.routing.rules import can_mirror
from peerd.derive import labels
from peerd.derive.incremental.engine import Context
from peerd.derive.names.generated_names import mirrored_name, workload_entry_name
from peerd.derive.problems import keyed
from peerd.model import keys
from peerd.model.diagnostic import Diagnostic
from peerd.model.generated import GeneratedWorkloadEntry
from peerd.model.identity import parse_spiffe_id
from peerd.model.problems.addon import AddonProblem


def entry_selector(mirrored: MirroredAssignment) -> labels.Labels:
    """Return the labels by which a mirrored Service selects the WorkloadEntries for its peer's gateway."""
    return ((keys.ENTRY_LABEL, mirrored_name("gateway", f"{mirrored.peer.cluster} {mirrored.target.name}")),)


def gateway_entries(
    _ctx: Context, _key: tuple[str, str], mirrored: MirroredAssignment
) -> dict[str, GeneratedWorkloadEntry]:
    """Return the WorkloadEntries that send ztunnels through the gateway of a peer on our own network.

    Only a Service with a waypoint in that peer needs them. There is one for each service account, because
    istiod learns from them which identities to accept. A bridge's account is of another namespace, so only
    the mirror of identities has it.
    """
    peer, target, entries = mirrored.peer, mirrored.target, {}
    is_needed = peer.has_room and target.needs_entries(peer.facts.imported)
    identities = [each for each in peer.identities if each not in peer.facts.imported.service.bridge]
    for number, identity in enumerate(identities if is_needed else ()):
        uid = f"autogenvia.{peer.cluster}.{target.name}.{mirrored_name('account', identity)}"
        name = workload_entry_name(uid, peer.cluster, target.namespace, target.name)
        entries[f"WorkloadEntry/{target.namespace}/{name}"] = GeneratedWorkloadEntry(
            namespace=target.namespace,
            name=name,
            cluster=peer.cluster,
            gateway=peer.link,
            network=private_network(peer.cluster),
            labels=((keys.USE_WAYPOINT, "none"), *entry_selector(mirrored)),
            weight=1 if number else 1 + max(peer.weight, peer.min_pods) - len(identities),
            service_account=parse_spiffe_id(identity).service_account,
        )
    return entries


def missing_entries(_ctx: Context, key: str, assignment: LoadAssignment) -> dict[str, Diagnostic]:
    """Return a problem for each peer on our network whose waypoint ztunnels cannot reach.

    Such a peer needs WorkloadEntries for its gateway, but istiod's flags or a namespace rule them out.
    """
    target, problems = assignment.name.target, dict[str, Diagnostic]()
    for peer in assignment.peers:
        to = peer.facts.imported
        if (
            target
            and target.needs_entries(to)
            and to.service.capacity
            and not can_mirror(assignment.name, to)
        ):
            namespace, host = key.split("/")
            where = f"Namespace/{namespace}" if target.is_synthetic else f"Service/{to.service.resource_name}"
            kind = (
                AddonProblem.NearWaypointElsewhere
                if assignment.name.selects_entries
                else AddonProblem.NearWaypointNeedsFlag
            )
            problems |= keyed([kind(where, "(imports)", host, peer.cluster)], f"{host} {peer.cluster}")
    return problems
