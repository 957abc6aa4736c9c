"""Draws the two figures on the HTML page of `lab assess`: the cluster, and the timeline of one failure scenario."""

from dataclasses import dataclass
from typing import Final

from markupsafe import Markup

from checkers.document.blocks import Figure
from checkers.text.escaping import visible
from checkers.text.formatting import many
from lab.advice.assessment.event_result import Row, Timeline
from lab.advice.assessment.result import Candidate

TIMELINE_WIDTH: Final = 200
NARROWEST_BAR: Final = 3.0
LEAD_S: Final = 4.0  # a timeline begins at least so long before the fault
LANES: Final = {
    "fault": "fault",
    "producers": "producers down",
    "consumers": "consumers down",
    "lost": "acknowledged, then lost",
}
LANE_PLACES: Final = {"fault": (0, 24), "lost": (2, 8), "producers": (12, 4), "consumers": (18, 4)}
"""The top and the height of each lane's bars."""
TIER_HEIGHT: Final = 62
NODE_STEP: Final = 34
GROUP_GAP: Final = 18
NODES_DRAWN: Final = 7  # of one role
ROLE_NAMES: Final = {"namesrv": "name server"}


@dataclass(frozen=True, slots=True)
class Bar:
    """One span of a timeline, in pixels."""

    lane: str
    x: float
    width: float
    title: str


@dataclass(frozen=True, slots=True)
class Tier:
    """A line of the cluster's drawing: the nodes of one role, by the offsets of their centres from the middle."""

    label: str
    offsets: tuple[float, ...]
    copies: int  # so many of them are drawn with a copy of a message


def timeline_figure(row: Row) -> Figure:
    """Return the drawing of an event's faults, outages and losses over time; empty if it has no timeline."""
    if not row.measured.timeline:
        return Figure(Markup())
    bars = timeline_bars(row.measured.timeline)
    label = "; ".join(bar.title for bar in bars[:8])
    parts = [f'<svg class="timeline" role="img" aria-label="{label}" viewBox="0 0 {TIMELINE_WIDTH + 36} 25">']
    for bar in bars:
        top, height = LANE_PLACES[bar.lane]
        box = f'x="{bar.x}" width="{bar.width}" y="{top}" height="{height}"'
        parts.append(f'<rect class="lane-{bar.lane}" {box}><title>{bar.title}</title></rect>')
    parts.append(f'<path d="M0 24.5h{TIMELINE_WIDTH}"/>')
    parts.append(f'<text x="{TIMELINE_WIDTH + 4}" y="24">{timeline_end_s(row.measured.timeline):.0f} s</text></svg>')
    return Figure(Markup("".join(parts)))


def timeline_legend() -> Figure:
    """Return the colours of a timeline's lanes with their names."""
    sample = '<svg width="14" height="9" aria-hidden="true"><rect class="lane-{}" width="14" height="9"/></svg>'
    lanes = "".join(f"<span>{sample.format(lane)} {name}</span>" for lane, name in LANES.items())
    return Figure(Markup(f'<p class="lanes small soft">{lanes}</p>'))


def cluster_figure(candidate: Candidate) -> Figure:
    """Return the drawing of a cluster's nodes between its producers and its consumers; empty if they are unknown."""
    if not (tiers := cluster_tiers(candidate)):
        return Figure(Markup())
    half = max(tiers[0].offsets[-1] + 24, 70)
    reach = max(half + 84, 150)
    height = len(tiers) * TIER_HEIGHT + 2
    arrow = "28h66m-6 -4l6 4l-6 4"
    frame = (
        f'<rect class="frame" x="{-half}" y="1" width="{2 * half}" height="58" rx="8"/>'
        f'<text x="{-half - 42}" y="19">producers</text><path d="M{-half - 72} {arrow}"/>'
        f'<text x="{half + 42}" y="19">consumers</text><path d="M{half + 6} {arrow}"/>'
    )
    size = f'width="{2 * reach}" height="{height}" viewBox="{-reach} 0 {2 * reach} {height}"'
    svg = Markup(f'<svg class="cluster" role="img" aria-label="{{}}" {size}>{frame}{{}}</svg>')
    return Figure(
        svg.format(visible(candidate.shape), Markup().join(map(_tier_markup, tiers, range(len(tiers)), strict=False)))
    )


def _tier_markup(tier: Tier, index: int) -> Markup:
    parts = ['<path d="M0 -3v11" stroke-dasharray="2 2"/>'] if index else []
    for number, x in enumerate(tier.offsets):
        has_copy = number < tier.copies
        parts.append(f'<rect class="node{" copy" * has_copy}" x="{x - 13}" y="10" width="26" height="26" rx="5"/>')
        if has_copy:
            parts.append(f'<path class="message" d="M{x - 7} 18h14v10h-14zl7 5l7 -5"/>')
    group = f'<g transform="translate(0 {index * TIER_HEIGHT})">{"".join(parts)}<text y="52">{{}}</text></g>'
    return Markup(group).format(visible(tier.label))


def timeline_bars(timeline: Timeline) -> list[Bar]:
    """Return a bar for each fault, outage and loss of a timeline, scaled so that they fill the drawing's width."""
    lanes = (timeline.faults, timeline.producers_down, timeline.consumers_down, timeline.lost)
    spans = [(name, *span) for name, lane in zip(LANES, lanes, strict=True) for span in lane]
    left_edge_s = min(-LEAD_S, *(begin for _, begin, _ in spans))
    pixels_per_s = (TIMELINE_WIDTH - NARROWEST_BAR) / (timeline_end_s(timeline) - left_edge_s)
    return [
        Bar(
            lane=lane,
            x=round((begin - left_edge_s) * pixels_per_s, 1),
            width=round(max((end - begin) * pixels_per_s, NARROWEST_BAR), 1),
            title=f"{LANES[lane]}: {begin:.1f} to {end:.1f} s",
        )
        for lane, begin, end in spans
    ]


def timeline_end_s(timeline: Timeline) -> float:
    """Return the time at the right edge of a timeline."""
    spans = (*timeline.faults, *timeline.producers_down, *timeline.consumers_down, *timeline.lost)
    return max(LEAD_S, *(end for _, end in spans))


def cluster_tiers(candidate: Candidate) -> list[Tier]:
    """Return the lines of a cluster's drawing, one for each role. The brokers come first, and only they have copies of
    messages."""
    return [
        _lay_out_tier(ROLE_NAMES.get(role, role), nodes, candidate.replicas if index == 0 else 0, candidate.groups)
        for index, (role, nodes) in enumerate(candidate.roles.items())
    ]


def _lay_out_tier(role: str, nodes: int, replicas: int, groups: int) -> Tier:
    """Return the label and the positions for the nodes of one role. If they form `groups` of `replicas` nodes each, a
    gap separates the groups."""
    if groups * replicas != nodes:
        groups = 1
    label = many(nodes, role)
    if groups > 1:
        label = f"{groups} groups of {many(replicas, role)}"
    elif replicas:
        label += f", {many(replicas, 'replica')}"
    centres = []
    for index in range(min(nodes, NODES_DRAWN)):
        gaps_before = index // replicas if groups > 1 else 0
        centres.append(index * NODE_STEP + gaps_before * GROUP_GAP)
    return Tier(label, offsets=tuple(centre - centres[-1] / 2 for centre in centres), copies=groups * replicas)
