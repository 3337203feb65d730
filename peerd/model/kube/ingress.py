"""The kind Ingress. peerd reads only which controller serves it, and to which Services it leads."""

import msgspec

from peerd.model.ingress_controllers import READ_ON_INGRESS
from peerd.model.kube.meta import KubeObject, KubeRecord, ObjectMeta


class IngressServiceBackend(KubeRecord, frozen=True):
    """A Service in the namespace of the Ingress."""

    name: str = ""


class IngressBackend(KubeRecord, frozen=True):
    """Where requests go. The name of `service` is empty if that is another kind of object."""

    service: IngressServiceBackend = IngressServiceBackend()


class IngressPath(KubeRecord, frozen=True):
    """One path of a host."""

    backend: IngressBackend = IngressBackend()


class IngressPaths(KubeRecord, frozen=True):
    """The field `http` of a rule."""

    paths: tuple[IngressPath, ...] = ()


class IngressHostRule(KubeRecord, frozen=True):
    """The rule for one host."""

    http: IngressPaths = IngressPaths()


class IngressSpec(KubeRecord, frozen=True):
    """The spec of an Ingress."""

    ingress_class_name: str = ""
    default_backend: IngressBackend = IngressBackend()
    rules: tuple[IngressHostRule, ...] = ()


class IngressMeta(ObjectMeta, frozen=True):
    """Also keeps the annotations that name the controller, or make it call a cluster IP."""

    def __post_init__(self) -> None:
        read = {name: text for name, text in self.annotations.items() if name in READ_ON_INGRESS}
        ObjectMeta.__post_init__(self)
        if read:
            msgspec.structs.force_setattr(self, "annotations", self.annotations | read)


class Ingress(KubeObject, frozen=True):
    """An Ingress of Kubernetes."""

    metadata: IngressMeta = IngressMeta()
    spec: IngressSpec = IngressSpec()
