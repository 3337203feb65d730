"""The gateway's TLS settings, as Envoy's messages.

Certificates and roots are files beside Envoy, and are never sent over xDS (decision D37).
"""

from collections.abc import Sequence

from google.protobuf.message import Message
from google.protobuf.wrappers_pb2 import BoolValue

from peerd.api.envoy import gateway_pb2 as pb
from peerd.gateway.envoy_packing import packed
from peerd.model.gateway_config import TRUST_FILE

# The files are relative to Envoy's working directory.
IDENTITY_FILE = "sds/identity.yaml"  # the gateway's certificate
ROOTS_FILE = "sds/roots.yaml"  # the roots of our own trust domain
ALL_ROOTS_FILE = "sds/all-roots.yaml"  # those of all trust domains together, as a ztunnel has them

IDENTITY_SECRET = "identity"  # noqa: S105 (a name)
ROOTS_SECRET = "roots"  # noqa: S105 (a name)
TRUST_SECRET = "trust"  # noqa: S105 (a name)


def as_server(protocols: Sequence[str], only: Sequence[pb.StringMatcher] | None = None) -> pb.Extension:
    """Admit the trust domains of the trust file, or *only* some identities under our own roots."""
    tls = pb.DownstreamTlsContext(
        common_tls_context=_common(protocols, only),
        require_client_certificate=BoolValue(value=True),
        # TLS session resumption is off, because a caller that resumes a session would not be verified again
        # after the roots are rotated (D42).
        disable_stateless_session_resumption=True,
        disable_stateful_session_resumption=True,
    )
    return _socket("DownstreamTlsContext", tls)


def as_client(protocol: str, only: Sequence[pb.StringMatcher], roots: str = ROOTS_FILE) -> pb.Extension:
    return _socket("UpstreamTlsContext", client_context(protocol, only, roots))


def client_context(protocol: str, only: Sequence[pb.StringMatcher], roots: str) -> pb.UpstreamTlsContext:
    common = _common((protocol,), only, roots)
    common.tls_params.tls_maximum_protocol_version = pb.TLSv1_3  # a client's default is 1.2
    return pb.UpstreamTlsContext(common_tls_context=common)


def _common(
    protocols: Sequence[str], only: Sequence[pb.StringMatcher] | None, roots: str = ROOTS_FILE
) -> pb.CommonTlsContext:
    common = pb.CommonTlsContext(
        tls_params=pb.TlsParameters(tls_minimum_protocol_version=pb.TLSv1_3),
        alpn_protocols=protocols,
        tls_certificate_sds_secret_configs=[_secret(IDENTITY_SECRET, IDENTITY_FILE)],
    )
    if only is None:
        common.validation_context_sds_secret_config.CopyFrom(_secret(TRUST_SECRET, TRUST_FILE))
        return common
    if not only:
        raise ValueError("with an empty list of identities, Envoy would admit all")
    combined = common.combined_validation_context
    combined.validation_context_sds_secret_config.CopyFrom(_secret(ROOTS_SECRET, roots))
    combined.default_validation_context.match_typed_subject_alt_names.extend(
        pb.SubjectAltNameMatcher(san_type=pb.SubjectAltNameMatcher.URI, matcher=each) for each in only
    )
    return common


def _socket(kind: str, context: Message) -> pb.Extension:
    config = packed(f"extensions.transport_sockets.tls.v3.{kind}", context)
    return pb.Extension(name="envoy.transport_sockets.tls", typed_config=config)


def _secret(name: str, path: str) -> pb.SdsSecretConfig:
    source = pb.ConfigSource(
        path_config_source=pb.PathConfigSource(path=f"./{path}"), resource_api_version=pb.V3
    )
    return pb.SdsSecretConfig(name=name, sds_config=source)
