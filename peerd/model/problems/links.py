"""Problems of the Gateways that connect clusters."""

from peerd.model.problems.base import Area, Error, Warn
from peerd.model.problems.paths import EXPOSE


class LinkProblem(Area):
    """Links and east-west gateways."""

    guide = "reference/links.md"

    GatewayNetworkDiffers = Error[str, str, str](
        "is {label!r}, but this cluster's network is {network!r} (label topology.istio.io/network of"
        " Namespace {system_namespace})",
        "make both labels equal; peers receive the label of the Namespace",
        subject="the Gateway's network",
    )
    GatewayLacksSidecarPort = Warn[int](
        "has no port for sidecars, but another gateway has {port}: calls from sidecars fail here",
        "add the same listener with protocol TLS",
        subject="the Gateway",
    )
    ExposedPortInvalid = Error[str](
        "{value!r} is not a port, so peers cannot connect through this gateway",
        'write a port, usually "15012"',
    )
    ExposedPortInUse = Error[int, str](
        "port {port} is also that of the {protocol} listener", "use different ports for peers and workloads"
    )
    ClusterIdUsedTwice = Warn[str, str](
        "{text}; only {used} is used",
        "give each cluster an id of its own",
        means="links lead to different clusters that have the same id, and only one is used",
    )
    ClusterLinkedTwice = Warn[str, str](
        "{text}; only {used} is used",
        "keep one Gateway for each cluster, with all its addresses",
        means="several links lead to the same cluster, and only one is used",
    )
    TrustIsRenewing = Warn[str, str, str, str](
        "{cluster} gets no calls{exception}: {until}",
        "{fix}",
        means="the peer gets no calls until all proxies have a new trust domain or root",
        remedy="wait until they have it; `peerd check --only trust` shows what is left",
    )
    PodsDistrustUs = Error[str, str, str, str](
        "{cluster} gets no calls{exception}: {cause}",
        "{fix}",
        means="the peer's Pods get no calls, because they would refuse our trust domain or root",
        remedy="use one trust domain and root, or list each in the other cluster"
        " (docs/optional/trust-domains.md)",
    )
    WaypointsDistrustUs = Warn[str, str](
        "services with a waypoint get no calls: {cause}",
        "{fix}",
        means="the peer's waypoints get no calls, because they would refuse our trust domain or root",
        remedy="use one trust domain and root, or let the peer's istiod accept ours"
        " (docs/optional/trust-domains.md)",
    )
    PodsDistrustEnvoys = Warn[str](
        "our waypoints, ingress gateways and sidecars do not call the Pods of {cluster}: istiod signs"
        " their certificates, which do not fit that cluster's trust domain or root",
        "call from ambient Pods, with no waypoint in this cluster; or use one trust domain and root",
    )
    NamespaceNotTrusted = Warn[str, str, str, str](
        "Gateways of class {gateway_class} have an effect in {trusted} only",
        "move the Gateway there, or add {namespace} to {flag}",
    )
    NamespaceLacksRole = Warn[str](
        "Gateways in {namespace} have no effect until an operator approves that namespace, because a tenant"
        " might have created it",
        "if it is yours, add it to gateways.namespaces of the chart peerd, or write this Gateway with `peerd"
        " multicluster expose` or `link`",
    )
    NetworkIsPrivate = Error[str](
        "peerd keeps the network {network} for a mirror, and ignores this Gateway; istiod does not, and may"
        " send the calls for another peer to its address",
        "delete this Gateway, and give the network another name",
    )
    AccountNotImported = Error[str, str, str](
        "services like {service} get no calls: the account {account} answers for them, and its namespace"
        " {namespace} is not imported",
        "list that namespace here, with all others that you import; or run the same waypoint in this cluster",
        without_istiod="list that namespace here, with all others that you import",
    )
    LinkOutdated = Warn[str, str](
        "{what_has_moved}",
        "{fix}",
        means="the peer's gateway has another address or port than the link says",
        remedy="link the clusters again, or correct the link's Gateway",
    )
    AnnouncedAddressRefused = Warn[str](
        "peerd ignores the peer's gateway address {addresses}: it has another owner or a bad port",
        "write the gateway's address into spec.addresses, or stop using that address elsewhere",
    )
    LinkWithoutAddress = Error[()](
        "is empty",
        "write the address of the peer's east-west gateway; until then, peerd does not connect",
        subject="the link's list of addresses",
    )
    LinkPortInvalid = Error[int]("{port} is not a port", "write the peer's port, usually 15012")
    GatewayAddressTaken = Warn[str](
        "peerd ignores the peer's gateway address {addresses}: it has another owner",
        "write the gateway's address into spec.addresses, or stop using that address elsewhere",
    )
    PodAddressesOverlap = Warn[str, str](
        "endpoints of {cluster} have addresses, like {address}, that this cluster also has; only ours are"
        " used",
        "use Pod addresses that do not overlap, or put each cluster in its own network",
    )
    PeerAddressesOverlap = Warn[str, str, str, str](
        "endpoints of {cluster} have addresses, like {address}, that {other} also has; only those of"
        " {winner} are used, because its Gateway is older or first by name",
        "use Pod addresses that do not overlap, or put each cluster in its own network",
    )
    WaypointsNeedGateway = Warn[str](
        "calls do not reach the services of cluster {cluster} that have a waypoint: they need its"
        " east-west gateway, even within one network",
        f"run an east-west gateway in {{cluster}} ({EXPOSE}), for mode addon on port 15008; or remove the"
        " waypoints",
    )
    NetworksUnnamed = Warn[str](
        "neither this cluster nor {cluster} has a network name, so peerd does not know whether the Pods"
        " of {cluster} can be reached; it does not use them",
        "label both system namespaces with a network; use the same network if Pods can reach each other",
    )
    NoGatewayIntoNetwork = Warn[str, str](
        "there is no gateway into network {network!r} of cluster {cluster}",
        "add an HBONE listener (port 15008) and an address, or expose the peer's gateway",
    )
    NoGatewayToLinkBack = Warn[()](
        "this cluster links automatically, but has no gateway with an address; others cannot link back",
        "create a Gateway of class istio-eastwest (`peerd multicluster expose`) with label"
        " istio.io/expose-istiod",
    )


class PeerProblem(Area):
    """Connections to peers."""

    guide = "reference/status.md#states-of-a-peer"

    PeerUnreachable = Error[str](
        "{error}",
        "`peerd check` says which step of a connection fails",
        means="peerd cannot connect to the peer",
        remedy="run `peerd check --only control`, and repair the step of the connection that fails",
    )
    PeerStale = Error[str](
        "three heartbeats are missing; imported services stay{last_error}",
        "`peerd check` says which step of a connection fails",
        means="the peer has missed three heartbeats; its services stay for now",
        remedy="run `peerd check --only control`, and repair the step of the connection that fails",
    )
    PeerExpired = Error[str](
        "silent for longer than the Gateway's expiry time{last_error}",
        "its services return when it connects; if it no longer exists, delete its Gateway",
        means="the peer has been silent for longer than its link allows, so its services are removed",
    )
    PeerRefused = Error[str](
        "{error}",
        "correct what one side refuses",
        means="one of the two clusters rejects the other",
        remedy="correct the label, annotation, certificate or version that the message names",
    )
