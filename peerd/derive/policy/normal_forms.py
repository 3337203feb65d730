"""What a policy means and where it applies, without its name and the order of its lists.

Other clusters compare these hashes with their own. So any change of a hash needs a new `DIGEST_SCHEME`
(peerd/peering/core/digests.py).
"""

import hashlib
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Any, NamedTuple

import msgspec

from peerd.derive import labels
from peerd.derive.policy.peer_authentication import MtlsMode, port_modes, read_mode
from peerd.derive.problems import name_of
from peerd.model.differences import Digest
from peerd.model.keys import DRY_RUN
from peerd.model.kube.istio import AuthorizationPolicy, PeerAuthentication, PolicyRule
from peerd.model.record import Record

PODS = "Pod"
_MASK = (1 << 64) - 1
_DEFAULT = (MtlsMode.PERMISSIVE.value,)
_WITH_DOMAINS = frozenset({"principals", "notPrincipals", "trustDomains", "notTrustDomains"})
_KEYS_WITH_DOMAINS = frozenset({"source.principal", "source.trustDomain"})


class Place(NamedTuple):
    """Where policies apply: at the Pods that `selector` matches, or at the target `name` of a waypoint."""

    kind: str
    namespace: str
    name: str = ""
    selector: labels.Labels = ()


class Mtls(Record, frozen=True, order=True):
    """The modes of a PeerAuthentication. The oldest sorts first."""

    age: tuple[str, str]
    mode: MtlsMode
    ports: tuple[tuple[int, MtlsMode], ...] = ()

    @property
    def text(self) -> str:
        return " ".join((self.mode, *(f"{port}={mode}" for port, mode in self.ports)))


class Meaning(Record, frozen=True):
    """One policy. An AuthorizationPolicy has `rules` (see `pack`), and a PeerAuthentication has `mtls`."""

    object: str
    places: tuple[Place, ...]
    rules: frozenset[int] = frozenset()
    mtls: Mtls | None = None


def hash_of(*parts: object) -> int:
    """*parts* are texts, numbers, and tuples or lists of them."""
    return int.from_bytes(hashlib.sha256(ascii(parts).encode()).digest()[:8])


def pack(digest: Digest) -> int:
    """Put both readings into one number, with room between them. So one `sum` adds up both."""
    return digest.written << 128 | digest.meant


def unpack(total: int) -> Digest:
    return Digest(total >> 128 & _MASK, total & _MASK)


def combine(*digests: Digest, about: object = "") -> Digest:
    """Return a digest of *digests*, in their order, and of the text or labels *about*."""
    return Digest(*(hash_of(about, reading) for reading in zip(*digests, strict=True)))


def of_authorization(policy: AuthorizationPolicy, own_domains: Collection[str]) -> Meaning | None:
    """Return None for a policy without effect. *own_domains* are the names of our trust domain."""
    spec, namespace = policy.spec, policy.metadata.namespace
    if labels.is_true(DRY_RUN.read(policy.metadata)):
        return None
    action = spec.action or "ALLOW"
    effect = action, spec.provider.name
    rules = {_rule(effect, rule, namespace, own_domains) for rule in spec.rules}
    if action == "ALLOW":  # even without rules, it refuses every caller that no other policy allows
        rules.add(pack(Digest(hash_of(action), hash_of(action))))
    places = tuple(dict.fromkeys(_places(policy)))
    where = name_of("AuthorizationPolicy", policy)
    return Meaning(where, places, frozenset(rules)) if rules and places else None


def _places(policy: AuthorizationPolicy) -> Iterator[Place]:
    spec, namespace = policy.spec, policy.metadata.namespace
    if targets := spec.references:
        for each in targets:
            if each.kind != PODS and each.namespace in {"", namespace}:
                yield Place(each.kind, namespace, each.name)
    elif spec.selector is None:
        yield Place(PODS, namespace)
    elif spec.selector.match_labels is not None:
        yield Place(PODS, namespace, selector=labels.freeze(spec.selector.match_labels))


