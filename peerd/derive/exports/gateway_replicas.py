"""Lists the Pods of our gateways that may carry connections, so that these are renewed when one goes."""

from collections.abc import Iterable

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.pod_facts import PodFacts
from peerd.model.kube.gateway import Gateway


def gateway_replicas(engine: Engine, given: GivenWorkloads) -> Collection[str, bool]:
    """Return whether each ready or terminating Pod of our gateways terminates, by `<namespace>/<name>`."""
    by_gateway = engine.index("Pods of Gateways with connections", given.inputs.pods, _gateway_of)

    def replicas(ctx: Context, _key: str, gateways: tuple[Gateway, ...]) -> dict[str, bool]:
        pods = (pod for gateway in gateways for pod in ctx.find(by_gateway, str(gateway.key)))
        return {f"{pod.shape.namespace}/{pod.name}": pod.terminating for pod in pods}

    return engine.derive_many("replicas of our gateways", given.info.gateways, replicas)


def _gateway_of(_uid: str, pod: PodFacts) -> Iterable[str]:
    if not pod.healthy and not pod.terminating:
        return ()
    return pod.shape.gateway_keys()
