"""What istiod sees of each peer in mode addon (docs/internals/mirrors.md)."""
