"""Reads the few facts that peerds tell only in words. No other module may look at a message's wording."""

import re


def awaits_link_back(refusal: str) -> bool:
    """Whether a peer refuses us only because it has no link to us."""
    return "peering.peerd.io/linked-from" in refusal


def bars_importer(refusal: str) -> bool:
    """Whether a peer does not let our cluster import. The peering protocol says that only in words."""
    return "peering.peerd.io/importers" in refusal


def renewal_takes_hours(message: str) -> bool:
    """Return whether a link's message says that it waits for new certificates.

    The reason `Renewing` of a link stands for new certificates, and also for new Pods of a gateway.
    """
    return re.search("(is False:|;) calls work from", message) is not None
