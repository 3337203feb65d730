"""The segment of this cluster, and the domains of global names (decision D25)."""

from collections.abc import Iterator

from peerd.derive.incremental.engine import Context, Engine, Input
from peerd.derive.local.mesh import ONLY, Mesh, MeshFacts
from peerd.derive.names.alias_templates import AliasTemplate, check_template, is_host, valid_templates
from peerd.derive.problems import keyed, name_of
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import DEFAULT_DOMAIN, Segment
from peerd.model.keys import SEGMENT
from peerd.model.kube.istio import Segment as SegmentObject
from peerd.model.problems.names import NameProblem


class Segments:
    """The segment of this cluster, under `ONLY`. The default segment has an empty name."""

    def __init__(self, engine: Engine, mesh: Mesh, segments: Input[str, SegmentObject]) -> None:
        self._system = mesh.settings.system_namespace
        self._cluster_domain = mesh.settings.domain
        self._namespaces = mesh.namespaces
        self._segments = segments
        self.table = engine.derive("own segment", mesh.facts, self._segment)
        self.table.common = True
        self._templates = engine.derive("alias templates", mesh.facts, self._valid_templates)
        self._templates.common = True
        self._in_system_namespace = engine.index(
            "segments of the system namespace",
            segments,
            lambda _key, segment: (ONLY,) if segment.metadata.namespace == self._system else (),
        )
        self._peer_domains = engine.memo("domains that peers may use", self._allowed_domains)
        self.diagnostics = (
            engine.derive_many("segment diagnostics", mesh.facts, self._check_membership),
            engine.derive_many(
                "alias diagnostics",
                segments,
                lambda _ctx, _key, segment: keyed(_check_segment(segment, self._cluster_domain)),
            ),
        )

    def of(self, ctx: Context) -> Segment:
        return ctx.get(self.table, ONLY) or Segment("", DEFAULT_DOMAIN)

    def templates(self, ctx: Context) -> tuple[AliasTemplate, ...]:
        return ctx.get(self._templates, ONLY) or ()

    def peer_domains(self, ctx: Context, listed: frozenset[str]) -> frozenset[str]:
        """Return the domains in which a peer may name its services.

        These are the default domain, the domains of the Segments in our system namespace, and the domains
        *listed* in the peer's Gateway. A name in another domain could belong to this cluster or a public
        site.
        """
        return ctx.ask(self._peer_domains, listed)

    def _allowed_domains(self, ctx: Context, listed: frozenset[str]) -> frozenset[str]:
        segments = {segment.spec.domain for segment in ctx.find(self._in_system_namespace, ONLY)}
        return frozenset(
            domain
            for domain in {DEFAULT_DOMAIN, *segments, *listed}
            if not check_domain(domain, self._cluster_domain)
        )

    def _own(self, ctx: Context) -> tuple[str, SegmentObject | None]:
        """Return the name of the cluster's segment, and the Segment object (None if it does not exist)."""
        system = ctx.get(self._namespaces, self._system)
        name = SEGMENT.read(system)
        return name, ctx.get(self._segments, f"{self._system}/{name}") if name else None

    def _segment(self, ctx: Context, _key: str, _mesh: MeshFacts) -> Segment:
        name, segment = self._own(ctx)
        if segment is None or check_domain(segment.spec.domain, self._cluster_domain):
            return Segment(name, DEFAULT_DOMAIN)
        return Segment(name, segment.spec.domain)

    def _valid_templates(self, ctx: Context, _key: str, _mesh: MeshFacts) -> tuple[AliasTemplate, ...]:
        _, segment = self._own(ctx)
        return () if segment is None else valid_templates(segment)

    def _check_membership(self, ctx: Context, _key: str, _mesh: MeshFacts) -> dict[str, Diagnostic]:
        name, segment = self._own(ctx)
        problem = "" if segment is None else check_domain(segment.spec.domain, self._cluster_domain)
        if not name or (segment is not None and not problem):
            return {}
        where, field = f"Namespace/{self._system}", SEGMENT.field
        reason = "does not exist" if segment is None else f"has no valid domain: spec.domain {problem}"
        return keyed([NameProblem.SegmentUnusable(where, field, name, reason, self._system)])


def check_domain(domain: str, cluster_domain: str) -> str:
    """Return the error in a segment's domain, or an empty text. Peers also refuse an invalid domain."""
    if not domain:
        return "is empty"
    if not is_host(domain):
        return f"{domain!r} is not a domain name"
    if f".{domain}".endswith(f".{cluster_domain}"):
        return f"{domain!r} is inside the cluster's own domain {cluster_domain}"
    return ""


def _check_segment(segment: SegmentObject, cluster_domain: str) -> Iterator[Diagnostic]:
    where = name_of("Segment", segment)
    if problem := check_domain(segment.spec.domain, cluster_domain):
        yield NameProblem.SegmentDomainInvalid(where, "spec.domain", problem)
    for position, alias in enumerate(segment.spec.aliases):
        if problem := check_template(alias.pattern):
            yield NameProblem.AliasTemplateInvalid(where, f"spec.aliases[{position}].pattern", problem)
