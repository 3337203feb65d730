"""Gives Envoys a mirrored Pod with a peer's labels, which no selector can find.

istiod lets our ServiceEntries select the ready Pods of all clusters. But an EndpointSlice may name any Pod,
and its endpoint then has that Pod's labels. So the labels are on a copy that has no address and is not ready.
"""

from msgspec.structs import replace

from peerd.derive.labels import Labels, freeze
from peerd.model.mirror import Mirrored, MirrorKey, MirrorPod


def with_labelled_copy(
    key: MirrorKey, pod: MirrorPod, labels: Labels
) -> tuple[str, dict[MirrorKey, Mirrored]]:
    """Return the name of a copy of *pod* that has *labels* too, and both Pods.

    The copy comes first. If a slice overtakes it, istiod reads the slice again when the ready Pod arrives.
    """
    cluster, plural, namespace, name = key
    copy = replace(pod, addresses=(), labels=freeze(dict(pod.labels) | dict(labels)), service="")
    return f"{name}-labels", {(cluster, plural, namespace, f"{name}-labels"): copy, key: pod}
