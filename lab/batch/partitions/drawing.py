"""Draws a network partition as an inline SVG, for the page of `lab run partitions`."""

import math
from collections.abc import Iterator, Sequence
from itertools import combinations
from typing import Final

from markupsafe import Markup

from lab.batch.partitions.measured_cut import LEADING_LABELS, Cut

WIDTH: Final = 230
HEIGHT_FOR_EACH_HOST: Final = 24
BOX_WIDTH: Final = 60
BOX_HEIGHT: Final = 17
SUCCESSOR: Final = "★"
LEGEND: Final = (
    "The dashed red links are those that the lab's probes found cut. An arrow gives the direction in which packets "
    f"were lost, if they passed in the other. Brokers have their roles from before the cut, and {SUCCESSOR} marks one "
    "that became master or leader during it."
)

Point = tuple[float, float]


def render_cut(cut: Cut) -> Markup:
    """Draw the hosts on an ellipse, with the links that the cluster uses; those that are cut are red."""
    hosts = sorted(cut.labels, key=lambda host: (_kind(cut, host), cut.labels[host] not in LEADING_LABELS))
    first_angle = -math.pi / 2 - math.pi * (len(cut.brokers) - 1) / len(hosts)
    height = HEIGHT_FOR_EACH_HOST * len(hosts)
    places = {}
    for number, host in enumerate(hosts):
        angle = first_angle + 2 * math.pi * number / len(hosts)
        x = math.cos(angle) * (WIDTH - BOX_WIDTH - 4)
        y = math.sin(angle) * (height - BOX_HEIGHT - 4)
        places[host] = ((WIDTH + x) / 2, (height + y) / 2)
    links = [(a, b) for a, b in combinations(hosts, 2) if _is_used(cut, a, b)]
    lost = {link: [pair for pair in (link, link[::-1]) if pair in cut.lost] for link in links}
    words = [
        f"{cut.labels[pairs[0][0]]} {'and' if len(pairs) == 2 else 'to'} {cut.labels[pairs[0][1]]}"
        for pairs in lost.values()
        if pairs
    ]
    parts = [
        *(_line(places[a], places[b], 'stroke="var(--rule)"') for a, b in links if not lost[a, b]),
        *(part for pairs in lost.values() if pairs for part in _cut_link(places, pairs)),
        *(_box(places[host], cut.labels[host], is_successor=host == cut.successor) for host in hosts),
    ]
    return Markup(
        '<svg viewBox="0 0 {0} {1}" width="{0}" role="img" font-size="10" text-anchor="middle">'
        "<title>cut: {2}</title>{3}</svg>"
    ).format(WIDTH, height, "; ".join(words), Markup().join(parts))


def _kind(cut: Cut, host: str) -> str:
    """Return the role in a host's name; it is empty for a broker, so that these come first."""
    return "" if host in cut.brokers else host.rpartition("-")[0] or host


def _is_used(cut: Cut, a: str, b: str) -> bool:
    return _kind(cut, a) != _kind(cut, b) or a in cut.brokers


def _line(start: Point, end: Point, style: str) -> Markup:
    return Markup(f'<path d="M{start[0]:.0f} {start[1]:.0f}L{end[0]:.0f} {end[1]:.0f}" {style}/>')


def _cut_link(places: dict[str, Point], lost: Sequence[tuple[str, str]]) -> Iterator[Markup]:
    """Yield a dashed line, and an arrow on it if packets are lost in one direction only."""
    (x, y), (to_x, to_y) = (places[host] for host in lost[0])
    yield _line((x, y), (to_x, to_y), 'class="cut" stroke="var(--lost)" stroke-width="1.6" stroke-dasharray="4 2"')
    if len(lost) == 1:
        degrees = math.degrees(math.atan2(to_y - y, to_x - x))
        place = f"translate({(x + to_x) / 2:.0f} {(y + to_y) / 2:.0f}) rotate({degrees:.0f})"
        yield Markup(f'<path class="one-way" d="M5 0L-4 4V-4Z" fill="var(--lost)" transform="{place}"/>')


def _box(place: Point, label: str, *, is_successor: bool) -> Markup:
    fill = "--hue0" if label in LEADING_LABELS else "--hue1" if is_successor else "--code"
    return Markup(
        '<g transform="translate({:.0f} {:.0f})"><rect x="{}" y="{}" width="{}" height="{}" rx="4" fill="var({})"/>'
        '<text y="3.5" fill="var(--ink)">{}</text></g>'
    ).format(
        *place,
        -BOX_WIDTH / 2,
        -BOX_HEIGHT / 2,
        BOX_WIDTH,
        BOX_HEIGHT,
        fill,
        f"{label} {SUCCESSOR}" if is_successor else label,
    )
