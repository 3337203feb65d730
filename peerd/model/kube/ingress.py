"""The kind Ingress. peerd reads only which controller serves it, and to which Services it leads."""

import msgspec

from peerd.model.ingress_controllers import CLASS_ANNOTATION, READ_ON_INGRESS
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

    @property
    def class_name(self) -> str:
        """Its class, from the spec or from the older annotation."""
        return self.spec.ingress_class_name or self.metadata.annotations.get(CLASS_ANNOTATION, "")

    @property
    def is_for_istio(self) -> bool:
        """Whether an ingress gateway of Istio serves it."""
        return "istio" in self.class_name

    @property
    def services(self) -> list[str]:
        """`<namespace>/<name>` of each Service that it leads to."""
        paths = (path for rule in self.spec.rules for path in rule.http.paths)
        names = {self.spec.default_backend.service.name, *(path.backend.service.name for path in paths)}
        return [f"{self.metadata.namespace}/{name}" for name in sorted(names) if name]
