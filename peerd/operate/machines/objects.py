"""The objects of a machine in the cluster (docs/optional/machines.md)."""

from collections.abc import Iterator

from peerd.kube import resources
from peerd.kube.resources import Resource
from peerd.model import keys
from peerd.model.keys import MACHINES
from peerd.model.record import Record
from peerd.operate.machines.renewal import API_ROOTS_CONFIG_MAP
from peerd.operate.trees import NAMESPACE, Tree

_IN_MESH = {"ambient.istio.io/redirection": "enabled"}
_PROTOCOLS = {"http", "http2", "https", "grpc", "tls", "tcp", "mongo"}


class Port(Record, frozen=True):
    """A port of the machine's service. The application listens on `target`."""

    name: str
    number: int
    target: int

    @property
    def protocol(self) -> str:
        """The protocol, as Istio reads it from the name: `http-web` is HTTP."""
        word = self.name.partition("-")[0]
        return word.upper() if word in _PROTOCOLS else "TCP"


class Machine(Record, frozen=True):
    """A machine. If `network` is empty, the machine is on the cluster's network."""

    namespace: str
    name: str
    address: str
    account: str
    network: str = ""
    ports: tuple[Port, ...] = ()

    @property
    def entry(self) -> str:
        """The name of the machine's WorkloadEntry.

        ztunnel finds its own workload by name. The endpoints of a ServiceEntry are named after the
        ServiceEntry. So the WorkloadEntry needs a different name than the machine's ServiceEntry.
        """
        return f"{self.name}-machine"

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"


def read_machine(entry: Tree) -> Machine:
    """Return the machine of a WorkloadEntry, which must have the machine label."""
    meta, spec = entry["metadata"], entry.get("spec") or {}
    return Machine(
        meta["namespace"],
        meta["labels"][keys.MACHINE],
        spec.get("address", ""),
        spec.get("serviceAccount", ""),
        spec.get("network", ""),
        tuple(Port(name, number, number) for name, number in (spec.get("ports") or {}).items()),
    )


def objects_of(machine: Machine, domain: str, peerd: tuple[str, str]) -> Iterator[tuple[Resource, Tree]]:
    """Yield the objects of a machine that peerd serves, in the order in which they are written.

    *peerd* is the namespace and name of peerd's ServiceAccount.
    """
    yield from _account(machine, peerd)
    yield resources.WORKLOAD_ENTRY, _workload_entry(machine)
    if machine.ports:
        yield resources.SERVICE_ENTRY, _service_entry(machine, domain)


def objects_for_istiod(machine: Machine) -> Iterator[tuple[Resource, Tree]]:
    """Yield the objects of a machine that istiod serves, in the order in which they are written."""
    reading_roots = {
        "apiGroups": [""],
        "resources": ["configmaps"],
        "resourceNames": [resources.ROOTS_CONFIG_MAP, API_ROOTS_CONFIG_MAP],
        "verbs": ["get"],
    }
    yield from _account(machine, (machine.namespace, machine.account), reading_roots)
    entry = _workload_entry(machine)
    entry["metadata"]["labels"][keys.TLS_MODE] = "disabled"  # or istiod tells Envoys that it has a sidecar
    yield resources.WORKLOAD_ENTRY, entry
    if machine.ports:
        yield resources.SERVICE, _service(machine)


def self_renewing_account(binding: Tree) -> str:
    """Return the account of a machine's RoleBinding, or "" if it lets peerd renew the token instead."""
    own = (
        each
        for each in binding.get("subjects") or ()
        if each.get("namespace") == binding["metadata"]["namespace"]
    )
    return next((each["name"] for each in own), "")


def _account(machine: Machine, renewer: tuple[str, str], *rules: Tree) -> Iterator[tuple[Resource, Tree]]:
    """Yield the Namespace, the account, and a Role that lets the account *renewer* make its tokens."""
    yield NAMESPACE, {"metadata": {"name": machine.namespace, "labels": {MACHINES.name: "true"}}}
    yield resources.SERVICE_ACCOUNT, {"metadata": _metadata(machine, machine.account)}
    role = f"peerd-machine-{machine.name}"
    renewing = {
        "apiGroups": [""],
        "resources": ["serviceaccounts/token"],
        "resourceNames": [machine.account],
        "verbs": ["create"],
    }
    yield resources.ROLE, {"metadata": _metadata(machine, role), "rules": [renewing, *rules]}
    yield (
        resources.ROLE_BINDING,
        {
            "metadata": _metadata(machine, role),
            "roleRef": {"apiGroup": resources.ROLE.group, "kind": resources.ROLE.kind, "name": role},
            "subjects": [
                {"kind": resources.SERVICE_ACCOUNT.kind, "namespace": renewer[0], "name": renewer[1]}
            ],
        },
    )


def _metadata(machine: Machine, name: str) -> Tree:
    return {"name": name, "namespace": machine.namespace, "labels": {keys.MACHINE: machine.name}}


def _workload_entry(machine: Machine) -> Tree:
    spec: Tree = {"address": machine.address, "serviceAccount": machine.account}
    if machine.network:
        spec["network"] = machine.network
    if machine.ports:
        spec["ports"] = {port.name: port.target for port in machine.ports}
    metadata = _metadata(machine, machine.entry)
    metadata["labels"]["app"] = machine.name
    return {"metadata": {**metadata, "annotations": _IN_MESH}, "spec": spec}


def _service(machine: Machine) -> Tree:
    """Return a Service, because istiod adds the endpoints of other clusters to no ServiceEntry.

    Its target ports are numbers. istiod can copy the entry for a mirror, and a copy lacks the entry's ports.
    """
    metadata = _metadata(machine, machine.name)
    metadata["labels"]["app"] = machine.name
    ports = [{"name": port.name, "port": port.number, "targetPort": port.target} for port in machine.ports]
    spec = {"selector": {keys.MACHINE: machine.name}, "ports": ports, "ipFamilies": ["IPv4"]}
    return {"metadata": metadata, "spec": spec}


def _service_entry(machine: Machine, domain: str) -> Tree:
    """Return the machine's service.

    A machine on a different network sends its calls through gateways. But this cluster still calls the
    machine directly at its address. So in that case the ServiceEntry lists the address as an endpoint, and
    does not select the WorkloadEntry.
    """
    metadata = _metadata(machine, machine.name)
    metadata["labels"]["app"] = machine.name
    spec: Tree = {
        "hosts": [f"{machine.name}.{machine.namespace}.svc.{domain}"],
        "location": "MESH_INTERNAL",
        "resolution": "STATIC",
        "ports": [
            {"number": port.number, "name": port.name, "protocol": port.protocol, "targetPort": port.target}
            for port in machine.ports
        ],
    }
    if machine.network:
        spec["endpoints"] = [{"address": machine.address, "serviceAccount": machine.account}]
        return {"metadata": {**metadata, "annotations": _IN_MESH}, "spec": spec}
    return {
        "metadata": metadata,
        "spec": {**spec, "workloadSelector": {"labels": {keys.MACHINE: machine.name}}},
    }
