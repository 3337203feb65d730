"""Runs a part of peerd, or whole clusters, for a test."""
