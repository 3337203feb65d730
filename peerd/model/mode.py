"""How peerd shares the work with an istiod: the setting `--mode`."""

from enum import StrEnum


class RunMode(StrEnum):
    """Code asks the properties, so that each place says why the mode matters there."""

    STANDALONE = "standalone"
    ADDON = "addon"
    SPLIT = "split"
    BESIDE = "beside"
    BOTH = "both"  # while ztunnels migrate between istiod and peerd
    NO_API_SERVER = "no-api-server"  # only in derivation: standalone, with no cluster to write into

    @property
    def writes_objects(self) -> bool:
        return self is not RunMode.NO_API_SERVER

    @property
    def has_istiod(self) -> bool:
        """Whether an istiod reads the generated objects."""
        return self.istiod_serves_ztunnels or self.istiod_serves_only_envoys

    @property
    def serves_ztunnels(self) -> bool:
        """If peerd does not, istiod also signs certificates and allocates the addresses of global names."""
        return self not in {RunMode.ADDON, RunMode.BESIDE}

    @property
    def serves_all_ztunnels(self) -> bool:
        return not self.istiod_serves_ztunnels

    @property
    def istiod_serves_ztunnels(self) -> bool:
        return self in {RunMode.ADDON, RunMode.BESIDE, RunMode.BOTH}

    @property
    def istiod_serves_only_envoys(self) -> bool:
        return self is RunMode.SPLIT

    @property
    def istiod_is_multi_network(self) -> bool:
        """Whether istiod runs with AMBIENT_ENABLE_MULTI_NETWORK, so that its Envoys call other networks."""
        return self in {RunMode.ADDON, RunMode.SPLIT}

    @property
    def has_mirrors(self) -> bool:
        """Whether istiod sees each peer as a cluster, and so adds its endpoints to our Services."""
        return self is RunMode.ADDON

    @property
    def shares_ordinary_names(self) -> bool:
        """Whether the ordinary name of a Service can lead all ztunnels to other clusters."""
        return self.has_mirrors or self.serves_all_ztunnels

    @property
    def describes_ordinary_name(self) -> bool:
        """Whether `Routed` prefers a shared ordinary name, which leads every caller to other clusters."""
        return self.has_mirrors or not self.has_istiod

    @property
    def istiods_callers(self) -> str:
        """The callers that istiod serves, for messages."""
        return "waypoints, ingress gateways and sidecars" if self.istiod_serves_only_envoys else "callers"

    @property
    def waypoints_know_names(self) -> bool:
        """Whether waypoints accept calls to a host name, not only to an address. Peers call by name."""
        return self.istiod_is_multi_network or not self.has_istiod
