"""A table of the resource types that each caller may request (decision D37). Everything else is refused."""

from collections.abc import Callable, Collection
from enum import Enum, auto

from peerd.model import resource
from peerd.model.identity import Caller, CallerKind


class Role(Enum):
    """The role of a caller's identity."""

    ZTUNNEL = auto()  # an account on the list of trusted ztunnel accounts
    OPERATOR = auto()  # any other account of the system namespace, such as istioctl's
    MACHINE = auto()  # the account of a machine outside Kubernetes (identity/machines.py)
    WORKLOAD = auto()  # any other account; it may only request its own certificate
    GATEWAY = auto()
    PEER = auto()
    LOOPBACK = auto()


_MESH = frozenset({resource.ADDRESS, resource.AUTHORIZATION})
_DEBUG = frozenset({resource.DEBUG, resource.DEBUG_SYNCZ, resource.DEBUG_CONFIG_DUMP})

TABLE: dict[Role, frozenset[str]] = {
    Role.ZTUNNEL: _MESH,
    Role.OPERATOR: _DEBUG,
    Role.MACHINE: _MESH,
    Role.WORKLOAD: frozenset(),
    Role.GATEWAY: frozenset(
        {resource.LISTENER, resource.ROUTE, resource.CLUSTER, resource.ENDPOINT}
    ),  # no secrets: gateways read them from files
    Role.PEER: frozenset(
        {resource.FEDERATED_SERVICE, resource.SEGMENT, resource.PEER_INFO, resource.ADDRESS}
    ),
    Role.LOOPBACK: _MESH | _DEBUG,
}
GOVERNED = frozenset[str]({resource.SECRET}).union(*TABLE.values())
"""All types in the table, plus secrets. No role may request secrets (decision D37)."""


class Authorisation:
    """Uses `TABLE` to decide which resource types a caller may ask for.

    *ztunnels* lists accounts in the form `namespace/account` (setting `trusted_ztunnel_accounts`). These
    accounts have the role ZTUNNEL even if they are in *system_namespace*. *is_machine* says whether a caller
    is a machine outside Kubernetes.
    """

    def __init__(
        self,
        ztunnels: Collection[str],
        system_namespace: str,
        is_machine: Callable[[Caller], bool] = lambda _caller: False,
    ) -> None:
        self._ztunnels = frozenset(ztunnels)
        self._system_namespace = system_namespace
        self._is_machine = is_machine

    def role(self, caller: Caller) -> Role:
        if caller.kind is not CallerKind.WORKLOAD:
            return Role[caller.kind.name]  # every other kind of caller has a role of the same name
        identity = caller.identity
        if identity is None:
            return Role.WORKLOAD
        if f"{identity.namespace}/{identity.service_account}" in self._ztunnels:
            return Role.ZTUNNEL
        if identity.namespace == self._system_namespace:
            return Role.OPERATOR
        return Role.MACHINE if self._is_machine(caller) else Role.WORKLOAD

    def allowed(self, caller: Caller, type_url: str) -> bool:
        return type_url in TABLE[self.role(caller)]

    def refusal(self, caller: Caller, type_url: str) -> str:
        role = self.role(caller)
        who = f"{caller.identity or caller.kind} ({role.name.lower()})"
        if role in {Role.WORKLOAD, Role.OPERATOR} and type_url in _MESH:
            reason = "its account is not a trusted ztunnel account"
            if role is Role.WORKLOAD:
                reason += ", nor that of a machine (`peerd machine list`)"
            return f"{who} may not ask for {type_url}: {reason}"
        if type_url in _DEBUG:
            home = self._system_namespace
            fix = f"use a token of an account in {home}, such as {home}/default, but not a ztunnel's account"
            return f"{who} may not ask for {type_url}: {fix}"
        return f"{who} may not ask for {type_url}"
