"""Reads a user's description of a cluster: a ServiceMeshController, or just the fields of its `spec`."""

import difflib
import re
from collections.abc import Iterator, Mapping
from typing import Any

from msgspec.structs import force_setattr, replace

from peerd.explain.facts import dig
from peerd.model import forms
from peerd.model.documents import DuplicateField, UnreadableFileError, read_yaml
from peerd.model.forms import ConfigError, Form
from peerd.model.istio_faults import needs_one_uri
from peerd.model.mode import RunMode, refusal_of_removed
from peerd.model.record import Record
from peerd.model.versions import numbers
from peerd.operate.check.istio_releases import RECOMMENDED, support_warnings
from peerd.operate.install.implied import AUTOMATIC, Implied, asks_for_automatic_links
from peerd.operate.install.versions import istio_warnings

KIND = "ServiceMeshController"
_GATEWAY_API = "https://github.com/kubernetes-sigs/gateway-api/releases/download/v{}/standard-install.yaml"
GATEWAY_API = _GATEWAY_API.format("1.6.3")  # istiod ignores the TCPRoutes of releases before 1.6
OLDER_GATEWAY_API = _GATEWAY_API.format("1.4.0")  # Kubernetes before 1.31 refuses later ones


class InvalidInstallFileError(Exception):
    """The install file cannot be used. Each text in `problems` names a field and says how to fix it."""

    def __init__(self, *problems: str) -> None:
        super().__init__("; ".join(problems))
        self.problems = problems


class InstallFile(Record, frozen=True):
    """The settings for installing the mesh in one cluster."""

    cluster: str
    network: str
    version: str
    """The release of Istio for the data plane."""
    mode: RunMode = RunMode.STANDALONE
    trust_domain: str = "cluster.local"
    trusted_domains: tuple[str, ...] | None = None
    """Other trust domains under the same root, for calls in both directions. None: keep what is installed."""
    namespace: str = "istio-system"
    ztunnel_namespace: str = ""
    """The namespace of ztunnel and istio-cni. Empty: `namespace`, or kube-system on OpenShift."""
    revision: str = ""
    platform: str = ""
    """The platform's name in Istio's charts, such as gke."""
    scaling: str = "Default"
    hub: str = ""
    """The registry of Istio's images. If it is empty, the upstream registry is used."""
    pull_secrets: tuple[str, ...] = ()
    istio_charts: str = "https://blob.istio.io/istio-release/charts"
    """Where Istio's charts are: a Helm repository, an OCI registry or a directory."""
    gateway_api: str = GATEWAY_API
    """The URL or path of the Gateway API's CustomResourceDefinitions."""
    skips_tls_verify: bool = False
    takes_ownership: bool = False
    """Whether to take over objects that other tools created."""
    image: str = ""
    charts: str = ""
    """Where the charts of peerd are, in the same forms as `istio_charts`. Empty: those in the package."""
    certificates: str = ""
    """The directory of the cluster's CA, as `peerd certs cluster` writes it."""
    ca_address: str = ""
    """The `host:port` of an external CA. Empty: peerd signs, or in mode addon istiod."""
    values: Mapping[str, Any] = {}
    """More values, by release."""
    implied: Implied = Implied()

    def __post_init__(self) -> None:
        force_setattr(self, "mode", RunMode(self.mode or RunMode.STANDALONE))

    @property
    def ca_is_istiod(self) -> bool:
        """Whether `ca_address` names this installation's Service istiod."""
        revision = f"-{self.revision}" if self.revision else ""
        return self.ca_address.startswith(f"istiod{revision}.{self.namespace}.")

    @property
    def keeps_key(self) -> bool:
        """Whether peerd or istiod signs, with the key in the Secret cacerts."""
        return not self.ca_address or self.ca_is_istiod


def _choice(what: str, *words: str, fix: str = "write {}") -> Form:
    listed = " or ".join(filter(None, (", ".join(words[:-1]), words[-1])))
    return Form("|".join(words), f"is not {what}", fix.format(listed), words=words)


