"""What all views of the page share: their facts, and the head and foot of the document."""

from base64 import b64encode
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from hashlib import sha256
from urllib.parse import quote

from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.printable import moment
from peerd.observe.debug import Snapshot
from peerd.observe.page.change_list import draw_changes
from peerd.observe.page.history import Change
from peerd.observe.page.markup import Content, Markup, element, join, name, prose, script, style_sheet
from peerd.observe.page.script import REFRESH_SECONDS, SCRIPT
from peerd.observe.page.style import CSS
from peerd.observe.page.table import Choice, Table
from peerd.observe.ztunnels import MissingZtunnel
from peerd.status.served_names import ServedNames

_STYLE, _SCRIPT = (b64encode(sha256(text.encode()).digest()).decode() for text in (CSS, SCRIPT))
POLICY = (
    f"default-src 'none'; style-src 'sha256-{_STYLE}'; script-src 'sha256-{_SCRIPT}'; connect-src 'self';"
    " img-src data:; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
)

_ICON = (
    "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'>"
    "<circle cx='8' cy='8' r='7' fill='{}'/></svg>"
)
_COLOURS = {Level.ERROR: "#d1242f", Level.WARNING: "#d4a017", Level.UNKNOWN: "#7a6fc0", Level.OK: "#2da44e"}
_TITLES = {Level.ERROR: "✕ Wrong", Level.WARNING: "! Check", Level.UNKNOWN: "? Unknown", Level.OK: "✓ Well"}
_DATA = ("overview", "peers", "mirrors", "mesh", "traffic", "names", "syncz", "diagnostics", "config_dump")


@dataclass(frozen=True, slots=True)
class Facts:
    """All that a view may show. `changes` are the newest first."""

    snapshot: Snapshot
    names: ServedNames
    changes: Sequence[Change] = ()
    missing: Sequence[MissingZtunnel] = ()
    pods: Iterable[str] = ()  # their uids


def document(
    snapshot: Snapshot,
    choice: Choice,
    heading: tuple[str, str],
    summary: tuple[Level, Content],
    *content: Content,
) -> bytes:
    """Return a view as UTF-8. *heading* is the kind of thing that the view is about, and its name."""
    (kind, title), (level, sentence) = heading, summary
    head = element(
        "head",
        element("meta", charset="utf-8"),
        element("meta", name_="viewport", content="width=device-width"),
        element("title", f"{_TITLES[level]}: {title} – peerd"),
        element("link", rel="icon", href=f"data:image/svg+xml,{quote(_ICON.format(_COLOURS[level]))}"),
        style_sheet(CSS),
        script(SCRIPT, REFRESH_SECONDS) if choice.refresh else "",
    )
    back = element("p", element("a", "← Cluster ", name(snapshot.cluster), href=choice.view()))
    unanswered = (
        f"peerd does not answer. What follows is as of {moment(snapshot.taken_at)}, and may be out of date."
    )
    body = element(
        "body",
        element("a", "Skip to the content", href="#main", class_="skip"),
        element(
            "header",
            back if choice.name or choice.peer else "",
            element("h1", element("small", kind), " ", name(title)),
            element("p", sentence, class_=f"summary {level.name.lower()}", data_unanswered=unanswered),
        ),
        element("main", *content, id="main"),
        _footer(snapshot, choice),
    )
    return f"<!doctype html>\n{element('html', head, body, lang='en')}\n".encode()


def sentence(state: Diagnostic, problems: Table) -> Markup:
    """Return the summary of a view about one thing."""
    text = f"{state.state[0].upper()}{state.state[1:]}{': ' if state.message else ''}{state.message}."
    link = element("a", "problems in objects", href=f"#{problems.id}")
    return join(prose(text), (" There are ", link, ".") if problems.rows else "")


def not_found(facts: Facts, choice: Choice, kind: str, title: str) -> bytes:
    """Offer a search, and the changes that may tell where the thing has gone."""
    snapshot, word = facts.snapshot, title.rpartition("/")[2].partition(".")[0]
    text = "peerd is not ready yet." if snapshot.not_ready else "This cluster does not know it, or no longer."
    search = element("a", "Search for ", name(word), href=choice.view(q=word))
    changes = [each for each in facts.changes if each.mentions(title)]
    return document(
        snapshot,
        choice,
        (kind, title),
        (Level.UNKNOWN, join(text, " ", search, ".")),
        draw_changes(changes, snapshot.taken_at, choice) if changes else "",
    )


def _footer(snapshot: Snapshot, choice: Choice) -> Markup:
    if choice.refresh:
        refresh = element("a", "Stop refreshing", href=choice.link(refresh="off"))
    else:
        refresh = element("a", f"Refresh every {REFRESH_SECONDS} s", href=choice.link(refresh=""))
    data: list[Content] = []
    for view in _DATA:
        data += [" ", element("a", view, href=f"/debug/{view}")]
    return element(
        "footer",
        element("p", f"As of {moment(snapshot.taken_at)}, from this replica. ", refresh),
        element("p", "The same as JSON:", *data),
    )
