"""Moved to through_istiod.py."""

from tests.support.oracles.through_istiod import manifests

__all__ = ["manifests"]
