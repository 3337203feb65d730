"""Lists the Pods of our gateways that may carry connections, so that these are renewed when one goes."""

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.model.kube.gateway import Gateway


def gateway_replicas(engine: Engine, given: GivenWorkloads) -> Collection[str, bool]:
    """Return whether each ready or terminating Pod of our gateways terminates, by `<namespace>/<name>`."""

    def replicas(ctx: Context, _key: str, gateways: tuple[Gateway, ...]) -> dict[str, bool]:
        pods = (pod for gateway in gateways for pod in given.own_gateway.pods(ctx, gateway))
        in_use = (pod for pod in pods if pod.healthy or pod.terminating)
        return {f"{pod.shape.namespace}/{pod.name}": pod.terminating for pod in in_use}

    return engine.derive_many("replicas of our gateways", given.info.gateways, replicas)
