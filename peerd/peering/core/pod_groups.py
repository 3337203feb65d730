"""Encodes and decodes the groups of a service's Pods (`FederatedService.groups` in api/peering/v1)."""

from peerd.api.peering.v1 import peering_pb2 as pb
from peerd.limits import PEER_CAPACITY, SUBSET_GROUPS, SUBSET_LABELS
from peerd.model.pod_groups import NO_GROUPS, PodGroup, PodGroups, SubsetWays, may_share
from peerd.model.record import shared


def encode_groups(pods: PodGroups) -> pb.PodGroups | None:
    """Return the message for the groups, or None if the service has none."""
    groups = [
        pb.PodGroup(labels=dict(group.labels), healthy=group.healthy, missing_ports=group.missing_ports)
        for group in pods.groups
    ]
    return pb.PodGroups(keys=pods.keys, groups=groups) if pods.keys else None


def decode_subset_ways(told: pb.Protection) -> SubsetWays | None:
    """Return the ways that a peer announces for subsets behind its waypoint, if any."""
    ways = told.subset_ways
    return SubsetWays(ways.past_waypoint, tuple(ways.by_route)) if told.HasField("subset_ways") else None


def decode_groups(service: pb.FederatedService) -> PodGroups:
    """Return the groups within our limits, without the labels that no peer may set.

    Nothing here refuses the service, because its other calls need no groups.
    """
    if not service.HasField("groups"):
        return NO_GROUPS
    message = service.groups
    keys = tuple(sorted(set(filter(may_share, message.keys[: SUBSET_LABELS.value]))))
    if not keys:
        return NO_GROUPS
    groups = []
    for group in message.groups[: SUBSET_GROUPS.value]:
        labels = tuple((key, group.labels[key]) for key in keys if key in group.labels)
        if 0 < group.healthy <= PEER_CAPACITY.value and all(may_share(*pair) for pair in labels):
            groups.append(PodGroup(shared(labels), group.healthy, tuple(group.missing_ports)))
    return PodGroups(shared(keys), tuple(groups))
