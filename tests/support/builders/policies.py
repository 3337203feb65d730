"""AuthorizationPolicies, as input of derivation."""

from tests.support.builders import kube_objects
from tests.support.rigs.clusters import put


def make(kind, name, spec, place="shop", **metadata):
    return put(kind, kube_objects.kube_object(kind, name, place, spec=spec, **metadata))


def rule(ports=(), **source):
    return ({"from": [{"source": source}]} if source else {}) | (
        {"to": [{"operation": {"ports": list(ports)}}]} if ports else {}
    )


def allow(*rules, **spec):
    return {"rules": list(rules), **spec}


def deny(*rules):
    return allow(*rules, action="DENY")
