"""Problems of peerd's own work in its cluster."""

from peerd.model.problems.base import Area, Error, Warn


class ProcessProblem(Area):
    """Running in a cluster."""

    guide = "reference/server.md"

    ClusterRecreated = Error[str](
        "was {uid} when peerd started; the cluster was created again, but peers still treat it as the old"
        " cluster",
        "restart every replica of peerd",
        subject="the UID that identifies this cluster",
    )
    PermissionMissing = Warn[str, str](
        "the API server does not allow peerd to {action}; peerd cannot do the work that needs this right",
        "grant it to ServiceAccount {account}; see the ClusterRole and the Roles in the chart or in"
        " manifests/base",
    )
    MemoryNearLimit = Warn[int, int](
        "a replica of peerd has reached 80 % of its memory limit of {limit} MiB; the others hold the same"
        " data, so all may be killed together",
        "choose a larger `size` in the chart peerd, or set resources.limits.memory={wanted}Mi along with the"
        " requests",
    )
    WriteRefused = Error[str](
        "{reason}",
        "see the reason; peerd tries again",
        means="peerd cannot write one of its objects to the API server",
        remedy="correct the permission, quota or admission policy that the message names; peerd tries again",
    )
    GlobalNameNotWritten = Warn[object, str](
        "peerd cannot write {object} for this Service: {reason}",
        "see the reason; peerd tries again",
        remedy="correct the permission, quota or admission policy that the message names; peerd tries again",
    )
    NameStillOpen = Error[str, str](
        "{hosts} still takes calls, which can skip this Service's policies: peerd has not been able to change"
        " or delete {entry}",
        "let peerd write that object, or delete it; `peerd check` shows what refuses the write",
    )
    PeerCausesTooManyObjects = Error[str, int](
        "cluster {cluster} needs more than {most} objects in this cluster, so some of its names or endpoints"
        " are missing",
        "export less from there, or set peering.peerd.io/import-namespaces on its link",
    )
    GeneratedTooLarge = Error[int, int](
        "would have {size} bytes, but the API server accepts at most {most}",
        "give the service fewer accounts, or export it from fewer clusters; the object is unchanged",
        subject="a generated object",
    )
    ZtunnelLacksFeature = Warn[str, str, str, str, str](
        "{who_lacks_it}; to them, {effect}: {resources}",
        "{fix}, or accept that they ignore the field: --assume-ztunnel-features={feature}",
        means="some ztunnels are too old for a field that you use, or report no version",
        remedy="upgrade them, or accept that they ignore the field with --assume-ztunnel-features",
    )


class SnapshotProblem(Area):
    """The snapshot of imports."""

    guide = "reference/server.md#the-snapshot-of-imports"

    SnapshotNotSaved = Warn[Exception, str](
        "{error}. A new Pod of peerd may lack the services of peers that it cannot reach",
        "{fix}",
        means="peerd cannot save its imports, so a new Pod may lack the services of peers that it cannot"
        " reach",
        remedy="let peerd write its snapshot, in the API server or in --snapshot-dir",
    )
    SnapshotTooLarge = Warn[int, str](
        "the imports of all peers need more than {size:,} KiB, so those of this peer are not saved. If a"
        " new Pod of peerd cannot reach this peer, it lacks the peer's services",
        "{fix}",
        remedy="give peerd a volume with the chart's value imports.existingClaim, or import fewer services",
    )
