"""Names of generated objects, and the private labels that connect them (decisions D27, D36).

A name normally consists of readable parts. If the API server would refuse such a name, or if two objects
could get the same name, forbidden characters are replaced and a hash of the original parts is added.
"""

import hashlib
import re

from peerd.derive.names.alias_templates import is_label
from peerd.model.generated import SECOND_PREFIX, SYNTHETIC_PREFIX
from peerd.model.keys import ENTRY_LABEL

LOCAL = "svc"
"""If only some peers may serve a local host name, it gets a separate ServiceEntry with this *role* (D23)."""


_LONGEST_NAME = 253
_LONGEST_VALUE = 63


def service_entry_name(namespace: str, name: str, role: str = "") -> str:
    """Return `autogen.<ns>.<svc>`, or `autogen.<role>.<ns>.<svc>`.

    *role* distinguishes the entries of one service. It is LOCAL, an alias, or the domain of another segment.

    After the prefix, a plain name has two or three parts and a name with a hash has four. So the two kinds of
    name never collide.
    """
    parts = [part for part in (role, namespace, name) if part]
    if all(map(is_label, parts)):
        return "autogen." + ".".join(parts)  # at most 199 characters
    while len(parts) < 3:
        parts.insert(0, "x")
    # No name contains NUL, so different parts give different texts.
    exact = "\0".join((role, namespace, name))
    return _with_hash(["autogen", *(part.replace(".", "-") for part in parts)], exact)


def alias_role(namespace: str, name: str, host: str) -> str:
    """Return the role of a further *host*: only its domain, if it has the form of a global name."""
    return host.removeprefix(f"{name}.{namespace}.")


def workload_entry_name(uid: str, cluster: str, namespace: str, name: str) -> str:
    """Return the name of the WorkloadEntry for a remote Workload.

    The name is the Workload's uid, if peerd generated that uid and the uid is a valid object name.

    Endpoints on our own network are named `autogenflat.<cluster>.<ns>.<pod>.<12 hex>`.
    """
    plain = uid
    if not uid.startswith("autogen"):
        digest = hashlib.sha256(uid.encode()).hexdigest()[:12]
        plain = f"autogenflat.{cluster}.{namespace}.{name}.{digest}"
    parts = plain.split(".")
    if len(plain) <= _LONGEST_NAME and all(map(is_label, parts)):
        return plain
    return _with_hash(parts, uid)


def pod_name(uid: str) -> str:
    """Return the Pod's name in the uid of an endpoint on our own network, or the part after its last dot."""
    return uid.split(".")[-2]


def mirrored_name(service: str, text: str) -> str:
    """Return the name of a Pod in a mirror. *text* differs for each Pod of the *service*."""
    return f"{service}-{_digest(text)}"


def synthetic_waypoint_name(host: str) -> str:
    """Return a name that is valid for a Service: one DNS label."""
    return f"{SYNTHETIC_PREFIX}{host.partition('.')[0][:38]}-{_digest(host)}"


def second_entry_name(host: str) -> str:
    """Return the name of the ServiceEntry that adds the peers to the mixed name *host*."""
    return SECOND_PREFIX + synthetic_waypoint_name(host).removeprefix(SYNTHETIC_PREFIX)


def private_selector(host: str) -> tuple[tuple[str, str], ...]:
    """Return the labels by which the ServiceEntry of *host* selects peers, and nothing else does."""
    return ((alias_label(host), label_value(host)),)


def listed_host(service: str) -> str:
    """Return a made-up host, whose `private_selector` finds the listed Pods of `<namespace>/<name>`."""
    return f"pods.{service.replace('/', '.')}.invalid"


def label_value(name: str) -> str:
    """Return the name of a generated object as a label value. A long name is cut, and its hash is added."""
    if len(name) <= _LONGEST_VALUE:
        return name
    return f"{name[:40].rstrip('.-')}.{_digest(name)}"


def alias_label(alias: str) -> str:
    """Each alias has its own label key, because an endpoint may need ENTRY_LABEL and several alias labels."""
    return f"{ENTRY_LABEL}-{_digest(alias)}"


def _with_hash(parts: list[str], exact: str) -> str:
    valid = [re.sub(r"[^a-z0-9-]", "-", part.lower())[:_LONGEST_VALUE].strip("-") or "x" for part in parts]
    text = ".".join(valid)
    room = _LONGEST_NAME - 17  # for the dot and the hash
    if len(text) > room:
        text = text[:room].rstrip(".-")
    return f"{text}.{_digest(exact)}"


def _digest(text: str) -> str:
    # Peers choose names, so it must be impossible to find a second text with the same hash.
    return hashlib.sha256(text.encode()).hexdigest()[:16]


def is_per_pod_or_cluster(name: str) -> bool:
    """*name* is a service's name, with or without its namespace. The names of other services have no dots."""
    return "." in name
