"""Kinds of the Kubernetes Multi-Cluster Services API (KEP-1645)."""

from peerd.model.kube.meta import ConditionsStatus, KubeObject, KubeRecord


class ServiceExportSpec(KubeRecord, frozen=True):
    """The labels and annotations that a ServiceExport adds to the ServiceImports."""

    exported_labels: dict[str, str] = {}
    exported_annotations: dict[str, str] = {}


class ServiceExport(KubeObject, frozen=True):
    """Turns the Service with the same name and namespace into a global service."""

    spec: ServiceExportSpec = ServiceExportSpec()
    status: ConditionsStatus = ConditionsStatus()


class ServiceImport(KubeObject, frozen=True):
    """A global service in a cluster that can call it. peerd writes ServiceImports but reads no field."""
