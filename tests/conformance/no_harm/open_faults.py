"""Harms that peerd still does, although no true limit allows them. SECURITY.md lists them.

They are counted apart, so that they hide no new harm. test_calls.py fails once one of them is mended.
"""

from tests.conformance.no_harm.calls import ALLOW, EGRESS
from tests.conformance.no_harm.harms import FAILS, PASSES, Harm

INTERNET = "an egress policy for the internet lets its Pods call a peer's public gateway"
BY_ADDRESS = "an ALLOW rule by ipBlocks, beside one by identities, misses its callers behind a gateway"


def open_fault_of(harm: Harm) -> str:
    setup = harm.setup
    if (harm.verb, harm.cause) == (PASSES, EGRESS) and any(to.to == "the internet" for to in setup.egress):
        return INTERNET
    allowed = {rule.callers for rule in harm.place.rules if rule.action == "ALLOW"} - {"nobody"}
    is_mixed = "shop's address" in allowed and len(allowed) > 1
    if (harm.verb, harm.cause, harm.call.caller) == (FAILS, ALLOW, "shop") and is_mixed:
        return BY_ADDRESS
    return ""
