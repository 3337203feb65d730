"""Reads each `trafficPolicy` of a DestinationRule. destination_rules.py says which of them applies."""

from collections.abc import Iterator, Mapping
from typing import Any

import msgspec

from peerd.model import keys
from peerd.model.address import Locality
from peerd.model.mesh import LocalityLbSetting
from peerd.model.record import Record

_Tree = Mapping[str, Any]
MESH_DEFAULT = "the mesh's defaultTrafficPolicy"
Shares = tuple[tuple[str, int], ...]  # localities such as `eu/*`, each with its weight


class LocalityRule(Record, frozen=True):
    """A `localityLbSetting` that can be hashed."""

    enabled: bool
    distribute: tuple[tuple[str, Shares], ...]  # by the locality of the caller
    failover_priority: tuple[str, ...]
    is_of_mesh: bool

    def shares_for(self, caller: Locality) -> Shares:
        """Return the only localities that an Envoy in this place calls, or nothing if it may call all."""
        return next((to for source, to in self.distribute if is_within(caller, source)), ())


def locality_rule(setting: LocalityLbSetting, *, is_of_mesh: bool = False) -> LocalityRule:
    distribute = tuple(
        (each.source, tuple((to, int(n) if str(n).isdecimal() else 0) for to, n in sorted(each.to.items())))
        for each in (setting.distribute if setting.enabled else ())
    )
    return LocalityRule(setting.enabled, distribute, setting.failover_priority, is_of_mesh)


def is_within(locality: Locality, pattern: str) -> bool:
    """Return whether a *pattern* such as `eu/*` has the region and zone of *locality*."""
    region, zone, *_ = f"{pattern}/".split("/")
    return region in {"*", locality.region} and zone in {"*", "", locality.zone}


class TrafficPolicy(Record, frozen=True):
    """How Envoys choose among the endpoints of one subset, or of the whole Service."""

    rule: str = ""
    subset: str = ""
    port: int = 0  # 0: the ports without settings of their own
    detects_outliers: bool = False
    is_sticky: bool = False
    locality: LocalityRule | None = None  # None: the traffic distribution decides, or else the mesh
    has_balancer: bool = False  # it sets `loadBalancer`, which has the two fields before

    def with_mesh_default(self) -> TrafficPolicy:
        """Return the policy of an Envoy to which the mesh gives outlier detection, unless it has its own."""
        if self.detects_outliers:
            return self
        return msgspec.structs.replace(self, rule=MESH_DEFAULT, detects_outliers=True)

    @property
    def prefers_own_zone(self) -> bool:
        """Whether its outlier detection makes Envoys take the nearest endpoints first.

        istiod gives localities a priority only for that of a DestinationRule.
        """
        setting = self.locality
        return (
            self.detects_outliers
            and self.rule != MESH_DEFAULT
            and (setting is None or (setting.enabled and not setting.distribute))
        )

    @property
    def puts_gateways_last(self) -> bool:
        """Whether each Pod of an Envoy's own region and cluster comes before a gateway without a locality."""
        first = self.locality.failover_priority[:1] if self.locality else ()
        return self.prefers_own_zone and {*first} <= {keys.NETWORK, keys.CLUSTER, keys.REGION}


def written_policies(spec: _Tree) -> Iterator[tuple[str, int, _Tree]]:
    """Yield each subset and port that has settings. The empty subset stands for the whole Service."""
    for subset, owner in (("", spec), *((to.get("name", ""), to) for to in spec.get("subsets", ()))):
        if policy := owner.get("trafficPolicy"):
            yield subset, 0, policy
            for each in policy.get("portLevelSettings", ()):
                yield subset, each.get("port", {}).get("number", 0), each


def locality_setting(policy: _Tree) -> LocalityLbSetting | None:
    written = policy.get("loadBalancer", {}).get("localityLbSetting")
    return None if written is None else msgspec.convert(written, LocalityLbSetting)


def read_policy(rule: str, subset: str, port: int, policy: _Tree) -> TrafficPolicy:
    setting, hashes = locality_setting(policy), "consistentHash" in policy.get("loadBalancer", ())
    locality = None if setting is None else locality_rule(setting)
    return TrafficPolicy(
        rule, subset, port, "outlierDetection" in policy, hashes, locality, "loadBalancer" in policy
    )
