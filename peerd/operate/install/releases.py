"""The Helm releases of a cluster's mesh. All values come from one install file, so the releases agree."""

from collections.abc import Iterator, Mapping
from typing import Any

from peerd import __version__
from peerd.derive.istiod_flags import installed_flags
from peerd.explain.facts import dig
from peerd.model.record import Record
from peerd.operate.install.install_file import InstallFile, InvalidInstallFileError
from peerd.operate.plan.steps import Release

Values = dict[str, Any]

# The charts of Istio 1.30 name registry.istio.io, which Istio retires in December 2026.
_HUB = {"hub": "docker.io/istio"}


class _Scale(Record, frozen=True):
    """A scaling profile. The values for istiod match the ServiceMeshController profile of the same name."""

    replicas: int
    size: str
    gateways: int
    istiod: Values


def _istiod(least: int, most: int, load: int, requests: Values, limits: Values) -> Values:
    return {
        "autoscaleEnabled": True,
        "autoscaleMin": least,
        "autoscaleMax": most,
        "cpu": {"targetAverageUtilization": load},
        "resources": {"requests": requests, "limits": limits},
    }


_SMALL, _MIDDLE, _LARGE = ({"cpu": f"{size}000m", "memory": f"{size}Gi"} for size in (1, 2, 4))
_SCALES = {
    "Demo": _Scale(1, "small", 1, {"autoscaleEnabled": False, "resources": {"requests": {"cpu": "250m"}}}),
    "Default": _Scale(2, "medium", 2, _istiod(2, 25, 80, _SMALL, _MIDDLE)),
    "Large": _Scale(3, "large", 4, _istiod(4, 50, 75, _LARGE, _LARGE)),
}


def releases(wanted: InstallFile, kept: Mapping[str, Values] | None = None) -> tuple[Release, ...]:
    """Return the releases in the order in which they are installed. The values *kept* replace defaults.

    Raises InvalidInstallFileError if the user's own `values` contradict the install file.
    """
    plan = _Plan(wanted, kept or {})
    planned = [plan.istio_base(), plan.peerd(), plan.istio_cni(), plan.ztunnel(), plan.peering()]
    if wanted.mode.has_istiod:
        planned.insert(1, plan.istiod())
    unknown = sorted(str(name) for name in wanted.values if name not in {each.name for each in planned})
    if unknown:
        names = ", ".join(each.name for each in planned)
        plan.problems.append(f"values.{unknown[0]}: is not a release of this mode; the releases are {names}")
    if plan.problems:
        raise InvalidInstallFileError(*plan.problems)
    return tuple(planned)


