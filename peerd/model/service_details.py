"""What the conditions of a global Service say, as data for programs that cannot ask peerd."""

from peerd.model.record import Record
from peerd.model.rollout import Rollout

DETAILS = "peering.peerd.io/Details"


class ServiceDetails(Record, frozen=True, rename="camel", omit_defaults=True):
    """As JSON, this is the message of the condition `peering.peerd.io/Details`."""

    cluster: str = ""
    hosts: tuple[str, ...] = ()
    exporters: tuple[str, ...] = ()  # other clusters that have the name
    routed_host: str = ""  # if set, the next three fields hold only for this one of `hosts`
    called: tuple[str, ...] = ()  # other clusters that may get calls
    called_here: bool = False
    steered: bool = False  # annotations share the calls, so no cluster in `called` only stands by
    bridged: bool = False
    no_global_names: bool = False  # the cluster gives this Service none
    only_asked_names: bool = False  # the cluster has `global-names: asked`
    rollouts: tuple[Rollout, ...] = ()  # the running rollout windows, which a new peerd continues
    moved_from: dict[str, str] = {}  # the clusters that have lost calls, each with its `Loss`
    unready: tuple[str, ...] = ()  # while no cluster gets calls: those that have Pods
    lossy: tuple[str, ...] = ()  # the clusters that get calls over a path that loses packets