CHARTS = Form(
    forms.WORD.pattern,
    "is not a location of charts",
    "name a URL, oci://REGISTRY/PATH or a directory",
    extra="/+$",
)
_REGISTRY = Form(
    r"[A-Za-z0-9][-A-Za-z0-9_.]*(:[0-9]+)?(/[-A-Za-z0-9_.]+)*",
    "is not a registry",
    "write it without an image's name and tag, such as registry.example.com/istio",
    512,
    f"{forms.IMAGE.extra}|/+$",
)
_TEXTS = {  # For each text field: its attribute in InstallFile (empty if it has none), and its format.
    "cluster": (
        "cluster",
        Form(
            forms.NETWORK.pattern,
            "is not a cluster's name",
            "write letters, digits, dots and dashes, such as east",
            63,
        ),
    ),
    "network": ("network", forms.NETWORK),
    "version": (
        "version",
        Form(
            r"1\.\d{1,3}\.\d{1,3}(-(alpha|beta|rc)\.\d{1,3})?",
            "is not a release of upstream's Istio",
            f"write all three numbers, without a suffix, such as {RECOMMENDED}",
            extra="^[vV]",
        ),
    ),
    "mode": ("mode", _choice("a mode", "standalone", "addon")),
    "trustDomain": ("trust_domain", forms.TRUST_DOMAIN),
    "caAddress": (
        "ca_address",
        Form(
            rf"{forms.DOMAIN.pattern}:[1-9]\d{{0,4}}",
            "is not the address of a CA",
            "write HOST:PORT, such as cert-manager-istio-csr.cert-manager.svc:443",
        ),
    ),
    "installNamespace": ("namespace", forms.NAMESPACE),
    "ztunnelNamespace": ("ztunnel_namespace", forms.NAMESPACE),
    "revision": ("revision", forms.REVISION),
    "platform": (
        "platform",
        _choice(
            "a platform that needs settings",
            "gke",
            "k3d",
            "k3s",
            "microk8s",
            "minikube",
            "openshift",
            fix="leave the field out, except on {}",
        ),
    ),
    "scalingProfile": ("scaling", _choice("a profile", "Default", "Demo", "Large")),
    "image.repository": ("hub", _REGISTRY),
    "repository.url": ("istio_charts", CHARTS),
    "gatewayApi.url": ("gateway_api", forms.PATH),
    "peerd.image": ("image", forms.IMAGE),
    "peerd.charts": ("charts", CHARTS),
    "peerd.certificates": ("certificates", forms.PATH),
    "onConflict": ("", _choice("a way to handle conflicts", "Abort", "Force")),
    "trafficCaptureMode": ("", _choice("a way to capture traffic", "Auto", "InitContainer")),
    "dataplaneMode": (
        "",
        _choice("what peerd installs", "Ambient", fix="write {}; in mode addon, sidecars work, too"),
    ),
    "distribution": (
        "",
        _choice(
            "published by upstream",
            "Standard",
            fix="remove the field, and name a registry with such images in image.repository",
        ),
    ),
}
_THEIR_IMAGES = "us-docker.pkg.dev/gloo-mesh/"
_MIGRATION = "docs/platform/migration.md"
_SWITCH = "repository.insecureSkipVerify"
_NAMES = (*_TEXTS, "trustedDomains", "image.secrets", "repository.secrets", _SWITCH, "values")
_GROUPS = {name.partition(".")[0] for name in _NAMES if "." in name}
_ENVELOPE = {"apiVersion", "kind", "metadata", "spec", "status", "items"}
_NEEDED = {
    "cluster": "write the name by which other clusters know this one, such as east",
    "network": "name the cluster's network, such as east-net; Pods in one network reach each other",
    "version": f"name a release of Istio for ztunnel and istio-cni, such as {RECOMMENDED}",
}


def read_install_file(
    raw: bytes, mode: str = "", *, sees_cluster: bool = True
) -> tuple[InstallFile, tuple[str, ...]]:
    """Return the install file and its warnings; raises InvalidInstallFileError. *mode* overrides the file.

    The objects of a GitOps tool cannot tell a first installation from an upgrade. So without *sees_cluster*,
    the file implies nothing.
    """
    try:
        documents = [each for each in read_yaml(raw) if each is not None]
    except UnreadableFileError as error:
        raise InvalidInstallFileError(str(error)) from error
    reader = _Reader(sees_cluster=sees_cluster)
    spec = reader.choose(documents)
    if mode:
        spec = {**spec, "mode": mode}
    description = reader.read(spec)
    if reader.problems:
        raise InvalidInstallFileError(*reader.problems)
    return description, tuple(reader.warnings)


