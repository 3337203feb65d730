"""Follows one call hop by hop, from facts that others gather. `trace.explain` is the entry."""
