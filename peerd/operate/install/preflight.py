"""Looks at the tools, the cluster and the charts before `peerd install` changes anything."""

import json
import shlex
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

import msgspec

from peerd.kube.resources import ROOTS_CONFIG_MAP
from peerd.model.versions import Version, dotted, numbers
from peerd.operate.check.istio_releases import LINES
from peerd.operate.errors import NotDoneError
from peerd.operate.install import versions
from peerd.operate.install.foreign import foreign_mesh
from peerd.operate.install.guards import running_arguments, same_cluster
from peerd.operate.install.install_file import InstallFile
from peerd.operate.install.releases import releases, with_defaults
from peerd.operate.install.script import NO_CA, chart
from peerd.operate.install.trust_domains import other_trust_domains
from peerd.operate.plan.shell import inline
from peerd.operate.plan.steps import Release
from peerd.operate.plan.tools import GATEWAYS, Tools, ask, run

_CLUSTER_KINDS = ("namespaces", "customresourcedefinitions", "clusterroles", "clusterrolebindings")
_KINDS = ("secrets", "configmaps", "serviceaccounts", "services", "deployments", "daemonsets")
_ONE_PER_CLUSTER = {
    "peerd": "installNamespace",
    "istio-cni": "ztunnelNamespace",
    "ztunnel": "ztunnelNamespace",
}
_NAMES = f"'^({'|'.join(_ONE_PER_CLUSTER)})$'"
_NO_GATEWAYS = {"peerd": {"gateways": {"create": False}}, "peering": {"eastwest": {"create": False}}}


