"""The forms of host names."""

from peerd.derive.names.clusterset import DOMAIN as CLUSTERSET
from peerd.model.address import Service, parse_ip
from peerd.model.federation import DEFAULT_DOMAIN

GLOBAL_DOMAINS = (f".{DEFAULT_DOMAIN}", f".{CLUSTERSET}")


def expansions(host: str, namespace: str, domain: str) -> tuple[str, ...]:
    """Return the names that a Pod in *namespace* tries for *host*, in order."""
    return host, f"{host}.{namespace}.svc.{domain}", f"{host}.svc.{domain}", f"{host}.{domain}"


def object_of(service: Service) -> tuple[str, str]:
    """Return the namespace and the name of the Service behind a record, even that of one cluster or Pod."""
    return service.namespace, service.name.rpartition(".")[2]


def service_of(host: str, namespace: str) -> tuple[str, str]:
    """Guess the namespace and the name of the Service behind *host*, for a caller in *namespace*."""
    stem = f"{host}.".partition(".svc.")[0].removesuffix(".").removesuffix(f".{DEFAULT_DOMAIN}")
    labels = stem.split(".")
    if len(labels) == 1 or parse_ip(host) is not None:
        return namespace, stem
    # A name of one cluster or Pod has more labels in front. A segment's domain has more labels behind.
    name, namespace = labels[:2] if stem == host else labels[-2:]
    return namespace, name
