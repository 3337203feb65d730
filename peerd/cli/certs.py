"""`peerd certs`: create, show, check and rotate root and cluster CAs."""

import functools
import time
from pathlib import Path

import click
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec, rsa

from peerd.cli.contexts import Names, Session, with_session
from peerd.cli.parameters import NonEmptyPath, Text, UserPath, wait_option
from peerd.cli.questions import yes_option
from peerd.cli.rotate import ADD, REMOVE, SIGN, Rotation
from peerd.cli.terminal import say
from peerd.identity import ca_create, local_tokens, own_certificate, pem
from peerd.identity.ca_bundle import CACERTS, TLS_SECRET, BundleError, anchored, load_bundle, read_ca_file
from peerd.identity.ca_create import AlreadyThereError
from peerd.model import forms
from peerd.model.printable import printable
from peerd.operate.join.site import Options
from peerd.transport.tls import extension, is_ca, public_key_sha256


def describe(certificate: x509.Certificate, now: float) -> dict[str, str]:
    """Return the properties of a certificate, in the order to print them. *now* is in Unix seconds.

    The annotation `peering.peerd.io/issuer-sha256` pins the value of the property `public key sha256`
    (decision D14).
    """
    names = [str(name.value) for name in extension(certificate, x509.SubjectAlternativeName) or ()]
    return {
        "subject": certificate.subject.rfc4514_string() or "(empty)",
        "issuer": certificate.issuer.rfc4514_string() or "(empty)",
        **({"names": ", ".join(names)} if names else {}),
        "kind": _kind(certificate),
        "key": _key(certificate),
        "valid": f"{certificate.not_valid_before_utc:%Y-%m-%d %H:%M} to "
        f"{certificate.not_valid_after_utc:%Y-%m-%d %H:%M} UTC ({_state(certificate, now)})",
        "serial": f"{certificate.serial_number:x}",
        "public key sha256": public_key_sha256(certificate),
    }


def _kind(certificate: x509.Certificate) -> str:
    if not is_ca(certificate):
        return "leaf"
    return "root CA" if certificate.subject == certificate.issuer else "intermediate CA"


def _key(certificate: x509.Certificate) -> str:
    key = certificate.public_key()
    if isinstance(key, ec.EllipticCurvePublicKey):
        return f"EC {key.curve.name}"
    if isinstance(key, rsa.RSAPublicKey):
        return f"RSA {key.key_size} bits"
    return type(key).__name__


