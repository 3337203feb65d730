"""The logic of the peering protocol and of imports. This package uses no clock, event loop or network."""
