"""The local hop: our own gateway retries the calls to other clusters (docs/optional/local-hop.md)."""
