"""Lists the Pods of our gateways that may carry connections, which are replaced when such a Pod goes."""

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.pod_facts import PodFacts
from peerd.model.kube.gateway import Gateway
from peerd.model.routing import ReplicaState


def gateway_replicas(engine: Engine, given: GivenWorkloads) -> Collection[str, ReplicaState]:
    """Return the state of each Pod of our gateways by `<namespace>/<name>`. One on a lost node has none."""

    def replicas(ctx: Context, _key: str, gateways: tuple[Gateway, ...]) -> dict[str, ReplicaState]:
        pods = (pod for gateway in gateways for pod in given.own_gateway.pods(ctx, gateway))
        return {f"{pod.shape.namespace}/{pod.name}": state for pod in pods if (state := _state(pod))}

    return engine.derive_many("replicas of our gateways", given.info.gateways, replicas)


def _state(pod: PodFacts) -> ReplicaState | None:
    if pod.terminating:
        return ReplicaState.STOPPING
    if pod.healthy:
        return ReplicaState.READY
    return ReplicaState.BUSY if pod.fails_probe else None
