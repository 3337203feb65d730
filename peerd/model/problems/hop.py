"""Problems of the local hop."""

from peerd.model.problems.base import Area, Error, Warn


class HopProblem(Area):
    """The local hop."""

    guide = "optional/local-hop.md"

    HopEnvoyTooOld = Error[int](
        "there is no local hop, because the gateway's Envoy is too old",
        "set peerd's --envoy-image to Envoy 1.{minor} or later",
    )
    HopPortTaken = Error[int](
        "there is no local hop, because this Gateway uses port {port} for something else",
        "choose another port for that",
    )
    HopNotOffered = Error[()](
        "calls take no local hop, because no east-west gateway of this cluster has one",
        "set this annotation to per-link on the Gateway of class istio-eastwest",
    )
    HopHasNoReplica = Warn[int](
        "the local hop has no ready Pod, so calls go directly to other clusters",
        "wait for the gateway's rollout; its Pods need the container port hop ({port})",
    )
    HopReplicaSilent = Warn[str, int](
        "ztunnels do not use the local hop of {pods}, because it does not answer probes",
        "check the node, and let all Pods of this cluster reach port {port} of the gateway's Pods",
    )
    HopOnOtherGateway = Error[str](
        "this Gateway has no local hop, because peers know this cluster by the identity of Gateway {first}",
        "move the annotation there",
    )
    HopServiceUnusable = Warn[str, str](
        "calls go directly to other clusters, because the local hop's Service {service} {fault}",
        "wait for the gateway's rollout; then check that Service, and that all Pods can reach its endpoints",
        means="calls go directly to other clusters, because the local hop's Service does not work",
    )
    HopNotForEnvoys = Warn[str](
        "waypoints and ingress gateways take no local hop for {names}",
        "remove that cause, or give these routes retries of their own",
    )
    HopOnFlatNetwork = Warn[str](
        "calls to the Pods of {cluster} take no local hop, because that cluster is on our network",
        'give the two clusters different network names, or set this annotation to "false" on this link',
    )
    HopTooManyLinks = Error[int](
        "the local hop serves only {limit} links; the calls of the others go directly",
        "write per-link here, and annotate the links that need the hop",
    )
