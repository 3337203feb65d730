"""Leaves those results of probes out of a Service's status that move none of its calls.

The link reports them. Each write to a Service reaches etcd, istiod, kube-proxy and DNS, just when these have
the most to do.
"""

from collections.abc import Iterable

from msgspec.structs import replace

from peerd.limits import STATUS_NAMES
from peerd.model.federation import FederatedName
from peerd.model.routing import ClusterShare, Reason, effect_of

_FAILING = frozenset({Reason.UNREACHABLE, Reason.WORKLOADS_UNREACHABLE})
PROBE_FAULTS = _FAILING | {Reason.RECOVERING, Reason.LOSSY}
STANDING_BY = frozenset({Reason.STANDBY, Reason.FARTHER, Reason.NO_WEIGHT, Reason.SMALL_SHARE})


def without_noise(shown: FederatedName | None, name: FederatedName | None) -> FederatedName | None:
    """Return *name* without the results of probes that move no call. So far, its status says *shown*."""
    if name is None or not any(to.call_share.reason in PROBE_FAULTS for to in name.unusual):
        return name
    if len(name.unusual) >= STATUS_NAMES.value:
        return name  # the list is cut, so it cannot tell whether calls have moved
    unusual = _without_recoveries(name.unusual)
    if shown is not None and (shown.here, shown.called) == (name.here, name.called):
        before = {to.peer: to for to in shown.unusual}
        if {_kept(before.get(to.peer), to) for to in unusual} == set(shown.unusual):
            unusual = shown.unusual
    return name if unusual == name.unusual else replace(name, unusual=unusual, effect=effect_of(unusual))


def _kept(old: ClusterShare | None, new: ClusterShare) -> ClusterShare:
    """Return the *old* share of a peer if the *new* one differs only in what probes say."""
    if old is None or new.call_share.reason not in PROBE_FAULTS or new.call_share.is_called_despite_loss:
        return new
    if new.call_share.is_called:  # as the last path
        return (
            old if old.call_share.reason in _FAILING and old.call_share.part == new.call_share.part else new
        )
    return (
        old
        if old.call_share.reason in {*_FAILING, Reason.LOSSY, *STANDING_BY} and not old.call_share.dangers
        else new
    )


def _without_recoveries(call_shares: Iterable[ClusterShare]) -> tuple[ClusterShare, ...]:
    """Show a recovering peer that already gets calls as serving, so that the end of its wait is no change."""
    shown = []
    for to in call_shares:
        if to.call_share.reason is not Reason.RECOVERING or not to.call_share.is_called:
            shown.append(to)
        elif to.call_share.part:
            shown.append(replace(to, call_share=replace(to.call_share, reason=Reason.SERVING, last=False)))
    return tuple(shown)
