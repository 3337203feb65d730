"""What a ServiceMeshController implies in mode standalone, so that the manifests made for it keep working.

Its product names a cluster's trust domain after the cluster, and leaves the gateway to `multicluster expose`.
Only a first installation gets these settings. Helm keeps them later, and a running mesh keeps what it has.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from peerd.explain.facts import dig
from peerd.model.documents import UnreadableFileError, read_yaml
from peerd.model.record import Record
from peerd.operate.namespaces import GATEWAY_NAMESPACE

EXTENSIONS = "gloo-extensions-config"
AUTOMATIC = "PEERING_AUTOMATIC_LOCAL_GATEWAY"


class Implied(Record, frozen=True):
    """The default stands for a file that implies nothing."""

    trust_domain: str = ""
    has_gateway_namespace: bool = False
    leaves_gateway: bool = False  # to `peerd multicluster expose`
    linked_domains: tuple[str, ...] = ()  # of the clusters that are linked automatically

    def assignments(self, own: Mapping[str, Any]) -> Iterator[str]:
        """Yield the values of the chart peerd as helm's `--set` takes them, except those among the *own*."""
        allowed = ",".join(f"*={domain}" for domain in self.linked_domains)
        for group, name, value in (
            ("meshConfig", "trustDomain", self.trust_domain),
            ("gateways", "namespaces", self.has_gateway_namespace and f"{{{GATEWAY_NAMESPACE}}}"),
            ("settings", "linking", allowed and "automatic"),
            ("settings", "linking-allow", allowed and f"{{{allowed}}}"),
        ):
            if value and dig(own, group, name) is None:
                yield f"{group}.{name}={value}"


def asks_for_automatic_links(tree: Mapping[str, Any]) -> bool:
    """Return whether *tree* is the ConfigMap with more settings, and turns automatic links on."""
    text = dig(tree, "data", "values.istiod")
    if dig(tree, "metadata", "name") != EXTENSIONS or not isinstance(text, str):
        return False
    try:
        return any(str(dig(each, "env", AUTOMATIC)).lower() == "true" for each in read_yaml(text.encode()))
    except UnreadableFileError:
        return False
