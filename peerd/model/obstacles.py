"""What keeps the calls of other clusters from the endpoints of one of our services."""

from enum import StrEnum

from peerd.model.record import Record


class Cause(StrEnum):
    """The kinds of obstacles, from the worst to the mildest. The values are reasons of a condition."""

    WAYPOINT = "Waypoint"
    NO_TARGET_PORT = "NoTargetPort"
    NOT_READY = "NotReady"
    NO_ENDPOINTS = "NoEndpoints"
    ONLY_ELSEWHERE = "OnlyElsewhere"  # there are no endpoints here, but other clusters have some
    OUTSIDE_MESH = "OutsideMesh"
    SIDECARS = "Sidecars"
    OTHER_NETWORK = "OtherNetwork"
    POLICY = "Policy"
    BRIDGE_POLICY = "BridgePolicy"
    BRIDGE_ENVOY = "BridgeEnvoy"


NO_READY_POD = frozenset({Cause.NOT_READY, Cause.NO_ENDPOINTS, Cause.ONLY_ELSEWHERE})
"""Every new service has one of these obstacles until its first Pod is ready."""


class Obstacle(Record, frozen=True):
    """It names no single Pod of a controller and has no count, so it stays the same during a rollout."""

    cause: Cause
    field: str  # of the Service or ServiceEntry
    message: str
    fix: str
