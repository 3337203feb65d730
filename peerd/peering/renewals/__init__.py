"""Knows the CAs of other clusters, and follows their renewals (docs/platform/certificates.md)."""
