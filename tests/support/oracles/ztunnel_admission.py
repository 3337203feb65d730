"""A model of ztunnel, as a test oracle: does it accept a connection? (wire-contract §2.3)

It uses only the policies and workloads that a control plane has sent.
"""

from ipaddress import ip_address, ip_network

from peerd.model.authorization import Action, Match, MatchKind, PolicyScope
from peerd.model.record import Record


class Caller(Record, frozen=True):
    """A connection. Without `trust_domain` it is plaintext, and its caller is unknown."""

    trust_domain: str = ""
    namespace: str = ""
    account: str = ""
    source: str = "192.0.2.77"
    destination: str = "192.0.2.78"
    port: int = 80

    @property
    def principal(self):
        return f"{self.trust_domain}/ns/{self.namespace}/sa/{self.account}" if self.trust_domain else ""


def lets_in(workload, policies, caller):
    """Whether the ztunnel of *workload* accepts the connection."""
    enforced = [
        policy
        for name, policy in policies.items()
        if not policy.dry_run
        and (
            policy.scope is PolicyScope.GLOBAL
            or (policy.scope is PolicyScope.NAMESPACE and policy.namespace == workload.namespace)
            or name in workload.authorization_policies
        )
    ]
    if any(_matches(policy, caller) for policy in enforced if policy.action is Action.DENY):
        return False
    allowing = [policy for policy in enforced if policy.action is Action.ALLOW]
    return not allowing or any(_matches(policy, caller) for policy in allowing)


def _matches(policy, caller):
    return any(
        all(
            not clause.matches or any(_meets(match, caller) for match in clause.matches)
            for clause in rule.clauses
        )
        for rule in policy.rules
    )


def _meets(match, caller):
    def holds(wanted, unwanted, test):
        return (not wanted or any(map(test, wanted))) and not any(map(test, unwanted))

    return match != Match() and (
        holds(match.namespaces, match.not_namespaces, lambda each: _is_like(each, caller.namespace))
        and holds(match.principals, match.not_principals, lambda each: _is_like(each, caller.principal))
        and holds(match.source_ips, match.not_source_ips, lambda each: _contains(each, caller.source))
        and holds(
            match.destination_ips, match.not_destination_ips, lambda each: _contains(each, caller.destination)
        )
        and holds(match.destination_ports, match.not_destination_ports, lambda each: each == caller.port)
        and holds(
            match.service_accounts,
            match.not_service_accounts,
            lambda each: (each.namespace, each.service_account) == (caller.namespace, caller.account),
        )
    )


def _is_like(pattern, text):
    match pattern.kind:
        case MatchKind.PRESENCE:
            return bool(text)
        case MatchKind.PREFIX:
            return bool(text) and text.startswith(pattern.value)
        case MatchKind.SUFFIX:
            return bool(text) and text.endswith(pattern.value)
        case _:
            return text == pattern.value


def _contains(block, text):
    return ip_address(text) in ip_network((block.address, block.length), strict=False)