class _Reader:
    def __init__(self, *, sees_cluster: bool) -> None:
        self._sees_cluster = sees_cluster
        self._others: list[dict[Any, Any]] = []
        self.problems: list[str] = []
        self.warnings: list[str] = []
        self._is_theirs = False

    def choose(self, documents: list[Any]) -> dict[Any, Any]:
        documents = [item for each in documents for item in self._items(each)]
        trees = [each for each in documents if isinstance(each, dict)]
        theirs = [each for each in trees if str(each.get("kind")).lower() == KIND.lower()]
        plain = [each for each in trees if "kind" not in each]
        if len(theirs) + len(plain) != 1 or len(trees) != len(documents):
            problem = f"has {len(theirs) + len(plain)} install files" if trees else "describes no cluster"
            if trees and not theirs + plain:
                problem = f"has the kind {trees[0]['kind']}, and is not an install file"
            raise InvalidInstallFileError(
                f"{problem}; write one, with the fields cluster, network and version"
            )
        self._others = [each for each in trees if each not in theirs + plain]
        (tree,) = theirs + plain
        if plain and "spec" not in tree:
            return tree
        self._is_theirs = bool(theirs)
        self._check_envelope(tree)
        return _mapping(tree.get("spec"))

    def _items(self, document: Any) -> list[Any]:
        """Unpack the List that `kubectl get -o yaml` prints."""
        items = _mapping(document).get("items")
        if not isinstance(items, list):
            return [document]
        self._check_envelope(document)
        return items

    def _check_envelope(self, tree: dict[Any, Any]) -> None:
        """Name the fields outside `spec`. To take them would change clusters that were installed without."""
        inner = [key for part in ("metadata", "status") for key in _mapping(tree.get(part))]
        for key in (*tree, *(key for key in inner if key in {*_NAMES, *_GROUPS})):
            if isinstance(key, DuplicateField):
                self.problems.append(f"{key.name}: is written twice; join the two")
            elif key in _GROUPS or (key not in _ENVELOPE and _likely(str(key))):
                self.problems.append(f"{key}: is outside spec; move it below `spec:`, indented, or remove it")
            elif key not in _ENVELOPE:
                self.warnings.append(f"{key}: has no meaning for peerd")

    def read(self, spec: dict[Any, Any]) -> InstallFile:
        """Read an install file. The result is invalid if `problems` is not empty."""
        given: dict[str, Any] = {}
        for name, value in self._fields(spec):
            if given.setdefault(name, value) != value:  # once nested, and once with a dot
                self.problems.append(f"{name}: is written twice; remove one of the two")
        fields: dict[str, Any] = dict.fromkeys(_NEEDED, "")
        for name, value in given.items():
            if name in _TEXTS:
                attribute, form = _TEXTS[name]
                text = given[name] = self._text(name, form, value)
                fields |= {attribute: text} if attribute else {}
        self.problems += (f"{name}: is missing; {fix}" for name, fix in _NEEDED.items() if name not in given)
        if "image.secrets" in given:
            fields["pull_secrets"] = tuple(self._names("image.secrets", given["image.secrets"]))
        if "trustedDomains" in given:
            fields["trusted_domains"] = self._domains(given["trustedDomains"])
        if _SWITCH in given:
            fields["skips_tls_verify"] = given[_SWITCH]
            if not isinstance(given[_SWITCH], bool):
                self.problems.append(f"{_SWITCH}: is neither true nor false; write one of them")
        if self._is_theirs and fields.get("hub", "").startswith(_THEIR_IMAGES):
            self.warnings.append(
                f"image.repository {fields.pop('hub')}: is not used; peerd takes upstream's images"
            )
        fields["takes_ownership"] = given.get("onConflict") == "Force"
        fields["values"] = given.get("values", {})
        if not isinstance(fields["values"], dict):
            self.problems.append("values: has no releases; write their names below it, indented")
        self.problems += _written_twice("values", fields["values"])
        wanted = InstallFile(**fields)
        self.problems += _ca_conflicts(wanted)
        if self._is_theirs and self._sees_cluster and wanted.mode is RunMode.STANDALONE:
            wanted = replace(wanted, implied=self._implied(wanted, given))
        if not self.problems:
            self.warnings = [*self._unread(wanted), *self.warnings, *self._doubts(wanted, given)]
        return wanted

    def _implied(self, wanted: InstallFile, given: dict[str, Any]) -> Implied:
        is_automatic = any(map(asks_for_automatic_links, self._others))
        is_written = "trustDomain" in given or dig(wanted.values, "peerd", "meshConfig", "trustDomain")
        # Only peerd's own CA lets calls cross trust domains, and an automatic link adds none to the list.
        must_share = wanted.ca_address or (is_automatic and not wanted.trusted_domains)
        own = wanted.trust_domain if needs_one_uri(numbers(wanted.version)) else wanted.cluster
        domain = "" if is_written or must_share else own
        linked = dict.fromkeys((domain or wanted.trust_domain, *(wanted.trusted_domains or ())))
        # These settings reach only a gateway that the chart makes.
        describes_gateway = (
            "peering" in wanted.values or wanted.pull_secrets or wanted.platform == "openshift"
        )
        return Implied(
            trust_domain=domain,
            has_gateway_namespace=True,
            leaves_gateway=not describes_gateway,
            linked_domains=tuple(linked) if is_automatic else (),
        )

    def _unread(self, wanted: InstallFile) -> Iterator[str]:
        for other in self._others:
            is_used = wanted.implied.linked_domains and asks_for_automatic_links(other)
            what = (
                f"only {AUTOMATIC} is read, and only at the first installation" if is_used else "is not read"
            )
            name = _mapping(other.get("metadata")).get("name", "")
            yield f"{other['kind']} {name}: {what}; write Helm values of a release under `values`"

    def _fields(self, tree: dict[Any, Any], group: str = "") -> Iterator[tuple[str, Any]]:
        for key, value in tree.items():
            if isinstance(key, DuplicateField):
                self.problems.append(f"{group}{key.name}: is written twice; remove one of the two")
                continue
            name = f"{group}{key}"
            if name in _GROUPS:
                if isinstance(value, dict):
                    yield from self._fields(value, f"{name}.")
                elif value is not None:
                    self.problems.append(f"{name}: has no fields; write them below it, indented")
            elif name not in _NAMES:
                self._tell_unknown(name)
            elif value is not None:
                yield name, value

    def _tell_unknown(self, name: str) -> None:
        likely = _likely(name)
        if likely or not self._is_theirs:
            fix = f"write {likely}" if likely else f"the fields are {', '.join(_NAMES)}"
            self.problems.append(f"{name}: is unknown; {fix}")
        else:
            self.warnings.append(f"{name}: has no meaning for peerd")

    def _text(self, name: str, form: Form, value: Any) -> str:
        if not isinstance(value, str):
            quotes = "" if isinstance(value, dict | list) else ", in quotes"
            self.problems.append(f"{name}: is not text; {form.fix}{quotes}")
            return ""
        if name == "mode" and (refusal := refusal_of_removed(value.strip().lower())):
            self.problems.append(refusal)
            return ""
        try:
            return forms.read(form, name, forms.with_home(value.strip()))
        except ConfigError as error:
            self.problems.append(str(error))
            return ""

    def _domains(self, value: Any) -> tuple[str, ...]:
        if not isinstance(value, list):
            self.problems.append("trustedDomains: is not a list; write [east.example.com, west.example.com]")
            return ()
        return tuple(self._text("trustedDomains", forms.TRUST_DOMAIN, each) for each in value)

    def _names(self, field: str, value: Any) -> Iterator[str]:
        for each in value if isinstance(value, list) else [None]:
            name = each.get("name") if isinstance(each, dict) else each
            if isinstance(name, str) and forms.fits(forms.OBJECT, name):
                yield name
            else:
                self.problems.append(f"{field}: is not a list of Secrets; write their names, such as [pull]")
                return

    def _doubts(self, wanted: InstallFile, given: dict[str, Any]) -> Iterator[str]:
        """Yield warnings about valid values that conflict with other fields or work badly with peerd."""
        yield from list(istio_warnings(wanted.version, wanted.mode)) or support_warnings(
            numbers(wanted.version)
        )
        if "mode" not in given and self._is_theirs:
            yield (
                f"mode: is not set, so this {KIND} gives a mesh without istiod, and so without waypoints,"
                " ingress gateways or sidecars. To have them, add --mode addon"
                f" ({_MIGRATION}#from-solo-enterprise-for-istio)"
            )
        yield from self._doubts_of_trust(wanted, given)
        own = wanted.values.get("peerd")
        if wanted.mode.has_istiod and isinstance(own, dict) and own.get("meshConfig"):
            yield "values.peerd.meshConfig: has no effect with an istiod; move it to values.istiod.meshConfig"
        if "repository.secrets" in given:
            yield "repository.secrets: has no meaning for peerd; use `helm registry login`"
        if given.get("trafficCaptureMode") == "InitContainer":
            yield "trafficCaptureMode InitContainer: has no meaning for peerd; istio-cni captures the traffic"
        if wanted.hub.endswith(("/ztunnel", "/pilot", "/install-cni", "/proxyv2")):
            yield f"image.repository {wanted.hub}: the charts add each image's name; remove the last part"
        for name in ("repository.url", "peerd.charts"):
            if re.match(r"[\w-]+(\.[\w-]+)*\.[a-z]+[:/]", given.get(name, "")):
                yield f"{name} {given[name]}: is read as a directory; for a server, add oci:// or https://"
        if not wanted.image:
            yield "peerd.image: is not set; name the image that you built, like registry.example.com/peerd"

    def _doubts_of_trust(self, wanted: InstallFile, given: dict[str, Any]) -> Iterator[str]:
        others = set(wanted.trusted_domains or ()) - {wanted.trust_domain}
        if wanted.implied.trust_domain == wanted.cluster:
            if not set(wanted.trusted_domains or ()) - {wanted.cluster}:
                yield (
                    f"trustedDomains: is not set, and a new cluster gets the trust domain {wanted.cluster}."
                    " List the names of all clusters there, or restart the ztunnels after each new link"
                )
        elif "trustDomain" not in given and self._is_theirs:
            advice = (
                "For a trust domain of its own, set trustDomain and trustedDomains"
                if not wanted.mode.has_istiod and not needs_one_uri(numbers(wanted.version))
                else f"That changes the principals in policies ({_MIGRATION}#reach-one-trust-domain)"
            )
            yield (
                f"trustDomain: is not set, so a {KIND} would use {wanted.cluster}; peerd uses"
                f" {wanted.trust_domain}. {advice}"
            )
        if wanted.trust_domain == wanted.cluster and not others:
            yield (
                f"trustDomain {wanted.trust_domain}: ztunnels refuse calls from another trust domain; list"
                " those of the other clusters in trustedDomains, or give all clusters the same one"
            )
        if others and wanted.mode.has_istiod:
            yield "trustedDomains: in mode addon istiod signs, so this cluster cannot call their Pods"
        elif others and wanted.ca_address:
            yield "trustedDomains: the CA at caAddress signs, so this cluster cannot call their Pods"


