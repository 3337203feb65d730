"""Reads back what peerd has written into the status of a Service, and into its ServiceEntries."""

from collections.abc import Iterator

from peerd.explain.facts import Objects, Tree, condition, details_of, dig
from peerd.explain.view import View
from peerd.model import forms
from peerd.model.address import Scope, Service
from peerd.model.generated import is_generated
from peerd.model.keys import ENTRY_CLUSTERS
from peerd.model.record import Record
from peerd.status.call_status import DROPPED_BY
from peerd.status.service_conditions import CALLS_FAIL, NO_WAY, ROUTED


class Routed(Record, frozen=True):
    """Where the status says that the calls of a name go. Without a `message`, they stay in this cluster."""

    message: str = ""
    fault: bool = False  # they have no path that works
    some_fail: bool = False
    here: bool = False
    others: tuple[str, ...] = ()
    exporters: tuple[str, ...] = ()  # all other clusters that have the name
    is_probed: bool = False  # a fault of a gateway would show
    lossy: tuple[str, ...] = ()  # the path to these clusters loses packets


def generated_entries(objects: Objects) -> Iterator[Tree]:
    entries = (tree for (kind, _), trees in objects.lists.items() if kind == "ServiceEntry" for tree in trees)
    known = (tree for tree in entries if objects.has_services(tree["metadata"]["namespace"]))
    return (tree for tree in known if is_generated(tree["metadata"]))


def routed(service: Service, view: View, *, has_own: bool = False) -> Routed:
    """Read the status of a name. If this cluster *has_own* endpoints and prefers them, others stand by."""
    tree = view.service_object(service)
    entry = next(
        (each for each in generated_entries(view.objects) if service.hostname in dig(each, "spec", "hosts")),
        None,
    )
    listed = (dig(entry, "metadata", "annotations", ENTRY_CLUSTERS) or "").split(", ")
    exporters = tuple(each for each in listed if forms.fits(forms.CLUSTER_ID, each))
    status, details = condition(tree, ROUTED), details_of(tree)
    if details.routed_host not in {"", service.hostname}:
        exporters = details.exporters if service.hostname in details.hosts else exporters
    elif status and (entry is not None or service.hostname in details.hosts):
        scopes = () if service.load_balancing is None else service.load_balancing.routing_preference
        stays = has_own and details.called_here and scopes[:1] == (Scope.NETWORK,) and not details.steered
        return Routed(
            status["message"] + ("; the name prefers the caller's network" if stays else ""),
            fault=status["reason"] == NO_WAY,
            some_fail=status["reason"] in {CALLS_FAIL, *DROPPED_BY.values()},
            here=details.called_here,
            others=() if stays else details.called,
            exporters=exporters or details.exporters,
            is_probed=True,
            lossy=details.lossy,
        )
    if has_own or not exporters:
        return Routed()
    return Routed(
        f"{service.hostname} is exported by {', '.join(exporters)}", others=exporters, exporters=exporters
    )
