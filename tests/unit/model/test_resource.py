"""Peers compare a digest of names and versions (decision D18)."""

import xxhash

from peerd.model.resource import digest


def test_digest_of_nothing_is_the_specified_one():
    """The value comes from api/peering/v1/README.md, §3."""
    assert digest([]) == "99aa06d3014798d86001c324468d497f"


def test_digest_depends_on_names_and_versions_but_not_on_their_order():
    pairs = [("b", "2"), ("a", "1")]
    assert digest(pairs) == digest(reversed(pairs)) == xxhash.xxh3_128_hexdigest(b"a\x001\x00b\x002\x00")
    assert len({digest(pairs), digest([("a", "1")]), digest([("a", "1b"), ("", "2")])}) == 3
