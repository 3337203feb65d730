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
from peerd.model.mirror_secret import is_mirror_secret
from peerd.model.printable import some
from peerd.operate.apply import MANAGER
from peerd.operate.control_plane import read_from_pod
from peerd.operate.errors import NotDoneError
from peerd.operate.join import mirrors
from peerd.operate.join.journal import NAME, Peer, read_secret, secret_of
from peerd.operate.join.replacement import a_sidecar, blocking_problems, unreplaced_services
from peerd.operate.join.site import Plan, Site, manager_of
from peerd.operate.trees import Tree, is_ready, key_of

_PUSH_SECONDS = 10.0  # istiod delays a push by at most this long (PILOT_DEBOUNCE_MAX)
_MONITORING_PORT = 15014
_ANYWAY = "or use --force to go on anyway"


def _secret_for(site: Site, other: Site) -> Tree | None:
    return next((tree for tree in site.remote_secrets if other.istio.cluster in tree.get("data", ())), None)


def copy_name(cluster: str) -> str:
    return f"{NAME}-{sha256(cluster.encode()).hexdigest()[:10]}"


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
        title += ", and run this command again"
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
    copy = secret_of(other.istio.namespace, copy_name(site.name), {"sealed": sealed})
    await other.cluster.client.apply(SECRET, copy, manager=MANAGER)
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
    else:
        await site.until(partial(mirrors.not_read, site, [other.name], if_too_old=""))
    await asyncio.sleep(_PUSH_SECONDS)


async def _sidecars(site: Site, other: Site) -> str:
    if pod := await a_sidecar(site):
        return (
            f"Pods with a sidecar, such as {pod}, reach every Service of {other} through the remote"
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
    return await mirrors.not_read(site, [other.name])


def plan_return(plan: Plan, site: Site, other: Site, name: str) -> bool:
    """Return whether *site* then has a remote secret for *other*, which it knows by *name*."""
    peer = site.journal.peers.get(name, Peer())
    if peer.secret_key:
        title = f"Restore the remote secret for {other}, and wait until istiod has read that cluster"
    elif _secret_for(site, other):
        title = f"Wait until istiod has read {other} through the remote secret"
    else:
        return False
    effect = "some may FAIL, because --force goes on in any case" if site.options.force else "none fails"
    plan.add(site, title, effect, partial(_restore, site, other, peer))
    return True


async def _restore(site: Site, other: Site, peer: Peer) -> None:
    copy = other.istio.namespace, copy_name(site.name)
    try:
        await mirrors.free_id(site, other.istio.cluster)
    except NotDoneError as error:
        _stop_unless_forced(site, error)
        await mirrors.drop_id(site, other.istio.cluster)
    try:
        if secret := _secret_for(site, other):
            await _touch(site, secret)
        else:
            await _unseal(site, other, peer.secret_key, await read_secret(other.cluster, *copy, "sealed"))
        await site.until(partial(_not_taken_over, site, other))
    except NotDoneError as error:
        _stop_unless_forced(site, error)
    await asyncio.sleep(_PUSH_SECONDS)
    await other.cluster.client.delete(SECRET, *copy)
    peer.secret_key = ""
    await site.note()


def _stop_unless_forced(site: Site, error: NotDoneError) -> None:
    if not site.options.force:
        raise NotDoneError(f"{error}, {_ANYWAY}") from None
    site.options.say(f"  warning: {error}")


async def _touch(site: Site, secret: Tree) -> None:
    """If the mirror had the id first, istiod ignores a remote secret until that changes."""
    place = SECRET, site.istio.namespace, secret["metadata"]["name"]
    for value in ("read again", None):
        await site.cluster.client.merge(*place, {"metadata": {"annotations": {NAME: value}}}, manager=MANAGER)


async def _unseal(site: Site, other: Site, key: str, sealed: bytes) -> None:
    try:
        secret = msgspec.json.decode(Fernet(key).decrypt(sealed))
    except InvalidToken:
        raise NotDoneError(
            f"{other.cluster}: Secret {copy_name(site.name)} is missing or was changed; give {site} a new"
            " remote secret with `istioctl create-remote-secret`"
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
        states = {
            row["id"]: row["syncStatus"]
            for row in msgspec.json.decode(page) or ()
            if not is_mirror_secret(row.get("secretName", "").rpartition("/")[2])
        }
        if states.get(other.istio.cluster) != "synced":
            return f"{name} cannot read {other}; renew the secret with `istioctl create-remote-secret`"
    return ""
