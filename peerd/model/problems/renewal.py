"""Problems with the renewal of certificates."""

from peerd.model.problems.base import Area, Warn


class RenewalProblem(Area):
    """Renewal of certificates."""

    guide = "optional/external-ca.md#no-signing-key-in-peerd"

    CertificateDueOnArrival = Warn[str, str, str](
        "the CA at {address} signed a certificate from {start} to {end}, so half of its lifetime was over"
        " when it arrived; ztunnels renew such certificates without a pause",
        "let the CA sign for longer (istio-csr: app.server.maxCertificateDuration: 24h), and check its clock"
        " and the end of its own certificate",
    )
