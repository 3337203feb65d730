"""Gathers the facts for `peerd explain`, with whatever permissions the user has."""

import asyncio
from collections.abc import Iterable, Sequence
from contextlib import suppress

import msgspec

from peerd.explain.attached import backends_of
from peerd.explain.facts import Call, Objects, PodPort, Served, dig
from peerd.explain.hostnames import service_of
from peerd.explain.network import east_west_gateways
from peerd.explain.steps import Explanation
from peerd.explain.trace import explain
from peerd.explain.view import View
from peerd.kube import resources
from peerd.kube.base import FORBIDDEN, NOT_FOUND, ApiError, ApiUnreachableError
from peerd.kube.resources import Resource, resource_of
from peerd.model import forms
from peerd.model.kube import kinds
from peerd.model.kube.attached import ATTACHED_KINDS
from peerd.model.printable import some
from peerd.model.resource import DecodeError
from peerd.operate.clusters import Cluster
from peerd.operate.control_plane import PageError, find_replicas, read_page, searched, with_emergency_stop
from peerd.operate.errors import explain as explain_error
from peerd.operate.namespaces import GATEWAY_NAMESPACE, component_namespaces, peerd_namespaces
from peerd.operate.pages import Page
from peerd.operate.port_forward import is_listening
from peerd.operate.trees import NAMESPACE, Tree, is_ready
lazy from peerd.explain.derived import derived_view  # loads all of derivation

_POLICIES = [resource_of(kind) for kind in (kinds.AUTHORIZATION_POLICY, kinds.PEER_AUTHENTICATION)]
_FOR_CAUSES = [
    resources.POD,
    resources.SERVICE,
    _POLICIES[0],
    resources.NETWORK_POLICY,
    resources.SERVICE_ENTRY,
    resources.WORKLOAD_ENTRY,
]
_FOR_DERIVATION = [
    _POLICIES[1],
    resources.GATEWAY,
    resources.SERVICE_EXPORT,
    resource_of(kinds.ENDPOINT_SLICE),
]
_OTHER_POLICIES = {
    "cilium.io/v2": "CiliumNetworkPolicies",
    "crd.projectcalico.org/v1": "Calico policies",
    "projectcalico.org/v3": "Calico policies",
    "crd.antrea.io/v1beta1": "Antrea policies",
    "policy.networking.k8s.io/v1alpha1": "AdminNetworkPolicies",
    "policy.networking.k8s.io/v1alpha2": "ClusterNetworkPolicies",
}
_TEST_CONNECTIONS = 8
_BACKENDS = 8

_Lists = dict[tuple[str, str], tuple[Tree, ...]]


async def explain_call(
    call: Call, home: Cluster, others: Sequence[Cluster] = (), *, connect: bool = True
) -> tuple[Explanation, bool]:
    """Explain a call from the cluster *home*, and return whether all *others* answered too.

    With *connect*, test whether a program listens on the called Pods' port. Raises ApiError and
    ApiUnreachableError if *home* does not answer.
    """
    notes: list[str] = []
    here = await _view(home, call, notes)
    service = here.records.service(call)
    # Other clusters know neither the caller nor what its short name stands for.
    there = Call(call.host, call.port, call.namespace)
    if service is not None:
        there = Call(service.hostname, call.port, service.namespace)

    async def far_view(cluster: Cluster) -> View | None:
        try:
            return await _view(cluster, there, notes)
        except (ApiError, ApiUnreachableError) as error:
            notes.append(f"context {cluster.context} could not be reached: {error}")
            return None

    others = [cluster for cluster in others if cluster is not home]
    views = [here, *filter(None, await asyncio.gather(*map(far_view, others)))]
    await _add_backends([home, *others], views, there)
    explanation = explain(call, here, views[1:])
    to_test = sorted({target for step in explanation.steps for target in step.to_test})[:_TEST_CONNECTIONS]
    if connect and to_test:
        listening = await _test(to_test, [home, *others])
        for view in views:
            view.objects = msgspec.structs.replace(view.objects, listening=listening)
        explanation = explain(call, here, views[1:])
    notes += explanation.notes
    return msgspec.structs.replace(explanation, notes=tuple(sorted(notes))), len(views) > len(others)


