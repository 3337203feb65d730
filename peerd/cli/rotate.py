"""The steps of `peerd certs rotate`, in folders or in the Secrets of running clusters."""

import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from cryptography import x509

from peerd.cli.contexts import Session
from peerd.cli.plans import Dialogue
from peerd.cli.terminal import say
from peerd.identity import ca_create, ca_rotate
from peerd.identity.ca_bundle import CaBundle, load_bundle
from peerd.identity.rotation import before_removal, before_signing
from peerd.model import forms
from peerd.operate.clusters import access_options, peerd_command
from peerd.operate.errors import FINDINGS
from peerd.operate.join.roots import by_key
from peerd.operate.join.rotating import Signer, find_root, has_other_peers, plan_change, read_signer
from peerd.operate.join.site import Options, Plan
from peerd.operate.roots import obstacles
from peerd.transport.tls import public_key_sha256

ADD, SIGN, REMOVE = "--add-root", "--issuer", "--remove-root"


@dataclass(frozen=True)
class Rotation:
    """One `step`, with the folder of its `root`. The mesh is asked through `contexts`."""

    session: Session
    step: str
    root: Path
    contexts: tuple[str, ...]
    force: bool
    days: int
    use_rsa: bool

    async def in_folders(self, directories: Sequence[Path]) -> None:
        root, now = ca_create.load_root_certificate(self.root), time.time()
        if self.step != ADD and self.contexts:
            await self._ask_mesh([load_bundle(each, now) for each in directories], root)
        elif self.step != ADD:
            say("Only these folders are checked. Use --contexts to check the whole mesh.", error=True)
        for directory in directories:
            if self.step == ADD:
                ca_rotate.add_root(directory, root, now)
                say(f"{directory}: root added; wait until workloads have it, then switch the issuer")
            elif self.step == SIGN:
                issuer = ca_create.load_root(self.root)
                ca_rotate.new_issuer(directory, issuer, now, days=self.days, use_rsa=self.use_rsa)
                say(f"{directory}: signs with a new key; remove the old root when all workloads have renewed")
            else:
                ca_rotate.remove_root(directory, root, now)
                say(f"{directory}: root removed")

    async def in_clusters(self, contexts: Sequence[str], options: Options, *, yes: bool) -> None:
        clusters = await self.session.open(contexts)
        signers = [await read_signer(cluster, options) for cluster in clusters]
        plan = await {ADD: self._add, SIGN: self._sign, REMOVE: self._remove}[self.step](signers)
        dialogue = Dialogue(self.session, [each.context for each in clusters])
        if await dialogue.offer(plan, options, dry_run=None, yes=yes):
            dialogue.conclude(plan)

    async def _add(self, signers: Sequence[Signer]) -> Plan:
        root = ca_create.load_root_certificate(self.root)
        key, effect = public_key_sha256(root), "none fails. That root can then sign any identity of this mesh"
        plan = await plan_change(
            signers, f"add the root {key}", effect, lambda bundle, _: ca_rotate.with_root(bundle, root)
        )
        plan.next = [
            *self._tell_peers(signers, "--approve-root", key),
            self._later(signers, SIGN, str(self.root)),
        ]
        return plan

    async def _sign(self, signers: Sequence[Signer]) -> Plan:
        issuer, bundles = ca_create.load_root(self.root), [signer.ca.bundle for signer in signers]
        key = public_key_sha256(issuer.certificate)
        change = partial(
            ca_rotate.with_issuer, root=issuer, now=time.time(), days=self.days, use_rsa=self.use_rsa
        )
        effect = "they fail only where a proxy lacks that root"
        plan = await plan_change(signers, f"sign with a new key under the root {key}", effect, change)
        await self._ask_mesh(bundles, issuer.certificate)
        former = by_key(root for bundle in bundles for root in bundle.signing_roots).keys() - {key}
        plan.next = [self._later(signers, REMOVE, old) for old in sorted(former)]
        return plan

    async def _remove(self, signers: Sequence[Signer]) -> Plan:
        is_key = forms.fits(forms.SHA256, key := str(self.root).lower())
        root = find_root(signers, key if is_key else ca_create.load_root_certificate(self.root))
        effect = "they fail only where a certificate is still under that root"
        change = partial(ca_rotate.without_root, root=root)
        plan = await plan_change(signers, f"remove the root {public_key_sha256(root)}", effect, change)
        await self._ask_mesh([signer.ca.bundle for signer in signers], root)
        plan.next = self._tell_peers(signers)
        return plan

    def _tell_peers(self, signers: Sequence[Signer], *words: str) -> list[str]:
        if not has_other_peers(signers):
            return []
        contexts = self.contexts if len(self.contexts) > len(signers) else (*self.contexts, "PEERS")
        access = access_options(self.session.kubeconfig, signers[0].cluster)
        return [f"to tell the other clusters, run `{peerd_command('join', contexts, *words, *access)}`"]

    def _later(self, signers: Sequence[Signer], *words: str) -> str:
        clusters = ",".join(signer.cluster.context for signer in signers)
        access = access_options(self.session.kubeconfig, signers[0].cluster)
        command = peerd_command("certs rotate", self.contexts, "--clusters", clusters, *words, *access)
        return f"in a day, when all proxies have new certificates, run `{command}`"

    async def _ask_mesh(self, bundles: Sequence[CaBundle], root: x509.Certificate) -> None:
        """Exit if signing under *root*, or removing it, would cut off a cluster."""
        if self.step == REMOVE and all(ca_rotate.is_renewed(each, root) for each in bundles):
            return
        changed = {ca_rotate.cluster_of(each.certificate) for each in bundles}
        check = before_signing if self.step == SIGN else before_removal
        in_the_way = await obstacles(
            await self.session.open(self.contexts), root, check, time.time(), changed
        )
        for each in in_the_way:
            say(f"peerd: {'warning' if self.force else 'error'}: {each}", error=True)
        if in_the_way and not self.force:
            say("Nothing was changed. --force does the step anyway, and breaks connections.", error=True)
            sys.exit(FINDINGS)
