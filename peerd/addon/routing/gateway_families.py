"""Finds the peers whose gateway has no address in the IP family of our Envoys.

istiod gives a single-stack Envoy only the gateways of its own family. ztunnels and probes may still reach the
others, as the Pods of an IPv6 cluster in EKS reach IPv4 addresses through their node.
"""

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.imports.health import address_text, healthiest
from peerd.derive.imports.network_gateways import remote_network
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.pod_facts import PodFacts
from peerd.model.address import NetworkAddress
from peerd.model.keys import GATEWAY_NAME
from peerd.model.kube.gateway import Gateway


class GatewayFamilies:
    """Derives, in `missing`, the IP family that some Envoy needs and a link's gateway lacks, by link."""

    def __init__(self, engine: Engine, given: GivenNames) -> None:
        self._inputs, self._gateways = given.inputs, given.gateways
        self._of_envoys = engine.distinct("IP families of Envoys", (given.inputs.pods,), _only_family)
        joined = given.inputs.views, given.inputs.probes
        self.missing = engine.derive(
            "IP families that links lack", given.gateways.remote, self._find, joined=joined
        )
        self._any = engine.distinct("any link without an IP family", (self.missing,), lambda _: [ONLY])

    def missing_at(self, ctx: Context, link: str) -> str:
        """Return "IPv4" or "IPv6" if an Envoy has only this family and the link's gateway lacks it, or ""."""
        # As long as no link lacks one, a hostname has one dependency in place of one for each peer.
        return "" if ctx.get(self._any, ONLY) is None else ctx.get(self.missing, link) or ""

    def _find(self, ctx: Context, key: str, link: Gateway) -> str | None:
        """Return the family that an Envoy needs, if none of the link's healthiest addresses has it.

        A host name has the families that probes have resolved. Until then, nothing is reported.
        """
        probed = ctx.same(self._inputs.probes)
        resolved = {each.address: each.families for each in probed.addresses} if probed else {}
        network = remote_network(link, ctx.same(self._inputs.views))
        present: set[str] = set()
        for gateway in healthiest(self._gateways.present(ctx, key, network)):
            if isinstance(to := gateway.address.destination, NetworkAddress):
                present.add(_family(to.address))
            else:
                present.update(resolved.get(address_text(gateway)) or ("IPv4", "IPv6"))
        lacking = {"IPv4", "IPv6"} - present if present else ()
        return next((family for family in lacking if ctx.get(self._of_envoys, family)), None)


def _family(address: bytes) -> str:
    """Return "IPv4" or "IPv6"."""
    return "IPv4" if len(address) == 4 else "IPv6"


def _only_family(pod: PodFacts) -> list[str]:
    """Return the IP family of a waypoint, gateway or sidecar that has only one. Other Pods have none."""
    if len(pod.addresses) != 1:
        return []
    labels = pod.shape.labels
    has_proxy = pod.revision or any(label == GATEWAY_NAME for label, _ in labels)
    return [_family(pod.addresses[0])] if has_proxy and ("app", "ztunnel") not in labels else []
