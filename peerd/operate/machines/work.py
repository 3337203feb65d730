"""Add, list and remove machines outside Kubernetes, and renew the machines' folders."""

import asyncio
from collections.abc import Callable, Iterable
from ipaddress import IPv4Address
from pathlib import Path

import msgspec

from peerd.identity.machines import TOKEN_SECONDS
from peerd.kube import resources
from peerd.kube.base import FORBIDDEN, ApiError
from peerd.kube.client import request_token
from peerd.kube.resources import SERVICE, SERVICE_ACCOUNT, Resource
from peerd.model import forms, keys
from peerd.model.generated import is_generated
from peerd.model.keys import MACHINES
from peerd.operate.apply import apply, owner_of
from peerd.operate.clusters import Cluster
from peerd.operate.control_plane import find_replicas
from peerd.operate.errors import NotDoneError, refusals_of
from peerd.operate.machines.folder import Access, files_of, read_owner, write_folder
from peerd.operate.machines.objects import Machine, objects_of, read_machine
from peerd.operate.overview import Overview, read_overview
from peerd.operate.pages import SYNCZ
from peerd.operate.plan.steps import MANAGER
from peerd.operate.trees import NAMESPACE, Tree, key_of, label
from peerd.transport.address import join_address

_XDS_PORTS = ("xds", 15012)
_ALL = (
    resources.SERVICE_ENTRY,
    resources.WORKLOAD_ENTRY,
    resources.ROLE_BINDING,
    resources.ROLE,
    resources.SERVICE_ACCOUNT,
)
"""The resources that `remove` deletes. Those that send traffic to the machine come first."""


async def plan(cluster: Cluster, machine: Machine) -> tuple[Overview, list[tuple[Resource, Tree]]]:
    """Return the objects of a machine, in the order in which they are written.

    Raises:
        NotDoneError: the machine cannot be in this cluster.
        ApiError, ApiUnreachableError, PageError: the cluster could not be reached.
    """
    overview = await read_overview(cluster)
    if not overview.mode.serves_ztunnels:
        raise NotDoneError(
            f"context {cluster.context}: an istiod serves the ztunnels of this cluster; machines need peerd"
            " to serve them (`peerd serve --mode standalone` or `split`)"
        )
    if overview.ca_address:
        raise NotDoneError(
            f"context {cluster.context}: the CA at {overview.ca_address} signs in this cluster, and machines"
            " get their certificates from peerd; add the machine to a cluster without caAddress"
        )
    if machine.namespace == overview.system_namespace:
        raise NotDoneError(f"{machine}: is in the namespace of peerd; use a namespace for applications")
    if machine.network == overview.network:
        machine = msgspec.structs.replace(machine, network="")
    replica = (await find_replicas(cluster))[0]
    peerd = replica.namespace, replica.tree["spec"].get("serviceAccountName") or "default"
    objects = list(objects_of(machine, overview.cluster_domain, peerd))
    await check_names(cluster, machine, objects)
    await check_address(cluster, machine, overview.network)
    return overview, objects


async def generate(cluster: Cluster, machine: Machine) -> tuple[list[Tree], list[str]]:
    """Return the manifests of a machine, and notes on what they leave out. Raises the same errors as `plan`.

    They hold only objects that are the machine's alone, because whoever applies or deletes them replaces or
    deletes each object whole.
    """
    _, objects = await plan(cluster, machine)
    kubectl, namespace = f"kubectl {cluster.option}", machine.namespace
    notes = ["These objects need a label on their Namespace. Add it where you keep the Namespace, or run:"]
    if await cluster.client.get(NAMESPACE, "", namespace) is None:
        notes.append(f"  {kubectl} create namespace {namespace}")
    notes.append(f"  {kubectl} label namespace {namespace} {MACHINES}=true")
    shared = {NAMESPACE}
    account = await cluster.client.get(SERVICE_ACCOUNT, namespace, machine.account)
    # Kubernetes creates the account `default` in every namespace, for Pods.
    if machine.account == "default" or (account and label(account, keys.MACHINE) != machine.name):
        shared.add(SERVICE_ACCOUNT)
        notes.append(f"ServiceAccount {namespace}/{machine.account} is left out: it is not this machine's.")
    own = [(kind, tree) for kind, tree in objects if kind not in shared]
    return [{"apiVersion": kind.api_version, "kind": kind.kind, **tree} for kind, tree in own], notes