async def _test(to_test: Sequence[PodPort], clusters: Iterable[Cluster]) -> dict[PodPort, bool]:
    credentials = {cluster.context: cluster.credentials for cluster in clusters}
    answers = await asyncio.gather(
        *(
            is_listening(credentials[target.context], target.namespace, target.pod, target.port)
            for target in to_test
        )
    )
    return {target: answer for target, answer in zip(to_test, answers, strict=True) if answer is not None}


async def _view(cluster: Cluster, call: Call, notes: list[str]) -> View:
    answer = await _ask_peerd(cluster, call)
    system = (await peerd_namespaces(cluster))[0]
    namespaces, wanted = {service_of(call.host, call.namespace)[0]}, _FOR_CAUSES
    if isinstance(answer, View):
        records = answer.records
        namespaces |= {each.namespace for each in records.services.values()}
        namespaces |= {each.namespace for each in records.workloads.values() if not records.services}
    else:
        notes.append(f"in {cluster.context}, only objects and their status were read, because {answer}")
        wanted = [*_FOR_CAUSES, *_FOR_DERIVATION]
    # The guess from a name outside the mesh may be no namespace at all.
    namespaces = {each for each in namespaces if forms.fits(forms.NAMESPACE, each)}
    root = (isinstance(answer, View) and answer.served.root_namespace) or system
    lists: _Lists = {}
    await asyncio.gather(
        *(_read(cluster, lists, resource, namespace) for namespace in namespaces for resource in wanted),
        *(_read(cluster, lists, resource, root) for resource in _POLICIES),
        *(_read(cluster, lists, NAMESPACE, each, each) for each in {*namespaces, call.namespace}),
    )
    if call.pod and ("Pod", call.namespace) not in lists:
        await _read(cluster, lists, resources.POD, call.namespace, call.pod)
    if (
        not isinstance(answer, View)
        or any(e.waypoint for e in answer.records.services.values())
        or any(e.waypoint for e in answer.records.workloads.values())
    ):
        await asyncio.gather(*(_read_attached(cluster, lists, each) for each in {*namespaces, root}))
    if isinstance(answer, View):
        nodes, dns = await _components(cluster)
        view = View(answer.served, Objects(lists, system, nodes, dns), cluster.context)
    else:
        view = derived_view(call, Objects(lists, system), cluster.context)
    return await _with_network(cluster, view, {*namespaces, *([call.namespace] if call.pod else [])}, notes)


async def _with_network(cluster: Cluster, view: View, namespaces: set[str], notes: list[str]) -> View:
    """Add the gateways between clusters, and the NetworkPolicies of their namespaces and of *namespaces*."""
    own = {key.partition("/")[0] for key in view.served.gateways}
    found: _Lists = {}
    places = sorted({view.objects.system_namespace, *(own or [GATEWAY_NAMESPACE])})
    await asyncio.gather(*(_read(cluster, found, resources.GATEWAY, each) for each in places))
    gateways = tuple(tree for key in sorted(found) for tree in found[key])
    own |= {tree["metadata"]["namespace"] for tree in east_west_gateways(gateways)}
    lists: _Lists = {key: tuple(map(dict, trees)) for key, trees in view.objects.lists.items()}
    await _read_network(cluster, lists, namespaces | own, notes)
    others = await _other_policies(cluster)
    objects = msgspec.structs.replace(view.objects, lists=lists, gateways=gateways, other_policies=others)
    return View(view.served, objects, view.context, from_objects=view.from_objects)


async def _read_network(cluster: Cluster, lists: _Lists, namespaces: set[str], notes: list[str]) -> None:
    """Add the NetworkPolicies of *namespaces*, and the objects that their selectors match."""
    wanted = resources.NETWORK_POLICY, resources.POD
    missing = [(to, each) for each in namespaces for to in wanted if (to.kind, each) not in lists]
    await asyncio.gather(
        *(_read(cluster, lists, resource, namespace) for resource, namespace in missing),
        *(
            _read(cluster, lists, NAMESPACE, each, each)
            for each in namespaces
            if ("Namespace", each) not in lists
        ),
    )
    if hidden := sorted(each for each in namespaces if ("NetworkPolicy", each) not in lists):
        notes.append(f"in {cluster.context}, you may not list the NetworkPolicies of {some(hidden)}")


