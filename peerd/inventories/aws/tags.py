"""Turns an instance or a task into a WorkloadEntry, as its tags say.

The keys have a colon where labels have a slash, because EC2 refuses a slash if an instance may read its own
tags. Lists have spaces between their items, because ECS refuses commas.
"""

import difflib
import re
from collections.abc import Collection, Mapping

from peerd.inventories.aws.found import Member
from peerd.inventories.settings import Aws, Namespaces
from peerd.model import forms, keys
from peerd.model.address import parse_number
from peerd.model.keys import REDIRECTION, SERVICE_LABEL
from peerd.model.kube.istio import WorkloadEntry, WorkloadEntrySpec
from peerd.model.kube.meta import ObjectMeta

SERVICE = "peerd:service"
NAMESPACE = "peerd:namespace"
ACCOUNT = "peerd:service-account"
PORTS = "peerd:ports"
_KNOWN = (SERVICE, NAMESPACE, ACCOUNT, PORTS)
_OURS = re.compile(r"\s*peerd(:|(\.io)?/)", re.IGNORECASE)


class TagError(Exception):
    """Its arguments are the field, what is wrong, and the fix."""


def entry_of(member: Member, settings: Aws, namespaces: Namespaces) -> WorkloadEntry:
    """Return the WorkloadEntry that a member's tags describe. Raises TagError."""
    tags = {
        key: value.strip() for key, value in member.tags.items() if key not in settings.tags or key in _KNOWN
    }
    _check_keys(tags)
    service = tags.get(SERVICE, "")
    if not forms.fits(forms.NAMESPACE, service):
        problem = f"{service!r} is not the name of a service" if SERVICE in tags else "is missing"
        raise TagError(f"tag {SERVICE}", problem, "write up to 63 lower-case letters, digits and hyphens")
    namespace = _chosen(tags, NAMESPACE, namespaces, "a namespace of this inventory")
    account = ""
    if settings.ztunnel or ACCOUNT in tags:
        account = _chosen(tags, ACCOUNT, namespaces[namespace], f"a listed account of namespace {namespace}")
    if not member.address:
        raise TagError("(address)", "is missing", "if this is a task, give it the network mode awsvpc")
    return WorkloadEntry(
        ObjectMeta(
            name=member.name,
            namespace=namespace,
            labels={SERVICE_LABEL: service, keys.WORKLOAD_NAME: service},
            annotations={REDIRECTION.name: "enabled"} if settings.ztunnel else {},
        ),
        WorkloadEntrySpec(
            address=member.address,
            ports=_ports(tags.get(PORTS, "")),
            locality=f"{settings.region}/{member.zone}".rstrip("/"),
            service_account=account,
        ),
    )


def _check_keys(tags: Mapping[str, str]) -> None:
    """Raise TagError for an unknown tag with our prefix.

    A misspelt key must not go unnoticed: a default would take the place of its value.
    """
    for key in tags:
        if key not in _KNOWN and _OURS.match(key):
            (meant,) = difflib.get_close_matches(key.lower(), _KNOWN, 1, 0)
            raise TagError(
                f"tag {key!r}", "is not a tag that peerd knows", f"write {meant}, or remove the tag"
            )


def _chosen(tags: Mapping[str, str], key: str, allowed: Collection[str], what: str) -> str:
    """Return a tag's value, which must be one of *allowed*.

    The tag may be left out if there is only one choice.
    """
    if key not in tags and len(allowed) == 1:
        return next(iter(allowed))
    if tags.get(key) in allowed:
        return tags[key]
    problem = f"{tags[key]!r} is not {what}" if key in tags else "is missing"
    fix = f"write {' or '.join(sorted(allowed))}" if allowed else "remove the tag"
    raise TagError(f"tag {key}", problem, f"{fix}, or change the inventory's namespaces")


def _ports(text: str) -> dict[str, int]:
    ports: dict[str, int] = {}
    for item in text.replace(",", " ").split():
        name, _, digits = item.partition("=")
        number = parse_number(digits)
        if not number or name in ports or not forms.fits(forms.NAMESPACE, name):
            problem = f"has the port {name} twice" if name in ports else f"{item!r} is not a name and a port"
            raise TagError(f"tag {PORTS}", problem, "write it like http=8080 grpc=9090")
        ports[name] = number
    return ports
