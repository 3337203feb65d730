"""Automatic links: which should exist, and where they are kept."""
