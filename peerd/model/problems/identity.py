"""Problems of certificates and trust."""

from peerd.model.problems.base import Area, Error, Warn


class IdentityProblem(Area):
    """Certificates and trust domains."""

    guide = "optional/trust-domains.md"

    RevocationsDamaged = Error[str, str](
        "{error}. Gateways refuse {certificates}: they use the readable lists and the last undamaged text",
        "correct it",
        means="a list of revoked certificates cannot be read, so gateways use the last readable one",
        remedy="write the list again, as PEM",
    )
    CertificateShortened = Warn[()](
        "asks for a certificate of more than a day and gets one day, because its token belongs to no Pod",
        "let the caller renew its certificate every day, or set --long-certificates=all",
        subject="a caller",
    )
    CaNameConstraint = Error[str](
        "{error}",
        "issue the CA without that constraint; `peerd certs verify --trust-domain` checks it",
        means="a name constraint of the CA forbids a name that the mesh needs, or its subject is ambiguous",
    )
    TrustDomainNeedsOwnCa = Warn[str](
        "peerd does not sign this cluster's certificates, so {effect}",
        "give both clusters one trust domain and one root, or let peerd sign",
    )
    UnlistedMayCall = Warn[str](
        "{domain} is not listed, but is on our network, and istiod's ztunnels may still admit it",
        "add a mesh-wide DENY for the principals {domain}/*, and delete this link",
    )
    TooManyTrustDomains = Error[int](
        "is left out, because {most} older trust domains and roots are listed",
        "delete those that are not needed",
        subject="the trust domain",
    )
    TrustDomainKeyUnknown = Error[()](
        "is unknown, so nothing is trusted",
        "the keys are trustDomain and roots",
        subject="a key of the trust domain's ConfigMap",
        remedy="use only the keys trustDomain and roots",
    )
    TrustDomainInvalid = Error[str, str](
        "{name!r} is not a trust domain", "{fix}", remedy="write only the name, such as cluster.local"
    )
    TrustedRootsInvalid = Error[str, str](
        "{error}",
        "write the root certificates of {domain} as PEM, or remove the key if it has our own root",
        means="the key roots of a trust domain's ConfigMap has no valid CA certificates",
    )


class ExternalCaProblem(Area):
    """An external CA."""

    guide = "optional/external-ca.md#no-signing-key-in-peerd"

    CaDoesNotSign = Error[str, str, str, str, str](
        "{state}: {error}",
        "see the log of the CA at {address}; it must have the cluster id {cluster} and the trust domain"
        " {domain}, and write the ConfigMap istio-ca-root-cert",
        means="the external CA does not sign peerd's own certificate, without which peers refuse it",
    )
    WrongCaAsked = Error[str, str, str](
        "a {client} ({identity}) asks peerd for certificates, and peerd signs none",
        "{fix}",
        remedy="set caAddress of ztunnel's chart to the external CA; move a machine to a cluster in which"
        " peerd signs",
    )
    XdsCertificateRefused = Error[object, str, str](
        "the certificate of the ztunnels' port, in {directory}, {fault}",
        "issue it for {host} under the mesh's root; the chart mounts the Secret xdsSecret",
        means="the certificate of the port for ztunnels has a fault for which they refuse it",
    )
    XdsCertificateAtRisk = Warn[object, str, str](
        "the certificate of the ztunnels' port, in {directory}, {fault}",
        "issue it for {host} under the mesh's root; the chart mounts the Secret xdsSecret",
        means="ztunnels may soon refuse the certificate of their port",
    )