async def _other_policies(cluster: Cluster) -> tuple[str, ...]:
    """Return the installed kinds of network policies that peerd cannot read. Every user may ask this."""
    served = await asyncio.gather(*map(cluster.client.plurals, _OTHER_POLICIES))
    return tuple(
        dict.fromkeys(
            name
            for name, plurals in zip(_OTHER_POLICIES.values(), served, strict=True)
            if any(each.endswith("networkpolicies") for each in plurals)
        )
    )


async def _read_attached(cluster: Cluster, lists: _Lists, namespace: str) -> None:
    async def read(kind: kinds.Kind) -> None:
        for version in kind.versions:
            if not lists.get((kind.name, namespace)):
                await _read(cluster, lists, resource_of(kind, version), namespace)

    await asyncio.gather(*map(read, ATTACHED_KINDS.values()))


async def _add_backends(clusters: Sequence[Cluster], views: Sequence[View], call: Call) -> None:
    """Ask each cluster's peerd about the services to which the routes of the called name lead."""
    by_context, hosts = {each.context: each for each in clusters}, backends_of(call, views)[:_BACKENDS]

    async def ask(view: View) -> None:
        with suppress(ApiError, ApiUnreachableError):  # the explanation then says what it has not followed
            for host in hosts:
                answer = await _ask_peerd(by_context[view.context], Call(host, namespace=call.namespace))
                if isinstance(answer, View):
                    view.backends[host] = answer.served

    await asyncio.gather(*(ask(view) for view in views if not view.from_objects))


async def _ask_peerd(cluster: Cluster, call: Call) -> View | str:
    """Return what peerd serves, or why it cannot be asked. The API server checks the right to ask."""
    try:
        replicas = await find_replicas(cluster)
    except ApiError as error:
        if error.status != FORBIDDEN:
            raise
        return "you may not ask peerd"
    problem = f"no ready Pod of peerd runs {await searched(cluster)}"
    for replica in (each for each in replicas if each.ready):
        try:
            page = await read_page(
                cluster, replica, "call", host=call.host, namespace=call.namespace, pod=call.pod
            )
            return View(Page("call", Served).decode(page))
        except (PageError, DecodeError) as error:
            problem = explain_error(error)
    return with_emergency_stop(problem, replicas)


async def _read(cluster: Cluster, lists: _Lists, resource: Resource, namespace: str, name: str = "") -> None:
    """Add the objects of a namespace, or the one with *name*, to *lists* if the user may read them."""
    try:
        if resource.namespaced:
            fields = name and f"metadata.name={name}"
            trees = await cluster.client.list(resource, namespace, fields=fields, empty_on={NOT_FOUND})
        else:
            trees = list(filter(None, [await cluster.client.get(resource, "", name)]))
        lists[resource.kind, namespace] = tuple(trees)
    except ApiError as error:
        if error.status != FORBIDDEN:
            raise


async def _components(cluster: Cluster) -> tuple[frozenset[str] | None, bool | None]:
    """Return the nodes with a ready ztunnel, and whether istio-cni captures DNS. None means unknown."""
    trusted = await component_namespaces(cluster, ())

    async def of_operators(resource: Resource, *, labels: str = "", fields: str = "") -> list[Tree]:
        try:
            trees = await cluster.client.list(resource, labels=labels, fields=fields)
        except ApiError:
            return []
        return [tree for tree in trees if tree["metadata"]["namespace"] in trusted]

    ztunnels, settings = await asyncio.gather(
        of_operators(resources.POD, labels="app=ztunnel"),
        of_operators(resources.CONFIG_MAP, fields="metadata.name=istio-cni-config"),
    )
    captures = [str(dig(tree, "data", "AMBIENT_DNS_CAPTURE")).lower() == "true" for tree in settings]
    nodes = frozenset(dig(pod, "spec", "nodeName") for pod in ztunnels if is_ready(pod))
    return nodes if ztunnels else None, any(captures) if captures else None