def _mapping(value: Any) -> dict[Any, Any]:
    return value if isinstance(value, dict) else {}


def _likely(name: str) -> str:
    """Return the field that *name* may be: in another spelling, or indented below the wrong line."""
    known = {each.lower(): each for each in _NAMES}
    plain = re.sub("[-_ ]", "", name).lower()
    close = difflib.get_close_matches(plain, known, 1, 0.8) or [plain.rpartition(".")[2]]
    return known.get(close[0], "")


def _ca_conflicts(wanted: InstallFile) -> Iterator[str]:
    if wanted.ca_is_istiod and not wanted.mode.has_istiod:
        yield f"caAddress {wanted.ca_address}: is peerd's own Service; name another CA, or remove the field"
    elif wanted.certificates and not wanted.keeps_key:
        yield "peerd.certificates: has no use with caAddress; remove one of the two"


def _written_twice(place: str, tree: Any) -> Iterator[str]:
    if isinstance(tree, list):
        for number, each in enumerate(tree):
            yield from _written_twice(f"{place}[{number}]", each)
    elif isinstance(tree, dict):
        for key, value in tree.items():
            if isinstance(key, DuplicateField):
                yield f"{place}.{key.name}: is written twice; remove one of the two"
            else:
                yield from _written_twice(f"{place}.{key}", value)
