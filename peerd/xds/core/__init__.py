"""The delta xDS protocol and the resource store. This package uses no clock, event loop or network."""
