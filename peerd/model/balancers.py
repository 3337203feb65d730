"""The annotations of a Service that configure a cloud's load balancer."""

import re
from collections.abc import Mapping
from contextlib import suppress
from ipaddress import ip_address
from typing import Any

from peerd.model.keys import PRIVATE_BY_DEFAULT

_AWS = "service.beta.kubernetes.io/aws-load-balancer"
AWS_SCHEME = f"{_AWS}-scheme"
SOURCE_RANGES = "service.beta.kubernetes.io/load-balancer-source-ranges"
"""It counts if the Service has no `loadBalancerSourceRanges`."""

INTERNAL = {
    AWS_SCHEME: "internal",  # for the AWS Load Balancer Controller and EKS Auto Mode
    f"{_AWS}-internal": "true",  # for the older controller, which every EKS has
    "networking.gke.io/load-balancer-type": "Internal",
    "service.beta.kubernetes.io/azure-load-balancer-internal": "true",
}
"""Each cloud ignores the annotations of the others."""

OTHER_CLOUDS = {
    "service.beta.kubernetes.io/oci-load-balancer-internal": "true",
    "oci-network-load-balancer.oraclecloud.com/internal": "true",
    "service.beta.kubernetes.io/openstack-internal-load-balancer": "true",
    "service.kubernetes.io/ibm-load-balancer-cloud-provider-ip-type": "private",
    "service.beta.kubernetes.io/alibaba-cloud-loadbalancer-address-type": "intranet",
    "service.beta.kubernetes.io/cce-load-balancer-internal-vpc": "true",  # Baidu
}
"""Tencent's annotation is missing, because it needs the id of a subnet."""

PUBLIC = {AWS_SCHEME: "internet-facing"}
"""The AWS Load Balancer Controller makes an internal one by default. The other clouds need no annotation."""

ALL_REGIONS = {"networking.gke.io/internal-load-balancer-allow-global-access": "true"}

_FOR_BALANCER = re.compile(
    r"load-?balancer|^(service\.(beta\.)?kubernetes\.io|cloud\.google\.com)/|^(metallb|lbipam)\.",
    re.IGNORECASE,
)
_LIMITS_CLIENTS = re.compile(
    r"(security-groups|prefix-lists|subnets?|azure-allowed-[a-z-]+|azure-deny-all-[a-z-]+|address-pool"
    r"|aws-load-balancer-type)$"
)
_PRIVATE_WORD = re.compile("internal|private|intranet")
_NAMES_PUBLIC_ADDRESS = re.compile(r"(eip-allocations|azure-pip-name|azure-dns-label-name|/l4-rbs)$")


def limits_clients(name: str) -> bool:
    """Return whether an annotation chooses the firewall, network or controller of a load balancer."""
    return bool(_LIMITS_CLIENTS.search(name))


def is_internet_facing(annotations: Mapping[str, object]) -> bool:
    return annotations.get(AWS_SCHEME) == PUBLIC[AWS_SCHEME]


def is_for_balancer(name: str) -> bool:
    return bool(_FOR_BALANCER.search(name))


def internal_marks(annotations: Mapping[str, object]) -> set[str]:
    """Return the annotations that ask for an internal load balancer, also those of other clouds."""
    texts = {name: str(value).lower() for name, value in annotations.items() if is_for_balancer(name)}
    return {
        name
        for name, text in texts.items()
        if name not in ALL_REGIONS
        and (
            _PRIVATE_WORD.fullmatch(text)
            or (_PRIVATE_WORD.search(name) and text not in {"", "false", "none"})
        )
    }


def asks_for_public(annotations: Mapping[str, object], spec: Mapping[str, object]) -> bool:
    """Return whether a Service asks for a public address. AWS's scheme yields to another cloud's mark."""
    marks = internal_marks(annotations)
    against = ((INTERNAL | OTHER_CLOUDS).keys() & annotations.keys()) - marks
    if marks and not any(name.startswith(_AWS) for name in marks):
        against.discard(AWS_SCHEME)
    return bool(against) or (not marks and _names_public_address(annotations, spec))


def _names_public_address(annotations: Mapping[str, object], spec: Mapping[str, object]) -> bool:
    return (
        any(map(_NAMES_PUBLIC_ADDRESS.search, annotations))
        or str(spec.get("loadBalancerClass")).endswith("-external")
        or is_public_address(str(spec.get("loadBalancerIP")))
    )


def is_public_address(text: str) -> bool:
    """Return false for a host name, which does not tell."""
    with suppress(ValueError):
        return ip_address(text).is_global
    return False


def is_private_by_default(
    service: Mapping[str, Any] | None, deployment: Mapping[str, Any] | None = None
) -> bool:
    """Return whether the gateway with these live objects gets `default_annotations`.

    A load balancer that peerd 0.12.0 or earlier made does not, because it would lose its address. While its
    Service is being replaced, the Deployment tells.
    """
    if service and service["spec"].get("type") != "LoadBalancer":
        return True
    witness = service or deployment
    return not witness or PRIVATE_BY_DEFAULT in (witness["metadata"].get("annotations") or {})


def default_annotations(annotations: Mapping[str, object], spec: Mapping[str, object]) -> dict[str, str]:
    """Return what a Service lacks to be internal on each cloud, unless it asks for a public address."""
    if asks_for_public(annotations, spec):
        return {}
    # Whoever has written an internal load balancer's annotations has also decided about other regions.
    wanted = INTERNAL | OTHER_CLOUDS | ({} if internal_marks(annotations) else ALL_REGIONS)
    return {name: value for name, value in wanted.items() if name not in annotations}


def hint_for_unreachable(cluster: str, address: str) -> str:
    """Return the advice for a gateway that cannot be reached at *address*, or "" if that is a public one."""
    if is_public_address(address):
        return ""
    return (
        f"; a new gateway has a private load balancer, so if no private network leads to {cluster}, give it a"
        " public one, as with `peerd join --no-internal-load-balancer`"
        " (docs/platform/load-balancers.md#a-public-address)"
    )
