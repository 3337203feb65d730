"""What the list of trust domains adds to the certificates of ztunnels, and when all of them have it (D63)."""

import math
from collections.abc import Callable, Collection, Iterable

from peerd.identity import ca_checks, pem, x509_builder
from peerd.identity.ca_bundle import CaBundle
from peerd.identity.certificate_signer import MAX_TTL_FOR_OTHERS, Additions
from peerd.identity.trusted_domains import Entry, TrustedDomains, created, pod_labels
from peerd.model import keys
from peerd.model.changes import Change, ObjectChange
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import ListedDomain
from peerd.model.identity import placeholder
from peerd.model.istio_faults import needs_one_uri, version_of_program
from peerd.model.keys import DOMAINS_HASH
from peerd.model.kube.core import Pod
from peerd.model.kube.meta import ObjectKey
from peerd.model.problems.identity import IdentityProblem
from peerd.model.record import Record
from peerd.model.trust_domains import NAME_KEY

RENEWAL_SECONDS = MAX_TTL_FOR_OTHERS // 2 + 3600
"""ztunnel renews a certificate at half its life. The hour is for retries, and for clocks that differ."""


class _Proxy(Record, frozen=True):
    made: float
    gateway: str = ""  # the key of its Gateway; empty for a ztunnel
    label: str = ""


class ProxyAges:
    """When the Pods of ztunnels and east-west gateways were made. They learn of an entry when they start.

    It also knows whether a ztunnel refuses placeholders. Its Pod tells that before it asks for a certificate.

    Args:
        ztunnels: the accounts of ztunnels, as `namespace/account`.
        is_gateway: says whether `<namespace>/<name>` is one of our east-west gateways.
    """

    def __init__(
        self, domains: TrustedDomains, ztunnels: Collection[str], is_gateway: Callable[[str], bool]
    ) -> None:
        self._domains = domains
        self._accounts = {tuple(each.split("/", 1)) for each in ztunnels}
        self._is_gateway = is_gateway
        self._pods: dict[ObjectKey, _Proxy] = {}
        self._strict: set[ObjectKey] = set()  # the ztunnels that refuse placeholders
        self._without_placeholders_until = 0.0

    def apply(self, changes: Iterable[Change]) -> None:
        for change in changes:
            if not isinstance(change, ObjectChange) or change.kind != "Pod":
                continue
            self._pods.pop(change.key, None)
            self._strict.discard(change.key)
            pod, namespace = change.object, change.key.namespace
            if not isinstance(pod, Pod) or pod.status.phase in {"Succeeded", "Failed"}:
                continue
            if (namespace, pod.spec.service_account_name) in self._accounts:
                image = pod.spec.containers[0].image if pod.spec.containers else ""
                if needs_one_uri(version_of_program(image, pod.metadata.labels)):
                    self._strict.add(change.key)
                self._pods[change.key] = _Proxy(created(pod.metadata))
            elif name := pod.metadata.labels.get(keys.GATEWAY_NAME):
                label = pod.metadata.labels.get(DOMAINS_HASH, "")
                self._pods[change.key] = _Proxy(created(pod.metadata), f"{namespace}/{name}", label)

    def needs_one_uri(self) -> bool:
        return bool(self._strict)

    def listed(self, entries: Collection[Entry], now: float) -> tuple[ListedDomain, ...]:
        """Return *entries* as peers are told about them."""
        if self._strict:  # after a rollback, the certificates of this time must be renewed
            self._without_placeholders_until = now
        since = {each: max(each.since, self._without_placeholders_until) for each in entries}
        ztunnel = gateway = math.inf  # when the oldest Pod was made
        if any(now < each + RENEWAL_SECONDS for each in since.values()):
            # A gateway is not replaced if an entry is deleted and made again. Its label shows that it has it.
            current = pod_labels(self._domains.entries).get(DOMAINS_HASH)
            for pod in self._pods.values():
                if not pod.gateway:
                    ztunnel = min(ztunnel, pod.made)
                elif self._is_gateway(pod.gateway) and pod.label != current:
                    gateway = min(gateway, pod.made)
        return tuple(
            ListedDomain(
                each.name,
                each.key_sha256,
                renewed_at=end if now < end and ztunnel < since[each] and not self._strict else 0.0,
                gateways_behind=now < each.since + RENEWAL_SECONDS and gateway < each.since,
            )
            for each in entries
            for end in (since[each] + RENEWAL_SECONDS,)
        )


class Placeholders:
    """The entries that our CA can honour. Nothing that a peer says has an effect here.

    While a ztunnel *refuses* placeholders, no certificate gets any. Otherwise even local calls would fail.
    """

    def __init__(
        self,
        domains: TrustedDomains,
        trust_domain: Callable[[], str],
        refuses: Callable[[], bool] = lambda: False,
    ) -> None:
        self._refuses = refuses
        self._domains = domains
        self._trust_domain = trust_domain
        self._seen: tuple[object, ...] = ()
        self._additions = Additions()
        self.entries: tuple[Entry, ...] = ()
        self.diagnostics: tuple[Diagnostic, ...] = ()

    def update(self, bundle: CaBundle | None) -> Additions:
        """Bring `entries` and `diagnostics` up to date. *bundle* is None if another CA signs."""
        own, refuses = self._trust_domain(), self._refuses()
        seen = bundle, own, refuses, self._domains.entries
        if seen == self._seen:
            return self._additions
        self._seen = seen
        path = () if bundle is None else (*bundle.intermediates, *bundle.signing_roots)
        entries, problems = [], []
        for each in self._domains.entries:
            # One name that the CA must not sign would make the whole certificate invalid.
            if faults := ca_checks.name_faults(path, [x509_builder.uri_san(placeholder(each.name))]):
                problems.append(IdentityProblem.CaNameConstraint(each.source, f"data.{NAME_KEY}", faults[0]))
            elif each.name != own or each.root is not None:  # so all clusters can have the same list
                entries.append(each)
                problems += [_not_signed_here(each)] if bundle is None else []
        self.entries, self.diagnostics = tuple(entries), tuple(dict.fromkeys(problems))
        roots = dict.fromkeys(each.root for each in entries if each.root is not None)
        names = () if refuses else sorted({each.name for each in entries} - {own})
        self._additions = Additions(
            tuple(map(placeholder, names)),
            pem.write_certificates(*roots).decode("ascii"),
        )
        return self._additions


def _not_signed_here(entry: Entry) -> Diagnostic:
    effect = (
        f"our workloads cannot call Pods of {entry.name}, and get no such endpoints"
        if entry.root is None
        else "our ztunnels do not get this root"
    )
    return IdentityProblem.TrustDomainNeedsOwnCa(entry.source, f"data.{NAME_KEY}", effect)
