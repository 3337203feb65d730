"""Keeps the WorkloadEntries that no hostname needs any more, without their selecting labels.

A waypoint knows one workload for each address, and forgets it when any workload with that address is removed.
Its metrics would then call the Pod `unknown`, until the Pod changes. So an entry waits for such a change.
"""

from collections.abc import Callable

from peerd.addon.local_weights.entries import LocalPod, spare_entry
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.pod_facts import pod_uid
from peerd.model.address import ip_text
from peerd.model.changes import WrittenWeightChange
from peerd.model.generated import GeneratedWorkloadEntry


class Spares:
    """Keeps those entries in `table` that exist, are not *needed*, and belong to a ready Pod.

    If there are more of them than *limit*, they are deleted until they fit.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        needed: Collection[str, GeneratedWorkloadEntry],
        limit: Callable[[Context], int],
    ) -> None:
        self._given, self._needed = given, needed
        found = engine.derive("unneeded entries", given.inputs.written_weights, self._spare, joined=(needed,))
        count = engine.aggregate("number of unneeded entries", (found,), lambda *_: [(ONLY, 1)])
        fit = engine.derive("whether spare entries fit", count, lambda ctx, _key, to: to.amount <= limit(ctx))
        self.table = engine.derive(
            "spare entries", found, lambda ctx, _key, entry: entry if ctx.get(fit, ONLY) else None
        )

    def _spare(self, ctx: Context, key: str, written: WrittenWeightChange) -> GeneratedWorkloadEntry | None:
        """Return what stays of an entry, or None if it is needed or must go."""
        given, namespace, (name, uid) = self._given, key.split("/")[1], written.pod
        if ctx.same(self._needed) or not uid:
            return None
        pod_key = pod_uid(given.settings.cluster_id, namespace, name)
        facts = ctx.get(given.inputs.pods, pod_key)
        workload = next(filter(None, (ctx.get(table, pod_key) for table in given.workloads)), None)
        if facts is None or workload is None or facts.uid != uid or not facts.healthy:
            return None
        pod = LocalPod(facts, workload)
        if not pod.is_plain_ambient or written.address not in map(ip_text, workload.addresses):
            return None
        entry = spare_entry(key, pod, written.address)
        return None if any(given.hostnames.selecting.find(ctx, namespace, dict(entry.labels))) else entry
