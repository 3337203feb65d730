"""The record of the actions of users and operators. All results are compared with this "truth".

The record holds names, scopes, numbers and links. It contains nothing about how peerd works. Times are
virtual seconds.
"""

from dataclasses import dataclass, field

LOCAL, SEGMENT, GLOBAL, TAKEOVER = "local", "segment", "global", "takeover"

_NEVER = -1.0


@dataclass
class Service:
    """`shop/<name>` of one cluster. `generation` sets a port number. A deletion does not reset it."""

    name: str
    scope: str = LOCAL
    generation: int = 0
    pods: list[str] = field(default_factory=list)


@dataclass
class Steering:
    """The annotations of a Service. At least one of `weights` and `failover` is set."""

    weights: dict[str, int] = field(default_factory=dict)
    failover: tuple[str, ...] = ()
    min_ready: int = 0


class Truth:
    """Services and links of each cluster, and when each last changed. A viewer is the importing cluster."""

    def __init__(self, clusters):
        self.clusters = tuple(clusters)
        self.services = {each: {} for each in self.clusters}
        self.links = {each: set() for each in self.clusters}
        self.expiry = {}  # by viewer and peer: seconds until the peer's imports expire
        # (viewer, peer) pairs. A drained peer may or may not have endpoints, depending on the other peers.
        self.drained = set()
        self.draining = {}  # by viewer and peer: the draining weight
        self.steering = {}  # by cluster and Service; a Service that is created again has the same annotations
        self.steered = set()  # the Services that have annotations in some cluster
        self.policies = {each: set() for each in self.clusters}  # the Services whose Pods have the DENY rule
        self.expired = set()  # (viewer, peer, replica of the viewer) for each expired link
        self.generations = {}
        self.segments = dict.fromkeys(self.clusters, "")
        self.owners = {}  # by address of a gateway: the first cluster that had it
        self.heirs = {}  # by address of a gateway: another cluster that got it later
        self.pods = {}  # Pod names by cluster and address, including deleted Pods
        self._created = {}  # the creation time, by cluster and Pod
        self._touched = {}  # the time of the last change, by viewer and Service
        self._gone = {}  # for each key that `_absent` yields: when the thing that it names was last absent

    def dialled(self, viewer, address):
        """Return the cluster that *viewer* expects at a gateway address.

        Normally this is the first owner of the address. If the first owner was *viewer* itself, return the
        cluster that got the address later, if there is one.
        """
        owner = self.owners.get(address)
        return self.heirs.get(address, owner) if owner == viewer else owner

    def domain(self, cluster):
        return f"{self.segments[cluster]}.internal" if self.segments[cluster] else "mesh.internal"

    # -- what happened -----------------------------------------------------------------------------------

    def touch(self, cluster, names, now):
        """Mark the Services in *names* as changed, for *cluster* and for every cluster that links to it."""
        for name in names:
            for viewer in self.clusters:
                if viewer == cluster or cluster in self.links[viewer]:
                    self._touched[viewer, name] = now
        self.look(now)

    def touch_peer(self, viewer, peer, now):
        """Record that a link appeared, ended or expired. This may change any service of the peer."""
        for name in {*self.services[peer], *self.services[viewer]}:
            self._touched[viewer, name] = now
        self.look(now)

    def rerouted(self, viewer, peer, now):
        """Record that a peer has a new address or network. All endpoints imported from that peer change."""
        for name in self.generations:
            for kind in ("import", "endpoints"):
                self._gone[kind, viewer, peer, name] = now
            self._touched[viewer, name] = now
        self._gone["link", viewer, peer] = now

    def pod_created(self, cluster, pod, now):
        self._created[cluster, pod] = now

    def pod_deleted(self, cluster, pod, now):
        self._gone["pod", cluster, pod] = now

    def look(self, now):
        """Record the time for every key that is absent now."""
        self._gone.update(dict.fromkeys(self._absent(), now))

    # -- what that means ---------------------------------------------------------------------------------

    def exporters(self, viewer, name):
        """Return the clusters whose export of *name* may be visible to *viewer*."""
        return [each for each in self.clusters if self._exported(viewer, each, name)]

    def is_kept_out(self, viewer, peer, name):
        """Return whether policies keep *viewer*'s calls from *peer*.

        A peer that lacks our DENY rule is closed. One with a further rule stands by, unless we steer there.
        """
        if not (self._shares_pods(viewer, peer, name) and self._policies_differ(viewer, peer, name)):
            return False
        steering = self.steering.get((viewer, name), Steering())
        return name in self.policies[viewer] or not (steering.weights.get(peer) or peer in steering.failover)

    def may_be_kept_out(self, viewer, peer, name, since):
        """The same for a *viewer* that may have heard nothing from *peer* after the time *since*."""
        kinds = "equal policies", "name without our Pods"
        return all(self.absent_since(since, kind, viewer, peer, name) for kind in kinds)

    def _shares_pods(self, viewer, peer, name):
        """Return whether the name that leads to *peer* also leads to Pods of *viewer*."""
        return (
            self._exported(viewer, viewer, name)
            and bool(self.services[viewer][name].pods)
            and self.segments[viewer] == self.segments[peer]
        )

    def _policies_differ(self, viewer, peer, name):
        return (name in self.policies[viewer]) != (name in self.policies[peer])

    def touched_since(self, viewer, name, moment):
        """Return whether *name* has changed since *moment*, in a way that *viewer* can see."""
        return self._touched.get((viewer, name), _NEVER) >= moment

    def edited_at(self, viewer, peer):
        """Return when the link to *peer* was last absent, or got another address or network."""
        return self._gone.get(("link", viewer, peer), _NEVER)

    def absent_since(self, moment, *key):
        """Return whether *key* was absent at some time since *moment*. `_absent` defines the keys.

        A global name counts as present only if the same cluster exported it the whole time, in the name's
        domain. If one cluster starts exporting the name and another stops, a viewer may learn of the two
        changes in either order, and so see a gap.
        """
        if key[0] == "global":
            _, viewer, name, domain = key
            of_it = [each for each in self.clusters if self.domain(each) == domain]
            return all(self.absent_since(moment, "import", viewer, each, name) for each in of_it)
        if key[0] == "flat":
            _, viewer, peer, pod = key
            return (
                # A new Pod may be missing, because a client may move to a replica that has not seen the Pod.
                self._created.get((peer, pod), _NEVER) >= moment
                or self.absent_since(moment, "endpoints", viewer, peer, pod.rpartition("-")[0])
                or self.absent_since(moment, "pod", peer, pod)
            )
        return self._gone.get(key, _NEVER) >= moment or key in set(self._absent())

    def _exported(self, viewer, cluster, name):
        service = self.services[cluster].get(name)
        if service is None or service.scope == LOCAL:
            return False
        if viewer == cluster:
            return True
        if service.scope == SEGMENT and self.segments[viewer] != self.segments[cluster]:
            return False
        gone = any((viewer, cluster) == (each[0], each[1]) for each in self.expired)
        return cluster in self.links[viewer] and not gone

    def _absent(self):
        names = sorted(self.generations)
        for viewer in self.clusters:
            for name in names:
                if name not in self.services[viewer]:
                    yield "local", viewer, name
                for peer in self.clusters:
                    if self._policies_differ(viewer, peer, name):
                        yield "equal policies", viewer, peer, name
                    if self._shares_pods(viewer, peer, name):
                        yield "name without our Pods", viewer, peer, name
                    if not self._exported(viewer, peer, name):
                        yield "import", viewer, peer, name
                        yield "endpoints", viewer, peer, name
                    elif not self.services[peer][name].pods or (viewer, peer) in self.drained:
                        yield "endpoints", viewer, peer, name
            for peer in self.clusters:
                if peer not in self.links[viewer]:
                    yield "link", viewer, peer
