"""Probes the paths to other clusters, so that calls leave a path that fails (docs/reference/probes.md)."""
