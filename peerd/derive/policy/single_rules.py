"""Splits a policy into single rules, which have one value for each condition, and hashes them.

Clusters compare sets of these hashes. So it does not matter how callers and paths are spread over lists,
rules and policies, and one more caller in a list is one more rule. Any change of a hash needs a new
`DIGEST_SCHEME` (peerd/peering/core/digests.py).
"""

from collections.abc import Callable, Collection, Iterator
from itertools import product
from math import prod

from peerd.derive.policy import conditions
from peerd.derive.policy.conditions import Clause, Condition, action_of, rules_of
from peerd.derive.policy.normal_forms import hash_of
from peerd.limits import COMPARED_RULES
from peerd.model.kube.istio import AuthorizationPolicy

_WITH_DOMAIN = {conditions.PRINCIPAL, conditions.TRUST_DOMAIN}
OF_CALLER = {*_WITH_DOMAIN, conditions.NAMESPACE, conditions.ACCOUNT}

_Test = tuple[str, bool, tuple[str, ...]]  # an attribute, whether it is negated, and its values
_Choices = list[list[_Test]]  # all tests of any one choice must hold


def single_rules(policy: AuthorizationPolicy, aliases: Collection[str] = (), domain: str = "") -> set[int]:
    """Return the hashes. The trust domain *domain* is written in place of each of its *aliases*."""

    def values(condition: Condition) -> list[str]:
        if condition.attribute not in _WITH_DOMAIN:
            return sorted(set(condition.values))
        parts = (value.partition("/") for value in condition.values)
        return sorted({(domain if name in aliases else name) + slash + rest for name, slash, rest in parts})

    effect = action_of(policy), policy.spec.provider.name
    return {hash_of(effect, each) for rule in rules_of(policy) for each in _split(rule, values)}


def _split(rule: list[Clause], values: Callable[[Condition], list[str]]) -> Iterator[object]:
    """Split all lists of a rule. If that gives too many rules, split only its callers, or else nothing."""

    def choices(condition: Condition, *, is_split: bool) -> _Choices:
        if condition.negated:
            return [[(condition.attribute, True, (value,)) for value in values(condition)]]
        lists = [(value,) for value in values(condition)] if is_split else [tuple(values(condition))]
        return [[(condition.attribute, False, each)] for each in lists]

    def count(entry: list[Condition], split: Collection[str]) -> int:
        return prod(len(each.values) for each in entry if each.attribute in split and not each.negated)

    def of_entry(entry: list[Condition], split: Collection[str]) -> _Choices:
        parts = (choices(each, is_split=each.attribute in split) for each in entry)
        return [[test for part in chosen for test in part] for chosen in product(*parts)]

    for split in ({each.attribute for each in conditions.conditions_in(rule)}, OF_CALLER):
        if prod(sum(count(entry, split) for entry in clause) for clause in rule) <= COMPARED_RULES.value:
            clauses = ([choice for entry in clause for choice in of_entry(entry, split)] for clause in rule)
            yield from (sorted({test for part in chosen for test in part}) for chosen in product(*clauses))
            return
    yield sorted(sorted(sorted(of_entry(entry, ())[0]) for entry in clause) for clause in rule)
