"""The mesh as a picture: clusters and the links between them, with their states."""

from collections.abc import Iterable, Sequence
from math import cos, hypot, pi, sin
from typing import NamedTuple
from unicodedata import east_asian_width

from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.printable import printable
from peerd.observe.page.markup import Markup, element

_WIDTH, _HEIGHT = 440, 344
_MIDDLE = (_WIDTH / 2, _HEIGHT / 2)
_RADIUS = (162, 145)
_BOX = (112, 50)
_LETTERS = (11, 15)  # how many letters fit into each of the two lines of a box
_AROUND = 8
"""How many boxes fit around the one in the middle."""

_Point = tuple[float, float]


class Site(NamedTuple):
    """One box in the picture: a cluster, or a group of clusters that are in the same state."""

    id: str
    label: str
    verdict: Diagnostic


class DrawnLink(NamedTuple):
    """A link between two sites. The picture also has the links that other clusters report.

    `connections` is the number of new connections between the two sites, or None if it is unknown. `traffic`
    is the state of these connections.
    """

    start: str
    end: str
    level: Level
    connections: int | None = None
    traffic: Level = Level.UNKNOWN


def draw_mesh(own: Site, others: Sequence[Site], links: Iterable[DrawnLink]) -> Markup:
    """Draw *own* in the middle and *others* around it. Links to any other site are left out."""
    places = {own.id: _MIDDLE}
    for number, site in enumerate(others):
        angle = 2 * pi * number / len(others) - pi / 2
        places[site.id] = (_MIDDLE[0] + _RADIUS[0] * cos(angle), _MIDDLE[1] + _RADIUS[1] * sin(angle))
    known = [link for link in links if {link.start, link.end} <= places.keys()]
    lines = [_line(places[link.start], places[link.end], link.level) for link in known]
    boxes = [_box(site, places[site.id]) for site in (own, *others)]
    text = "; ".join(f"{site.label}: {site.verdict.state}" for site in others) or "no other cluster"
    return element(
        "svg",
        element("title", f"{own.label} and its peers", id="mesh-title"),
        element("desc", text, id="mesh-text"),
        *lines,
        *boxes,
        *(
            _number(places[link.start], places[link.end], link)
            for link in known
            if link.connections is not None
        ),
        viewBox=f"0 0 {_WIDTH} {_HEIGHT}",
        role="img",
        aria_labelledby="mesh-title mesh-text",
    )


def group(sites: Sequence[Site]) -> tuple[Site, ...]:
    """Return *sites* as they are if they fit into the picture, else one site for each state."""
    if len(sites) <= _AROUND:
        return tuple(sites)
    states: dict[tuple[Level, str], list[Site]] = {}
    for site in sites:
        states.setdefault((site.verdict.severity, site.verdict.state), []).append(site)
    return tuple(
        members[0]
        if len(members) == 1
        else Site(f"{len(members)} {word}", f"{len(members):,} peers", members[0].verdict)
        for (_, word), members in sorted(states.items(), key=lambda item: item[0], reverse=True)
    )


def _bend(start: _Point, end: _Point) -> _Point:
    """Return the point towards which a link bends.

    A link to the middle site is straight. A link between two outer sites is an arc.
    """
    half = ((start[0] + end[0]) / 2, (start[1] + end[1]) / 2)
    if _MIDDLE in (start, end):
        return half
    away = (half[0] - _MIDDLE[0], half[1] - _MIDDLE[1])
    if hypot(*away) < 1:
        away = (end[1] - start[1], start[0] - end[0])
    scale = _HEIGHT / 2 / hypot(*away)
    return _MIDDLE[0] + away[0] * scale, _MIDDLE[1] + away[1] * scale


def _line(start: _Point, end: _Point, level: Level) -> Markup:
    bend = _bend(start, end)
    points = " ".join(f"{x:.0f},{y:.0f}" for x, y in (bend, end))
    return element("path", d=f"M{start[0]:.0f},{start[1]:.0f} Q{points}", class_=f"link {level.name.lower()}")


def _number(start: _Point, end: _Point, link: DrawnLink) -> Markup:
    count, bend = link.connections or 0, _bend(start, end)
    rounded = float(f"{count:.3g}")
    unit = next((each for each in ((1e9, "G"), (1e6, "M"), (1e3, "k")) if rounded >= each[0]), (1, ""))
    return element(
        "text",
        f"{rounded / unit[0]:g}{unit[1]}" if unit[1] else str(count),
        x=f"{(start[0] + 2 * bend[0] + end[0]) / 4:.0f}",
        y=f"{(start[1] + 2 * bend[1] + end[1]) / 4 + 5:.0f}",
        class_=f"number {link.traffic.name.lower()}",
    )


def _box(site: Site, place: _Point) -> Markup:
    x, y = place
    return element(
        "g",
        element("title", f"{site.label}: {site.verdict.state}"),
        element(
            "rect",
            x=f"{x - _BOX[0] / 2:.0f}",
            y=f"{y - _BOX[1] / 2:.0f}",
            width=_BOX[0],
            height=_BOX[1],
            rx=9,
        ),
        element("text", _short(site.label, _LETTERS[0]), x=f"{x:.0f}", y=f"{y - 3:.0f}", class_="label"),
        element(
            "text", _short(site.verdict.state, _LETTERS[1]), x=f"{x:.0f}", y=f"{y + 15:.0f}", class_="word"
        ),
        class_=f"site {site.verdict.severity.name.lower()}",
    )


def _short(text: str, room: int) -> str:
    text = printable(text)
    for position, letter in enumerate(text):
        room -= 2 if east_asian_width(letter) in "WF" else 1
        if room < 0:
            return f"{text[: position - 1]}…"
    return text