class _Plan:
    def __init__(self, wanted: InstallFile, kept: Mapping[str, Values]) -> None:
        self._kept = kept
        self.problems: list[str] = []
        self._wanted = wanted
        self._scale = _SCALES[wanted.scaling]
        self._suffix = f"-{wanted.revision}" if wanted.revision else ""
        # The namespace of ztunnel and istio-cni, which run on each node and need privileges.
        is_openshift = wanted.platform == "openshift"
        self._nodes = wanted.ztunnel_namespace or ("kube-system" if is_openshift else wanted.namespace)
        # OpenShift gives each namespace its own user ids, and refuses others.
        self._user: Values = {"fixedUser": False} if is_openshift else {}

    # -- of upstream ---------------------------------------------------------------------------------------

    def istio_base(self) -> Release:
        """Without an istiod the validating webhook must be off, or the API server refuses Istio's objects."""
        is_validated = self._wanted.mode.has_istiod
        values = {
            "defaultRevision": (self._wanted.revision or "default") if is_validated else "",
            "global": {"istioNamespace": self._wanted.namespace},
        }
        return self._upstream("istio-base", "base", "Istio's CustomResourceDefinitions", values)

    def istiod(self) -> Release:
        """docs/reference/modes.md describes the flags that are set here."""
        wanted = self._wanted
        shared: Values = {
            "tag": wanted.version,
            "network": wanted.network,
            "multiCluster": {"clusterName": wanted.cluster},
            "istioNamespace": wanted.namespace,
            **self._images(),
            **self._platform(),
        }
        env = installed_flags()
        values = {
            "profile": "ambient",
            "revision": wanted.revision,
            "global": shared,
            "meshConfig": {"trustDomain": wanted.trust_domain},
            "trustedZtunnelNamespace": self._nodes,
            "env": env,
        }
        if not wanted.keeps_key:
            shared["caAddress"] = wanted.ca_address
            env["ENABLE_CA_SERVER"] = "false"
        purpose = "The control plane of waypoints, ingress gateways and sidecars"
        # Without this flag, istiod ignores a new root in the Secret cacerts until it restarts.
        defaults = {**self._scale.istiod, "global": _HUB, "env": {"ISTIO_MULTIROOT_MESH": "true"}}
        return self._upstream("istiod", "istiod", purpose, values, defaults)

    def istio_cni(self) -> Release:
        values = {
            "profile": "ambient",
            "tag": self._wanted.version,
            "revision": self._wanted.revision,
            "ambient": {"enabled": True, "dnsCapture": True},
        }
        shared = {**self._images(), **self._platform()}
        values |= {"global": shared} if shared else {}
        purpose = "Redirects the traffic of Pods into ztunnel"
        return self._upstream("istio-cni", "cni", purpose, values, {"global": _HUB})

    def ztunnel(self) -> Release:
        wanted = self._wanted
        address = f"istiod{self._suffix}.{wanted.namespace}.svc:15012"
        values = {
            "tag": wanted.version,
            "revision": wanted.revision,
            "network": wanted.network,
            "multiCluster": {"clusterName": wanted.cluster},
            "xdsAddress": address,
            "caAddress": wanted.ca_address or address,
            **self._images(),
        }
        values |= {"global": self._platform()} if wanted.platform else {}
        return self._upstream("ztunnel", "ztunnel", "The proxy on each node", values, _HUB)

    def _upstream(
        self, name: str, chart: str, purpose: str, values: Values, defaults: Values | None = None
    ) -> Release:
        wanted = self._wanted
        where = self._nodes if name in {"istio-cni", "ztunnel"} else wanted.namespace
        merged = self._merge(name, values, defaults or {})
        return Release(name, purpose, wanted.istio_charts, chart, wanted.version, where, merged)

    def _images(self) -> Values:
        images: Values = {"hub": self._wanted.hub} if self._wanted.hub else {}
        secrets = list(self._wanted.pull_secrets)
        return {**images, "imagePullSecrets": secrets} if secrets else images

    def _platform(self) -> Values:
        return {"platform": self._wanted.platform} if self._wanted.platform else {}

    # -- ours ----------------------------------------------------------------------------------------------

    def peerd(self) -> Release:
        wanted = self._wanted
        values: Values = {
            "clusterId": wanted.cluster,
            "mode": wanted.mode.value,
            "network": wanted.network,
            # Empty, so peerd reads it from the mesh configuration, which this chart or istiod's chart writes.
            "trustDomain": "",
            # Also if it is empty: an upgrade keeps old values, and peerd must use the same CA as ztunnel.
            "caAddress": wanted.ca_address,
            "revision": wanted.revision,
        }
        if not wanted.mode.has_istiod and not wanted.implied.trust_domain:
            values["meshConfig"] = {"trustDomain": wanted.trust_domain}
        if wanted.trusted_domains is not None:
            values["trustedDomains"] = list(wanted.trusted_domains)
        if wanted.image:
            values["image"] = self._image()
        if wanted.pull_secrets:
            values["imagePullSecrets"] = [{"name": name} for name in wanted.pull_secrets]
        if self._nodes != wanted.namespace:
            values["settings"] = {"trusted-ztunnel-accounts": f"{self._nodes}/ztunnel"}
        scale = {"replicas": self._scale.replicas, "size": self._scale.size, **self._user}
        return self._ours("peerd", "The control plane", values, scale)

    def _image(self) -> Values:
        tagged, _, digest = self._wanted.image.partition("@")
        name, _, tag = tagged.rpartition(":")
        has_tag = bool(name) and "/" not in tag  # otherwise a colon comes before the registry's port
        image = {"repository": name, "tag": tag} if has_tag else {"repository": tagged, "tag": ""}
        # An upgrade keeps old values, and the digest of the last image would win over the new tag.
        kept, own = (dig(each, "peerd", "image", "digest") for each in (self._kept, self._wanted.values))
        return image | {"digest": digest} if digest or (kept and not own) else image

    def peering(self) -> Release:
        """Return the release of the chart `peering`.

        The values list no links, so an upgrade keeps the links of the installed release.
        """
        values = {"cluster": self._wanted.cluster, "network": self._wanted.network}
        deployment: Values = {"replicas": self._scale.gateways}
        if self._wanted.pull_secrets:
            deployment["imagePullSecrets"] = [{"name": name} for name in self._wanted.pull_secrets]
        # Without this value, a new release has no gateway, and an installed one keeps its own.
        create = {} if self._wanted.implied.leaves_gateway else {"create": True}
        scale = {**create, "deployment": deployment, **self._user}
        return self._ours(
            "peering", "The gateway for other clusters", {"eastwest": values}, {"eastwest": scale}
        )

    def _ours(self, name: str, purpose: str, values: Values, defaults: Values) -> Release:
        merged = self._merge(name, values, defaults)
        return Release(name, purpose, self._wanted.charts, name, __version__, self._wanted.namespace, merged)

    def _merge(self, release: str, fixed: Values, defaults: Values) -> Values:
        """Return all values of a release.

        The user's values override *defaults*, but must not differ from *fixed*.
        """
        own = self._wanted.values.get(release) or {}
        if not isinstance(own, Mapping):
            self.problems.append(f"values.{release}: is not a mapping; write Helm values below it, indented")
            return fixed
        self.problems += _contradictions(f"values.{release}", own, fixed)
        defaults = with_defaults(self._kept.get(release, {}), defaults)
        return with_defaults(fixed, with_defaults(own, defaults))


def with_defaults(first: Mapping[str, Any], second: Mapping[str, Any]) -> Values:
    """In a conflict, *first* wins."""
    merged = dict(first)
    for key, value in second.items():
        if isinstance(value, Mapping) and isinstance(merged.get(key), Mapping):
            merged[key] = with_defaults(merged[key], value)
        else:
            merged.setdefault(key, value)
    return merged


def _contradictions(place: str, own: Mapping[str, Any], fixed: Mapping[str, Any]) -> Iterator[str]:
    for key, value in own.items():
        expected = fixed.get(key, value)
        if isinstance(value, Mapping) and isinstance(expected, Mapping):
            yield from _contradictions(f"{place}.{key}", value, expected if key in fixed else {})
        elif value != expected:
            yield (
                f"{place}.{key}: must be {expected!r}, as the install file says elsewhere; change it there,"
                " and remove it here"
            )