async def add(
    cluster: Cluster, machine: Machine, folder: Path, say: Callable[[str], None], *, control_plane: str
) -> None:
    """Write the objects and the folder of a machine. Raises the same errors as `plan`.

    *control_plane* is the address at which the machine reaches peerd. If it is empty, it is looked up.
    """
    check_folder(folder, machine)
    overview, objects = await plan(cluster, machine)
    control_plane = control_plane or await find_entrance(cluster, overview)
    for resource, tree in objects:
        say(f"{resource.kind} {key_of(tree)} {await _write(cluster, resource, tree)}")
    if not machine.ports:
        for tree in await _objects(cluster, resources.SERVICE_ENTRY, machine.namespace, machine.name):
            await _delete(cluster, resources.SERVICE_ENTRY, tree, say)
    await _write_folder(cluster, overview, machine, folder, control_plane)
    say(f"{folder} has what the machine needs; copy it to /etc/ztunnel there")


async def renew(
    cluster: Cluster,
    namespace: str,
    name: str,
    folder: Path,
    say: Callable[[str], None],
    *,
    control_plane: str,
) -> None:
    """Write the folder of a machine again, with a new token. Raises the same errors as `plan`."""
    entries = await _objects(cluster, resources.WORKLOAD_ENTRY, namespace, name)
    if not entries:
        raise NotDoneError(f"there is no machine {namespace}/{name}; add it with `peerd machine add`")
    machine = read_machine(entries[0])
    check_fields(machine)
    check_folder(folder, machine)
    overview = await read_overview(cluster)
    control_plane = control_plane or await find_entrance(cluster, overview)
    await _write_folder(cluster, overview, machine, folder, control_plane)
    say(f"{folder} has a new token, which is valid for {TOKEN_SECONDS // 3600} hours; copy it to the machine")


async def table(cluster: Cluster) -> list[list[str]]:
    """Raises ApiError, ApiUnreachableError and PageError."""
    overview = await read_overview(cluster)
    pages = await asyncio.gather(*(SYNCZ.read(cluster, replica) for replica in await find_replicas(cluster)))
    connected = {row.proxy for page in pages for row in page}
    entries = await cluster.client.list(resources.WORKLOAD_ENTRY, labels=keys.MACHINE)
    machines = await _machines(cluster, entries)
    return [
        ["NAME", "ADDRESS", "NETWORK", "ACCOUNT", "CONNECTED"],
        *(
            [
                str(each),
                each.address,
                each.network or overview.network or "-",
                each.account,
                "yes" if f"{each.name}.{each.namespace}" in connected else "no",
            ]
            for each in sorted(machines, key=str)
        ),
    ]


