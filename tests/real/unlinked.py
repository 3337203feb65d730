"""What the scenarios of both modes expect of an upgrade with a one-way link, and of `unlink`."""

import asyncio
import time
from contextlib import contextmanager

from peerd.model.keys import LINKED_FROM
from peerd.status.conditions import CONNECTED
from tests.real.clusters import NAMESPACE, SYSTEM, conditions, until
from tests.real.joined.later import HBONE, address_of
from tests.real.operators import ROLES
from tests.support.builders.identities import material
from tests.support.fakes import hand_made

SECONDS = 10
"""So long after `unlink`, the cluster must be refused."""


def gateway_addresses(clusters):
    """Return what an upgrade must keep of the gateways' Services."""
    return [
        (
            tree["metadata"]["uid"],
            tree["metadata"].get("annotations"),
            tree["spec"]["clusterIP"],
            tree["status"],
        )
        for cluster in clusters
        for tree in cluster.gateways("service")
    ]


def status_at_gateway(called, caller, ca, roots, host):
    """Open a tunnel as a workload of *caller* would, with a certificate from *ca*."""
    shown = material(ca, f"spiffe://{caller.trust_domain()}/ns/{NAMESPACE}/sa/default", roots=roots)
    return asyncio.run(hand_made.connect((address_of(called, caller), HBONE), shown, f"{host}:80"))


def unlink(run, gone, *others):
    """Unlink a cluster that keeps its own links. Return the time from which it must be refused."""
    run(f"peerd multicluster unlink --cluster {gone.id} --contexts {','.join(map(str, others))} --yes")
    deadline = time.monotonic() + SECONDS
    for other in others:

        def is_refused(other=other):
            return LINKED_FROM.name in conditions(gone.link_to(other))[CONNECTED]["message"]

        until(is_refused, f"{other} has ended the stream of {gone}", deadline - time.monotonic(), pause=0.3)
    print(f"\n{gone} saw the refusal {time.monotonic() - deadline + SECONDS:.1f} s after `unlink`")
    time.sleep(max(0, deadline + 5 - time.monotonic()))
    return deadline


def expect_refused(calls, deadline):
    answered = [call.began for call in calls if not call.error]
    print(f"\nthe last call was answered {max(answered) - deadline + SECONDS:.1f} s after `unlink` ended")
    assert calls.between(deadline)
    assert max(answered) < deadline, calls.between(deadline)


@contextmanager
def linked_again(run, clusters):
    """Leave the full mesh for the next scenario."""
    try:
        yield
    finally:
        run(f"peerd multicluster link --contexts {','.join(ROLES)}")
        for cluster in clusters:
            cluster.kubectl("annotate", "namespace", SYSTEM, f"{LINKED_FROM}-")
