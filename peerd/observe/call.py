"""`/debug/call`: the part of the served resources that decides one call, for `peerd explain`."""

from peerd.explain.facts import Call, LinkStatus, Served
from peerd.explain.served import collect
from peerd.model.federation import DEFAULT_DOMAIN, Trust
from peerd.model.resource import AUTHORIZATION
from peerd.model.trust_domains import Party
from peerd.model.ztunnel_features import release_of
from peerd.observe.debug import Snapshot
from peerd.observe.http import Query, QueryError
from peerd.status.gateway_conditions import Path
from peerd.status.served_names import ServedNames
from peerd.transport.tasks import run_in_turns
from peerd.xds.core.store import ResourceStore


async def call_page(snapshot: Snapshot, store: ResourceStore, names: ServedNames, query: Query) -> Served:
    """Return what peerd serves for one call.

    The parameter `host` is the called name or address. `namespace` and `pod` name the caller.
    """
    if not query.get("host"):
        raise QueryError("host: is missing; write ?host=NAME&namespace=NAMESPACE&pod=POD")
    call = Call(query["host"].lower(), 0, query.get("namespace", ""), query.get("pod", ""))
    return await served_for(call, snapshot, store, names)


async def served_for(call: Call, snapshot: Snapshot, store: ResourceStore, names: ServedNames) -> Served:
    return await run_in_turns(collect(call, cluster_facts(snapshot), store, names))


def cluster_facts(snapshot: Snapshot) -> Served:
    versions = {
        stream.version
        for stream in snapshot.streams
        if any(each.type_url == AUTHORIZATION for each in stream.types)  # only ztunnels ask for this type
    }
    trust = (snapshot.info and snapshot.info.trust) or Trust()
    return Served(
        cluster=snapshot.cluster,
        network=snapshot.network,
        trust_domain=snapshot.trust_domain,
        domain=snapshot.cluster_domain,
        global_domain=DEFAULT_DOMAIN if snapshot.info is None else snapshot.info.segment_domain,
        global_names=snapshot.global_names,
        only_asked_names=snapshot.only_asked_names,
        mode=snapshot.mode,
        ztunnel=min(filter(release_of, versions), key=lambda each: release_of(each) or (), default=""),
        placeholders=bool(Party("", snapshot.trust_domain, trust).in_certificates),
        importers=snapshot.importers,
        links=tuple(
            LinkStatus(
                key=str(peer.key),
                cluster=peer.cluster,
                state=peer.status.state.value,
                error=peer.status.last_error,
                unreachable=snapshot.paths.get(peer.key) is Path.UNREACHABLE,
                lossy=snapshot.paths.get(peer.key) is Path.LOSSY,
                quality=snapshot.qualities.get(peer.key),
            )
            for peer in snapshot.peers
        ),
        problems=snapshot.diagnostics,
    )
