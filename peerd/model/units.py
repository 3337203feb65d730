"""Reads durations, and Kubernetes' quantities of CPU time and memory."""

import re
from fractions import Fraction

_NUMBER = r"(?:[0-9]{1,20}(?:\.[0-9]{0,9})?|\.[0-9]{1,9})"
_SECONDS: dict[str, Fraction | int] = {"ms": Fraction(1, 1000), "s": 1, "m": 60, "h": 3600, "d": 86_400}
_AMOUNT = r"(?:[0-9]{1,9}(?:\.[0-9]{1,9})?|\.[0-9]{1,9})"
DURATION_PATTERN = rf"[0-9]{{1,9}}|(?:{_AMOUNT}(?:{'|'.join(_SECONDS)})){{1,5}}"
_PART = re.compile(r"([0-9.]+)([a-z]*)")

_FACTORS = {
    **{suffix: Fraction(1000) ** power for power, suffix in enumerate(("n", "u", "m", "", *"kMGTPE"), -3)},
    **{f"{letter}i": Fraction(1024) ** power for power, letter in enumerate("KMGTPE", 1)},
}
_QUANTITY = re.compile(rf"\+?({_NUMBER})(?:[eE]([-+]?[0-9]{{1,2}})|({'|'.join(_FACTORS)}))")


def parse_duration(text: str, *, as_go: bool = False) -> float | None:
    """Return the seconds of `90`, `90s`, `1.5h`, `2m30s` or `7d`, or None if *text* is no duration.

    *as_go* is for a value that Istio reads too. Go knows no days, and needs a unit unless the value is 0.
    """
    if not re.fullmatch(DURATION_PATTERN, text) or (
        as_go and ("d" in text or (text.isdigit() and int(text)))
    ):
        return None
    return float(sum(Fraction(number) * _SECONDS[unit or "s"] for number, unit in _PART.findall(text)))


def parse_quantity(quantity: object) -> Fraction | None:
    """Return the cores or bytes of `250m`, `1.5Gi` or `129e6`, or None if *quantity* is none or negative."""
    match = _QUANTITY.fullmatch(str(quantity))
    if match is None:
        return None
    return Fraction(match[1]) * (Fraction(10) ** int(match[2]) if match[2] else _FACTORS[match[3]])
