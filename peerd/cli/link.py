"""`peerd multicluster link`."""

import asyncio
from collections.abc import Iterable
from functools import partial
from pathlib import Path
from typing import IO

import click

from peerd.cli.contexts import Names, Session, choose_pairs, contexts_option, with_session
from peerd.cli.manifests import directory_option, show_file
from peerd.cli.parameters import InputFile, Text, choice, namespace_option, wait_option
from peerd.cli.terminal import fail, say
from peerd.limits import CARD_BYTES
from peerd.model import forms
from peerd.model.key_values import sha256
from peerd.model.keys import IMPORTERS
from peerd.operate.card import Card, read_card
from peerd.operate.card_links import are_alike
from peerd.operate.errors import NotDoneError
from peerd.operate.files import files
from peerd.operate.link import PlannedLink, Wanted, plan_links, plan_pin, right_to_call, steps, wait
from peerd.operate.link_moves import finish_move
from peerd.operate.linked_from import as_caller
from peerd.operate.one_way import plan_one_way
from peerd.operate.pins import plan_record
from peerd.operate.plan.executor import carry_out_and_tell
from peerd.operate.plan.steps import Step
from peerd.operate.trust import Consent

_EXAMPLES = """\b
Examples:
  peerd multicluster link --contexts east,west,north
  peerd multicluster link --from east --to west
  peerd multicluster link --from east --to west --one-way
  peerd multicluster link --context east --peer west.yaml
  peerd multicluster link --contexts east,west --add-trust-domains
  peerd multicluster link --contexts east,west -o values --dir links
"""
peer_option = click.option(
    "--peer",
    "peers",
    multiple=True,
    type=InputFile("rb"),
    help="The card of a cluster that you have no access to. Use - for standard input. May be repeated.",
)
replace_option = click.option(
    "--replace",
    default=(),
    type=Names(),
    help="The clusters that take over the links that you have to their names, as after a restore from a"
    " backup. Cards are not signed, so confirm them with their owners.",
)
approve_root_option = partial(
    click.option, "--approve-root", "roots", multiple=True, metavar="SHA256", type=Text(forms.SHA256)
)


