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


class SuccessionProblem(Area):
    """Links and renewed CAs."""

    guide = "platform/certificates.md#renew-an-intermediate-ca"

    SuccessionNotStored = Warn[str](
        "peerd cannot keep its succession key, so peers that pin our CA may refuse the next one: {error}",
        "apply this release's chart, which makes the Secret; without Kubernetes, check the state directory",
    )
    RenewalsNotStored = Warn[str](
        "peerd cannot record a peer's new CA, so other replicas and their gateways may refuse it: {error}",
        "apply this release's chart, which allows that; without Kubernetes, check the state directory",
    )
