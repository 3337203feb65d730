"""Tells where calls go, and warns where that differs from what users asked for. Nothing here moves a call."""
