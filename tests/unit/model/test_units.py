"""Durations, quantities and versions are read as Go, Kubernetes and registries write them."""

from fractions import Fraction

import pytest

from peerd.model import forms, key_values
from peerd.model.units import parse_duration, parse_quantity
from peerd.model.versions import numbers, tag_of


@pytest.mark.parametrize(
    ("text", "ours", "in_go"),
    [
        *((text, 5400, 5400) for text in ("90m", "1h30m", "1.5h", "1h30m0s")),
        ("0", 0, 0),
        ("500ms", 0.5, 0.5),
        ("90", 90, None),
        ("7d", 604_800, None),
        *((text, None, None) for text in ("", "s", "1h30", "-5s", "1 h", "1.5", "2days", "٣s", "5s\n")),
    ],
)
def test_durations(text, ours, in_go):
    assert (parse_duration(text), parse_duration(text, as_go=True)) == (ours, in_go)


def test_an_annotation_takes_several_units_and_no_short_time_means_for_ever():
    assert key_values.seconds("1h30m") == key_values.seconds("1h30m0s", forms.WINDOW) == 5400
    assert key_values.seconds("100ms") == 1


@pytest.mark.parametrize(
    ("quantity", "value"),
    [
        *((text, 129_000_000) for text in ("129e6", "129M", "129000k", "+129E6", 129_000_000, 1.29e8)),
        *((text, Fraction(6, 5) * 2**30) for text in ("1.2Gi", "1288490188800m")),
        *((text, Fraction(1, 4)) for text in ("250m", ".25", 0.25, "25e-2", "250000u")),
        ("1E", 10**18),
        ("1Ei", 2**60),
        *((text, None) for text in (None, "", "Mi", "1GB", "1gi", "-1", "1e999999", True)),
    ],
)
def test_quantities(quantity, value):
    assert parse_quantity(quantity) == value


def test_versions():
    assert numbers("v1.34.2-gke.5") == (1, 34, 2)
    assert (numbers("istiod-1.31"), numbers("istiod-1.31", at_start=True)) == ((1, 31, 0), ())
    assert numbers("1.31-distroless", needs_patch=True) == ()
    assert tag_of("registry.example.com:5000/pilot:1.31.6@sha256:0a") == "1.31.6"
    assert tag_of("registry.example.com:5000/pilot") == ""
