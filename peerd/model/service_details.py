"""What the conditions of a global Service say, as data for programs that cannot ask peerd."""

from peerd.model.record import Record
from peerd.model.rollout import Rollout

DETAILS = "peering.peerd.io/Details"


class Importers(Record, frozen=True, rename="camel", omit_defaults=True):
    """The clusters that may import a service."""

    clusters: tuple[str, ...]  # sorted; `*` stands for all
    chosen: bool = False  # by `export-to`
    segment_only: bool = False  # a cluster that is not known to be in another segment is listed all the same
    more: bool = False  # the list is cut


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
    importers: Importers | None = None  # if this cluster shares the Service
    shares: dict[str, float] = {}  # the percentages of the calls that annotations or a drain set, by cluster
    idle_here: bool = False  # only this cluster has the name, and it has no usable endpoint
