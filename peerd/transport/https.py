"""Checks the certificates of HTTPS servers in the same way on each version of Python."""

import ssl


def https_context(ca_file: str | None = None) -> ssl.SSLContext:
    """Return a client's context that trusts the CAs in *ca_file*, or else those of the system.

    It accepts what kubectl and curl accept. Python's own default changed in 3.13: it began to trust CAs that
    are no roots, and to refuse certificates without key identifiers. EKS and many private CAs issue these.

    Raises OSError if the file has no usable certificate.
    """
    context = ssl.create_default_context(cafile=ca_file)
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context
