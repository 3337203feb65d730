"""Names of generated objects are valid and unique, and readable if possible."""

import re

import hypothesis.strategies as st
from hypothesis import given

from peerd.derive.names.generated_names import LOCAL, label_value, service_entry_name, workload_entry_name

SUBDOMAIN = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*")
LABEL_VALUE = re.compile(r"[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?")
# Use a small alphabet, so that many names are similar.
labels = st.one_of(st.sampled_from("a0"), st.text("a0-", max_size=61).map("a{}0".format))
names = st.one_of(labels, st.lists(labels, min_size=1, max_size=3).map(".".join))
anything = st.text(st.characters(codec="utf-8", exclude_characters="\0"), min_size=1, max_size=300)


def assert_valid(name):
    assert SUBDOMAIN.fullmatch(name)
    assert len(name) <= 253


def test_short_names_are_readable():
    assert service_entry_name("shop", "reviews") == "autogen.shop.reviews"
    assert service_entry_name("shop", "reviews", LOCAL) == "autogen.svc.shop.reviews"
    assert service_entry_name("shop", "reviews", "acme") == "autogen.acme.shop.reviews"
    uid = "autogen.west.shop.reviews.0123abcd"
    assert workload_entry_name(uid, "west", "shop", uid) == uid
    flat = workload_entry_name("west//Pod/shop/reviews-0", "west", "shop", "reviews-0")
    assert re.fullmatch(r"autogenflat\.west\.shop\.reviews-0\.[0-9a-f]{12}", flat)


def test_names_with_dots_are_unique():
    """Segment `a` with service `b/c` must not collide with a ServiceEntry `b.c` in namespace `a`."""
    services = [("b", "c", "a"), ("a", "b.c", ""), ("b", "c", "mesh.a"), ("a.b", "c", "")]
    assert len({service_entry_name(*service) for service in services}) == len(services)


@given(st.lists(st.tuples(names, names, st.one_of(st.just(""), names)), max_size=8, unique=True))
def test_names_of_service_entries_are_valid_and_unique(services):
    entry_names = [service_entry_name(*each) for each in services]
    assert len(set(entry_names)) == len(services)
    for name in entry_names:
        assert_valid(name)
        assert name.startswith("autogen.")
        assert LABEL_VALUE.fullmatch(label_value(name))


@given(st.lists(anything, min_size=1, max_size=6, unique=True))
def test_names_of_workload_entries_are_valid_and_unique(clusters):
    uids = [f"autogen.{cluster}.shop.reviews.0123abcd" for cluster in clusters]
    entry_names = {workload_entry_name(uid, "c", "shop", uid) for uid in uids}
    entry_names |= {workload_entry_name(f"{cluster}//Pod/a/b", cluster, "a", "b") for cluster in clusters}
    assert len(entry_names) == 2 * len(clusters)
    for name in entry_names:
        assert_valid(name)


@given(st.lists(names, min_size=2, max_size=6, unique=True))
def test_different_names_have_different_label_values(distinct):
    assert len({label_value(name) for name in distinct}) == len(distinct)