class Preflight:
    """After `look`, the installation can start if there are no `problems`."""

    def __init__(self, wanted: InstallFile, tools: Tools) -> None:
        self.wanted = wanted
        """The install file, adapted to the cluster's version."""
        self.problems: list[str] = []
        self.warnings: list[str] = []
        self.helm: Version = ()
        self.kubernetes: Version = ()
        self._tools = tools

    def look(self, *, force: bool = False) -> None:
        """With *force*, the cluster may get another network or trust domain, or lose calls to others."""
        self._run(lambda: self._inputs(force=force))

    def look_at(self, planned: tuple[Release, ...]) -> None:
        """Look only at what these releases need."""
        self._run(lambda: self._charts(planned))

    def _run(self, last: Callable[[], Iterator[str]]) -> None:
        """Stop at the first stage with problems, because later errors would only repeat them."""
        for stage in (self._programs, self._versions, self._rights, last):
            try:
                self.problems += stage()
            except NotDoneError as error:
                self.problems.append(str(error))
            if self.problems:
                return

    def _programs(self) -> Iterator[str]:
        for name in ("kubectl", "helm"):
            if not shutil.which(name):
                yield f"{name}: is not on the PATH; install it"

    def _versions(self) -> Iterator[str]:
        self.helm = numbers(ask("helm version --short"))
        helm, fix = f"helm {dotted(self.helm)}", f"use {dotted(versions.HELM)} or later"
        if self.helm < versions.HELM:
            if self.wanted.takes_ownership:
                yield f"{helm}: cannot take over objects, as `onConflict: Force` asks; {fix}"
            self.warnings.append(f"{helm}: is not supported; {fix}")
        try:
            told = json.loads(ask(f"{self._tools.kubectl} get --raw /version"))
        except NotDoneError as error:
            raise NotDoneError(
                f"the cluster does not answer; check --context and --kubeconfig: {error}"
            ) from None
        self.kubernetes = numbers(told["gitVersion"])
        cluster = f"Kubernetes {dotted(self.kubernetes)}"
        fix = f"use {dotted(versions.KUBERNETES)} or later"
        if self.kubernetes < versions.OLDEST_KUBERNETES:
            yield f"{cluster}: is too old for peerd's chart; {fix}"
        elif self.kubernetes < versions.KUBERNETES:
            self.warnings.append(f"{cluster}: cannot run an east-west gateway, so it gets none; {fix}")
            values = with_defaults(self.wanted.values, _NO_GATEWAYS)
            self.wanted = msgspec.structs.replace(self.wanted, values=values)
        elif (line := LINES.get(numbers(self.wanted.version)[:2])) and self.kubernetes < line.kubernetes:
            self.warnings.append(
                f"{cluster}: Istio {self.wanted.version} does not support it; use {dotted(line.kubernetes)}"
                " or later"
            )

    def _rights(self) -> Iterator[str]:
        if self._may("'*' '*' --all-namespaces"):
            return
        needs = [(kind, "--all-namespaces") for kind in _CLUSTER_KINDS]
        namespaces = sorted({each.namespace for each in releases(self.wanted)})
        needs += [(kind, f"--namespace {name}") for name in namespaces for kind in _KINDS]
        if lacking := dict.fromkeys(kind for kind, where in needs if not self._may(f"patch {kind} {where}")):
            yield f"you may not write {', '.join(lacking)}; install as an administrator of the cluster"

    def _may(self, what: str) -> bool:
        return not _error_of(f"{self._tools.kubectl} auth can-i {what}")

    def _inputs(self, *, force: bool) -> Iterator[str]:
        wanted, kubectl = self.wanted, self._tools.kubectl
        if refusals := foreign_mesh(wanted, self._tools):
            yield from refusals
            return
        planned = releases(wanted)
        run(same_cluster(wanted, planned, self._tools, force=force))
        yield from self._moves(planned)
        yield from () if force else other_trust_domains(wanted, self._tools)
        if wanted.ca_address:
            yield from self._external_ca(planned)
        if wanted.keeps_key and _error_of(f"{kubectl} get secret cacerts --namespace {wanted.namespace}"):
            if not wanted.certificates and self._has_external_ca():
                yield (
                    "caAddress: is missing, but peerd uses an external CA here and would replace its root;"
                    " write that field, or give peerd a CA under the same root in peerd.certificates"
                )
            elif not wanted.certificates:
                self.warnings.append(NO_CA)
            elif not any(Path(wanted.certificates, name).is_file() for name in ("ca-cert.pem", "tls.crt")):
                # The folder above it is an easy mistake, and would put the root's key into the Secret.
                fix = "make it with `peerd certs cluster`"
                yield f"peerd.certificates {wanted.certificates}: is not a folder with a cluster's CA; {fix}"
        if _error_of(f"{kubectl} get crd {GATEWAYS}"):
            source = shlex.quote(wanted.gateway_api)
            if error := _error_of(f"{kubectl} create --dry-run=client --filename {source}"):
                yield f"gatewayApi.url {wanted.gateway_api}: cannot be read; name a copy: {error}"
        yield from self._charts(planned)

    def _charts(self, planned: tuple[Release, ...]) -> Iterator[str]:
        for release in planned:
            flags = f"--namespace {release.namespace} --kube-version {dotted(self.kubernetes)}"
            command = f"helm template {release.name} {chart(self.wanted, release)} {flags}"
            if error := _error_of(f"{command} --values - {inline(release.values)}"):
                source = "peerd.charts" if release.name in {"peerd", "peering"} else "repository.url, version"
                fix = f"check {source} and values.{release.name}"
                yield f"chart {release.chart}: cannot be used; {fix}: {error}"

    def _external_ca(self, planned: tuple[Release, ...]) -> Iterator[str]:
        """Without these objects, the Pods of peerd would wait for their volumes."""
        wanted = self.wanted
        needs = {}
        if not wanted.ca_is_istiod:
            needs[f"configmap {ROOTS_CONFIG_MAP}"] = "create that namespace, and install the CA first"
        if not wanted.mode.has_istiod:
            values = next(each.values for each in planned if each.name == "peerd")
            needs[f"secret {shlex.quote(str(values.get('xdsSecret', 'istiod-tls')))}"] = (
                "put a certificate for peerd's Service there, or name another in values.peerd.xdsSecret"
            )
        for what, fix in needs.items():
            if _error_of(f"{self._tools.kubectl} get {what} --namespace {wanted.namespace}"):
                yield (
                    f"caAddress: needs the {what} in {wanted.namespace}; {fix} (docs/optional/external-ca.md)"
                )

    def _has_external_ca(self) -> bool:
        return not self.wanted.ca_address and "--ca-addr=" in ask(running_arguments(self.wanted, self._tools))

    def _moves(self, planned: tuple[Release, ...]) -> Iterator[str]:
        """Yield a refusal for each release that is installed in another namespace.

        A second copy in another namespace would fight with the first.
        """
        listed = json.loads(ask(f"{self._tools.helm} list --all-namespaces --filter {_NAMES} --output json"))
        for release in planned:
            places = [each["namespace"] for each in listed if each["name"] == release.name]
            if places and release.namespace not in places:
                yield (
                    f"release {release.name}: is installed in {places[0]}, not in {release.namespace};"
                    f" write `{_ONE_PER_CLUSTER[release.name]}: {places[0]}`, or uninstall it first"
                )


def _error_of(command: str) -> str:
    try:
        ask(command)
    except NotDoneError as error:
        return str(error)
    return ""
