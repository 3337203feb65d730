"""The list of the last changes, the newest first."""

from collections.abc import Sequence
from datetime import UTC, datetime

from peerd.limits import PAGE_ROWS
from peerd.model.printable import rfc3339, some
from peerd.observe.page.history import Change
from peerd.observe.page.markup import Content, Markup, element, name, prose
from peerd.observe.page.table import Choice, badges, section

CHANGES_TITLE = "Last changes"
_IN_SIGHT = 5


def draw_changes(changes: Sequence[Change], now: float, choice: Choice) -> Markup:
    found = [each for each in changes if each.mentions(choice.search)]
    items = [_item(each, now, choice) for each in found[: PAGE_ROWS.value]]
    content: list[Content] = [element("ol", items[:_IN_SIGHT], class_="steps changes")] if items else []
    if older := items[_IN_SIGHT:]:
        title = element("summary", f"{len(older)} earlier")
        content.append(element("details", title, element("ol", older, class_="steps changes"), id="earlier"))
    text = "Times are UTC. " if items else "None. "
    note = element("p", f"{text}This replica knows only the changes since its start.", class_="note")
    return section("changes", CHANGES_TITLE, *content, note)


def _item(change: Change, now: float, choice: Choice) -> Markup:
    moment = datetime.fromtimestamp(change.time, UTC)
    is_today = moment.date() == datetime.fromtimestamp(now, UTC).date()
    time = f"{moment:%H:%M:%S}" if is_today else f"{moment:%Y-%m-%d %H:%M:%S}"
    cluster: Content = name(change.cluster)
    if change.link:
        cluster = element("a", cluster, href=choice.view(peer=change.link))
    text = "; ".join(verdict.message for verdict in change.verdicts if verdict.message)
    hosts = [each if "." not in each else each.partition("/")[2] for each in change.names]
    names = element("small", "for ", name(some(hosts, change.count))) if hosts else ""
    return element(
        "li",
        element("time", time, datetime=rfc3339(change.time)),
        " ",
        element("span", element("b", cluster), " ", badges(*change.verdicts)),
        " ",
        element("span", element("bdi", prose(text)), " ", names),
    )
