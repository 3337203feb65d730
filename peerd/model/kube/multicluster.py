"""Kinds of the Kubernetes Multi-Cluster Services API (KEP-1645)."""

from peerd.model.kube.meta import AnnotatedMeta, ConditionsStatus, KubeObject, KubeRecord


class ServiceExportSpec(KubeRecord, frozen=True):
    """The labels and annotations that a ServiceExport adds to the ServiceImports."""

    exported_labels: dict[str, str] = {}
    exported_annotations: dict[str, str] = {}


class ServiceExport(KubeObject, frozen=True):
    """Makes a Service global. The ServiceExport has the same name and namespace as the Service."""

    metadata: AnnotatedMeta = AnnotatedMeta()
    spec: ServiceExportSpec = ServiceExportSpec()
    status: ConditionsStatus = ConditionsStatus()


class ServiceImport(KubeObject, frozen=True):
    """A global service as a calling cluster sees it. peerd writes ServiceImports but reads no field."""
