"""The steps between clusters: which cluster gets which share, and the path into each."""

from collections.abc import Iterator, Mapping
from fractions import Fraction

from peerd.explain.name import misjudged
from peerd.explain.records import Chosen, behind_ztunnel, key_of, own_port, target_port
from peerd.explain.steps import (
    ASK_OPERATOR,
    Destination,
    Result,
    Step,
    StepKind,
    failure,
    listed,
    percent,
    step_of,
)
from peerd.explain.view import View
from peerd.model.address import LoadBalancing, Service, Workload
from peerd.model.diagnostic import Diagnostic, Level, note
from peerd.model.problems.calls import CHECK, CallProblem
from peerd.model.problems.links import PeerProblem
from peerd.model.problems.paths import PathProblem
from peerd.model.problems.policies import DifferenceProblem
from peerd.model.routing import LOSS_FIX, WORKLOADS_FIX, Reason
from peerd.model.wording import bars_importer


def unseen(cluster: str, home: View, far: View | None) -> str:
    """Say how to look into *cluster*. *far* is its view, if the user has named its context."""
    if far is not None:
        return ASK_OPERATOR if far.from_objects else CHECK
    if home.is_page:
        return f"look at the Service and its Pods in {cluster}"
    return f"name the context of {cluster} too: --contexts {home.context or home.cluster},{cluster}"


def clusters_step(
    service: Service, port: int, chosen: Mapping[str, Chosen], home: View, others: Mapping[str, View]
) -> Step:
    """Return the step that says which clusters get the calls.

    The shares are those of ztunnel's choice. The reasons are those of the routing decision.
    """
    shares = {cluster: sum(each.values(), Fraction()) for cluster, each in chosen.items()}
    decided = {each.cluster: each for each in home.served.shares}
    ready = {each.cluster_id for each in home.records.ready(service)}
    offered = {each.cluster_id for each in home.records.ready(service) if target_port(service, each, port)}
    scopes = ", then ".join(
        each.name.lower() for each in (service.load_balancing or LoadBalancing()).routing_preference
    )
    destinations = []
    for cluster in dict.fromkeys((*shares, *decided)):
        share, known = shares.get(cluster, Fraction()), decided.get(cluster)
        reason, text = (
            (Reason.SERVING.value, Reason.SERVING.text) if known is None else (known.reason, known.text)
        )
        names_scopes = reason == Reason.FARTHER and cluster in offered and not home.served.mode.has_istiod
        if not share and (reason == Reason.SERVING or names_scopes):
            reason, text = Reason.NO_ENDPOINTS.value, Reason.NO_ENDPOINTS.text
            if cluster in offered and (scopes or home.served.mode.has_istiod):
                reason = Reason.FARTHER.value
                text = f"stands by, because the name prefers the caller's {scopes or 'zone'}"
        if not share and cluster in ready - offered and reason in {Reason.NO_ENDPOINTS, Reason.FARTHER}:
            reason, text = Reason.STANDBY.value, f"stands by, because it lacks port {port}"
        if not share and reason == Reason.LOSSY:  # it gets no step of its own
            text += _figures(cluster, home)
        destinations.append(Destination(cluster, share, reason, text))
    total = sum(shares.values(), Fraction())
    text = listed(f"{cluster} gets {percent(share)}" for cluster, share in shares.items())
    if text and home.served.steered_by:
        text += f", by {home.served.steered_with or 'the annotations'} in {home.served.steered_by}"
    partly = [to for to in destinations if to.share and to.reason == Reason.PARTLY_TAKEN]
    text += "".join(f"; {to.cluster} {Reason.PARTLY_TAKEN.text}" for to in partly)
    causes = dict(_kept_out_by_policies(service, port, destinations, home, others)) if shares else {}
    text = "; ".join([text or "none gets calls", *causes])
    result = Result.OK if shares and not partly and not causes else Result.WARNING
    fix = next(iter(causes.values()), "")
    return Step(StepKind.CLUSTERS, result, text, fix, home.cluster, total, (), tuple(destinations))


def _kept_out_by_policies(
    service: Service, port: int, destinations: list[Destination], home: View, others: Mapping[str, View]
) -> Iterator[tuple[str, str]]:
    """Yield why a policy here or there keeps calls from a peer, and what ends that. See also network.py."""
    for problem in home.problems(service):
        if DifferenceProblem.has(problem):
            yield problem.message, problem.fix
    for to in destinations:
        far = others.get(to.cluster) if to.reason == Reason.CLOSED else None
        if far is not None and (step := misjudged(service, port, far, Fraction())) and not step.manifest:
            yield f"in {to.cluster}, {step.text}", step.fix


