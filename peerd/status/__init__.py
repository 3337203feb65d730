"""Decides what users are told: whether calls work, where they go, and why. Nothing here moves a call."""
