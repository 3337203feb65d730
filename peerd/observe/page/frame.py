"""What all views of the page share: their facts, and the head and foot of the document."""

from base64 import b64encode
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from hashlib import sha256
from urllib.parse import quote

from peerd.derive.routing_reports.served_names import ServedNames
from peerd.model.diagnostic import Diagnostic, Level
from peerd.observe.debug import Snapshot
from peerd.observe.page.history import Change
from peerd.observe.page.markup import Content, Markup, element, join, name, prose, style_sheet
from peerd.observe.page.style import CSS
from peerd.observe.page.table import Choice, Table
from peerd.observe.ztunnels import MissingZtunnel

_HASH = b64encode(sha256(CSS.encode()).digest()).decode()
POLICY = (
    f"default-src 'none'; style-src 'sha256-{_HASH}'; img-src data:; form-action 'self'; base-uri 'none';"
    " frame-ancestors 'none'"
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
        element("meta", http_equiv="refresh", content="10") if choice.refresh else "",
        element("title", f"{_TITLES[level]}: {title} – peerd"),
        element("link", rel="icon", href=f"data:image/svg+xml,{quote(_ICON.format(_COLOURS[level]))}"),
        style_sheet(CSS),
    )
    back = element("p", element("a", "← Cluster ", name(snapshot.cluster), href=choice.view()))
    body = element(
        "body",
        element("a", "Skip to the content", href="#main", class_="skip"),
        element(
            "header",
            back if choice.name or choice.peer else "",
            element("h1", element("small", kind), " ", name(title)),
            element("p", sentence, class_=f"summary {level.name.lower()}"),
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


def not_found(snapshot: Snapshot, choice: Choice, kind: str, title: str) -> bytes:
    text = "peerd is not ready yet." if snapshot.not_ready else "This cluster does not know it, or no longer."
    return document(snapshot, choice, (kind, title), (Level.UNKNOWN, join(text)))


def _footer(snapshot: Snapshot, choice: Choice) -> Markup:
    taken = datetime.fromtimestamp(snapshot.taken_at, UTC)
    if choice.refresh:
        refresh = element("a", "Stop refreshing", href=choice.link(refresh=""))
    else:
        refresh = element("a", "Refresh every 10 s", href=choice.link(refresh="10"))
    data: list[Content] = []
    for view in _DATA:
        data += [" ", element("a", view, href=f"/debug/{view}")]
    return element(
        "footer",
        element("p", f"As of {taken:%Y-%m-%d %H:%M:%S} UTC, from this replica. ", refresh),
        element("p", "The same as JSON:", *data),
    )
