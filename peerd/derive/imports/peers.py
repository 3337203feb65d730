"""Peers to connect to, from istio-remote Gateways (decisions D14, D15)."""

from collections.abc import Iterator

import msgspec

from peerd.derive.given import Given
from peerd.derive.imports.draining import remaining_share
from peerd.derive.imports.gateway_addresses import (
    XDS_LISTENER,
    GatewayAddresses,
    hbone_port,
    is_automatic,
    spec_addresses,
    xds_port,
)
from peerd.derive.imports.network_gateways import NetworkGateways
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.names.segments import Segments
from peerd.derive.problems import keyed
from peerd.model import keys
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import HostPort, RemotePeer
from peerd.model.gateway_history import host_port
from peerd.model.keys import (
    EXPIRE_AFTER,
    ISSUER,
    LINK_REVISION,
    PEER_ACCOUNT,
    PEER_NAMESPACE,
    SEGMENT_DOMAINS,
    TRUST_DOMAIN,
)
from peerd.model.kube.gateway import Gateway
from peerd.model.problems.links import LinkProblem


def _check(where: str, gateway: Gateway) -> Iterator[Diagnostic]:
    if not spec_addresses(gateway):
        yield LinkProblem.LinkWithoutAddress(where, "spec.addresses")
    if not 0 < (port := xds_port(gateway)) < 65536:
        yield LinkProblem.LinkPortInvalid(where, f"spec.listeners[{XDS_LISTENER}].port", port)


def _announced(
    gateway_addresses: GatewayAddresses, addresses: tuple[str, ...], port: int
) -> tuple[HostPort, ...]:
    """Return the control plane addresses that the peer announces, except those already in the Gateway."""
    written = {host_port(address, port) for address in addresses}
    places = (host_port(each.value, each.control_port or port) for each in gateway_addresses.announced)
    return tuple(place for place in places if place not in written)


class Peers:
    """One RemotePeer for each valid istio-remote Gateway, under `<namespace>/<name>`."""

    def __init__(
        self, engine: Engine, given: Given, *, segments: Segments, gateways: NetworkGateways
    ) -> None:
        self._settings = given.settings
        self._mesh = given.mesh
        self._segments = segments
        self._views = given.inputs.views
        self._renewed = given.inputs.renewed
        self._gateways = gateways
        joined = (given.inputs.views, gateways.gateway_addresses)
        self.table = engine.derive("peers", gateways.remote, self._peer, joined=joined)
        self.diagnostics = engine.derive_many(
            "peer diagnostics",
            gateways.remote,
            lambda _ctx, key, link: keyed(_check(f"Gateway/{key}", link)) if given.settings.peering else {},
        )

    def _peer(self, ctx: Context, _key: str, gateway: Gateway) -> RemotePeer | None:
        """Return the peer behind an istio-remote Gateway, or None if the Gateway's configuration is invalid.

        By default, the peer's control plane must have our trust domain, run in the same system namespace as
        ours, and use the service account from our settings (D14).
        """
        addresses, port, issuer = spec_addresses(gateway), xds_port(gateway), ISSUER.read(gateway.metadata)
        if not self._settings.peering or not addresses or not 0 < port < 65536 or issuer is None:
            return None
        meta, settings, view = gateway.metadata, self._settings, ctx.same(self._views)
        gateway_addresses = ctx.same(self._gateways.gateway_addresses) or GatewayAddresses()
        cluster = meta.labels.get(keys.CLUSTER, "")
        sent_cluster = "" if view is None or view.info is None else view.info.cluster
        remote = RemotePeer(
            key=gateway.key,
            cluster=cluster,
            network=meta.labels.get(keys.NETWORK, ""),
            addresses=addresses,
            port=port,
            trust_domain=TRUST_DOMAIN.read(meta) or self._mesh.of(ctx).identity_domain,
            namespace=PEER_NAMESPACE.read(meta) or settings.system_namespace,
            service_account=PEER_ACCOUNT.read(meta) or settings.peer_service_account,
            issuer=issuer,
            expire_after=EXPIRE_AFTER.read(meta),
            stays_while_reached=not EXPIRE_AFTER.text(meta),
            created=meta.creation_timestamp,
            self_peer=settings.cluster_id == (cluster or sent_cluster),
            domains=self._segments.peer_domains(ctx, SEGMENT_DOMAINS.read(meta)),
            announced=_announced(gateway_addresses, addresses, port),
            outdated="" if gateway_addresses.outdated is None else gateway_addresses.outdated.message,
            record=gateway_addresses.record,
            automatic=is_automatic(gateway),
            pending=is_automatic(gateway) and not hbone_port(gateway),
            revision=meta.annotations.get(LINK_REVISION, ""),
            draining=100 - remaining_share(gateway, None if view is None else view.info) // 100,
        )
        if remote.pin and (renewed := ctx.get(self._renewed, remote.pin)):
            return msgspec.structs.replace(remote, renewed=renewed)
        return remote
