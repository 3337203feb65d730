"""Problems of subsets by Pod labels."""

from peerd.model.problems.base import Area, Error, Warn


class SubsetProblem(Area):
    """Subsets by Pod labels."""

    guide = "reference/subsets.md"

    SubsetHasNoEndpoint = Error[str, str, str](
        "{route} leads to {backend}, whose requests fail: {cause}",
        "start Pods with the subset's labels, change the route, or remove what keeps a peer out",
    )
    SubsetLacksPeer = Warn[str, str, str, str](
        "{backend} gets no Pods of {clusters}: {cause}",
        "{remedy}",
        means="a subset leaves out a peer, because requests there could fail or reach a wrong Pod",
        remedy="the message names the cause and what to change",
    )
    SubsetChosenByPeer = Warn[str, str, str](
        "{route} leads to {backend}, but these requests enter the waypoint of {clusters}, whose own route"
        " chooses the version",
        "start Pods with the subset's labels here, or keep the routes of both clusters equal",
    )
    SubsetOnlyHere = Warn[str, str](
        "{backend} cannot fail over, because no other cluster has a ready Pod with {labels}",
        "run that version in another cluster too. Argo Rollouts gives Pods the same hash only if their"
        " templates are equal",
    )
    StandbyGetsOtherRequests = Warn[str, str](
        "requests without a subset also reach {subsets} in {clusters}, which should stand by",
        "let each destination of the routes name a subset, or run that version in this cluster too",
        means="a standby serves a subset, and istiod gives these Pods a part of the other requests too",
    )
    TooManyPodGroups = Warn[int, int](
        "the subsets of other clusters lack some of these Pods, because peers get at most {keys} label keys"
        " and {groups} combinations of their values",
        "let the subsets of the DestinationRule select by fewer labels, which many Pods have in common",
    )
    SubsetLabelsTooLarge = Warn[str](
        "peers get only the label version of these Pods, because their namespace is at the limit {limit}",
        "let the subsets of this namespace select by fewer or shorter labels",
    )
