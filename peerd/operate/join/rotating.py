"""The plans of `certs rotate --clusters`. They edit the live Secret, so the roots of peers stay."""

from collections.abc import Callable, Sequence
from pathlib import Path

from cryptography import x509

from peerd.identity.ca_bundle import CaBundle
from peerd.kube.resources import OPERATOR_CA
from peerd.model.record import Record
from peerd.operate.clusters import Cluster
from peerd.operate.errors import NotDoneError
from peerd.operate.install.running_istio import Ca, NoIstiodError, read_ca
from peerd.operate.join import restarts, roots
from peerd.operate.join.site import Options, Plan, Site, read_site
from peerd.operate.namespaces import peerd_namespaces
from peerd.operate.plan.steps import Step
from peerd.transport.tls import public_key_sha256


class Signer(Record, frozen=True):
    """A cluster with a CA of its own. `site` is None if it has no istiod."""

    cluster: Cluster
    ca: Ca
    site: Site | None

    @property
    def served(self) -> tuple[x509.Certificate, ...]:
        """The roots that proxies get. Only an istiod needs a restart to follow the Secret."""
        return self.site.istio.roots if self.site else self.ca.bundle.roots


async def read_signer(cluster: Cluster, options: Options) -> Signer:
    """Read the CA that signs in a cluster. Raises NotDoneError if another program makes the cluster's CA."""
    try:
        site = await read_site(cluster, options)
        ca = site.ca
    except NoIstiodError:
        site, ca = None, await read_ca(cluster, (await peerd_namespaces(cluster))[0])
    if ca is None:
        raise NotDoneError(f"{cluster}: no Secret {OPERATOR_CA} signs there; change the roots in its CA")
    if owned := roots.ownership(ca):
        raise NotDoneError(f"{cluster}: {owned}, which would undo the change; make it there")
    return Signer(cluster, ca, site)


def find_root(signers: Sequence[Signer], wanted: str | x509.Certificate) -> x509.Certificate:
    """Return a trusted root. *wanted* is its key, or the root itself."""
    trusted = {root for signer in signers for root in (*signer.ca.bundle.roots, *signer.served)}
    found = [root for root in trusted if wanted in {root, public_key_sha256(root)}]
    if not found:
        keys = ", ".join(sorted(roots.by_key(trusted)))
        raise NotDoneError(f"--remove-root: is none of the roots of these clusters, which are {keys}")
    return min(found, key=lambda root: root.not_valid_after_utc)  # a renewed root has the same key


def has_other_peers(signers: Sequence[Signer]) -> bool:
    sites = [signer.site for signer in signers if signer.site]
    return any(site.journal.peers.keys() - {other.name for other in sites} for site in sites)


async def plan_change(
    signers: Sequence[Signer], title: str, effect: str, change: Callable[[CaBundle, Path], dict[str, bytes]]
) -> Plan:
    """*change* returns the files to replace. After an interruption, only the restart may be left."""
    plan, last = Plan(), []
    for signer in signers:
        context, ca, site = signer.cluster.context, signer.ca, signer.site
        if files := change(ca.bundle, Path(f"{signer.cluster}: Secret {OPERATOR_CA}")):
            write = roots.write_ca(signer.cluster, ca, files)
            plan.steps.append(Step(f"Change Secret {OPERATOR_CA}: {title}", [write], context, effect))
            plan.chores.append(f"{context}: renew your backups and other copies of Secret {OPERATOR_CA}")
        if site and (files or set(signer.served) != set(ca.bundle.roots)):
            roots.check_loaded(plan, site)
            restart = restarts.restart_istiod(site, {}, plan.made_at)
            last.append(Step("Restart istiod", restart, context, await restarts.effect_of_istiod(site, {})))
    plan.steps += last
    return plan
