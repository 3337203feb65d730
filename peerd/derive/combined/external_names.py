"""Reports a Service of the type ExternalName that points to a name which only the mesh knows.

ztunnels leave such a Service to the cluster's DNS server, and that cannot resolve its target.
"""

from peerd.derive.given import Given
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.problems import keyed, name_of
from peerd.model.address import Service as WireService
from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.core import Service
from peerd.model.problems.names import NameProblem


def dead_aliases(
    engine: Engine, given: Given, added: Collection[str, WireService]
) -> Collection[str, Diagnostic]:
    """Report the ExternalName Services that lead to a name which peerd adds.

    *added* has the names that peerd adds, by `<namespace>/<host>`.
    """

    def check(ctx: Context, _key: str, alias: Service) -> dict[str, Diagnostic]:
        host = alias.spec.external_name.lower().removesuffix(".")
        for namespace in (*host.split("."), alias.metadata.namespace):
            if ctx.get(added, f"{namespace}/{host}") is not None:
                return keyed(
                    [
                        NameProblem.ExternalNameDoesNotResolve(
                            name_of("Service", alias), "spec.externalName", host
                        )
                    ]
                )
        return {}

    aliases = engine.filter(
        "ExternalNames", (given.inputs.services,), lambda each: each.spec.type == "ExternalName"
    )
    return engine.derive_many("ExternalNames of added names", aliases, check)
