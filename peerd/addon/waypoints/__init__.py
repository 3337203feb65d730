"""Decides when a request may pass the waypoint of only one of two clusters."""
