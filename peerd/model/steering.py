"""The annotations by which a service's owner steers its calls: failover, weights and min-ready."""

from peerd.model.key import BareMetadata, Metadata
from peerd.model.keys import FAILOVER, MIN_READY, WEIGHTS
from peerd.model.record import Record

_COPY = "/weighted/"


class Steering(Record, frozen=True):
    """The values of the three annotations. An annotation that is not set is empty or 0."""

    failover: tuple[str, ...] = ()
    weights: tuple[tuple[str, int], ...] = ()  # by cluster
    min_ready: int = 0

    @property
    def texts(self) -> tuple[str, str, str]:
        """The three values as a user would write them."""
        weights = ",".join(f"{cluster}={weight}" for cluster, weight in self.weights)
        return ",".join(self.failover), weights, str(self.min_ready or "")

    @property
    def field(self) -> str:
        """The field that a diagnostic about all three annotations names."""
        return WEIGHTS.field if self.weights else FAILOVER.field if self.failover else MIN_READY.field


def copy_uid(cluster: str, service: str, uid: str) -> str:
    """Return the uid of the copy that carries a Workload's weight for one service (routing/weights.py).

    It starts like those of our *cluster*'s Pods, so that a restart withholds no removal of it (D13).
    """
    return f"{cluster}{_COPY}{service}/{uid}"


def copy_of(uid: str, cluster: str) -> tuple[str, str] | None:
    """Return the service and the original's uid if *uid* is that of a copy."""
    if not uid.startswith(cluster + _COPY):
        return None
    namespace, host, original = uid.removeprefix(cluster + _COPY).split("/", 2)
    return f"{namespace}/{host}", original


def read_steering(*objects: Metadata | None) -> Steering | None:
    """Take each annotation from the first of *objects* that has a valid value. Return None if none has."""
    steering = Steering(FAILOVER.read(*objects), WEIGHTS.read(*objects), MIN_READY.read(*objects))
    return None if steering == Steering() else steering


def parse_steering(*texts: str) -> Steering | None:
    """Parse the result of `Steering.texts`."""
    if not any(texts):
        return None
    annotations = dict(zip((FAILOVER.name, WEIGHTS.name, MIN_READY.name), texts, strict=True))
    return read_steering(BareMetadata(annotations=annotations))
