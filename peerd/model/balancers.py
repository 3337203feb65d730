"""The annotations of a Service that configure a cloud's load balancer."""

import re
from collections.abc import Mapping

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
        if text == "internal" or (text == "true" and name.endswith(("-internal", "internal-load-balancer")))
    }


def asks_for_public(annotations: Mapping[str, object]) -> bool:
    """Return whether an annotation contradicts INTERNAL. AWS's scheme yields to another cloud's mark."""
    against = {
        name for name, value in INTERNAL.items() if str(annotations.get(name, value)).lower() != value.lower()
    }
    marks = internal_marks(annotations)
    if marks and not any(name.startswith(_AWS) for name in marks):
        against.discard(AWS_SCHEME)
    return bool(against)
