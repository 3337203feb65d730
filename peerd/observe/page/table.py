"""A paginated table on the status page, with states and reasons. Only visible rows are rendered."""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from operator import attrgetter
from typing import Any, NamedTuple
from urllib.parse import urlencode

from peerd.limits import PAGE_ROWS
from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.printable import moment, rfc3339
from peerd.observe.page.markup import Content, Markup, element, join, name, prose

_SIGNS = {Level.ERROR: "✕", Level.WARNING: "!", Level.UNKNOWN: "?", Level.OK: "✓", Level.INFO: "–"}
_LONG = 400  # longer texts are collapsed; a reason can have up to 4,096 characters
_UNITS = ((86_400, "days"), (3_600, "h"), (60, "min"))


class Row(NamedTuple):
    """One row, before it is rendered. A table may have 100,000 rows."""

    level: Level
    key: str
    """The text that a search looks at."""
    item: Any
    """The argument for `Table.show`."""


class Shown(NamedTuple):
    """The content of a row. `verdicts` are shown as its state, worst first. `cells` follow the state."""

    title: str
    detail: str
    verdicts: Sequence[Diagnostic]
    cells: Sequence[Content]
    href: str = ""
    """The URL of the row's own view."""


@dataclass(frozen=True, slots=True)
class Table:
    """A table of the page. The worst rows are shown first; rows of one level keep their order."""

    id: str
    title: str
    row: str
    """The singular noun for what one row describes, such as "peer"."""
    columns: tuple[str, ...]
    """The column titles. The columns for the state and the reason are added automatically."""
    rows: Sequence[Row]
    show: Callable[[Any], Shown]
    empty: str
    """The text to show if there are no rows."""
    note: str = ""
    """A text above the rows."""

    @property
    def levels(self) -> Counter[Level]:
        return Counter(row.level for row in self.rows if row.level is not Level.INFO)


class Choice:
    """What the reader has chosen: a view, a search text, automatic refresh, and the page of each table."""

    def __init__(self, query: Mapping[str, str]) -> None:
        self.name, self.peer = query.get("name", "").strip(), query.get("peer", "").strip()
        self.caller, self.port = query.get("from", "").strip(), query.get("port", "").strip()
        self.search = query.get("q", "").strip()
        self.refresh = query.get("refresh") != "off"
        self._query = {key: value for key, value in query.items() if value}

    def page(self, table: str, pages: int) -> int:
        text = self._query.get(table, "")
        return min(max(int(text), 1), pages) if text.isdecimal() and len(text) < 7 else 1

    def link(self, anchor: str = "", **changes: str) -> str:
        """Return the URL of this view with *changes* in its query. All but the page numbers stays."""
        kept = {
            "name": self.name,
            "peer": self.peer,
            "from": self.caller,
            "port": self.port,
            "q": self.search,
        }
        return self.view(**kept | changes) + anchor

    def view(self, **query: str) -> str:
        """Return the URL of another view. Only the refresh setting stays."""
        query.setdefault("refresh", "" if self.refresh else "off")
        known = {key: value for key, value in query.items() if value}
        return f"/?{urlencode(known)}" if known else "/"


def section(id_: str, title: Content, *content: Content) -> Markup:
    heading = element("h2", title, id=f"{id_}-title")
    return element("section", heading, *content, id=id_, aria_labelledby=f"{id_}-title")


def fact_list(facts: Iterable[tuple[str, Content]]) -> Markup:
    return element("dl", (join(element("dt", title), element("dd", value)) for title, value in facts))


def badges(*verdicts: Diagnostic) -> Markup:
    return join(
        element(
            "span",
            element("span", _SIGNS[verdict.severity], aria_hidden="true"),
            f" {verdict.state}",
            class_=f"badge {verdict.severity.name.lower()}",
        )
        for verdict in verdicts
    )


def reasons(verdicts: Iterable[Diagnostic]) -> Markup:
    parts: list[Markup] = []
    for verdict in verdicts:
        if verdict.message:
            parts.append(_long(verdict.message))
        if verdict.fix:
            parts.append(element("p", element("b", "To do: "), element("bdi", prose(verdict.fix))))
    return join(*parts)


