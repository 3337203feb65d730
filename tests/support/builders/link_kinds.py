"""Each way in which an owner can know a calling cluster. Only some let its gateway tell that cluster."""

from tests.support.builders.drafts import Site

LINK_KINDS = PINNED, UNPINNED, AUTOMATIC, ONE_WAY, THIRDS_CA, OWNERS_CA = (
    "pinned", "not pinned", "automatic", "one way", "a third cluster has its CA", "it has the owner's CA",
)  # fmt: skip
PIN = "peering.peerd.io/issuer-sha256"
_THIRD = Site("third", 9, "third-net", "us")


def links_of_kind(kind, pinned):
    """Return the owner's links in place of the link *pinned*. For OWNERS_CA, give both clusters one key."""
    meta = pinned["metadata"]
    if kind == UNPINNED:
        meta = meta | {"annotations": {key: to for key, to in meta["annotations"].items() if key != PIN}}
    elif kind == AUTOMATIC:
        meta = meta | {
            "name": link_name(kind, meta["name"]),
            "labels": meta["labels"] | {"peerd.io/generated": "true"},
        }
    third = [_THIRD.link(annotations={PIN: meta["annotations"][PIN]})] if kind == THIRDS_CA else []
    return [] if kind == ONE_WAY else [pinned | {"metadata": meta}, *third]


def link_name(kind, cluster):
    return f"istio-remote-peer-{cluster}" if kind == AUTOMATIC else cluster


def with_importers(base, *clusters):
    """Return the result of `Site.base`, for a cluster that only *clusters* may call."""
    system, *others = base
    notes = {"peering.peerd.io/importers": ",".join(clusters)}
    return [system | {"metadata": system["metadata"] | {"annotations": notes}}, *others]


def exports_for(cluster, sender):
    """Return the summaries that *cluster* may import from *sender*."""
    if any(cluster not in importers.names for importers in sender.importers.values()):
        return {}
    exports = sender.exports.items()
    return {name: each for name, each in exports if each.audience is None or cluster in each.audience.names}


def pods_for(cluster, sender):
    """Return the endpoints that *cluster* gets from *sender* if both are on one network."""
    pods = dict(sender.segment_flat_exports)
    for uid, each in sender.chosen_flat_exports.items():
        for known in (known for to in each.visibilities if to.audience for known in to.audience.clusters):
            if known.cluster == cluster:
                pods[uid] = each.seen_by(known, same_segment=True)
    return pods
