"""A real istiod keeps the identities and the Pods of peers that get no calls."""

import pytest

from peerd.model.address import Workload, ip_text
from tests.support.builders.drafts import EAST, NEAR, WEST, Draft
from tests.support.rigs.bare_istiod import ServedMirrors, needs_istiod
from tests.support.rigs.bare_istiod.callers import AskedIstiod
from tests.support.rigs.drafted import Drafted, Stored


@needs_istiod
@pytest.mark.timeout(900)
def test_standing_by_changes_only_endpoints(new_api_server, tmp_path):
    draft, mesh, api = Draft("shop", 1), Drafted([WEST, NEAR], global_names=False), new_api_server()
    for site in (EAST, WEST, NEAR):
        draft.service(site)
        draft.pods(site, account=site.name)
    draft.pods(NEAR, account=NEAR.name, ready=False)
    draft.service(EAST, annotations={"peering.peerd.io/failover": "west,near"})
    mesh.show([draft])

    def seen():
        """Return each caller's number of endpoints, and then what must not change."""
        counts = {len(answer.paths) for answer in istiod.settled([draft]).values()}
        records, host = istiod.ztunnel(), draft.host("app")
        pods = (pod for pod in records.values() if isinstance(pod, Workload) and pod.cluster_id == NEAR.name)
        of_envoys = istiod.debug("endpointShardz")[host]["shop"]["ServiceAccounts"]
        return (
            counts,
            {ip_text(pod.addresses[0]): pod.tunnel_protocol.name for pod in pods},
            {who.rpartition("/")[2] for who in records[f"shop/{host}"].subject_alt_names},
            {who.rpartition("/")[2] for who in of_envoys},
        )

    steady = {pod.address: "HBONE" for pod in draft.members[NEAR]}, {"west"}, {"east", "west", "near"}
    with ServedMirrors(mesh.east.mirrored) as mirrors:
        Stored(api).show([*mesh.of_east(), mirrors.secret()])
        with AskedIstiod(api, tmp_path) as istiod:
            counts, *rest = seen()
            assert (counts, *rest) == ({1}, *steady)
            draft.service(EAST)
            mesh.show([draft])
            mirrors.show(mesh.east.mirrored)
            counts, *rest = seen()
            assert (max(counts), *rest) == (3, *steady)
