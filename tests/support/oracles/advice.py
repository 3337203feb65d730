"""Whether a fix can be followed in a cluster without an istiod."""

import re

_NEEDS_ISTIOD = re.compile(
    r"\b(a|another|same|both) waypoints?\b|label the \w+ istio.io/(ingress-)?use-waypoint|(?<!expose-)istiod"
    r"|peerd (join|leave)|Istio ingress|HTTPRoute|DestinationRule|VirtualService|class istio "
)
_SAYS_SO = re.compile(
    r"run (an istiod|peerd with --mode).*|(`peerd join`|Istio ingress gateway) or |.*without `join`"
)


def needs_istiod(fix):
    """Return whether *fix* asks for what only an istiod can do, and neither says so nor has another way."""
    return bool(_NEEDS_ISTIOD.search(_SAYS_SO.sub("", fix)))
