"""Problems of the way to a peer's endpoints. There is one for each `Path` that is not good."""

from peerd.model.problems.base import Area, Error, Warn
from peerd.model.routing import LOSS_FIX, WORKLOADS_FIX

EXPOSE = "`peerd join` or `peerd multicluster expose`"
"""The commands that create a gateway. Which of them set up a peer is not known here."""


class PathProblem(Area):
    """Paths to the endpoints of peers."""

    guide = "reference/checks.md#data"

    PeerGatewayUnknown = Warn[str](
        "no address of its east-west gateway is known{details}",
        "`peerd check --only data` prints the command that links it again",
        means="no address of the peer's east-west gateway is known",
    )
    PeerRecovering = Warn[str](
        "it answers again{details}",
        "wait: it gets its calls back when it has been stable",
        means="the peer answers again, but gets no calls yet",
    )
    PeerPathIsLossy = Error[str](
        "the path to it loses packets{details}",
        LOSS_FIX.format(cluster="that cluster"),
        means="the path to the peer loses so many packets that calls are slow or fail",
    )
    PeerFailsProbes = Error[str, str](
        "it does not answer probes{details}",
        "look at its gateway and load balancer, or on a shared network at the routes to its Pods, and at"
        " firewalls and NetworkPolicies for {ports}",
        means="the peer does not answer probes",
        remedy="look at its gateway and load balancer, or on a shared network at the routes to its Pods, and"
        " at firewalls and NetworkPolicies for the port in the message",
    )
    PeerPodsSilent = Error[str](
        "its gateway answers, but the Pods behind it do not{details}",
        WORKLOADS_FIX.format(cluster="that cluster"),
        means="the peer's gateway answers, but the Pods behind it do not",
    )
    PeerGatewayNeeded = Error[str](
        "some of its services need an east-west gateway that works{details}",
        f"look at its gateway, load balancer and firewalls; if it has no gateway, run {EXPOSE} there",
        means="some services of the peer need an east-west gateway that works",
    )
    PeerDistrustsUs = Error[str](
        "it would refuse our certificates{details}",
        "see `peerd check --only trust`",
        means="the peer would refuse our certificates",
    )
    PeerAwaitsRenewal = Warn[str](
        "not all proxies have the new trust domain or root yet{details}",
        PeerDistrustsUs.fix,
        means="not all proxies have the new trust domain or root yet",
    )
