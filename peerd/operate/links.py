"""The links of a cluster: its Gateways of class `istio-remote`, and the clusters that they lead to."""

from collections.abc import Iterable, Mapping
from contextlib import suppress

from peerd.kube.resources import GATEWAY
from peerd.model import keys
from peerd.model.generated import GENERATED_VALUE, LINK_PREFIX
from peerd.model.key_values import sha256
from peerd.model.keys import GENERATED_LABEL
from peerd.model.kube.gateway import REMOTE_CLASS
from peerd.model.record import Record
from peerd.model.routing import LOSSY
from peerd.operate.clusters import Cluster
from peerd.operate.control_plane import running_replicas
from peerd.operate.errors import Attempt
from peerd.operate.overview import Overview, read_overview
from peerd.operate.pages import PEERS, PeerRow
from peerd.operate.trees import Tree, annotation, conditions, key_of, label
from peerd.status.conditions import CONNECTED, DATA_PLANE, SUCCEEDED
from peerd.status.gateway_conditions import Path

_CONDITIONS = (CONNECTED, SUCCEEDED, DATA_PLANE)


class Link(Record, frozen=True):
    """One Gateway.

    `cluster` is the id of the cluster that the link leads to, or empty if the id is not known yet. `rows`
    maps the name of each peerd Pod to this link's row in that Pod's `/debug/peers`. `rows` is empty if these
    pages were not read.
    """

    tree: Tree
    cluster: str
    rows: dict[str, PeerRow] = {}

    @property
    def namespace(self) -> str:
        return str(self.tree["metadata"]["namespace"])

    @property
    def name(self) -> str:
        return str(self.tree["metadata"]["name"])

    @property
    def key(self) -> str:
        return key_of(self.tree)

    @property
    def automatic(self) -> bool:
        """Whether peerd made this link (`--linking=automatic`), and would make it again."""
        return label(self.tree, GENERATED_LABEL) == GENERATED_VALUE and self.name.startswith(LINK_PREFIX)

    @property
    def object(self) -> str:
        return f"Gateway/{self.key}"

    @property
    def peer(self) -> str:
        return self.cluster or self.name

    @property
    def address(self) -> str:
        addresses = self.tree["spec"].get("addresses") or ()
        return ", ".join(str(each.get("value", "")) for each in addresses)

    @property
    def pin(self) -> str:
        """The CA in the link's annotation. A value that is not valid stays as it was written."""
        written = annotation(self.tree, keys.ISSUER.name)
        with suppress(ValueError):
            return sha256(written)
        return written

    @property
    def is_lossy(self) -> bool:
        return self.data_plane.get("reason") == LOSSY

    @property
    def data_plane(self) -> Tree:
        """The condition DATA_PLANE as the worst replica has it now. The written one may lag."""
        written = conditions(self.tree).get(DATA_PLANE, {})
        told = {row.data_plane_reason for row in self.rows.values()}
        live = [path.value for path in Path if path.value[0] in told]
        live.sort(key=lambda condition: condition[1] == "False")
        if not live or live[-1][0] == written.get("reason"):
            return written
        return {"reason": live[-1][0], "status": live[-1][1], "message": "", "lastTransitionTime": ""}

    @property
    def reaches_peer(self) -> bool:
        """Whether the link's address and pin are proven right. Lost packets say nothing against them."""
        return not problem_of(self.tree, (CONNECTED, SUCCEEDED) if self.is_lossy else _CONDITIONS)

    def __str__(self) -> str:
        return self.key


def find_links(
    gateways: Iterable[Tree], rows: Mapping[str, dict[str, PeerRow]], owners: Mapping[str, str] | None = None
) -> tuple[Link, ...]:
    """Return the links among *gateways*. *rows* maps each link's `<namespace>/<name>` to `Link.rows`.

    If a link has no cluster label, its cluster is the one that peerd found at the link's address. If peerd
    has never connected there, *owners* may know the cluster whose gateway has that address.
    """
    links = []
    for tree in gateways:
        if tree["spec"]["gatewayClassName"] == REMOTE_CLASS:
            own_rows = rows.get(key_of(tree), {})
            cluster = label(tree, keys.CLUSTER) or next((row.cluster for row in own_rows.values()), "")
            at_address = (
                (owners or {}).get(each.get("value")) for each in tree["spec"].get("addresses") or ()
            )
            links.append(Link(tree, cluster or next(filter(None, at_address), ""), own_rows))
    return tuple(links)


class Side(Record, frozen=True):
    """A cluster that takes part in a command."""

    cluster: Cluster
    overview: Overview
    links: tuple[Link, ...]

    @property
    def name(self) -> str:
        return self.overview.cluster

    def links_to(self, cluster: str) -> tuple[Link, ...]:
        """Return the links to a cluster, the oldest first."""
        return tuple(link for link in self.links if link.cluster == cluster)


async def read_sides(clusters: Iterable[Cluster], attempt: Attempt) -> list[Side]:
    sides = []
    for cluster in clusters:
        with attempt(cluster.context):
            sides.append(await read_side(cluster))
    return sides


async def read_side(cluster: Cluster) -> Side:
    """Read a cluster's gateways and links. Raises the same errors as `read_overview`."""
    overview = await read_overview(cluster)
    trusted = overview.gateway_namespaces.remote
    gateways = [
        tree for tree in await cluster.client.list(GATEWAY) if tree["metadata"]["namespace"] in trusted
    ]
    gateways.sort(key=lambda tree: str(tree["metadata"]["creationTimestamp"]))
    links = find_links(gateways, {})
    if not all(link.cluster for link in links):
        replica = (await running_replicas(cluster))[0]
        page = await PEERS.read(cluster, replica)
        links = find_links(gateways, {row.gateway: {replica.name: row} for row in page})
    return Side(cluster, overview, links)


def problem_of(tree: Tree, needed: Iterable[str] = _CONDITIONS) -> str:
    """Return why a link does not work yet, according to its conditions. Return "" if the link works."""
    by_type = conditions(tree)
    generation = (tree.get("metadata") or {}).get("generation", 0)
    for name in ("Accepted", *needed):
        condition = by_type.get(name)
        if condition is None:
            if name != "Accepted":  # Accepted may be missing, because in mode addon istiod writes it
                return f"{name} is not known yet; does peerd run there?"
        elif condition["status"] != "True":
            return f"{name} is {condition['status']}: {condition['message'] or condition['reason']}"
        elif condition.get("observedGeneration", generation) < generation:
            return f"{name} is about an older state of the Gateway"
    return ""
