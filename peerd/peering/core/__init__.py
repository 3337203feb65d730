"""The peering protocol and the imports from peers: no clock, event loop or network."""