async def remove(cluster: Cluster, namespace: str, name: str, say: Callable[[str], None]) -> None:
    """Delete the objects that `add` has made for a machine.

    Raises NotDoneError if there are no such objects, if a deployment tool would create them again, or if the
    API server refuses a request.
    """
    with refusals_of(f"context {cluster.context}"):
        objects = [
            (resource, tree)
            for resource in _ALL
            for tree in await _objects(cluster, resource, namespace, name)
        ]
        if not objects:
            raise NotDoneError(f"there is no machine {namespace}/{name}; see `peerd machine list`")
        for resource, tree in objects:
            if (owner := owner_of(tree)) is not None:
                raise NotDoneError(f"{resource.kind} {key_of(tree)} belongs to {owner}; delete it there")
        accounts = [
            account
            for tree in await cluster.client.list(resources.WORKLOAD_ENTRY, namespace)
            if label(tree, keys.MACHINE) != name
            and not is_generated(tree["metadata"])
            and (account := (tree.get("spec") or {}).get("serviceAccount"))
        ]
        for resource, tree in objects:
            if resource is resources.SERVICE_ACCOUNT and tree["metadata"]["name"] in accounts:
                say(f"{resource.kind} {key_of(tree)} stays: another WorkloadEntry names it")
            else:
                await _delete(cluster, resource, tree, say)
        if accounts:
            say(f"Namespace {namespace} still has machines, because other WorkloadEntries name an account")
        else:
            forgotten = {"metadata": {"labels": {MACHINES.name: None}}}
            await cluster.client.merge(NAMESPACE, "", namespace, forgotten, manager=MANAGER)
            say(f"Namespace {namespace} changed: it has no machines any more")


async def find_entrance(cluster: Cluster, overview: Overview) -> str:
    """Return `HOST:PORT` of the load balancer through which ztunnels reach peerd; raises NotDoneError."""
    system = overview.system_namespace
    pods = [replica.tree["metadata"].get("labels") or {} for replica in await find_replicas(cluster)]
    inside = "istiod"
    for service in await cluster.client.list(resources.SERVICE, system):
        spec = service["spec"]
        selector = (spec.get("selector") or {}).items()
        ports = [port["port"] for port in spec.get("ports") or () if port.get("targetPort") in _XDS_PORTS]
        if not (ports and selector and any(selector <= each.items() for each in pods)):
            continue
        places = (service.get("status") or {}).get("loadBalancer", {}).get("ingress")
        if places:
            return join_address(places[0].get("ip") or places[0]["hostname"], ports[0])
        inside = service["metadata"]["name"]
    raise NotDoneError(
        f"context {cluster.context}: no load balancer leads to peerd's port for ztunnels; make one"
        f" (kubectl {cluster.option} expose service {inside} --namespace {system} --name machines"
        " --type LoadBalancer --port 443 --target-port xds), or give --control-plane HOST:PORT"
    )


async def _machines(cluster: Cluster, entries: list[Tree]) -> list[Machine]:
    """Return the machines among WorkloadEntries that have the machine label."""
    machines = []
    for namespace in {tree["metadata"]["namespace"] for tree in entries}:
        # A tenant can label a WorkloadEntry, but not its Namespace.
        owner = await cluster.client.get(NAMESPACE, "", namespace)
        if owner is not None and label(owner, MACHINES.name) == "true":
            machines += [read_machine(tree) for tree in entries if tree["metadata"]["namespace"] == namespace]
    return machines


async def _objects(cluster: Cluster, resource: Resource, namespace: str, name: str) -> list[Tree]:
    return await cluster.client.list(resource, namespace, labels=f"{keys.MACHINE}={name}")


async def _delete(cluster: Cluster, resource: Resource, tree: Tree, say: Callable[[str], None]) -> None:
    metadata = tree["metadata"]
    await cluster.client.delete(resource, metadata["namespace"], metadata["name"])
    say(f"{resource.kind} {key_of(tree)} deleted")


async def _write(cluster: Cluster, resource: Resource, tree: Tree) -> str:
    metadata = tree["metadata"]
    if resource is resources.SERVICE_ACCOUNT:
        present = await cluster.client.get(resource, metadata["namespace"], metadata["name"])
        if present is not None:
            # Do not label the account: another program may use it, so `remove` must not delete it.
            return "unchanged"
    outcome = await apply(cluster, resource, tree)
    if outcome.owner is not None and (outcome.changes or resource is not NAMESPACE):
        changes = f" ({', '.join(outcome.changes)})" if outcome.changes else ""
        raise NotDoneError(
            f"{resource.kind} {key_of(tree)} belongs to {outcome.owner}, which would undo a change; make the"
            f" change there{changes}. `peerd machine add --generate` prints the objects. Then run"
            " `peerd machine renew`"
        )
    return str(outcome)


