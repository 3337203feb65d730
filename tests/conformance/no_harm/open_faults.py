"""Harms that peerd still does, although no true limit allows them. SECURITY.md lists them.

They are counted apart, so that they hide no new harm. test_calls.py fails once one of them is mended.
"""

from tests.conformance.no_harm.calls import EGRESS
from tests.conformance.no_harm.harms import PASSES, Harm

INTERNET = "an egress policy for the internet lets its Pods call a peer's public gateway"


def open_fault_of(harm: Harm) -> str:
    setup = harm.setup
    if (harm.verb, harm.cause) == (PASSES, EGRESS) and any(to.to == "the internet" for to in setup.egress):
        return INTERNET
    return ""
