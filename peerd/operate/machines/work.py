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
from peerd.model.record import Record
from peerd.operate.apply import apply, owner_of
from peerd.operate.clusters import Cluster
from peerd.operate.control_plane import find_replicas
from peerd.operate.errors import NotDoneError, refusals_of
from peerd.operate.install.running_istio import Istio, read_istio
from peerd.operate.machines import istiod, load_balancer
from peerd.operate.machines.folder import Access, IstiodAccess, files_of, read_owner, write_folder
from peerd.operate.machines.objects import (
    Machine,
    objects_for_istiod,
    objects_of,
    read_machine,
    self_renewing_account,
)
from peerd.operate.machines.renewal import API_ROOTS_CONFIG_MAP, API_ROOTS_KEY
from peerd.operate.overview import Overview, read_overview
from peerd.operate.pages import SYNCZ
from peerd.operate.plan.steps import MANAGER
from peerd.operate.trees import NAMESPACE, Tree, key_of, label

_SERVICES = (SERVICE, resources.SERVICE_ENTRY)
_ALL = (
    *_SERVICES,
    resources.WORKLOAD_ENTRY,
    resources.ROLE_BINDING,
    resources.ROLE,
    resources.SERVICE_ACCOUNT,
)
"""The resources that `remove` deletes. Those that send traffic to the machine come first."""


class ControlPlane(Record, frozen=True):
    """The control plane of a cluster's machines. `istio` is None if peerd serves them."""

    overview: Overview
    istio: Istio | None


async def _read_control_plane(cluster: Cluster) -> ControlPlane:
    overview = await read_overview(cluster)
    return ControlPlane(overview, await read_istio(cluster) if overview.mode.has_istiod else None)


async def plan(cluster: Cluster, machine: Machine) -> tuple[ControlPlane, list[tuple[Resource, Tree]]]:
    """Return the objects of a machine, in the order in which they are written.

    Raises:
        NotDoneError: the machine cannot be in this cluster.
        ApiError, ApiUnreachableError, PageError: the cluster could not be reached.
    """
    plane = await _read_control_plane(cluster)
    overview, istio = plane.overview, plane.istio
    if ca_address := (istio or overview).ca_address:
        raise NotDoneError(
            f"context {cluster.context}: the CA at {ca_address} signs in this cluster, and machines get their"
            f" certificates from {'istiod' if istio else 'peerd'}; add the machine to a cluster without"
            " caAddress"
        )
    if machine.namespace == overview.system_namespace:
        raise NotDoneError(f"{machine}: is in the namespace of peerd; use a namespace for applications")
    if machine.network == overview.network:
        machine = msgspec.structs.replace(machine, network="")
    if istio is None:
        replica = (await find_replicas(cluster))[0]
        peerd = replica.namespace, replica.tree["spec"].get("serviceAccountName") or "default"
        objects = list(objects_of(machine, overview.cluster_domain, peerd))
    else:
        await istiod.check_machine(cluster, istio, machine)
        objects = list(objects_for_istiod(machine))
    await check_names(cluster, machine, objects)
    await check_address(cluster, machine, overview.network)
    return plane, objects


async def generate(cluster: Cluster, machine: Machine) -> tuple[list[Tree], list[str]]:
    """Return the manifests of a machine, and notes on what they leave out. Raises the same errors as `plan`.

    They hold only objects that are the machine's alone, because whoever applies or deletes them replaces or
    deletes each object whole.
    """
    plane, objects = await plan(cluster, machine)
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
    if plane.istio is not None:
        notes += await istiod.account_warnings(cluster, machine)
    own = [(kind, tree) for kind, tree in objects if kind not in shared]
    return [{"apiVersion": kind.api_version, "kind": kind.kind, **tree} for kind, tree in own], notes


async def add(
    cluster: Cluster, machine: Machine, folder: Path, say: Callable[[str], None], *, control_plane: str
) -> None:
    """Write the objects and the folder of a machine. Raises the same errors as `plan`.

    *control_plane* is where the machine reaches istiod or peerd. If it is empty, it is looked up.
    """
    check_folder(folder, machine)
    plane, objects = await plan(cluster, machine)
    control_plane = control_plane or await _find_load_balancer(cluster, plane, say)
    for warning in await istiod.account_warnings(cluster, machine) if plane.istio else ():
        say(warning)
    for resource, tree in objects:
        say(f"{resource.kind} {key_of(tree)} {await _write(cluster, resource, tree)}")
    # The machine may have lost its ports, or the cluster may have had another mode.
    for resource in _SERVICES:
        if resource not in dict(objects):
            for tree in await _objects(cluster, resource, machine.namespace, machine.name):
                await _delete(cluster, resource, tree, say)
    await _write_folder(cluster, plane, machine, folder, say, address=control_plane)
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
    plane = await _read_control_plane(cluster)
    if plane.istio is not None:
        await istiod.check_machine(cluster, plane.istio, machine)
        bindings = await _objects(cluster, resources.ROLE_BINDING, namespace, name)
        if machine.account not in map(self_renewing_account, bindings):
            raise NotDoneError(
                f"{machine}: no RoleBinding lets it renew its own token; run `peerd machine add` again"
            )
        for warning in await istiod.account_warnings(cluster, machine):
            say(warning)
    control_plane = control_plane or await _find_load_balancer(cluster, plane, say)
    await _write_folder(cluster, plane, machine, folder, say, address=control_plane)
    say(f"{folder} has a new token, which is valid for {TOKEN_SECONDS // 3600} hours; copy it to the machine")


