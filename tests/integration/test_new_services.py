"""A whole peerd serves a Service that had to wait for a later batch."""

from peerd.app import new_services
from peerd.limits import NEW_SERVICES_S, hits
from tests.support.rigs.peerds import Cluster
from tests.support.waiting import until


async def test_a_service_that_follows_another_reaches_ztunnel(tmp_path, certificates, monkeypatch):
    monkeypatch.setattr(new_services, "_PAUSE", 10**9)  # as on a very busy machine
    east, before = Cluster("east", tmp_path / "east", certificates), hits(NEW_SERVICES_S)
    try:
        await east.start()
        ztunnel = await east.ztunnel()
        for number, name in enumerate(("reviews", "ratings"), 1):
            east.service(name, 1, everywhere=False, first=number)
            await until(lambda n=name: f"shop/{n}.shop.svc.cluster.local" in ztunnel.services)
        assert hits(NEW_SERVICES_S) > before
    finally:
        await east.close()
