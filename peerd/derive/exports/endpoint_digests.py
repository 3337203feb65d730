"""Tells peers when the Pods that carry a Service's requests have changed (`--mode=addon`).

An open connection stays with its gateway replica and its Pod. So a peer's Envoys must reconnect to reach a
new Pod, or to leave one that is stopping (peerd/derive/mirrors/spreading.py).
"""

from collections.abc import Iterable

from msgspec.structs import replace
from xxhash import xxh32_intdigest

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.summaries import Summaries, waypoints_of
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.model.address import Workload, WorkloadStatus
from peerd.model.federation import FederatedService, count_healthy


def with_endpoint_digests(
    engine: Engine,
    given: GivenWorkloads,
    summaries: Summaries,
    gateway_pods: Collection[str, tuple[str, ...]],
    offers: Collection[str, FederatedService],
) -> Collection[str, FederatedService]:
    """Return *offers*, with an `endpoints_digest` for each that may serve HTTP from several Pods."""
    sums = engine.aggregate("hashes of ready endpoints", given.workloads, _hash_by_service)
    scoped_services = given.global_services.scoped

    def add_digest(ctx: Context, _key: str, offer: FederatedService) -> FederatedService:
        scoped = ctx.same(scoped_services)
        if scoped is None or not offer.may_serve_http or count_healthy(offer.capacity) < 2:
            return offer
        waypoints = (key for to in waypoints_of(scoped.info) for key in summaries.waypoint_services(ctx, to))
        totals = (ctx.get(sums, key) for key in (scoped.info.key, *waypoints))
        pods = sum(total.amount for total in totals if total), ctx.get(gateway_pods, ONLY)
        return replace(offer, endpoints_digest=xxh32_intdigest(repr(pods).encode()))

    return engine.derive("offers with endpoint digests", offers, add_digest, joined=(scoped_services,))


def _hash_by_service(uid: str, workload: Workload) -> Iterable[tuple[str, int]]:
    """Return a ready workload's hash for each of its Services. A sum of them needs no other Pod."""
    if workload.status is not WorkloadStatus.HEALTHY:
        return ()
    number = xxh32_intdigest(b"".join((uid.encode(), *workload.addresses)))
    return [(entry.service, number) for entry in workload.services]
