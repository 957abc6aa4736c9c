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
    """Return the bars of a timeline, which fill its width."""
    lanes = (timeline.faults, timeline.producers_down, timeline.consumers_down, timeline.lost)
    spans = [(name, *span) for name, lane in zip(LANES, lanes, strict=True) for span in lane]
    first_s = min(-LEAD_S, *(begin for _, begin, _ in spans))
    scale = (TIMELINE_WIDTH - NARROWEST_BAR) / (timeline_end_s(timeline) - first_s)
    return [
        Bar(
            lane,
            round((begin - first_s) * scale, 1),
            round(max((end - begin) * scale, NARROWEST_BAR), 1),
            f"{LANES[lane]}: {begin:.1f} to {end:.1f} s",
        )
        for lane, begin, end in spans
    ]


def timeline_end_s(timeline: Timeline) -> float:
    """Return the time at the right edge of a timeline."""
    spans = (*timeline.faults, *timeline.producers_down, *timeline.consumers_down, *timeline.lost)
    return max(LEAD_S, *(end for _, end in spans))


def cluster_tiers(candidate: Candidate) -> list[Tier]:
    """Return the lines of a cluster's drawing, the brokers first."""
    tiers: list[Tier] = []
    for role, nodes in candidate.roles.items():
        drawn, label = min(nodes, NODES_DRAWN), many(nodes, ROLE_NAMES.get(role, role))
        replicas = 0 if tiers else candidate.replicas
        groups = candidate.groups if candidate.groups * replicas == nodes else 1
        if groups > 1:
            label = f"{groups} groups of {many(replicas, ROLE_NAMES.get(role, role))}"
        elif replicas:
            label += f", {many(replicas, 'replica')}"
        gaps = (number // replicas if groups > 1 else 0 for number in range(drawn))
        centres = [number * NODE_STEP + gap * GROUP_GAP for number, gap in enumerate(gaps)]
        tiers.append(Tier(label, tuple(centre - centres[-1] / 2 for centre in centres), groups * replicas))
    return tiers
