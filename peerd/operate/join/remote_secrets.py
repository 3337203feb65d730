"""Removes Istio's remote secrets, and brings them back.

For the way back, each one is stored in the cluster that it gives access to. It is encrypted, and the key
stays in the cluster that had it. So no cluster holds another's kubeconfig, or can change what is restored.
"""

import asyncio
from functools import partial
from hashlib import sha256

import msgspec
from cryptography.fernet import Fernet, InvalidToken

from peerd.kube.resources import GATEWAY, POD, SECRET
from peerd.model.kube.gateway import ISTIOS_EAST_WEST_CLASS
from peerd.model.printable import some
from peerd.operate.apply import MANAGER
from peerd.operate.control_plane import read_from_pod
from peerd.operate.errors import NotDoneError
from peerd.operate.join.journal import NAME, read_secret, write_secret
from peerd.operate.join.replacement import blocking_problems, unreplaced_services
from peerd.operate.join.site import Plan, Site, manager_of
from peerd.operate.trees import Tree, is_ready, key_of

_PUSH_SECONDS = 10.0  # istiod delays a push by at most this long (PILOT_DEBOUNCE_MAX)
_MONITORING_PORT = 15014
_ANYWAY = "or use --force to go on anyway"


def _secret_for(site: Site, other: Site) -> Tree | None:
    return next((tree for tree in site.remote_secrets if other.istio.cluster in tree.get("data", ())), None)


def _copy_name(site: Site) -> str:
    return f"{NAME}-{sha256(site.name.encode()).hexdigest()[:10]}"


async def plan_removal(plan: Plan, site: Site, other: Site) -> None:
    secret = _secret_for(site, other)
    if secret is None or site.cluster.context in site.options.keep_secrets:
        return
    effect = f"none fails, because each global Service of {other} must first have endpoints from peerd"
    if site.options.force:
        effect = f"some may FAIL, because --force skips the checks; sidecars lose Services of {other}"
    elif sidecars := await _sidecars(site, other):  # no refusal, or a tenant could keep peerd out
        plan.notes.append(f"{site}: the command will stop before it removes the remote secret. {sidecars}")
    if manager := manager_of(secret):
        title = f"Check that peerd replaces the remote secret {key_of(secret)}. Then remove it in {manager}"
        plan.add(site, title, effect, partial(_await_replacement, site, other))
    else:
        title = f"Remove the remote secret {key_of(secret)}; {other} keeps it, encrypted, for `peerd leave`"
        plan.add(site, title, effect, partial(_remove, site, other, secret))


async def _remove(site: Site, other: Site, secret: Tree) -> None:
    await _await_replacement(site, other)
    peer, metadata, cluster = site.peer(other), secret["metadata"], other.istio.cluster
    key = peer.secret_key = peer.secret_key or Fernet.generate_key().decode()
    await site.note()
    kept = {
        "metadata": {
            each: metadata[each]
            for each in ("name", "namespace", "labels", "annotations")
            if each in metadata
        },
        "data": {cluster: secret["data"][cluster]},
    }
    sealed = Fernet(key).encrypt(msgspec.json.encode(kept))
    await write_secret(other.cluster, other.istio.namespace, _copy_name(site), {"sealed": sealed})
    client, place = site.cluster.client, (SECRET, metadata["namespace"], metadata["name"])
    del secret["data"][cluster]
    if secret["data"]:  # it also has other clusters, and `kubectl apply` leaves a copy in an annotation
        no_copy = {"annotations": {"kubectl.kubernetes.io/last-applied-configuration": None}}
        await client.merge(*place, {"metadata": no_copy, "data": {cluster: None}}, manager=MANAGER)
    else:
        await client.delete(*place)


async def _await_replacement(site: Site, other: Site) -> None:
    if not site.options.force:
        if sidecars := await _sidecars(site, other):
            raise NotDoneError(f"{site.cluster}: {sidecars}")
        await site.until(partial(_losses, site, other))
    await asyncio.sleep(_PUSH_SECONDS)


async def _sidecars(site: Site, other: Site) -> str:
    for pod in await site.cluster.client.list(POD, labels="security.istio.io/tlsMode=istio"):
        return (
            f"Pods with a sidecar, such as {key_of(pod)}, reach every Service of {other} through the remote"
            f" secret; move them to ambient, {_ANYWAY}"
        )
    return ""


async def _losses(site: Site, other: Site) -> str:
    if missing := await unreplaced_services(site, other):
        return (
            f"without the remote secret, {some(missing)} would lose the endpoints in {other}; correct what"
            f" the status of these Services says in both clusters, {_ANYWAY}"
        )
    for each in (site, other):
        for problem in await blocking_problems(each):
            return f"in {each}, {problem.object}: {problem.message}; {problem.fix}, {_ANYWAY}"
    return ""


def plan_return(plan: Plan, site: Site, other: Site) -> bool:
    """Return whether *site* then has a remote secret for *other*."""
    if other.name in site.journal.peers and site.peer(other).secret_key:
        title = f"Restore the remote secret for {other}, and wait until istiod has read that cluster"
        plan.add(site, title, "none fails", partial(_restore, site, other))
        return True
    return _secret_for(site, other) is not None


async def _restore(site: Site, other: Site) -> None:
    peer, copy = site.peer(other), (other.istio.namespace, _copy_name(site))
    try:
        if _secret_for(site, other) is None:
            await _unseal(site, other, await read_secret(other.cluster, *copy, "sealed"))
        await site.until(partial(_not_taken_over, site, other))
    except NotDoneError as error:
        if not site.options.force:
            raise NotDoneError(f"{error}, {_ANYWAY}") from None
        site.options.say(f"  warning: {error}")
    await asyncio.sleep(_PUSH_SECONDS)
    await other.cluster.client.delete(SECRET, *copy)
    peer.secret_key = ""
    await site.note()


async def _unseal(site: Site, other: Site, sealed: bytes) -> None:
    try:
        secret = msgspec.json.decode(Fernet(site.peer(other).secret_key).decrypt(sealed))
    except InvalidToken:
        raise NotDoneError(
            f"{other.cluster}: Secret {_copy_name(site)} is missing or was changed; give {site} a new remote"
            " secret with `istioctl create-remote-secret`"
        ) from None
    client, place = site.cluster.client, (SECRET, site.istio.namespace, secret["metadata"]["name"])
    if await client.get(*place):
        await client.merge(*place, {"data": secret["data"]}, manager=MANAGER)
    else:
        await client.create(SECRET, secret, manager=MANAGER)


async def _not_taken_over(site: Site, other: Site) -> str:
    """Say why calls to *other* would fail without peerd."""
    if site.istio.network != other.istio.network and not any(
        tree["spec"]["gatewayClassName"] == ISTIOS_EAST_WEST_CLASS and tree.get("status", {}).get("addresses")
        for tree in await other.cluster.client.list(GATEWAY)
    ):
        return (
            f"{other} has no Gateway of class istio-east-west with an address; create Istio's gateway again"
        )
    namespace = site.istio.namespace
    for pod in filter(is_ready, await site.cluster.client.list(POD, namespace, labels="app=istiod")):
        name = pod["metadata"]["name"]
        page = await read_from_pod(site.cluster, namespace, name, _MONITORING_PORT, "/debug/clusterz")
        states = {each["id"]: each["syncStatus"] for each in msgspec.json.decode(page) or ()}
        if states.get(other.istio.cluster) != "synced":
            return f"{name} cannot read {other}; renew the secret with `istioctl create-remote-secret`"
    return ""