async def table(cluster: Cluster) -> list[list[str]]:
    """Return a row for each machine. Raises ApiError, ApiUnreachableError and PageError."""
    overview = await read_overview(cluster)
    if overview.mode.has_istiod:
        connected = await istiod.connected_proxies(cluster, overview.system_namespace)
    else:
        pages = await asyncio.gather(*(SYNCZ.read(cluster, each) for each in await find_replicas(cluster)))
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
    for resource, tree in objects:
        if resource is resources.ROLE_BINDING and (account := self_renewing_account(tree)):
            await _say_how_to_shut_out(cluster, namespace, account, say)


async def _say_how_to_shut_out(
    cluster: Cluster, namespace: str, account: str, say: Callable[[str], None]
) -> None:
    try:
        istio = await read_istio(cluster)
    except (NotDoneError, ApiError) as error:
        say(f"The machine keeps its identity until you shut it out ({istiod.GUIDE}#shut-a-machine-out).")
        say(f"The policies for that cannot be printed: {error}")
        return
    for line in istiod.advice_after_removal(istio, namespace, account):
        say(line)


async def _machines(cluster: Cluster, entries: list[Tree]) -> list[Machine]:
    """Return the machines among WorkloadEntries that have the machine label."""
    machines, entries = [], _written(entries)
    for namespace in {tree["metadata"]["namespace"] for tree in entries}:
        # A tenant can label a WorkloadEntry, but not its Namespace.
        owner = await cluster.client.get(NAMESPACE, "", namespace)
        if owner is not None and label(owner, MACHINES.name) == "true":
            machines += [read_machine(tree) for tree in entries if tree["metadata"]["namespace"] == namespace]
    return machines


async def _objects(cluster: Cluster, resource: Resource, namespace: str, name: str) -> list[Tree]:
    return _written(await cluster.client.list(resource, namespace, labels=f"{keys.MACHINE}={name}"))


def _written(trees: list[Tree]) -> list[Tree]:
    """Leave out the entries for peers' endpoints, which have the labels that a machine's service selects."""
    return [tree for tree in trees if not is_generated(tree["metadata"])]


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


async def _find_load_balancer(cluster: Cluster, plane: ControlPlane, say: Callable[[str], None]) -> str:
    if plane.istio is None:
        return await load_balancer.of_peerd(cluster, plane.overview.system_namespace)
    return await load_balancer.of_istiod(cluster, plane.istio, say)


async def _read_roots(cluster: Cluster, namespace: str, name: str, key: str) -> str:
    tree = await cluster.client.get(resources.CONFIG_MAP, namespace, name) or {}
    if not (pem := (tree.get("data") or {}).get(key)):
        raise NotDoneError(f"ConfigMap {namespace}/{name} has no {key}; is the control plane ready?")
    return str(pem)


async def _access_to_istiod(
    cluster: Cluster, istio: Istio, machine: Machine, say: Callable[[str], None]
) -> IstiodAccess:
    if not await istiod.is_discovered(cluster, istio, "default", {}):
        say(
            "Warning: istiod's discoverySelectors hide kubernetes.default.svc, where the machine renews its"
            " token; write the API server's URL as API_SERVER into ztunnel.env"
        )
    api_roots = await _read_roots(cluster, istio.namespace, API_ROOTS_CONFIG_MAP, API_ROOTS_KEY)
    return IstiodAccess(istio.cluster, await istiod.token_audiences(cluster, istio, machine), api_roots)


async def _write_folder(
    cluster: Cluster,
    plane: ControlPlane,
    machine: Machine,
    folder: Path,
    say: Callable[[str], None],
    *,
    address: str,
) -> None:
    overview = plane.overview
    roots = await _read_roots(
        cluster, overview.system_namespace, resources.ROOTS_CONFIG_MAP, resources.ROOTS_KEY
    )
    with refusals_of(f"context {cluster.context}"):
        more = await _access_to_istiod(cluster, plane.istio, machine, say) if plane.istio else None
        token = await request_token(
            cluster.client,
            machine.namespace,
            machine.account,
            audiences=more.audiences if more else [overview.token_audience],
            seconds=TOKEN_SECONDS,
        )
    files = files_of(machine, overview, Access(address, roots, token, more))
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
