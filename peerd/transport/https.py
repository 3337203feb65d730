"""Checks the certificates of HTTPS servers as kubectl and curl do."""

import ssl


def https_context(ca_file: str | None = None) -> ssl.SSLContext:
    """Return a client's context that trusts the CAs in *ca_file*, or else those of the system.

    Unlike Python's default, it accepts certificates without key identifiers, which EKS and many CAs issue.

    Raises OSError if the file has no usable certificate.
    """
    context = ssl.create_default_context(cafile=ca_file)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context