@click.command(epilog=_EXAMPLES)
@with_session
@contexts_option
@click.option("--from", "source", metavar="CONTEXT", help="Create the link only in this cluster. Needs --to.")
@click.option("--to", "target", metavar="CONTEXT", help="The cluster that the --from cluster may call.")
@peer_option
@replace_option
@namespace_option(
    default="",
    show_default="the namespace of the existing link; else the namespace of the peer's gateway, if this"
    " cluster allows links there",
    help="The namespace of the links. A link in another namespace moves there, once the new one works.",
)
@click.option(
    "--pin",
    is_flag=True,
    help="Let the peer's former CAs stop counting at once, as after a theft. Links are pinned in any case.",
)
@click.option(
    "--add-trust-domains",
    is_flag=True,
    help="Let clusters with one root and different trust domains call each other. This changes what some"
    " policies mean: see docs/optional/trust-domains.md. Standalone clusters whose trust domains are their"
    " own names do not need it.",
)
@approve_root_option(
    help="Trust the other cluster's root that has this key, as `peerd certs show` prints it. That root can"
    " then sign any identity that our ztunnels accept. May be repeated.",
)
@click.option(
    "--one-way",
    is_flag=True,
    help="With --from and --to: forbid the reverse link, even if the other cluster creates it."
    " Implies --pin.",
)
@click.option("--generate", is_flag=True, help="The same as `-o yaml`.")
@click.option(
    "-o",
    "--output",
    type=choice("yaml", "values"),
    help="Print instead of changing the clusters. `yaml` prints manifests. `values` prints all links of each"
    " cluster as Helm values for the `peering` chart.",
)
@directory_option
@wait_option(default="2m", help="How long to wait until the clusters are connected; 0: not at all.")
async def link(
    session: Session,
    *,
    contexts: tuple[str, ...],
    source: str | None,
    target: str | None,
    peers: tuple[IO[bytes], ...],
    replace: tuple[str, ...],
    namespace: str,
    pin: bool,
    add_trust_domains: bool,
    roots: tuple[str, ...],
    one_way: bool,
    generate: bool,
    output: str | None,
    directory: Path | None,
    patience: float,
) -> None:
    """Let clusters use each other's global services.

    With --contexts every cluster may call every other one. Run the command again to repair links, for example
    after a gateway got another address.
    """
    contexts, pairs = choose_pairs(contexts, source, target, other=peers, option="--peer")
    output = output or ("yaml" if generate else None)
    if directory and not output:
        fail("--dir: can be used only with -o yaml or -o values")
    if one_way and not source:
        fail("--one-way: needs --from and --to")
    if one_way and output:
        fail(f"--one-way: cannot be printed; write the annotation {IMPORTERS} into your own manifests")
    if output == "values" and (add_trust_domains or roots):
        fail(
            "-o values: prints links only; write trust domains and roots in trustedDomains of the chart peerd"
        )
    consent = Consent(add_trust_domains, frozenset(map(sha256, roots)))
    clusters = await session.open(contexts)
    wanted = Wanted(tuple(pairs), read_cards(peers, replace), namespace, pin or one_way, consent, replace)
    links = await plan_links(clusters, wanted, session.attempt)
    if output:
        for planned in links:
            with session.attempt():
                await _say_notes(planned, wanted)
        for file in files(links, values=output == "values"):
            show_file(file, directory)
        return
    written = []
    for planned in links:
        with session.attempt(planned.side.cluster.context):
            first = await _plan_right(planned, wanted, one_way=one_way)
            await carry_out_and_tell(first + await steps(planned), say)
            if planned.card not in wanted.cards or planned.card.cluster in replace:
                await carry_out_and_tell(await plan_pin(planned), say)
            written.append(planned)

    async def finish(planned: PlannedLink) -> None:
        written.remove(planned)  # a failed move has waited already, and has said why
        with session.attempt(planned.side.cluster.context):
            await finish_move(planned, say, patience)
            written.append(planned)

    await asyncio.gather(*[finish(planned) for planned in written if planned.replaced])
    if patience:
        await carry_out_and_tell([Step("", [wait(written, say)])], say, patience)


async def _say_notes(planned: PlannedLink, wanted: Wanted) -> None:
    """Say what the printed link needs besides its file."""
    for other in planned.replaced:
        say(
            f'Note: in cluster "{planned.side.name}", delete Gateway {other} only when `peerd check`'
            f" finds no error in {planned}",
            error=True,
        )
    if right := await right_to_call(planned, wanted):
        say(f"Note: Gateway {planned} works only after `{right.command}`", error=True)
    if planned.summary:
        say(f"Note: Gateway {planned} has {'; '.join(planned.summary)}", error=True)


async def _plan_right(planned: PlannedLink, wanted: Wanted, *, one_way: bool) -> list[Step]:
    """Return the steps after which the cluster that a one-way link leads to admits the caller."""
    caller, called = planned.side, planned.far_side
    if called is None:
        return []
    if one_way:
        return await plan_one_way(caller, called)
    right = await right_to_call(planned, wanted)
    first = [] if right is None else [right.step()]
    if wanted.pin and not called.links_to(caller.name):
        first += await plan_record(called, as_caller(caller))
    return first


def read_cards(files: Iterable[IO[bytes]], replace: Iterable[str] = ()) -> tuple[Card, ...]:
    cards: list[Card] = []
    for file in files:
        card, warnings = read_card(file.name, file.read(CARD_BYTES.value + 1))
        if any(are_alike(card.cluster, each.cluster) for each in cards):
            raise NotDoneError(f"--peer: two files are of cluster {card.cluster}; pass only the right one")
        cards.append(card)
        for warning in warnings:
            say(f"peerd: warning: {warning}", error=True)
    if unknown := sorted(set(replace) - {card.cluster for card in cards}):
        fail(f"--replace {unknown[0]}: no file of --peer is the card of that cluster")
    return tuple(cards)