def _long(text: str) -> Markup:
    if len(text) <= _LONG:
        return element("p", element("bdi", prose(text)))
    begin, rest = text[:_LONG], text[_LONG:]
    return element("details", element("summary", name(begin), "…"), element("p", name(rest)))


def age(then: float, now: float) -> Markup:
    if not then:
        return element("span", "never")
    seconds = max(0, int(now - then))
    text = next((f"{seconds // size} {unit}" for size, unit in _UNITS if seconds >= 2 * size), f"{seconds} s")
    return element("time", text, datetime=rfc3339(then), title=moment(then))


def size(count: float) -> str:
    if round(count) < 1000:
        return f"{count:.0f} B"
    for unit in ("kB", "MB", "GB"):
        count /= 1000
        if round(count, 1) < 1000:
            return f"{count:.1f} {unit}"
    return f"{count / 1000:,.1f} TB"


def draw(table: Table, choice: Choice) -> Markup:
    search = choice.search.lower()
    rows = [row for row in table.rows if search in row.key.lower()]
    rows.sort(key=attrgetter("level"), reverse=True)
    size = PAGE_ROWS.value
    pages = max(1, -(-len(rows) // size))
    page = choice.page(table.id, pages)
    shown = rows[(page - 1) * size : page * size]
    content: list[Content] = [element("p", prose(table.note), class_="note")] if table.note else []
    if shown:
        content.append(_table(table, shown))
    else:
        text = f"Nothing here matches “{choice.search}”." if table.rows else prose(table.empty)
        content.append(element("p", text, class_="note"))
    if pages > 1:
        content.append(_pager(table, choice, page, pages, len(rows)))
    return section(table.id, join(table.title, " ", _counts(table)), *content)


def _counts(table: Table) -> Markup:
    """Return the number of rows by level, such as `✕ 2 ✓ 14`."""
    counts = table.levels
    words = {Level.ERROR: "bad", Level.WARNING: "to check", Level.UNKNOWN: "unknown", Level.OK: "good"}
    return element(
        "span",
        *(
            element(
                "span",
                element("span", f"{_SIGNS[level]} ", aria_hidden="true"),
                f"{counts[level]:,}",
                element("span", f" {words[level]} ", class_="hidden"),
                class_=f"count {level.name.lower()}",
            )
            for level in words
            if counts[level]
        ),
        class_="counts",
    )


def _table(table: Table, rows: Iterable[Row]) -> Markup:
    # A narrow screen shows each row as a block. The ARIA roles tell browsers that this is still a table.
    titles = [table.columns[0], "State", *table.columns[1:]]
    shown = [table.show(row.item) for row in rows]
    why = [reasons(row.verdicts) for row in shown]
    if any(why):
        titles.append("Why, and what to do")
    head = (element("th", title, scope="col", role="columnheader") for title in titles)
    return element(
        "table",
        element("caption", f"{table.title}, the worst first", class_="hidden"),
        element("thead", element("tr", *head, role="row"), role="rowgroup"),
        element("tbody", *map(partial(_row, titles), shown, why, strict=True), role="rowgroup"),
        role="table",
    )


def _row(titles: Sequence[str], row: Shown, why: Markup) -> Markup:
    detail = element("small", name(row.detail)) if row.detail else ""
    title = element("a", name(row.title), href=row.href) if row.href else name(row.title)
    return element(
        "tr",
        element("th", title, " ", detail, scope="row", role="rowheader"),
        *(
            element("td", cell, role="cell", data_label=column)
            for column, cell in zip(titles[1:], (badges(*row.verdicts), *row.cells, why), strict=False)
        ),
        role="row",
    )


def _pager(table: Table, choice: Choice, page: int, pages: int, rows: int) -> Markup:
    def link(text: str, target: int) -> Content:
        if not 1 <= target <= pages:
            return ""
        return element("a", text, href=choice.link(f"#{table.id}", **{table.id: str(target)}))

    return element(
        "nav",
        link("← Previous", page - 1),
        element("span", f"Page {page} of {pages}, {rows:,} rows"),
        link("Next →", page + 1),
        class_="pager",
        aria_label=f"Pages of {table.title}",
    )