async def _write_folder(
    cluster: Cluster, overview: Overview, machine: Machine, folder: Path, control_plane: str
) -> None:
    namespace, name = overview.system_namespace, resources.ROOTS_CONFIG_MAP
    roots = await cluster.client.get(resources.CONFIG_MAP, namespace, name) or {}
    pem = (roots.get("data") or {}).get("root-cert.pem", "")
    if not pem:
        raise NotDoneError(f"ConfigMap {namespace}/{name} has no root-cert.pem; is peerd ready?")
    with refusals_of(f"context {cluster.context}"):
        token = await request_token(
            cluster.client,
            machine.namespace,
            machine.account,
            audiences=[overview.token_audience],
            seconds=TOKEN_SECONDS,
        )
    files = files_of(machine, overview, Access(control_plane, pem, token))
    try:
        await asyncio.to_thread(write_folder, folder, files)
    except OSError as error:
        raise NotDoneError(f"{error.filename or folder}: {error.strerror}; name another --dir") from error


async def check_names(cluster: Cluster, machine: Machine, objects: Iterable[tuple[Resource, Tree]]) -> None:
    """Raise NotDoneError if a name in *objects* is taken by an object that does not belong to this machine.

    A Service with the machine's name is refused too, because it would get the machine's calls.
    """
    names = [
        (resource, tree["metadata"]["name"])
        for resource, tree in objects
        # A machine may share its Namespace and ServiceAccount with other workloads.
        if resource not in {NAMESPACE, SERVICE_ACCOUNT}
    ]
    if machine.ports:
        names.append((SERVICE, machine.name))
    for resource, name in names:
        for tree in await cluster.client.list(resource, machine.namespace, fields=f"metadata.name={name}"):
            if label(tree, keys.MACHINE) != machine.name:
                raise NotDoneError(
                    f"{resource.kind} {machine.namespace}/{name} exists, and is not this machine's; give the"
                    " machine another name"
                )


async def check_address(cluster: Cluster, machine: Machine, network: str) -> None:
    """Raise NotDoneError if another machine has the address. *network* is that of the cluster.

    Machines on different networks may share an address, unless both have ports: the cluster calls a machine
    directly at its address.
    """
    try:
        entries = await cluster.client.list(resources.WORKLOAD_ENTRY, labels=keys.MACHINE)
    except ApiError as error:
        if error.status != FORBIDDEN:
            raise
        entries = await cluster.client.list(resources.WORKLOAD_ENTRY, machine.namespace, labels=keys.MACHINE)
    alike = [tree for tree in entries if read_machine(tree).address == machine.address]
    for other in await _machines(cluster, alike):
        is_near = (other.network or network) == (machine.network or network)
        if str(other) != str(machine) and (is_near or (other.ports and machine.ports)):
            raise NotDoneError(
                f"--address {machine.address}: is the address of machine {other}; give another one, or first"
                f" run `peerd machine remove {other}`"
            )


def check_fields(machine: Machine) -> None:
    try:
        forms.check(forms.OBJECT, "spec.serviceAccount", machine.account)
        if machine.network:
            forms.check(forms.NETWORK, "spec.network", machine.network)
        try:
            IPv4Address(machine.address)
        except ValueError:
            problem, fix = "is not an IPv4 address", "write it like 203.0.113.5"
            raise forms.ConfigError("spec.address", repr(machine.address), problem, fix) from None
    except forms.ConfigError as error:
        raise NotDoneError(f"WorkloadEntry {machine.namespace}/{machine.entry}: {error}") from error


def check_folder(path: Path, machine: Machine) -> None:
    if read_owner(path) not in {"", str(machine)}:
        raise NotDoneError(f"{path} is the folder of {read_owner(path)}; name another one with --dir")
