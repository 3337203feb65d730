"""Problems of labels and annotations."""

from peerd.model.problems.base import Area, Error, Warn


class KeyProblem(Area):
    """Labels and annotations."""

    guide = "reference/annotations.md#mistakes"

    UnknownKey = Warn[str]("is not a name that peerd reads", "write {key}, if you mean that")
    KeyInWrongField = Warn[str]("has no effect here", "move it to metadata.{place}")
    KeyOnWrongKind = Warn[str]("has no effect on this object", "move it to the {kinds}")
    InvalidKeyValue = Warn[str, str]("{mistake}", "{fix}")
    UnreadableRestriction = Error[str, str]("{mistake}", "{fix}")
