"""Names the size of the chart to take, well before peerd or a gateway runs out of memory."""

from collections.abc import Iterable, Iterator

from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.checks import CheckProblem
from peerd.model.resource import CLUSTER, SHORT_NAMES
from peerd.model.sizes import SIZES, idle_gateway_mib
from peerd.model.units import parse_quantity
from peerd.operate.check.facts import ClusterFacts
from peerd.operate.overview import BASICS
from peerd.operate.trees import Tree, containers

# Parts of the limit. peerd itself warns at 80 %. A gateway sheds load from 45 %, and tunnels need room.
_PEERD_SHARE, _GATEWAY_SHARE = 0.6, 0.4


def outgrown(here: ClusterFacts) -> Iterator[Diagnostic]:
    """Compare the memory that peerd has, and that the gateway needs for its names, with their limits."""
    pages = here.pages(BASICS)
    peerd = max((page.memory_bytes >> 20 for page in pages), default=0)
    clusters = max((page.resources.get(SHORT_NAMES[CLUSTER], 0) for page in pages), default=0)
    gateway = idle_gateway_mib(clusters) if clusters else 0
    covering = (name for name, to in SIZES.items() if to.peerd_request >= peerd)
    limit = _limit_mib(here.objects.get("peerd pods", ()), "peerd")
    if limit and peerd > _PEERD_SHARE * limit:
        size = next((name for name in covering if SIZES[name].peerd_limit > limit), "")
        fix = f"set size={size} in the chart peerd, and remove its value `resources` if you have set that"
        other = f"set `resources` in the chart peerd, with {_enough(peerd, _PEERD_SHARE)}"
        yield CheckProblem.SizeOutgrown.of("peerd", peerd, limit, fix if size else other)
    limit = _limit_mib(here.objects.get("gateway pods", ()), "envoy")
    if limit and gateway > _GATEWAY_SHARE * limit:
        larger = (name for name, to in SIZES.items() if to.gateway_limit > limit)
        size = next((name for name in larger if SIZES[name].gateway_request >= gateway), "")
        fix = f"set size={size} in the chart peerd, and remove any memory from the gateway's parameters"
        other = f"give the container `envoy` {_enough(gateway, _GATEWAY_SHARE)} in the gateway's parameters"
        yield CheckProblem.SizeOutgrown.of("an idle gateway", gateway, limit, fix if size else other)


def _enough(mib: int, share: float) -> str:
    """Return a request and a limit that leave room to grow by half."""
    return f"a memory request of {mib * 3 // 2}Mi and a limit of {round(1.5 * mib / share)}Mi"


def _limit_mib(pods: Iterable[Tree], container: str) -> int:
    """Return the smallest memory limit of the containers with this name, or 0 if they have none."""
    named = (each for pod in pods for each in containers(pod) if each.get("name") == container)
    limits = (((each.get("resources") or {}).get("limits") or {}).get("memory") for each in named)
    return min(filter(None, map(_mib, limits)), default=0)


def _mib(quantity: object) -> int:
    return int(parse_quantity(quantity) or 0) >> 20
