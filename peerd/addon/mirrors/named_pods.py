"""Gives ztunnels the Pods of headless Services on our network under their real names.

A ztunnel that resolves `<pod>.<service>` looks for a workload of that name among the Service's endpoints. The
other mirrored Pods have a hash in their name, because Envoys would not notice a change of a Pod. So one more
Pod has the real name, and takes the first one's place in all headless Services, for ztunnels only.
"""

import re
from collections.abc import Sequence

from msgspec.structs import replace

from peerd.derive.given import Given
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.pod_facts import pod_uid
from peerd.derive.names.generated_names import pod_name
from peerd.model.address import Workload
from peerd.model.mirror import MirrorKey, MirrorPod
from peerd.model.record import Record

_DNS_LABEL = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")
_GENERATED = re.compile(r".*-[0-9a-f]{16}(-[0-9]+)?")  # such a name could replace another mirrored Pod


class NamedPod(Record, frozen=True):
    """A mirrored Pod that asks for the real name of the peer's Pod `uid`."""

    key: MirrorKey
    uid: str
    pod: MirrorPod


def named_pod_key(workload: Workload) -> MirrorKey | None:
    """Return the key of a mirrored Pod with the real name of a peer's Pod, or None if it cannot have one."""
    name = pod_name(workload.uid)
    has_no_dot = workload.uid.split(".")[-3] == workload.namespace
    if has_no_dot and _DNS_LABEL.fullmatch(name) and not _GENERATED.fullmatch(name):
        return workload.cluster_id, "pods", workload.namespace, name
    return None


class NamedPods:
    """Derives one mirrored Pod for each real name, from the *wanted* ones of all headless Services.

    `table` says which Pod of the peer has got a name, and `objects` has the mirrored Pods.
    """

    def __init__(self, engine: Engine, given: Given, wanted: Collection[tuple[str, str], NamedPod]) -> None:
        self._cluster = given.settings.cluster_id
        self._local_pods = given.inputs.pods
        self._local_names = given.inputs.pod_names  # has a StatefulSet's Pod even before it has an address
        by_name = engine.index("Pods that ask for a real name", wanted, lambda _key, named: (named.key,))
        self.table = engine.derive("Pods with their real name", by_name, self._merge)
        self.objects = engine.derive("mirrored named Pods", self.table, lambda _ctx, _key, to: to.pod)

    def _merge(self, ctx: Context, key: MirrorKey, wanted: Sequence[NamedPod]) -> NamedPod | None:
        """Return one Pod with the ports of all Services that ask for this name.

        Return None if a local Pod has that name. It must keep resolving to the local Pod alone, and istiod
        would drop that Pod from the ServiceEntries that select it.
        """
        _, _, namespace, name = key
        local = pod_uid(self._cluster, namespace, name)
        if ctx.get(self._local_pods, local) is not None or ctx.get(self._local_names, local) is not None:
            return None
        first = wanted[0]
        ports = dict(port for named in wanted if named.uid == first.uid for port in named.pod.ports)
        return replace(first, pod=replace(first.pod, ports=tuple(ports.items()), hostname="", subdomain=""))
