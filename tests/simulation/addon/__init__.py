"""Clusters in mode addon: two replicas, an API server, and istiods that read the mirrors."""
