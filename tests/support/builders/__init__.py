"""Builds the inputs of tests: objects, manifests, certificates and random worlds."""
