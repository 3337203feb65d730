"""Follows one call step by step, from facts that others gather. `trace.explain` is the entry."""
