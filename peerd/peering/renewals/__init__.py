"""Lets pins follow a renewed CA (docs/platform/certificates.md)."""
