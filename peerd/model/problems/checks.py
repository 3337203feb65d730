"""Problems that only `peerd check` finds. Where it can, it makes the fix a whole command."""

from peerd.model.problems.base import Area, Error, Warn

CHECKS_PAGE = "docs/reference/checks.md"


class CheckProblem(Area):
    """Found by `peerd check`."""

    guide = "reference/checks.md"

    DnsCaptureOff = Error[str, str](
        "AMBIENT_DNS_CAPTURE is {value}, so *.mesh.internal does not resolve",
        "{command}",
        remedy="set ambient.dnsCapture=true in the Helm values of istio-cni",
    )
    NoPods = Error[str](
        "there are no Pods",
        "{fix}",
        means="a program that the mesh needs has no Pods",
        remedy="install it, or scale it up",
    )
    PodNotReady = Error[str, str](
        "{pod} is not ready",
        "{command}",
        means="a Pod of peerd, Istio or a gateway is not ready",
        remedy="find the cause in the Pod's log and Events",
    )
    PodStarting = Warn[str, str](
        "{pod} is starting",
        "{command}",
        means="a Pod of peerd, Istio or a gateway is still starting",
        remedy="wait; if it stays so, read its log and Events",
    )
    PodRestarted = Warn[str, str](
        "{pod} has restarted",
        "{command}",
        means="a container of peerd, Istio or a gateway has restarted recently",
        remedy="find the cause with `kubectl logs --previous`",
    )
    SizeOutgrown = Warn[str, int, int, str](
        "{program} needs about {mib} MiB, which leaves little room below its limit of {limit} MiB",
        "{fix}",
        means="peerd or a gateway is outgrowing its memory limit",
        remedy="take the larger `size` that the message names",
    )
    NodesWithoutPod = Error[int, str, str](
        "{count} Nodes have no Pod of {daemon_set}",
        "{command}",
        remedy="read the DaemonSet's Events, and remove what keeps its Pods from these Nodes",
    )
    VersionsFarApart = Warn[str, str](
        "versions are far apart: {versions}",
        "upgrade {oldest_program}",
        means="Istio's programs are more than one minor version apart",
        remedy="upgrade the oldest of them",
    )
    IstioEndOfLife = Warn[str, str](
        "{release} is past its end of life, and gets no further security fixes", "upgrade to {supported}"
    )
    IstioLacksSecurityFixes = Warn[str, str, str](
        "{release} lacks security fixes, such as those of {bulletin}", "upgrade to {patched} or a later patch"
    )
    IstioNewerThanKnown = Warn[str, str](
        "{release} is newer than {known}, the last release that this peerd knows",
        "look for a newer peerd, and try calls between the clusters with `peerd multicluster test`",
    )
    NoWriter = Error[str](
        "no peerd writes into this cluster",
        "{fix}",
        remedy="let peerd's account use its Lease; if it may already, find the cause in peerd's log",
    )
    WriterChanges = Warn[str](
        "another replica takes over",
        "{command}",
        means="another replica of peerd is taking over the writes",
        remedy="wait; if it lasts, read peerd's log",
    )
    EntriesOfFormerLinks = Warn[int](
        "{count} generated WorkloadEntries belong to links that do not exist",
        "a running peerd deletes them; without peerd, run `peerd uninstall`",
    )
    RemoteSecretLeft = Warn[str, str](
        "Secret {name} still holds credentials of another cluster",
        "{command}",
        remedy="delete the Secret once the link to that cluster works",
    )
    MirrorSecretLeft = Warn[str, str](
        "istiod still reads Secret {name}, which no peerd keeps, so its view of the peers is frozen",
        "{command}",
        remedy="delete that Secret",
    )

    CannotJoin = Error[str](
        "{cause_and_remedy}",
        "do that before you run `peerd join`",
        means="`peerd join` would refuse these clusters, for example because their trust domains differ",
        remedy="remove the cause that the message names, and run `peerd check --precheck` again",
    )
    LabelMissing = Warn[str, str, str](
        "Service {service} is shared in {peers}, but not here, so its ordinary name stays in this cluster",
        "{command}",
        remedy="share it here too, usually with the label istio.io/global=true",
    )

    NoGateway = Warn[str](
        "there is no gateway, so only clusters on the same network can call this cluster",
        "{command}",
        remedy="create one with `peerd multicluster expose`",
    )
    GatewayNotReady = Error[str, str, str](
        "{gateway} {state}",
        "{command}",
        means="the east-west gateway is not ready, or has no address",
        remedy="read the Events of the Gateway and its Service; without load balancers, use `peerd join"
        " --node-ports` or `peerd multicluster expose --service-type nodeport`",
    )
    PeerDisconnected = Error[str, str, str](
        "Disconnected from {peer} (address: {address})",
        "{fix}",
        means="peerd has no connection to the peer",
        remedy="run `peerd check --only control`, and repair the step of the connection that fails",
    )
    PeerReconnecting = Warn[str, str, str](
        "Connecting to {peer} (address: {address})",
        "{fix}",
        means="peerd has just lost its connection to the peer, and is connecting again",
        remedy="wait; if it lasts, run `peerd check --only control`",
    )
    ImportsRefused = Warn[int, str](
        "{count} resources of {peer} are refused", "correct them in cluster {peer}"
    )
    LinkIsOneWay = Warn[str, str, str](
        "{peer} is linked to {cluster}, but {cluster} is not linked to {peer}",
        "{command}",
        remedy="if calls should go both ways, add the link with `peerd multicluster link`",
    )
    LinkMissing = Warn[str, str, str, str](
        "Service {service} has endpoints only in {peers}, and {cluster} has no link there",
        "{command}",
        means="a shared Service has no endpoints here, and this cluster has no link to those that have some",
        remedy="if this cluster should call it, link the two clusters with `peerd join`",
    )
    PeerHasBrokenLinks = Warn[str, int, str, str](
        "{peer}: {count} broken links, such as the link to {cluster} ({state})",
        "run `peerd check` for cluster {peer}",
    )
    NoAddressToDial = Error[str, str](
        "no address of {peer}'s gateway is known",
        "{command}",
        remedy="run an east-west gateway in that cluster, and link it again",
    )
    AllDialsFail = Error[str, str, str, str](
        "{peer}'s {program} does not answer at {addresses}",
        "{fix}",
        means="no address of the peer accepts a test connection",
        remedy="check the link's address, the peer's gateway, and the firewalls for ports 15008 and 15012",
    )
    SomeDialsFail = Warn[str, str, str, str](
        "{peer}'s {program} does not answer at {addresses}",
        "{fix}",
        means="some addresses of the peer accept no test connection",
        remedy="repair the way to these addresses, or remove them from the link",
    )
    CallsHaveNoPath = Error[str, str](
        "calls to {names} have no path that works",
        "{fix}",
        remedy="repair a cluster that serves them; `peerd check --only data,trust` says what fails",
    )
    CallsLosePackets = Error[str, str](
        "some calls to {names} are slow or fail",
        "{fix}",
        means="calls stay on a path that loses packets, because the other clusters have too few Pods",
        remedy="repair the network to that peer, or start more Pods in other clusters",
    )
    CallsHaveNoReadyPod = Error[str, str](
        "calls to {names} find no ready Pod",
        "{fix}",
        means="a shared name has Pods, but none is ready in any cluster",
        remedy="look at these Pods, and at the Service's condition Reachable in their cluster",
    )
    CallsHaveNoEndpoint = Warn[str, str](
        "calls to {names} find no endpoint",
        "{fix}",
        means="no cluster has a Pod for a shared name, or for a backend of its routes",
        remedy="start Pods, unless the Service is scaled to zero on purpose",
    )
    CallsAvoidCluster = Warn[str, str, str](
        "calls to {names} avoid {cluster}",
        "{fix}",
        means="calls go to other clusters, because one has a fault, is drained or lacks Pods",
        remedy="repair that cluster, and the calls return; `peerd check --only data,trust` says what fails",
    )

    CaEndsSoon = Warn[str, str, str, str](
        "the CA {subject} of {cluster} {end}",
        "{fix}",
        means="the certificate of a cluster's CA or root expires soon",
        remedy="renew it, as docs/platform/certificates.md describes",
    )
    CaEndsVerySoon = Error[str, str, str, str](
        "the CA {subject} of {cluster} {end}",
        "{fix}",
        means="the certificate of a cluster's CA or root has expired, or will within a week",
        remedy="renew it now, as docs/platform/certificates.md describes",
    )
    RootNotTrusted = Error[str, str, str](
        "{cluster} does not trust the root of {peer}",
        "{fix}",
        remedy="run `peerd join` with both contexts, or add that root to the roots of the cluster's CA",
    )
    ProxiesLackRoot = Error[str, str, str](
        "ztunnels and gateways of {cluster} lack the root of {signer}",
        "{fix}",
        remedy="add that root to root-cert.pem of the cluster's CA, or to the roots of its external CA",
    )
    RotationBlocked = Warn[str, str, str](
        "{cluster}: {obstacle}",
        "{fix}",
        means="a root is being replaced, and a cluster is not ready for the next step",
        remedy="finish the present step in that cluster first; `peerd check --only roots` shows what is left",
    )
    RotationBreaksCalls = Error[str, str, str](
        "{cluster}: {obstacle}",
        "{fix}",
        means="a root is being replaced, and calls fail because a cluster has missed a step",
        remedy="do that step in that cluster now; `peerd check --only roots` names it",
    )
    TrustDomainNotListed = Error[str, str, str, str](
        "{cluster} does not list {domain}, the trust domain of {peer}",
        "{link_command} --add-trust-domains",
        remedy="run `peerd multicluster link --add-trust-domains` with both contexts",
    )
    LinkTrustDomainWrong = Error[str, str, str, str](
        "the link to {peer} names trust domain {written}, but the peer has {actual}",
        "{command}",
        remedy="write the peer's trust domain into the link's annotation gateway.istio.io/trust-domain",
    )
    RuleIgnoresTrustDomain = Warn[object, str, str, str](
        "{policy} also {admits_or_spares} callers of {domains}",
        "if only this cluster is meant, write principals such as {own_domain}/ns/NAMESPACE/*",
        means="a rule names no trust domain, so it also matches callers of other trust domains",
    )
    UpgradeCloses = Warn[str, str, str](
        "the upgrade stops or moves calls of {service}: {problem}",
        "{fix}",
        means="a cluster runs an older peerd, and this release would stop some calls, or keep them at home",
        remedy="before you upgrade, make the change that the warning names",
    )
    UpgradeRefusesCluster = Warn[str, str, str, str](
        "the upgrade may make {called} refuse the calls of {caller}, which links to it without a link back",
        "to keep its calls, first run `peerd multicluster link --from {source} --to {target}`",
        means="a cluster runs an older peerd, and this release may refuse a cluster that calls it today",
    )
    UpgradeNotPreviewed = Warn[str](
        "the upgrade may close Services that are not listed: {cause}",
        "name the contexts of all linked clusters, with the right to list their objects",
    )
    PoliciesDiffer = Warn[str, str, str, str](
        "{service} has {differences}",
        "make them equal, or annotate the Service with {annotation}. To see the difference: {commands}",
        means="a global Service has different policies in different clusters",
        remedy="make them equal, or annotate the Service with peering.peerd.io/may-differ",
    )

    ClustersShareId = Error[str, str, str, str](
        "the clusters of contexts {first} and {second} both have the id {id}",
        "{command}",
        remedy="give one of them another clusterId in the Helm values of peerd",
    )
    NetworkLabelWrong = Error[str, str, str](
        "the network of {cluster} {fault}",
        "{command}",
        means="the system namespace names no network, or another one than peerd uses",
        remedy="correct its label topology.istio.io/network",
    )
    ZtunnelNetworkWrong = Error[str, str, str, str](
        "ztunnels of {cluster} have network {written}, but the cluster is on {actual}",
        "{command}",
        remedy="correct `network` in the Helm values of ztunnel",
    )
    LinkNetworkWrong = Error[str, str, str, str, str](
        "{cluster}'s link to {peer} names network {written}, but the peer is on {actual}",
        "{command}",
        remedy="correct the link's label topology.istio.io/network",
    )
