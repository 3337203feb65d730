"""Warns where istiod's proxies cannot do what users asked for. Nothing here moves a call."""
