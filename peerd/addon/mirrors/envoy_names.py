"""Finds the hostnames to which a waypoint or an ingress gateway is known to send requests."""

from peerd.addon.routing.assignment import NameFacts
from peerd.derive.attachments.envoy_calls import EnvoyCalls
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Collection, Context, Engine


def names_called_by_envoys(
    engine: Engine, given: GivenNames, envoys: EnvoyCalls, facts: Collection[str, NameFacts]
) -> Collection[str, bool]:
    """Return the hostnames with peers that have a waypoint, route, rule or Ingress."""
    # An Ingress without a class may be Istio's too, if that is the cluster's default.
    behind_ingress = engine.distinct(
        "Services behind Istio's Ingresses",
        (given.inputs.ingresses,),
        lambda ingress: ingress.services if ingress.is_for_istio or not ingress.class_name else (),
    )

    def is_called(ctx: Context, key: str, name: NameFacts) -> bool | None:
        """Return True if a waypoint, a route or another object leads Envoys to this hostname."""
        host = key.partition("/")[2]
        if not name.needs_peer_assignments:
            return None
        if name.has_waypoint or name.traffic_rules or name.has_entries or envoys.is_named(ctx, host):
            return True
        if name.is_ordinary and ctx.get(behind_ingress, name.service) is not None:
            return True
        return ctx.get(given.global_services.traffic.backends, host) is not None or None

    return engine.derive("names that Envoys call", facts, is_called)
