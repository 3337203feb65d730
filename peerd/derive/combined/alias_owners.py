"""Decides which service owns an alias if several services claim the same alias.

Our own services come before those of peers, because peerd cannot check the creation time that a peer sends.
Among peers, the peer with the oldest istio-remote Gateway wins. Among services of one cluster, the oldest
wins. Ties are broken by namespace and name.
"""

import msgspec

from peerd.derive.imports.imported_services import Import, definition_of
from peerd.derive.imports.network_gateways import NetworkGateways
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.names.global_names import Definition
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import FederatedService
from peerd.model.kube.meta import oldest_first
from peerd.model.problems.names import NameProblem
from peerd.model.record import Record

# (the peer's Gateway, service, alias). The Gateway is empty for a claim of this cluster.
_ClaimKey = tuple[str, str, str]


class Claim(Record, frozen=True):
    """The claim to an alias by one service in one cluster."""

    linked: str  # creation time of the link to the cluster; empty for this cluster
    definition: Definition  # of the alias

    @property
    def rank(self) -> tuple[str, str, str, str]:
        """The claim with the smallest rank wins."""
        return (self.linked, self.definition.peer, *age_rank(self.definition))

    @property
    def service(self) -> str:
        return f"{self.definition.namespace}/{self.definition.name}"


class AliasOwners:
    """Finds the service that owns each alias, and how each cluster with that service defines the alias."""

    def __init__(
        self,
        engine: Engine,
        *,
        scoped: Collection[str, ScopedService],
        imports: Collection[tuple[str, str], Import],
        gateways: NetworkGateways,
    ) -> None:
        self._gateways = gateways
        with_aliases = engine.filter("imports with aliases", (imports,), lambda each: bool(each.aliases))
        claims = engine.index(
            "claims by alias",
            (
                engine.derive_many("our claims of aliases", scoped, _own_claims),
                engine.derive_many("peers' claims of aliases", with_aliases, self._peer_claims),
            ),
            lambda _key, claim: (claim.definition.host,),
        )
        self._owners = engine.derive("owners of aliases", claims, lambda _c, _k, rivals: _owner(rivals))
        self.definitions = engine.derive_many("definitions of aliases", claims, _owner_definitions)
        self.diagnostics = engine.derive_many("conflicts of aliases", claims, _conflicts)

    def owner(self, ctx: Context, alias: str) -> str:
        """Return `<namespace>/<name>` of the service that owns *alias*, or an empty text."""
        return ctx.get(self._owners, alias) or ""

    def owned(self, ctx: Context, service: str, aliases: tuple[str, ...]) -> tuple[str, ...]:
        """Return the resource names of those *aliases* that *service* owns."""
        namespace = service.partition("/")[0]
        return tuple(f"{namespace}/{alias}" for alias in aliases if ctx.get(self._owners, alias) == service)

    def _peer_claims(self, ctx: Context, key: tuple[str, str], imported: Import) -> dict[_ClaimKey, Claim]:
        gateway = ctx.get(self._gateways.remote, key[0])
        linked = "" if gateway is None else gateway.metadata.creation_timestamp
        return _claims(oldest_first(linked), definition_of(imported), imported.aliases)


def age_rank(service: Definition | FederatedService) -> tuple[str, str]:
    """Return the rank of a service within its cluster: the oldest first, then by namespace and name."""
    return oldest_first(service.created), f"{service.namespace}/{service.name}"


def _own_claims(_ctx: Context, _key: str, scoped: ScopedService) -> dict[_ClaimKey, Claim]:
    return {} if scoped.definition is None else _claims("", scoped.definition, scoped.aliases)


def _claims(linked: str, service: Definition, aliases: tuple[str, ...]) -> dict[_ClaimKey, Claim]:
    return {
        (service.peer, f"{service.namespace}/{service.name}", alias): Claim(
            linked,
            msgspec.structs.replace(service, key=f"{service.namespace}/{alias}", host=alias, is_alias=True),
        )
        for alias in aliases
    }


def _owner(claims: tuple[Claim, ...]) -> str:
    return min(claims, key=lambda claim: claim.rank).service


def _owner_definitions(_ctx: Context, alias: str, claims: tuple[Claim, ...]) -> dict[_ClaimKey, Definition]:
    owner = _owner(claims)
    return {
        (claim.definition.peer, owner, alias): claim.definition for claim in claims if claim.service == owner
    }


def _conflicts(_ctx: Context, alias: str, claims: tuple[Claim, ...]) -> dict[str, Diagnostic]:
    """Return a warning for each local Service that loses the alias, or wins it against a peer's service."""
    owner = _owner(claims)
    own = [claim.service for claim in claims if not claim.definition.peer]
    field = "metadata.labels"
    problems = [
        NameProblem.AliasTaken(f"Service/{each}", field, alias, owner) for each in own if each != owner
    ]
    other = min((claim for claim in claims if claim.service != owner), key=lambda c: c.rank, default=None)
    if own and other is not None and other.definition.peer:
        theirs = other.service, other.definition.cluster
        problems.append(NameProblem.AliasDiffers(f"Service/{owner}", field, alias, owner, *theirs))
    return keyed(problems, alias)
