"""Stops the installation of a ztunnel that would end the calls between trust domains (decision D63).

During such an upgrade, even calls between the cluster's own nodes would fail.
"""

from collections.abc import Iterator

from peerd.explain.facts import dig
from peerd.model.istio_faults import NEEDS_ONE_URI, needs_one_uri
from peerd.model.keys import DOMAIN_LABEL
from peerd.model.printable import some
from peerd.model.trust_domains import NAME_KEY, ONE_TRUST_DOMAIN
from peerd.model.versions import numbers
from peerd.operate.install.install_file import InstallFile
from peerd.operate.plan.tools import Tools


def other_trust_domains(wanted: InstallFile, tools: Tools) -> Iterator[str]:
    """Yield a problem if the file or the cluster lists another trust domain than its own."""
    if wanted.mode.has_istiod or wanted.ca_address or not needs_one_uri(numbers(wanted.version)):
        return
    entries = tools.items(f"configmaps --selector {DOMAIN_LABEL}=true", wanted.namespace)
    listed = {dig(each, "data", NAME_KEY) for each in entries}.union(wanted.trusted_domains or ())
    own = {dig(wanted.values, "peerd", "meshConfig", "trustDomain") or wanted.trust_domain}
    if wanted.implied.trust_domain:  # an earlier installation of this file used the cluster's name
        own.add(wanted.cluster)
    if others := sorted(filter(None, listed - own)):
        yield (
            f"version {wanted.version}: {NEEDS_ONE_URI.text}, and this cluster lists {some(others)};"
            f" {ONE_TRUST_DOMAIN}, or add --force"
        )
