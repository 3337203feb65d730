"""Which versions of Istio, Kubernetes and Helm peerd supports, and what older ones lack."""

from collections.abc import Iterator

from peerd.model.istio_faults import faults_of
from peerd.model.mode import RunMode
from peerd.model.versions import numbers
from peerd.operate.check.istio_releases import RECOMMENDED

KUBERNETES = (1, 30)
OLDEST_KUBERNETES = (1, 28)
HELM = (3, 17)


def istio_warnings(version: str, mode: RunMode) -> Iterator[str]:
    """Yield the worst fault of a release that is not supported, and those of *mode* alone."""
    faults = [fault for fault in faults_of(numbers(version), mode) if not fault.remedy]
    for fault in faults[:1]:
        yield f"version {version}: is not supported: {fault.text}; use {RECOMMENDED}"
    for fault in faults[1:]:
        if len(fault.modes) < len(RunMode):
            yield f"version {version}: {fault.text}; use {RECOMMENDED}"
