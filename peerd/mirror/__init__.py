"""Serves the mirrors of peers to istiod, as read-only Kubernetes APIs."""
