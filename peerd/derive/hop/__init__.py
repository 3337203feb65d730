"""The local hop: ztunnels call other clusters through our own gateway, which retries (docs/local-hop.md)."""
