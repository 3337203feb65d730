"""Problems of labels and annotations."""

from peerd.model.problems.base import Area, Error, Warn


class KeyProblem(Area):
    """Labels and annotations."""

    guide = "reference/annotations.md#mistakes"

    UnknownKey = Warn[str](
        "is not a name that peerd reads",
        "write {key}, if you mean that",
        subject="the key of the label or annotation",
    )
    KeyInWrongField = Warn[str](
        "has no effect here",
        "move it to metadata.{place}",
        means="a label is written as an annotation, or the reverse, so it has no effect",
    )
    KeyOnWrongKind = Warn[str](
        "has no effect on this object", "move it to the {kinds}", subject="the label or annotation"
    )
    BalancerAnnotationOnGateway = Warn[()](
        "does not reach the gateway's Service, so its load balancer ignores it",
        "move it to spec.infrastructure.annotations, or with Helm to eastwest.service.metadata.annotations",
        subject="the annotation of the Gateway",
    )
    InvalidKeyValue = Warn[str, str](
        "{mistake}",
        "{fix}",
        means="a label or annotation has an invalid value",
        remedy="write a value like the example in docs/reference/annotations.md",
    )
    UnreadableRestriction = Error[str, str](
        "{mistake}",
        "{fix}",
        means="a restriction is misspelt, misplaced or invalid, so peerd applies its strictest meaning",
        remedy="write it as docs/reference/annotations.md shows",
    )


class LabelProblem(Area):
    """Sharing labels without effect."""

    guide = "reference/names.md#several-labels"

    ScopeOverridesGlobalLabel = Warn[str, str](
        "has no effect: solo.io/service-scope keeps the {kind} in this cluster",
        "{fix}, if it may be shared",
        subject="the label istio.io/global",
        remedy="if the Service may be shared, remove that scope or set it to global",
    )
    TakeoverOverridesGlobalLabel = Warn[str](
        "has no effect: solo.io/service-takeover of the {kind} keeps the ordinary name in this cluster",
        "label the Service solo.io/service-takeover=true if that name may span clusters, or else remove"
        " istio.io/global",
        subject="the label istio.io/global",
    )
    GlobalLabelNotSelected = Warn[str](
        "has no effect: no rule in the mesh's serviceScopeConfigs makes this Service global",
        "{fix}",
        subject="the label istio.io/global",
        remedy="give it the labels that such a rule selects, or let an operator add a rule",
    )
    GlobalLabelOnNamespace = Warn[()](
        "has no effect on a Namespace",
        "remove it; each shared Service needs the label itself",
        subject="the label istio.io/global",
    )
    GlobalLabelOnEntry = Warn[()](
        "does not share a ServiceEntry",
        "label it solo.io/service-scope=global, and call its global name",
        subject="the label istio.io/global",
    )
    TakeoverDespiteLabel = Warn[()](
        "solo.io/service-takeover=false has no effect: it counts only with the scope global or segment",
        "to keep the ordinary name in this cluster, label the Service solo.io/service-scope=global",
    )