def gateway_step(service: Service | None, port: int, chosen: Chosen, home: View, caller: Workload) -> Step:
    """Return the path to the *chosen* endpoints, which are in one other cluster or network."""
    first, diagnostic = next(iter(chosen)), _path(service, port, list(chosen), home)
    if diagnostic.severity is Level.OK:
        text = diagnostic.message + _local_hop(first, caller, home)
        diagnostic = lossy_path(first.cluster_id, text) if _is_lossy(first, home) else note(Level.OK, text)
    return step_of(
        diagnostic, StepKind.GATEWAY, first.cluster_id or home.cluster, sum(chosen.values(), Fraction())
    )


def lossy_path(cluster: str, *details: str) -> Diagnostic:
    text = "; ".join([f"the path to {cluster} loses packets", *details])
    return note(
        Level.ERROR,
        text,
        fix=LOSS_FIX.format(cluster=cluster),
        code=PathProblem.PeerPathIsLossy.code,
        is_sure=False,
    )


def _is_lossy(endpoint: Workload, home: View) -> bool:
    """Only the path to a gateway is measured, so it says nothing of Pods that are called directly."""
    link = home.served.link(endpoint.cluster_id)
    if link is not None and link.lossy and endpoint.network != home.served.network:
        return True
    return any(to.cluster == endpoint.cluster_id and to.reason == Reason.LOSSY for to in home.served.shares)


def _figures(cluster: str, home: View) -> str:
    link = home.served.link(cluster)
    return f" ({link.quality})" if link and link.quality else ""


def _failed_probes(cluster: str, silent: str, home: View) -> Diagnostic | None:
    link = home.served.link(cluster)
    reasons = {each.reason for each in home.served.shares if each.cluster == cluster}
    if Reason.WORKLOADS_UNREACHABLE in reasons:
        cause = f"{cluster} {Reason.WORKLOADS_UNREACHABLE.text}"
        return CallProblem.NoPathToCluster.of(cause, WORKLOADS_FIX.format(cluster=cluster))
    if link and (link.unreachable or (Reason.UNREACHABLE in reasons and not bars_importer(link.error))):
        fix = f"check the Pods and firewalls there, or {CHECK}"
        return CallProblem.NoPathToCluster.of(f"{silent} peerd's probes", fix)
    return None


def takes_local_hop(endpoint: Workload, caller: Workload, home: View) -> bool:
    """Return whether *caller* reaches *endpoint* through the gateway of its own cluster."""
    return all(home.records.hop(endpoint)) and not _hop_obstacle(caller, home)


def _hop_obstacle(caller: Workload, home: View) -> str:
    if behind_ztunnel(caller):
        return ""
    return home.served.hop_obstacle if home.served.mode.has_istiod else "istiod configures the caller"


def _local_hop(endpoint: Workload, caller: Workload, home: View) -> str:
    replicas, behind = home.records.hop(endpoint)
    if not behind:
        return ""
    is_addon = home.served.mode.has_istiod
    if obstacle := _hop_obstacle(caller, home):
        return f"; it takes no local hop, because {obstacle}"
    if not replicas:
        lacks = "Service that works" if is_addon else "replica that answers"
        return f"; it goes directly, because the local hop has no {lacks}"
    return f"; it takes the local hop at {listed(replicas)}, which retries if that fails"


def _path(service: Service | None, port: int, endpoints: list[Workload], home: View) -> Diagnostic:
    first = endpoints[0]
    cluster, link = first.cluster_id, home.served.link(first.cluster_id)
    gateways = [each.network_gateway for each in endpoints if each.network_gateway is not None]
    places = listed(f"{key_of(each).rpartition('/')[2]}:{each.hbone_mtls_port}" for each in gateways)
    places = listed(home.records.hop(first)[1]) or places
    path = f"the call enters at {places}{_figures(cluster, home)}"
    silent = f"{cluster}'s gateway {places} does not answer"
    if first.network == home.served.network:
        path, silent = "none, because the clusters share a network", f"{cluster}'s Pods do not answer"
    elif not gateways or any(home.records.gateway(each, first.namespace) is None for each in gateways):
        cause = f"no gateway into network {first.network} is known"
        return failure(CallProblem.NoPathToCluster.of(cause, CHECK))
    elif cluster in {"", home.cluster}:
        return note(Level.UNKNOWN, f"what lies behind {places} in network {first.network} is not known")
    if link is not None and bars_importer(link.error) and first.network != home.served.network:
        return note(Level.ERROR, link.error, code=PeerProblem.PeerRefused.code)  # the peer says the fix
    if (fault := _failed_probes(cluster, silent, home)) is not None:
        return failure(fault)
    is_member = service is not None and any(to.service == service.resource_name for to in first.services)
    if service is not None and is_member and own_port(service, first, port) is None and not first.addresses:
        return failure(CallProblem.ClusterLacksPort.of(cluster, port))
    if link is not None and link.state != "live":
        path += f"; the link is {link.state}, so what is known of {cluster} may be out of date"
    return note(Level.OK, path)