def _state(certificate: x509.Certificate, now: float) -> str:
    left = certificate.not_valid_after_utc.timestamp() - now
    if left < 0:
        return "EXPIRED"
    if certificate.not_valid_before_utc.timestamp() > now:
        return "NOT YET VALID"
    days = int(left // 86_400)
    return f"{days} days left" if days else f"{int(left // 3600)} hours left"


_CERTIFICATE_FILES = tuple(name for name in (*CACERTS, *TLS_SECRET) if not name.endswith(("key.pem", ".key")))
_DIRECTORY = NonEmptyPath(path_type=Path, file_okay=False)
_NAME = forms.Form(r"[^\0-\x1f]+", "is not a name", "write it in one line")
_DAYS = click.IntRange(1, 365_000)
_days = functools.partial(click.option, "--days", type=_DAYS, metavar="DAYS", help="The validity.")


class _Commands(click.Group):
    """Ends a command with one line if a CA's files are wrong, or cannot be read or written."""

    def invoke(self, ctx: click.Context) -> object:
        try:
            return super().invoke(ctx)
        except (BundleError, AlreadyThereError) as error:
            raise click.ClickException(printable(str(error))) from error
        except OSError as error:
            raise click.ClickException(printable(f"{error.filename}: {error.strerror}")) from error


@click.group(
    cls=_Commands,
    epilog="""\b
Two clusters under one root:
  peerd certs root --dir certs
  peerd certs cluster east west --root certs --dir certs
  peerd certs verify certs/east certs/west
  peerd serve --ca-dir certs/east ...
""",
)
def certs() -> None:
    """Create, show, check and rotate the CAs of clusters. Only `rotate` may need access to them."""


_rsa = click.option("--rsa", "use_rsa", is_flag=True, help="Use a key of type RSA 2048, not EC P-256.")


@certs.command(epilog="Example: peerd certs root --dir certs --organization example.org")
@click.option("--dir", "directory", type=_DIRECTORY, required=True, help="The directory for the new files.")
@click.option(
    "--organization", default="peerd", type=Text(_NAME), help="The organization in the root's subject."
)
@_days(default=ca_create.ROOT_DAYS)
@_rsa
def root(*, directory: Path, organization: str, days: int, use_rsa: bool) -> None:
    """Create a root: root-cert.pem and root-key.pem. No cluster needs the key; keep it offline."""
    pair = ca_create.make_root(organization, time.time(), days=days, use_rsa=use_rsa)
    ca_create.write_new(directory, ca_create.root_files(pair))
    say(f"{directory}: root-cert.pem and root-key.pem; keep the key offline")


def _cluster_ids(ctx: click.Context, param: click.Parameter, words: tuple[str, ...]) -> tuple[str, ...]:
    names = (name for word in words for name in word.strip(",").split(","))
    return tuple(Text(forms.CLUSTER_ID).convert(name, param, ctx) for name in names)


@certs.command(epilog="Example: peerd certs cluster east west --root certs --dir certs")
@click.argument("names", nargs=-1, required=True, metavar="NAME...", callback=_cluster_ids)
@click.option("--root", "root_directory", type=_DIRECTORY, required=True, help="The directory of the root.")
@click.option(
    "--dir", "directory", type=_DIRECTORY, required=True, help="Where to create one folder for each cluster."
)
@_days(default=ca_create.CLUSTER_DAYS)
@_rsa
def cluster(
    *, names: tuple[str, ...], root_directory: Path, directory: Path, days: int, use_rsa: bool
) -> None:
    """For each cluster, create a CA under the root. Each CA is a folder to pass to `peerd serve --ca-dir`.

    The folder has the same files as Istio's Secret `cacerts`: ca-cert.pem, ca-key.pem, root-cert.pem,
    cert-chain.pem.
    """
    issuer = ca_create.load_root(root_directory)
    for name in names:
        files = ca_create.make_cluster_ca(issuer, name, time.time(), days=days, use_rsa=use_rsa)
        ca_create.write_new(directory / name, files)
        say(f"{directory / name}: {', '.join(files)}")


@certs.command(epilog="Example: peerd certs show certs/east certs/root-cert.pem")
@click.argument("paths", nargs=-1, required=True, type=UserPath(path_type=Path, exists=True))
def show(paths: tuple[Path, ...]) -> None:
    """Print each certificate's names, validity and key type, and the key hash that a Gateway can pin."""
    now = time.time()
    for path in paths:
        for name, content in _certificate_files(path).items():
            try:
                certificates = pem.read_certificates(content)
            except pem.PemError as error:
                raise BundleError(f"{name}: {error}") from error
            for certificate in certificates:
                say(name, bold=True)
                for field, value in describe(certificate, now).items():
                    say(f"  {field + ':':<19} {value}")


@certs.command(epilog="Example: peerd certs verify certs/east certs/west")
@click.argument("directories", nargs=-1, required=True, type=_DIRECTORY, metavar="DIR...")
@click.option(
    "--trust-domain",
    default="cluster.local",
    help="Check that each CA may certify the identities of this trust domain.",
)
def verify(directories: tuple[Path, ...], trust_domain: str) -> None:
    """Check that each cluster's CA files belong together, and that clusters trust each other's roots."""
    now = time.time()
    bundles = {directory: load_bundle(directory, now) for directory in directories}
    for directory, bundle in bundles.items():
        if faults := own_certificate.name_faults(bundle, trust_domain):
            raise BundleError(f"{directory}: {faults[0]}; issue the CA without that constraint")
        end = f"{bundle.certificate.not_valid_after_utc:%Y-%m-%d}"
        say(f"{directory}: good; {pem.name_of(bundle.certificate)} signs until {end}")
    for directory, bundle in bundles.items():
        for other_directory, other in bundles.items():
            if not anchored(bundle.top, other.roots):
                name = pem.name_of(bundle.signing_roots[0])
                raise BundleError(
                    f"{other_directory}/root-cert.pem: lacks the root of {directory}, {name!r}."
                    " Two clusters can peer only if each trusts the other's root. Give both clusters CAs"
                    " that are signed by the same root (`peerd certs cluster`), or add the other root"
                    " (`peerd certs rotate --add-root`)"
                )


@certs.command(
    epilog="""\b
A new signing key under the same root:
  peerd certs rotate certs/east --issuer certs
A new root, step by step, with a day between the steps (docs/platform/certificates.md#rotate-certificates):
  peerd certs root --dir new
  peerd certs rotate --clusters east,west --add-root new
  peerd certs rotate --clusters east,west --issuer new
  peerd certs rotate --clusters east,west --remove-root certs
"""
)
@click.argument("directories", nargs=-1, type=_DIRECTORY, metavar="[DIR...]")
@click.option(
    "--clusters",
    default=(),
    type=Names(),
    help="Instead of folders, change the Secret cacerts in these kubeconfig contexts, and restart istiod.",
)
@click.option("--add-root", type=_DIRECTORY, metavar="ROOT_DIR", help="Also trust this root.")
@click.option("--issuer", type=_DIRECTORY, metavar="ROOT_DIR", help="Sign with a new key under this root.")
@click.option(
    "--remove-root",
    type=_DIRECTORY,
    metavar="ROOT_DIR",
    help="Do not trust this root any more. With --clusters, the SHA-256 of its key is enough.",
)
@click.option(
    "--contexts",
    default=(),
    metavar="A,B,...",
    type=Names(),
    help="First check the mesh through these kubeconfig contexts. If the step would cut off a cluster, a"
    " gateway or a ztunnel, nothing is changed.",
)
@click.option("--force", is_flag=True, help="If the step cuts something off, only warn.")
@yes_option
@wait_option(default="5m", help="How long to wait for istiod.")
@_days(default=ca_create.CLUSTER_DAYS)
@_rsa
@with_session
async def rotate(
    session: Session,
    *,
    directories: tuple[Path, ...],
    clusters: tuple[str, ...],
    add_root: Path | None,
    issuer: Path | None,
    remove_root: Path | None,
    contexts: tuple[str, ...],
    force: bool,
    yes: bool,
    patience: float,
    days: int,
    use_rsa: bool,
) -> None:
    """Do one step of a rotation, in CA folders or in running clusters.

    The command refuses a step that would disconnect workloads. It does not switch to an issuer whose root is
    not trusted yet, and it does not remove a root that is in use. With --contexts or --clusters it checks the
    whole mesh. Before it changes a cluster, it shows its plan and asks.
    """
    given = [(step, path) for step, path in ((ADD, add_root), (SIGN, issuer), (REMOVE, remove_root)) if path]
    if len(given) != 1:
        raise click.UsageError("give exactly one of --add-root, --issuer and --remove-root")
    if bool(directories) == bool(clusters):
        raise click.UsageError("name either the folders of CAs, or --clusters")
    contexts = tuple(dict.fromkeys(clusters + contexts))
    if force and not contexts:
        raise click.UsageError("--force is for use with --contexts or --clusters")
    rotation = Rotation(session, *given[0], contexts, force, days, use_rsa)
    if clusters:
        await rotation.in_clusters(clusters, Options(say, session.kubeconfig, patience), yes=yes)
    else:
        await rotation.in_folders(directories)


@certs.command(
    "token-issuer",
    epilog="Example: peerd certs token-issuer --dir tokens && peerd serve --jwks-file tokens/jwks.json ...",
)
@click.option(
    "--dir",
    "directory",
    type=_DIRECTORY,
    required=True,
    help="The directory for token-key.pem and jwks.json.",
)
def token_issuer(*, directory: Path) -> None:
    """Create a key that signs tokens, for tests without Kubernetes.

    In a cluster, the API server signs tokens.
    """
    ca_create.write_new(directory, local_tokens.issuer_files(local_tokens.make_issuer()))
    say(
        f"{directory}: {' and '.join(local_tokens.ISSUER_FILES)}; give jwks.json to `peerd serve --jwks-file`"
    )


@certs.command(
    epilog="Example: peerd certs token istio-system/ztunnel --issuer tokens --pod zt-1 --pod-uid 1 > t"
)
@click.argument("account", metavar="NAMESPACE/ACCOUNT", type=Text(forms.ACCOUNT))
@click.option("--issuer", type=_DIRECTORY, required=True, help="The directory of `token-issuer`.")
@click.option(
    "--pod", default="", show_default=False, help="Bind the token to this Pod. A ztunnel needs that."
)
@click.option("--pod-uid", default="", show_default=False, help="The uid in the Pod's manifest.")
@click.option(
    "--ttl", type=click.IntRange(60, 2**32), default=local_tokens.TTL, metavar="SECONDS", help="The validity."
)
def token(*, account: str, issuer: Path, pod: str, pod_uid: str, ttl: int) -> None:
    """Print a service account token (AUTH_TOKEN) for a ztunnel that runs without Kubernetes."""
    namespace, _, name = account.partition("/")
    signed = local_tokens.service_account_token(
        local_tokens.load_issuer(issuer), namespace, name, time.time(), pod_name=pod, pod_uid=pod_uid, ttl=ttl
    )
    click.echo(signed, nl=False)


def _certificate_files(path: Path) -> dict[str, bytes]:
    if path.is_file():
        return {str(path): read_ca_file(path)}
    files = [path / name for name in _CERTIFICATE_FILES if (path / name).exists()]
    if not files:
        raise BundleError(f"{path}: has none of the files {', '.join(_CERTIFICATE_FILES)}")
    return {str(file): read_ca_file(file) for file in files}
