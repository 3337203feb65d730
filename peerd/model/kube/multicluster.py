"""Kinds of the Kubernetes Multi-Cluster Services API (KEP-1645)."""

from peerd.model.kube.meta import ConditionsStatus, KubeObject, KubeRecord


class ServiceExportSpec(KubeRecord, frozen=True):
    """The values that a ServiceExport adds to the ServiceImports."""

    exported_labels: dict[str, str] = {}
    exported_annotations: dict[str, str] = {}


class ServiceExport(KubeObject, frozen=True):
    """Makes the Service of its name and namespace global."""

    spec: ServiceExportSpec = ServiceExportSpec()
    status: ConditionsStatus = ConditionsStatus()


class ServiceImport(KubeObject, frozen=True):
    """A global service in a cluster that can call it. peerd writes it, but reads none of its fields."""
