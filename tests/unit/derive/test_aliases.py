"""Aliases made from templates, and the aliases that are accepted from peers (decisions D23, D25)."""

import pytest

from peerd.derive.names.alias_templates import (
    AliasTemplate,
    TemplateValues,
    accept_aliases,
    check_template,
    make_aliases,
)

RESERVED = ("cluster.local", "mesh.acme")
SERVICE = TemplateValues("reviews", "shop", {"tier": "front", "public": "yes"}, {"example.org/host": "www"})


@pytest.mark.parametrize(
    ("pattern", "host"),
    [
        ("{service}.{namespace}.example.org", "reviews.shop.example.org"),
        ("{labels['tier']}-{service}.example.org", "front-reviews.example.org"),
        ("{annotations['example.org/host']}.example.org", "www.example.org"),
        ("fixed.example.org", "fixed.example.org"),
    ],
)
def test_each_variable_is_filled_in(pattern, host):
    assert make_aliases([AliasTemplate(pattern, ())], SERVICE, reserved=RESERVED) == (host,)
    hosts = [host, "other.example.net"]
    assert accept_aliases([AliasTemplate(pattern, ())], SERVICE, hosts, reserved=RESERVED) == (host,)


def test_a_service_without_the_label_of_a_template_has_no_alias():
    assert make_aliases([AliasTemplate("{labels['none']}.example.org", ())], SERVICE, reserved=RESERVED) == ()


def test_a_template_applies_to_the_services_that_it_selects():
    templates = [
        AliasTemplate("a.example.org", (("public", "yes"),)),
        AliasTemplate("b.example.org", (("public", "no"),)),
    ]
    assert make_aliases(templates, SERVICE, reserved=RESERVED) == ("a.example.org",)


@pytest.mark.parametrize(
    "pattern",
    [
        "{service}.{namespace}.svc.cluster.local",
        "{service}.mesh.acme",
        "mesh.acme",
        "{labels['tier']}_x.example.org",
        "A.example.org",
    ],
)
def test_reserved_and_invalid_names_are_not_made(pattern):
    assert make_aliases([AliasTemplate(pattern, ())], SERVICE, reserved=RESERVED) == ()


def test_a_peers_alias_is_accepted_only_if_one_of_our_templates_can_make_it():
    templates = [AliasTemplate("{service}.{labels['tier']}.example.org", ())]
    hosts = ["reviews.any.example.org", "other.any.example.org", "www.example.com", "reviews.example.org"]
    assert accept_aliases(templates, SERVICE, hosts, reserved=RESERVED) == ("reviews.any.example.org",)
    assert accept_aliases([], SERVICE, hosts, reserved=RESERVED) == ()


@pytest.mark.parametrize(
    "pattern", ["", "{oops}.x", "{labels[k]}.x", "{service", "service}", "UPPER.x", "a..b"]
)
def test_an_invalid_template_is_reported(pattern):
    assert check_template(pattern)


def test_a_valid_template_has_no_problem():
    assert check_template("{labels['a.b/c']}.{annotations['d']}.{service}.{namespace}.example.org") == ""
