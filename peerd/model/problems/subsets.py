"""Problems of subsets by Pod labels."""

from peerd.model.problems.base import Area, Warn


class SubsetProblem(Area):
    """Subsets by Pod labels."""

    guide = "reference/routing.md"

    TooManyPodGroups = Warn[int, int](
        "the subsets of other clusters lack some of these Pods, because peers get at most {keys} label keys"
        " and {groups} combinations of their values",
        "let the subsets of the DestinationRule select by fewer labels, which many Pods have in common",
    )
