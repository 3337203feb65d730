"""The names of the guarantees in docs/reference/guarantees.md. Violations report these names."""

ORIGIN = "Origin"
COMPLETE = "Complete"
NO_PHANTOM_DELETE = "No phantom delete"
MONOTONIC = "Monotonic"
BOUNDED_STALENESS = "Bounded staleness"
ISOLATION = "Isolation"
RESTART = "Restart changes nothing"
POLICIES_FIRST = "Policies first"
STATUS = "Status"
NOTHING_TWICE = "Nothing twice"
REFUSAL = "Refusal"
NO_WORK = "No work for nothing"
MEMBERSHIP = "Membership"
DEAD_PATHS = "Calls leave"
LAST_PATH = "Last path"
HEALTHY_PATHS = "Calls return"
SHARES = "Shares"
NO_WRITE_NEEDED = "Calls leave without a write"
NOT_ERASED = "istiod keeps what it knows"
RIGHT_SERVICE = "Right Service"
PINS = "Pins"
REST = "Rest"
AGREEMENT = "Replicas agree"
LOCAL_PODS_LEAVE = "Local Pods leave"
LOSSY_PATHS = "Calls leave a lossy path"
DEAD_CONNECTIONS = "Envoys leave dead connections"
CHECKED = (
    ORIGIN, COMPLETE, NO_PHANTOM_DELETE, MONOTONIC, BOUNDED_STALENESS, ISOLATION, RESTART, POLICIES_FIRST,
    STATUS, NOTHING_TWICE, REFUSAL, NO_WORK, MEMBERSHIP, DEAD_PATHS, LAST_PATH, HEALTHY_PATHS, SHARES,
    NO_WRITE_NEEDED, NOT_ERASED, RIGHT_SERVICE, PINS, REST, AGREEMENT, LOCAL_PODS_LEAVE, LOSSY_PATHS,
    DEAD_CONNECTIONS,
)  # fmt: skip
"""The simulation's seeds must check each of these guarantees."""

LIVENESS = "Liveness"
LIMITS = "Limits"
KEPT = "Kept"
NO_ERRORS = "No errors of our own"

STALE_AFTER = 45.0
SLACK = 5.0  # allows for the 1 s between checks, and for a message in flight
HEARTBEAT_LAG = 15.0  # at worst, only one heartbeat in two is saved
JOURNAL_LAG = HEARTBEAT_LAG + 5.0  # adds the delay before imports are written to disk