def _rule(effect: tuple[str, str], rule: PolicyRule, namespace: str, own_domains: Collection[str]) -> int:
    tree = msgspec.to_builtins(rule)
    return pack(Digest(*(hash_of(effect, _text(tree, namespace, own)) for own in ((), own_domains))))


def _text(tree: dict[str, Any], namespace: str, own_domains: Collection[str]) -> str:
    """Spell a part of a rule in one way. In all its lists, order and repetitions mean nothing."""
    fields: list[tuple[str, object]] = []
    for name, value in sorted(tree.items()):
        if not value:
            continue
        if isinstance(value, str):
            fields.append((name, value))
        elif isinstance(value, dict):
            fields.append((name, _text(value, namespace, own_domains)))
        elif isinstance(value[0], dict):
            fields.append((name, sorted({_text(each, namespace, own_domains) for each in value})))
        elif name in _WITH_DOMAINS or tree.get("key") in _KEYS_WITH_DOMAINS:
            fields.append((name, sorted(_relative(value, own_domains))))
        else:
            fields.append((name, sorted({_value(name, each, namespace) for each in value})))
    return f"{hash_of(fields):x}"


def _value(field: str, value: str, namespace: str) -> str:
    if field in {"hosts", "notHosts"}:
        return value.lower()
    if field in {"serviceAccounts", "notServiceAccounts"} and "/" not in value:
        return f"{namespace}/{value}"
    return value


def _relative(values: Sequence[str], own_domains: Collection[str]) -> set[str]:
    """Replace our trust domain, unless the list has the same caller in another: then it names clusters."""
    parts = [value.partition("/") for value in values]
    of_others = {caller for domain, _, caller in parts if domain not in own_domains}
    return {
        f"{'<own>' if domain in own_domains and caller not in of_others else domain}{slash}{caller}"
        for domain, slash, caller in parts
    }


def of_authentication(policy: PeerAuthentication, root_namespace: str) -> Meaning | None:
    """Return None for a policy without effect."""
    meta, spec = policy.metadata, policy.spec
    if meta.namespace == root_namespace and spec.selector is not None:
        return None
    selector = () if spec.selector is None else labels.freeze(spec.selector.match_labels)
    ports = sorted(port_modes(policy).items()) if selector else ()
    mtls = Mtls(
        (meta.creation_timestamp, meta.name),
        MtlsMode.STRICT if spec.doubtful else read_mode(spec.mtls),
        tuple((port, mode) for port, mode in ports if mode is not MtlsMode.UNSET),
    )
    place = Place(PODS, meta.namespace, selector=selector)
    return Meaning(name_of("PeerAuthentication", policy), (place,), mtls=mtls)


def distinct(policies: Iterable[Mtls]) -> tuple[Mtls, ...]:
    """Return the oldest policy with each set of modes, the oldest first."""
    oldest: dict[str, Mtls] = {}
    for each in sorted(policies):
        oldest.setdefault(each.text, each)
    return tuple(oldest.values())


def authentication_digest(*levels: Sequence[Mtls]) -> Digest:
    """Return the digest of a Pod's modes. *levels* are the policies of the mesh, its namespace, and itself.

    If several compete, the oldest wins. The same files have other ages in each cluster, so the reading
    `written` has every outcome.
    """
    outcomes: list[tuple[str, ...]] = [_DEFAULT]  # each has a mode, and the ports with another
    for level in filter(None, levels):
        inherited = dict.fromkeys(outcome[0] for outcome in outcomes)
        outcomes = [
            (mode, *(f"{port}={other}" for port, other in each.ports if other != mode))
            for each in level
            for mode in (inherited if each.mode is MtlsMode.UNSET else (each.mode.value,))
        ]
    hashes = [0 if outcome == _DEFAULT else hash_of(outcome) for outcome in outcomes]
    return Digest(sum(set(hashes)) & _MASK, hashes[0])
