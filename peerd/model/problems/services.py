"""Problems of the objects that describe this cluster's own mesh."""

from peerd.model.problems.base import OR_RUN_ISTIOD, Area, Error, Warn


class ServiceProblem(Area):
    """Services and workloads."""

    guide = "platform/troubleshooting.md#an-object-has-no-effect"

    TargetPortNotListed = Warn[str, str](
        "no Pod lists the targetPort {ports}; they list {others}",
        "correct targetPort, or, if the program listens there, add the port to its container",
    )
    IstioExportToOverruled = Warn[str](
        "has no effect on ztunnels: serviceEntryVisibility limits the entry to namespace {namespace}",
        "remove it, or change the mesh configuration",
        subject="Istio's exportTo",
    )
    IstioExportToIgnored = Warn[()](
        "has no effect on ztunnels, so it hides no service from any namespace",
        "refuse callers with an AuthorizationPolicy; to limit ServiceEntries to their namespace, set"
        " serviceEntryVisibility in the mesh configuration",
        subject="Istio's exportTo",
    )
    AddressInvalid = Error[str, str](
        "{text!r} is not an IP address", "write one, or remove it; until then, {part} is left out"
    )
    PortInvalid = Error[int]("{number} is not a port", "use a port from 1 to 65535")
    ServicePortInvalid = Error[int, int | str](
        "port {port} or its target {target} is invalid", "use a port from 1 to 65535; the port is left out"
    )
    TooManyEndpoints = Error[int, int, int, int](
        "{endpoints} endpoints are too many for an entry with {hosts} hosts and {ports} ports",
        "split the entry by host; only the first {most} endpoints are served",
    )
    EndpointsWithoutAddress = Error[()](
        "several endpoints have no address; only the last one is used, even if networks differ",
        "give each an address, or use a workloadSelector and one WorkloadEntry for each",
    )
    EndpointListedTwice = Error[str]("{address!r} is listed twice; the last one is used", "remove one")
    WeightInvalid = Warn[int]("{weight} is not a weight", "use 1 or more")
    NoHosts = Error[()]("is empty", "name at least one host", subject="the ServiceEntry's list of hosts")
    HostInvalid = Error[str]("{host!r} is not a host name", "write a DNS name")
    EntryAddressInvalid = Error[str](
        "{text!r} is neither",
        "write an IP address or CIDR block; the entry is not served",
        means="an address of the ServiceEntry is neither an IP address nor a CIDR block",
    )
    HostOrAddressTaken = Warn[str, str, str](
        "belongs to {owner}, so the host is known in namespace {namespace} only; by default, ztunnels"
        " before {version} or without a version do not get it at all",
        "use hosts and addresses that have no other owner",
        subject="a host or address of the ServiceEntry",
    )
    HostDefinedTwice = Warn[str, object](
        "is already defined by {kind} {name}, which wins", "remove one of the two", subject="the host"
    )
    WorkloadWithoutAddress = Warn[()](
        "is empty, and no network is set, so no gateway leads to the workload",
        "name an address, or the network",
        subject="the workload's address",
    )
    WaypointBypassed = Warn[str](
        "{cause}",
        "fix the label or the waypoint; until then, traffic bypasses the waypoint",
        without_istiod=f"remove the label, or let it name the waypoint of another controller{OR_RUN_ISTIOD}",
        means="the waypoint that the label names does not exist, or cannot be used",
    )
    CanaryWaypointUnused = Warn[str](
        "{cause}",
        "fix the canary or its weight; until then, the primary waypoint gets all traffic",
        means="the canary waypoint cannot be used, or its weight is invalid",
    )
    WaypointWithoutAddress = Error[()](
        "has no IP address and no host name",
        "give it an address of type IPAddress or Hostname",
        subject="the waypoint",
    )
    WaypointBindingInvalid = Error[str](
        "{binding!r} is not a valid binding", "write NONE, PROXY or PROXY/<port>"
    )
    SliceWithoutService = Warn[str](
        "{cause}, so no caller reaches these endpoints",
        "name a Service of this namespace",
        means="the EndpointSlice belongs to no Service, so no caller reaches its endpoints",
    )
    SlicePortUnknown = Warn[str, str, str](
        "the Service {service} has no port of the name {name!r}; it is left out", "write one of {names}"
    )
    SliceWithoutPorts = Warn[()](
        "are missing, so no caller reaches these endpoints",
        "write the ports they listen on",
        subject="the ports of the EndpointSlice",
    )
    SlicePodMissing = Warn[str](
        "{text}; it is left out",
        "name an existing Pod, or leave out the uid",
        means="an endpoint of the EndpointSlice names a Pod that does not exist, so it is left out",
    )
    ObjectNameInvalid = Error[()](
        "is missing or contains a slash",
        "use a DNS label; the object is not served until then",
        subject="the object's name or namespace",
    )
    DerivationFailed = Error[str, Exception](
        "could not be derived: {exception}: {error}",
        "this is a bug in peerd: please report it, with the object",
        means="peerd failed while it processed this object",
    )


class MeshProblem(Area):
    """Mesh configuration."""

    guide = "platform/troubleshooting.md#an-object-has-no-effect"

    MeshFieldInvalid = Error[str](
        "{error}",
        "see Istio's MeshConfig reference; the default is used",
        means="a field of the mesh configuration is invalid, so peerd uses its default",
        remedy="write it as Istio's MeshConfig reference says",
    )
    MeshConfigUnreadable = Error[str](
        "{error}",
        "fix it; the last good configuration stays in force",
        means="the mesh configuration cannot be read, so the last good one stays in force",
        remedy="correct the YAML under the key mesh of Istio's ConfigMap",
    )
    MeshFieldTwice = Error[()](
        "is written twice; the last one is used",
        "remove one of the two",
        subject="a field of the mesh configuration",
    )
    MeshFieldMisspelt = Error[str](
        "is not a field that peerd reads",
        "write {field}, if you mean that",
        subject="a key of the mesh configuration",
    )
    VisibilityUnknown = Error[str](
        "unknown {word!r}",
        "use PUBLIC, NAMESPACE or NONE; until then, PUBLIC is used",
        means="the field serviceEntryVisibility has an unknown value",
    )
    MeshScopeUnknown = Error[str](
        "unknown scope {scope!r}, taken as LOCAL",
        "write GLOBAL or LOCAL",
        means="a rule in serviceScopeConfigs has an unknown scope, which counts as LOCAL",
    )
    NetworkSettingDiffers = Warn[str, str](
        "is {label!r}, but the setting is {network!r}; the label is used",
        "make both equal",
        subject="the network label of the system namespace",
    )
