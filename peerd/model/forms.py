"""The forms that a setting's value may have, and the error for an invalid value."""

import os.path
import re
from collections.abc import Callable

from peerd.model.record import Record
from peerd.model.units import DURATION_PATTERN
from peerd.model.urls import shown_url
from peerd.model.ztunnel_features import GUARDED

_LABEL = r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?"
# Kubernetes limits only the whole name of a Pod or an account, not the parts between its dots.
_NAME = r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*"
_PART = r"[A-Za-z0-9_][-A-Za-z0-9_.:@]*"


class ConfigError(Exception):
    """A setting has an invalid value. The message gives the setting, its value, the problem and the fix."""

    def __init__(self, setting: str, value: str, problem: str, fix: str) -> None:
        super().__init__(f"{setting} {value}: {problem}; {fix}" if value else f"{setting}: {problem}; {fix}")


class Form(Record, frozen=True):
    """The form of one kind of value."""

    pattern: str
    """A regular expression for the whole value."""
    problem: str
    fix: str
    longest: int = 253
    """In characters."""
    extra: str = ""
    """A regular expression for what people often add, and `read` removes."""
    words: tuple[str, ...] = ()
    """The values that `read` takes in any case."""
    parse: Callable[[str], object] = str
    """Raises ValueError for the mistakes that a pattern cannot find."""


NAMESPACE = Form(
    _LABEL,
    "is not the name of a namespace",
    "write the name of a Namespace, such as istio-system",
    63,
    extra="^(ns|namespaces?)/",
)
OBJECT = Form(_NAME, "is not the name of a Kubernetes object", "write it as kubectl shows it")
ACCOUNT = Form(
    f"{_LABEL}/{_NAME}",
    "is not a service account with its namespace",
    "write NAMESPACE/ACCOUNT, such as istio-system/ztunnel",
    317,
)
GATEWAY = Form(
    f"{_LABEL}/{_NAME}",
    "is not a Gateway",
    "write NAMESPACE/NAME, such as istio-system/istio-eastwest",
    317,
)
MACHINE = Form(
    rf"{_LABEL}/{_LABEL}",
    "is not a machine's name",
    "write NAMESPACE/NAME without dots, such as shop/legacy",
    127,
)
DOMAIN = Form(
    rf"{_LABEL}(\.{_LABEL})*",
    "is not a DNS domain in lower case",
    "write the clusterDomain of the kubelets, such as cluster.local",
)
TRUST_DOMAIN = Form(
    r"[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?",
    "is not a trust domain",
    "write only the name, such as cluster.local",
    255,
)
SHA256 = Form(
    r"([0-9A-Fa-f]{2}:?){32}",
    "is not a SHA-256",
    "write the 64 hex digits that `peerd certs show` prints",
    96,
    extra="(?i)^sha256:",
)
CLUSTER_ID = Form(
    rf"{_PART}(/{_PART})*",
    "is not a cluster id",
    "write a name of letters, digits, dots, dashes and underscores, such as east",
)
LINKING = Form(
    rf"(\*|{CLUSTER_ID.pattern})(=(\*|{TRUST_DOMAIN.pattern})(=[0-9a-f]{{64}})?)?",
    "does not say which cluster",
    "write CLUSTER, CLUSTER=TRUST-DOMAIN or CLUSTER=TRUST-DOMAIN=ISSUER, with * for any; ISSUER is the"
    " SHA-256 that `peerd certs show` prints for the CA",
    600,
)
DURATION = Form(DURATION_PATTERN, "is not a duration", "write 90s, 10m, 1h30m or 7d; 0 means for ever", 24)
WINDOW = Form(
    r"0|\d{1,4}s|(\d{1,4}m|\d{1,2}h(\d{1,2}m)?)(\d{1,2}s)?",
    "is not a short duration",
    "write 90s, 10m or 2h; 0s means none",
    9,
)
NETWORK = Form(
    r"[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?",
    "is not the name of a network",
    "write the value of the label topology.istio.io/network, such as east-net",
    63,
)
REVISION = Form(_LABEL, "is not a revision", "write the value of the label istio.io/rev, such as 1-28", 63)
IMAGE = Form(
    r"[A-Za-z0-9][-A-Za-z0-9_.]*([:/@][-A-Za-z0-9_.]+)*",
    "is not an image",
    "write it as in a Pod, like registry/name:tag",
    512,
    extra="^(https?|oci|docker)://",
)
WORD = Form(r"[!-+\--~]+", "is not one word", "write it without spaces and commas", 2048)
URL = Form(
    r"https?://[^\s/?#@]+(/[^\s?#@]*)?",
    "is not the address of an HTTP server",
    "write http://HOST:PORT or https://HOST:PORT, with no user, password or parameters",
    2048,
)
HTTPS_SERVER = Form(
    r"https://([-.A-Za-z0-9]+|\[[0-9A-Fa-f:]+\])(:[0-9]{1,5})?/?",
    "is not the address of an HTTPS server",
    "write https://HOST:PORT, with no path",
)
FEATURE = Form(
    "|".join(feature.name for feature in GUARDED),
    "is not a feature of ztunnel that peerd guards",
    f"use one of {', '.join(feature.name for feature in GUARDED)}",
)
PATH = Form(r"[^\0\r\n]+", "is not a path", "name a file or directory", 4096)


def fits(form: Form, text: str) -> bool:
    try:
        form.parse(text)
    except ValueError:
        return False
    return len(text) <= form.longest and re.fullmatch(form.pattern, text) is not None


def read(form: Form, setting: str, text: str) -> str:
    """Like `check`, but for a value as people type it. Return it in its usual spelling."""
    text = re.sub(form.extra, "", text) or text
    text = next((word for word in form.words if word.lower() == text.lower()), text)
    return check(form, setting, with_home(text) if form is PATH else text)


def with_home(path: str) -> str:
    """Expand `~` and `$HOME`. No shell does that in a file, and bash leaves `--dir=~/certs` alone."""
    return os.path.expanduser(re.sub(r"^\$(HOME|\{HOME\})(?=/|$)", "~", path))  # noqa: PTH111 (keeps URLs whole)


def check(form: Form, setting: str, text: str) -> str:
    if not text:
        raise ConfigError(
            setting, "", "is empty", f"{form.fix}, or leave the setting out (is a shell variable unset?)"
        )
    if not fits(form, text):
        shown = shown_url(text) if "://" in text else text
        shown = shown if shown.isprintable() else repr(shown)
        problem = form.problem if len(text) <= form.longest else f"is longer than {form.longest} characters"
        raise ConfigError(setting, shown[:80], problem, form.fix)
    return text
