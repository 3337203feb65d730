"""Finds Pods whose address now belongs to another Pod or to a node.

A Pod that hangs in Terminating, or whose node is lost, keeps its address in its status after the network has
given that address away. ztunnel prefers the workload that speaks HBONE, so calls to the new owner would fail.

This is only a guess: after a reboot, an older Pod may start with the address that a newer one still shows. So
the former owner keeps its workload, without which its ztunnel would refuse each of its calls and DNS queries.
"""

from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.own_addresses import OwnAddresses
from peerd.derive.local.pod_facts import PodFacts, pod_uid

_TERMINATING, _NOT_READY, _READY = range(3)


class ReusedAddresses:
    """`lost` has a record for each Pod that lost an address to another Pod."""

    def __init__(self, engine: Engine, own: OwnAddresses, cluster: str) -> None:
        self._nodes = own.nodes
        shared = engine.filter("addresses of several Pods", (own.pods,), lambda pods: len(pods) > 1)
        losers = engine.derive_many(
            "former owners of addresses",
            shared,
            lambda _ctx, address, pods: {(uid, address): address for uid in _former_owners(cluster, pods)},
        )
        self.lost = engine.index("lost addresses by Pod", losers, lambda key, _address: (key[0],))

    def has_lost(self, ctx: Context, pod: PodFacts) -> bool:
        """Return whether another Pod or a node has taken this Pod's address.

        The caller's collection must be joined with `lost`.
        """
        if ctx.same(self.lost) is not None:
            return True
        if pod.terminating and not pod.host_network:
            return any(ctx.find(self._nodes, address) for address in pod.addresses)
        return False


def _former_owners(cluster: str, sharing: tuple[PodFacts, ...]) -> list[str]:
    """Return the uids of the Pods that have lost an address which they share.

    A Pod loses to a newer Pod in the same or a better state. A terminating Pod loses to any ready Pod.

    Otherwise both stay, because nothing says which status is outdated.
    """
    pods = [pod for pod in sharing if not pod.host_network]  # Pods on a node's network share its address
    newest = {
        state: max((pod.created for pod in pods if _state(pod) >= state), default=None)
        for state in (_TERMINATING, _NOT_READY, _READY)
    }

    def loses(pod: PodFacts) -> bool:
        if pod.created < (newest[_state(pod)] or ""):
            return True
        return pod.terminating and (newest[_READY] is not None or newest[_NOT_READY] == pod.created)

    return [pod_uid(cluster, pod.shape.namespace, pod.name) for pod in pods if loses(pod)]


def _state(pod: PodFacts) -> int:
    return _TERMINATING if pod.terminating else _READY if pod.healthy else _NOT_READY
