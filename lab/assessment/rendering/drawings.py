"""Lays out the two drawings of the page: the cluster, and the timeline of a row."""

from dataclasses import dataclass
from typing import Final

from checkers.text.formatting import many
from lab.assessment.result import Candidate, Timeline

TIMELINE_WIDTH: Final = 200
NARROWEST_BAR: Final = 3.0
LEAD_S: Final = 4.0  # a timeline begins at least so long before the fault
LANES: Final = {
    "fault": "fault",
    "producers": "producers down",
    "consumers": "consumers down",
    "lost": "acknowledged, then lost",
}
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
