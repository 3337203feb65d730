"""Which clusters take part in the test, and who calls whom by which name."""

import re
from collections.abc import Iterator, Sequence
from itertools import permutations

from peerd.kube.resources import POD, resource_of
from peerd.model.federation import DEFAULT_DOMAIN
from peerd.model.keys import SEGMENT
from peerd.model.kube import kinds
from peerd.model.record import Record
from peerd.operate.clusters import Cluster
from peerd.operate.control_plane import running_replicas
from peerd.operate.errors import NotDoneError
from peerd.operate.links import Side, read_side
from peerd.operate.trees import NAMESPACE, Tree, label

CLIENT, SERVER, NEIGHBOUR = ROLES = ("client", "server", "neighbour")
"""The Pods in each cluster. Each has an account of its own name.

The neighbour is a second server, for the client of its own cluster. It fails during the fail-over. It also
makes the call that must be denied.
"""

OPEN, GUARDED = 8080, 8081
"""The ports of all Services and Pods. Every Pod of the test may call the first, only clients the second."""

_SHORT_LABEL = re.compile(r"(?!.*--)[a-z]([-a-z0-9]{0,22}[a-z0-9])?")  # two fit into a Service's name


class Member(Record, frozen=True):
    """A cluster of the test.

    No other cluster of the test has its `number`. `domain` is the domain of its global names.
    `replicas` are the Pods of its peerd, ready ones first.
    """

    side: Side
    number: int
    domain: str
    replicas: tuple[Tree, ...]

    @property
    def name(self) -> str:
        return self.side.name

    @property
    def word(self) -> str:
        """What stands for the cluster in the names of Services."""
        return self.name if _SHORT_LABEL.fullmatch(self.name) else str(self.number)

    @property
    def service(self) -> str:
        """The Service that only this cluster has."""
        return f"server-{self.word}"

    def host(self, service: str, namespace: str) -> str:
        return f"{service}.{namespace}.{self.domain}"


class Direction(Record, frozen=True):
    """`source` has a link to `target`, and calls it."""

    source: Member
    target: Member

    @property
    def shared_service(self) -> str:
        """The Service of the source's neighbour and the target's server."""
        return f"failover-{self.source.word}--{self.target.word}"

    @property
    def has_global_names(self) -> bool:
        """Whether both clusters have them. If not, the calls use ordinary names."""
        return self.source.side.overview.global_names and self.target.side.overview.global_names

    def host(self, owner: Member, service: str, namespace: str) -> str:
        """Return the name by which the source calls a Service of *owner*."""
        if self.has_global_names:
            return owner.host(service, namespace)
        return f"{service}.{namespace}.svc.{self.source.side.overview.cluster_domain}"

    @property
    def on_one_network(self) -> bool:
        return self.source.side.overview.network == self.target.side.overview.network != ""

    def __str__(self) -> str:
        return f"{self.source.name} to {self.target.name}"


async def read_member(cluster: Cluster, number: int) -> Member:
    """Read a cluster that takes part in the test. Raises the same errors as `read_side`."""
    side = await read_side(cluster)
    if side.overview.mode.has_istiod and not await cluster.client.list(POD, labels="app=ztunnel"):
        raise NotDoneError(
            f"{cluster}: it has no ztunnel, which the Pods of this test need; leave it out, and run"
            " `peerd check` for its links"
        )
    replicas = tuple(each.tree for each in await running_replicas(cluster))
    return Member(side, number, await _domain(cluster, side.overview.system_namespace), replicas)


async def _domain(cluster: Cluster, system_namespace: str) -> str:
    namespace = await cluster.client.get(NAMESPACE, "", system_namespace)
    name = label(namespace, SEGMENT.name) if namespace else ""
    segment = await cluster.client.get(resource_of(kinds.SEGMENT), system_namespace, name) if name else None
    return str(segment["spec"]["domain"]) if segment else DEFAULT_DOMAIN


def linked_directions(members: Sequence[Member]) -> list[Direction]:
    pairs = permutations(members, 2)
    return [Direction(source, target) for source, target in pairs if source.side.links_to(target.name)]


def gaps(members: Sequence[Member], directions: Sequence[Direction]) -> Iterator[str]:
    """Say what the *directions* would leave untested, although the user expects a test."""
    for member in members:
        own = [each for each in directions if each.source is member]
        if len(own) < len(members) - 1:
            for link in member.side.links:
                if not link.cluster:
                    yield (
                        f"{member.name}: the link {link} has never answered, so its cluster is not known; run"
                        f" `peerd check {member.side.cluster.option}`"
                    )
        if not own and not any(each.target is member for each in directions):
            command = "join" if member.side.overview.mode.has_istiod else "multicluster link"
            yield f"{member.name}: is linked to none of the other clusters; run `peerd {command}`"
