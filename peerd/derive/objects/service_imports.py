"""ServiceImports: exported services for users of the Multi-Cluster Services API (KEP-1645)."""

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import LOCAL_NODE
from peerd.derive.names.clusterset import clusterset_host
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.names.global_names import GlobalName
from peerd.model.address import IPFamilies, ip_text
from peerd.model.generated import GeneratedServiceImport
from peerd.model.mesh import API_SERVER


class ServiceImports:
    """One record for each exported service whose Namespace exists: `ServiceImport/<namespace>/<name>`."""

    def __init__(self, engine: Engine, given: GivenNames) -> None:
        self._mesh = given.mesh
        self._namespaces = given.inputs.namespaces
        self._objects = given.inputs.services
        self._global_services = given.global_services
        exported = engine.filter("names of ServiceExports", (given.global_services.names,), _is_exported)
        self.table: Collection[str, GeneratedServiceImport] = engine.derive_many(
            "service imports", exported, self._import, joined=(given.global_services.wire,)
        )

    def _import(self, ctx: Context, key: str, name: GlobalName) -> dict[str, GeneratedServiceImport]:
        facts = ctx.get(self._namespaces, name.namespace)
        if facts is None or facts.terminating or not ctx.ask(self._mesh.discovered, name.namespace):
            return {}
        addresses = () if name.headless else self._addresses(ctx, name)
        if not addresses and not name.headless:
            return {}  # the name has no address yet, or a local object already defines this host
        own = self._global_services.own_service(ctx, name)
        service_import = GeneratedServiceImport(
            namespace=name.namespace,
            name=name.name,
            addresses=addresses,
            ports=name.ports,
            headless=name.headless,
            affinity_seconds=name.affinity_seconds,
            distribution=name.distribution,
            same_node=own is not None and own.service.load_balancing == LOCAL_NODE,
            clusters=tuple(
                sorted({each.cluster for each in ctx.find(self._global_services.definitions, key)})
            ),
        )
        return {f"ServiceImport/{name.namespace}/{name.name}": service_import}

    def _addresses(self, ctx: Context, name: GlobalName) -> tuple[str, ...]:
        """Return the name's address in its only IP family, or else in the family that all Pods have.

        A gateway spreads requests over all addresses, and requests to an unsupported family would fail.
        """
        service, api_server = ctx.same(self._global_services.wire), ctx.get(self._objects, API_SERVER)
        # Every cluster has that Service. Its address shows which IP family all Pods have.
        is_ipv6 = api_server is not None and ":" in api_server.spec.cluster_ip
        if name.ip_family:
            is_ipv6 = name.ip_family is IPFamilies.IPV6_ONLY
        size = 16 if is_ipv6 else 4
        addresses = () if service is None else service.addresses
        return tuple(ip_text(each.address) for each in addresses if len(each.address) == size)


def _is_exported(name: GlobalName) -> bool:
    return name.host == clusterset_host(name.name, name.namespace) and not is_per_pod_or_cluster(name.name)
