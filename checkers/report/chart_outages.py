"""Computes the outages that a run's HTML report draws as bands in its chart.

They come from the table of faults, so the figures of both agree.
"""

from collections.abc import Iterator, Mapping
from typing import Any

import msgspec

from checkers.facts.service.downtime import Affected, Downtime, downtime_of
from checkers.facts.service.group_outages import avoided_group_outages
from checkers.results.summary import further_outages, idle_suffix, outage_text, time_away
from checkers.results.verdict import Verdict
from checkers.text.escaping import clipped
from checkers.text.formatting import joined


class OutageBand(msgspec.Struct, frozen=True):
    """An outage during `span`, in seconds, with its `length` as text and a `sentence` about what was down.

    If the whole topic was down, `silence` is the part of the span in which no send was acknowledged.
    """

    span: tuple[float, float]
    length: str
    sentence: str
    silence: tuple[float, float] | None = None


def outage_bands(verdict: Verdict) -> list[OutageBand]:
    """Return the chart's bands for all outages, in time order. Outages with one span share a band, and so does
    the rest of an outage that a later fault has met."""
    by_span: dict[tuple[float, float], OutageBand] = {}
    for downtime in (*verdict.downtimes, *further_outages(verdict.outages)):
        for band in _bands_of_downtime(downtime):
            by_span.setdefault(band.span, band)
    bands = [by_span[span] for span in sorted(by_span)]
    return [band for place, band in enumerate(bands) if not any(_is_rest_of(band, other) for other in bands[:place])]


def _is_rest_of(band: OutageBand, earlier: OutageBand) -> bool:
    """Tell whether a band has the end of an earlier one, to a tenth of a second, and is about the same sends."""
    is_same = band.sentence == earlier.sentence and band.silence is None
    return is_same and abs(band.span[1] - earlier.span[1]) < 0.1


def _bands_of_downtime(recovery_figures: Mapping[str, Any]) -> Iterator[OutageBand]:
    """Yield the bands that mark one fault's outages, or one without a fault, on the report's timeline.

    First comes the outage that producers noticed, if any. Then come those of broker groups that producers routed
    around. `recovery_figures` has the fault's measurements.
    """
    downtime = downtime_of(recovery_figures)
    if downtime:
        length_text = outage_text(time_away(recovery_figures)) + idle_suffix(recovery_figures)
        yield _downtime_band(downtime, length_text)
    yield from _avoided_group_bands(recovery_figures)


def _downtime_band(downtime: Downtime, length_text: str) -> OutageBand:
    """Return the band that marks an outage on the report's timeline. If the whole topic was down, the band also has the
    part without any acknowledgement (`silence`)."""
    silence = downtime.silence if downtime.affected is Affected.TOPIC else None
    return OutageBand(downtime.span, length_text, _outage_caption(downtime), silence)


def _avoided_group_bands(recovery_figures: Mapping[str, Any]) -> Iterator[OutageBand]:
    """Yield a band for each broker group that was down during a fault while producers used the others."""
    for outage in avoided_group_outages(recovery_figures):
        span = (outage.since_s, outage.since_s + outage.seconds)
        sentence = f"{clipped(outage.group)} acknowledges nothing, and producers use the other groups."
        yield OutageBand(span, f"{outage.seconds:.1f} s", sentence)


def _outage_caption(downtime: Downtime) -> str:
    """Return the sentence that says which sends or writes an outage affected."""
    if downtime.affected is Affected.GROUPS:
        return f"Sends to {clipped(joined(downtime.groups))} fail or wait, while other groups serve."
    return "Some writes fail or wait." if downtime.affected is Affected.SOME_WRITES else "Some sends fail or wait."
