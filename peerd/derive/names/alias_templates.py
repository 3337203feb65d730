"""Aliases of global services: host names made from a segment's templates (decisions D23, D25).

A template is text with the variables `{service}`, `{namespace}`, `{labels['k']}` and `{annotations['k']}`.
The exporting cluster makes the names, because no other cluster knows the Service. An importing cluster
accepts a name only if a template of its own Segment can make that name. So a peer cannot choose arbitrary
names.
"""

import re
from collections.abc import Iterable, Mapping

from peerd.derive import labels
from peerd.model.kube.istio import Segment
from peerd.model.record import Record

_VARIABLE = re.compile(r"\{(?:(service|namespace)|(labels|annotations)\['([^'{}]+)'\])\}")
_LABEL = "[a-z0-9](?:[-a-z0-9]{0,61}[a-z0-9])?"
_HOST = re.compile(rf"{_LABEL}(?:\.{_LABEL})*")
_ANY_VALUE = r"[-.a-z0-9]+"
LONGEST_HOST = 253


class AliasTemplate(Record, frozen=True):
    """A template of a Segment. It applies to the Services that have the labels in `selector`."""

    pattern: str
    selector: labels.Labels


class TemplateValues(Record, frozen=True):
    """The values of a Service that a template can use."""

    name: str
    namespace: str
    labels: Mapping[str, str] = {}
    annotations: Mapping[str, str] = {}


def check_template(pattern: str) -> str:
    """Return what is wrong with a template. Return an empty text if it is valid."""
    if not pattern:
        return "is empty"
    rest = _VARIABLE.sub("x", pattern)
    if "{" in rest or "}" in rest:
        known = "{service}, {namespace}, {labels['…']} and {annotations['…']}"
        return f"{pattern!r} has an unknown variable; you can use {known}"
    return "" if is_host(rest) else f"{pattern!r} does not make a host name"


def is_host(text: str) -> bool:
    """Return whether *text* is a host name for DNS and ztunnel: lower case, no dot at the end."""
    return _HOST.fullmatch(text) is not None


def is_label(text: str) -> bool:
    """Return whether *text* can be one part of a host name."""
    return "." not in text and is_host(text)


def valid_templates(segment: Segment) -> tuple[AliasTemplate, ...]:
    return tuple(
        AliasTemplate(alias.pattern, labels.freeze(alias.selector.match_labels))
        for alias in segment.spec.aliases
        if not check_template(alias.pattern)
    )


def make_aliases(
    templates: Iterable[AliasTemplate], service: TemplateValues, *, reserved: tuple[str, ...]
) -> tuple[str, ...]:
    """Return the aliases of our own Service, sorted.

    A template makes no name if it needs a label or annotation that the Service lacks. Names in a *reserved*
    domain are left out. The reserved domains are those of the cluster and of the segment.
    """
    hosts = {
        host
        for template in templates
        if labels.contains(service.labels, template.selector)
        and (host := _fill_in(template.pattern, service)) is not None
        and _is_allowed(host, reserved)
    }
    return tuple(sorted(hosts))


def accept_aliases(
    templates: Iterable[AliasTemplate],
    service: TemplateValues,
    hosts: Iterable[str],
    *,
    reserved: tuple[str, ...],
) -> tuple[str, ...]:
    """Return those *hosts* of a peer's service that match one of our templates."""
    patterns = [re.compile(_expression(template.pattern, service)) for template in templates]
    return tuple(
        host
        for host in hosts
        if _is_allowed(host, reserved) and any(pattern.fullmatch(host) for pattern in patterns)
    )


def _fill_in(pattern: str, service: TemplateValues) -> str | None:
    def value(variable: re.Match[str]) -> str:
        word, mapping, key = variable.groups()
        if word is not None:
            return service.name if word == "service" else service.namespace
        return (service.labels if mapping == "labels" else service.annotations)[key]

    try:
        return _VARIABLE.sub(value, pattern)
    except KeyError:
        return None


def _expression(pattern: str, service: TemplateValues) -> str:
    """Return a regular expression for all names that a template can make for a peer's service."""
    known = {"service": re.escape(service.name), "namespace": re.escape(service.namespace)}
    parts: list[str] = []
    end = 0
    for variable in _VARIABLE.finditer(pattern):
        parts += re.escape(pattern[end : variable.start()]), known.get(variable[1], _ANY_VALUE)
        end = variable.end()
    return "".join((*parts, re.escape(pattern[end:])))


def _is_allowed(host: str, reserved: tuple[str, ...]) -> bool:
    return (
        len(host) <= LONGEST_HOST
        and is_host(host)
        and not any(f".{host}".endswith(f".{domain}") for domain in reserved)
    )
