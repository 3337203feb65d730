"""Removes Istio's remote secrets, and brings them back.

For the way back, each one is stored in the cluster that it gives access to. It is encrypted, and the key
stays in the cluster that had it. So no cluster holds another's kubeconfig, or can change what is restored.
"""

from functools import partial
from hashlib import sha256

import msgspec
from cryptography.fernet import Fernet, InvalidToken

from peerd.kube.resources import GATEWAY, POD, SECRET
from peerd.model.kube.gateway import ISTIOS_EAST_WEST_CLASS
from peerd.model.mirror_secret import is_mirror_secret
from peerd.model.printable import some
from peerd.operate.control_plane import read_remote_clusters
from peerd.operate.errors import NotDoneError
from peerd.operate.join import mirrors
from peerd.operate.join.journal import NAME, Peer, read_secret, secret_of
from peerd.operate.join.replacement import a_sidecar, blocking_problems, unreplaced_services
from peerd.operate.join.site import Plan, Site, manager_of
from peerd.operate.plan.steps import Action, Later, Pause, Try, Wait, Write, delete, patch
from peerd.operate.trees import Tree, is_ready, key_of

_PUSH_SECONDS = 10.0  # istiod delays a push by at most this long (PILOT_DEBOUNCE_MAX)
_ANYWAY = "or use --force to go on anyway"


def _secret_for(site: Site, other: Site) -> Tree | None:
    return next((tree for tree in site.remote_secrets if other.istio.cluster in tree.get("data", ())), None)


def copy_name(cluster: str) -> str:
    return f"{NAME}-{sha256(cluster.encode()).hexdigest()[:10]}"


async def plan_removal(plan: Plan, site: Site, other: Site) -> None:
    secret = _secret_for(site, other)
    if secret is None:
        return
    if site.cluster.context in site.options.keep_secrets:
        plan.chores.append(
            f"{site}: to remove the remote secrets, run this again without --keep-remote-secrets"
        )
        return
    effect = f"none fails, because each global Service of {other} must first have endpoints from peerd"
    if site.options.force:
        effect = f"some may FAIL, because --force skips the checks; sidecars lose Services of {other}"
    elif sidecars := await _sidecars(site, other):  # no refusal, or a tenant could keep peerd out
        plan.notes.append(f"{site}: the command will stop before it removes the remote secret. {sidecars}")
    if manager := manager_of(secret):
        title = f"Check that peerd replaces the remote secret {key_of(secret)}"
        plan.chores.append(
            f"{site}: when peerd has replaced the remote secret {key_of(secret)}, remove it in {manager},"
            " and run this command again"
        )
        plan.add(site, title, effect, *_await_replacement(site, other))
    else:
        title = f"Remove the remote secret {key_of(secret)}; {other} keeps it, encrypted, for `peerd leave`"
        site.journal.lost_cluster |= site.restarts_after_removal
        like = _copy(site, other, b""), Write(site.cluster, "delete", SECRET, secret)
        remove = Later(partial(_remove, site, other, secret), like)
        plan.add(site, title, effect, *_await_replacement(site, other), remove)


def _copy(site: Site, other: Site, sealed: bytes) -> Write:
    copy = secret_of(other.istio.namespace, copy_name(site.name), {"sealed": sealed})
    return Write(other.cluster, "apply", SECRET, copy)


async def _remove(site: Site, other: Site, secret: Tree) -> list[Action]:
    peer, metadata, cluster = site.peer(other), secret["metadata"], other.istio.cluster
    key = peer.secret_key or Fernet.generate_key().decode()
    kept = {
        "metadata": {
            each: metadata[each]
            for each in ("name", "namespace", "labels", "annotations")
            if each in metadata
        },
        "data": {cluster: secret["data"][cluster]},
    }
    keep = site.note(peer, secret_key=key), _copy(site, other, Fernet(key).encrypt(msgspec.json.encode(kept)))
    del secret["data"][cluster]
    if secret["data"]:  # it also has other clusters, and `kubectl apply` leaves a copy in an annotation
        no_copy = {"annotations": {"kubectl.kubernetes.io/last-applied-configuration": None}}
        return [*keep, patch(site.cluster, SECRET, secret, {"metadata": no_copy, "data": {cluster: None}})]
    return [*keep, Write(site.cluster, "delete", SECRET, secret)]


def _await_replacement(site: Site, other: Site) -> list[Action]:
    async def obstacle() -> str:
        if site.options.force:
            return await mirrors.not_read(site, [other.name])
        if sidecars := await _sidecars(site, other):
            raise NotDoneError(f"{site.cluster}: {sidecars}")
        return await _losses(site, other)

    return [Wait(obstacle), Pause(_PUSH_SECONDS)]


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
    effect = (
        "some may FAIL, because --force goes on in any case"
        if site.options.force
        else "the link stays until the remote secret works"
    )
    force, cluster = site.options.force, other.istio.cluster
    needed = partial(Try, advice="" if force else f", {_ANYWAY}", goes_on=force)
    plan.add(
        site,
        title,
        effect,
        needed(mirrors.free_id(site, cluster), otherwise=[Later(partial(mirrors.drop_id, site, cluster))]),
        needed(
            [
                Later(partial(_restore, site, other, peer.secret_key)),
                Wait(partial(_not_taken_over, site, other)),
            ]
        ),
        Pause(_PUSH_SECONDS),
        delete(other.cluster, SECRET, other.istio.namespace, copy_name(site.name)),
        site.note(peer, secret_key=""),
        stale=("istiod",) if site.restarts_after_removal else (),
    )
    return True


async def _restore(site: Site, other: Site, key: str) -> list[Write]:
    if present := _secret_for(site, other):  # if the mirror had the id first, istiod waits for a change
        touches = ({"metadata": {"annotations": {NAME: value}}} for value in ("read again", None))
        return [patch(site.cluster, SECRET, present, touch) for touch in touches]
    sealed = await read_secret(other.cluster, other.istio.namespace, copy_name(site.name), "sealed")
    try:
        secret = msgspec.json.decode(Fernet(key).decrypt(sealed))
    except InvalidToken:
        raise NotDoneError(
            f"{other.cluster}: Secret {copy_name(site.name)} is missing or was changed; give {site} a new"
            " remote secret with `istioctl create-remote-secret`"
        ) from None
    if await site.cluster.client.get(SECRET, site.istio.namespace, secret["metadata"]["name"]):
        return [patch(site.cluster, SECRET, secret, {"data": secret["data"]})]
    return [Write(site.cluster, "create", SECRET, secret)]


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
        states = {
            row.id: row.sync_status
            for row in await read_remote_clusters(site.cluster, pod)
            if not is_mirror_secret(row.secret_name.rpartition("/")[2])
        }
        if states.get(other.istio.cluster) != "synced":
            return f"{name} cannot read {other}; renew the secret with `istioctl create-remote-secret`"
    return ""
