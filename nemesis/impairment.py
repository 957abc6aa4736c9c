"""Impairments of a link between two hosts (delay, loss, rate …), and whether probes that crossed the link show them.
Pure."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

CHANCE_LIMIT: Final = 4.5
"""Standard deviations by which chance may differ: once in 150,000 measurements."""
SLACK: Final = 0.01
"""How much a measured share of packets may differ from the intended one, in addition to chance."""
SLACK_MS: Final = 5.0
"""How late a packet may be on a busy machine, in addition to a quarter of the delay."""
EARLY_MS: Final = 1.0
"""How early a timer of the kernel may fire."""
RATE_MOST: Final = 1.2
RATE_LEAST: Final = 0.2
"""Bounds of the measured rate, as shares of the intended one. Other traffic uses the link during the measurement."""
REORDER_MOST: Final = 0.4
"""Reordered packets are not delayed. From this share on, the median therefore does not show the delay."""


@dataclass(frozen=True, slots=True)
class Impairment:
    """What happens to the packets of one direction of a link. By default nothing."""

    delay_s: float = 0.0
    jitter_s: float = 0.0  # evenly spread around the delay
    loss: float = 0.0  # shares of the packets
    duplicate: float = 0.0
    reorder: float = 0.0  # are not delayed, and so overtake the others
    rate_bps: float = 0.0  # bits a second; 0: as many as come

    def then(self, other: Impairment) -> Impairment:
        """This impairment and another one together, as packets meet them one after the other."""
        rates = [rate for rate in (self.rate_bps, other.rate_bps) if rate]
        return Impairment(
            delay_s=self.delay_s + other.delay_s,
            jitter_s=self.jitter_s + other.jitter_s,
            loss=1 - (1 - self.loss) * (1 - other.loss),
            duplicate=1 - (1 - self.duplicate) * (1 - other.duplicate),
            reorder=max(self.reorder, other.reorder),
            rate_bps=min(rates, default=0.0),
        )

    @property
    def lost(self) -> float:
        """The share of packets that never arrive. A duplicated packet arrives even if one copy is lost."""
        return self.loss * (1 - self.duplicate)

    @property
    def twice(self) -> float:
        """The share that arrives twice, of those that arrive."""
        return self.duplicate * (1 - self.loss) / (1 - self.lost)

    @property
    def latest_s(self) -> float:
        """The longest delay of a packet."""
        return self.delay_s + self.jitter_s

    def __str__(self) -> str:
        """Return the options as a plan writes them, such as ``delay=50ms,loss=0.1``."""
        options = []
        if self.delay_s:
            options.append(f"delay={self.delay_s * 1000:g}ms")
        if self.jitter_s:
            options.append(f"jitter={self.jitter_s * 1000:g}ms")
        if self.loss:
            options.append(f"loss={self.loss:.3g}")
        if self.duplicate:
            options.append(f"duplicate={self.duplicate:.3g}")
        if self.reorder:
            options.append(f"reorder={self.reorder:.3g}")
        if self.rate_bps:
            options.append(f"rate={self.rate_bps / 1e6:g}mbit")
        return ",".join(options) or "nothing"


UNIMPAIRED: Final = Impairment()


@dataclass(frozen=True, slots=True)
class ProbeResult:
    """What arrived of the probes that one host sent to another."""

    sent: int
    delays_ms: tuple[float, ...]  # of the first copy of each that arrived
    again: int = 0  # how many arrived a second time
    rate_bps: float = 0.0  # of a burst; 0: none was sent


def render_deviations(
    line: Impairment, results: Sequence[ProbeResult], other: Impairment = UNIMPAIRED, *, at_least: bool = False
) -> list[str]:
    """Return a text for each figure in which the probes deviate from the intended impairment ``line``.

    ``other`` is the impairment that the link would have if the lever had done nothing; the measurement must be nearer
    to ``line``. With ``at_least`` the link may be worse than intended.
    """
    probes = _Probes.of(results)
    if not probes.delays_ms:
        if at_least and line.rate_bps:
            return []
        return [f"none of {probes.sent} probes arrived"]
    # Probes that have queued behind other traffic are themselves evidence of a rate limit.
    have_queued = bool(line.rate_bps) and max(probes.medians_ms) > _longest_median_ms(line)
    expected = _Expectation(line, other, may_be_worse=at_least or have_queued)
    return [
        *expected.share_deviations(probes),
        *expected.delay_deviations(probes),
        *expected.jitter_deviations(probes),
        *expected.rate_deviations(probes),
    ]


def probe_statistics(results: Sequence[ProbeResult]) -> dict[str, object]:
    """Return the figures of a measurement, as the history records them."""
    probes = _Probes.of(results)
    figures: dict[str, object] = {"probes": probes.sent, "lost": None, "twice": None, "delay_ms": None}
    if probes.sent:
        figures["lost"] = round(probes.lost_share, 4)
    if probes.delays_ms:
        figures["twice"] = round(probes.duplicated_share, 4)
        figures["delay_ms"] = {
            "p5": probes.delay_quantile_ms(0.05),
            "p50": probes.delay_quantile_ms(0.5),
            "p95": probes.delay_quantile_ms(0.95),
        }
    if probes.rates_bps:
        figures["mbit"] = round(median(probes.rates_bps) / 1e6, 3)
    return figures


def median(values: Iterable[float]) -> float:
    """Return the middle value, or the upper of the two middle values."""
    ordered = sorted(values)
    return ordered[len(ordered) // 2]


@dataclass(frozen=True, slots=True)
class _Probes:
    """The results of the probes of several links together."""

    sent: int
    duplicated: int
    delays_ms: list[float]  # one for each probe that arrived, sorted
    medians_ms: list[float]  # one for each link on which a probe arrived
    rates_bps: list[float]  # one for each link on which a burst was sent

    @classmethod
    def of(cls, results: Sequence[ProbeResult]) -> _Probes:
        sent = sum(result.sent for result in results)
        duplicated = sum(result.again for result in results)
        delays_ms = sorted(delay for result in results for delay in result.delays_ms)
        medians_ms = [median(result.delays_ms) for result in results if result.delays_ms]
        rates_bps = [result.rate_bps for result in results if result.rate_bps]
        return cls(sent, duplicated, delays_ms, medians_ms, rates_bps)

    @property
    def arrived(self) -> int:
        return len(self.delays_ms)

    @property
    def lost_share(self) -> float:
        return 1 - self.arrived / self.sent

    @property
    def duplicated_share(self) -> float:
        return self.duplicated / self.arrived

    def delay_quantile_ms(self, quantile: float) -> float:
        index = int((self.arrived - 1) * quantile)
        return round(self.delays_ms[index], 3)


@dataclass(frozen=True, slots=True)
class _Expectation:
    """What probes must show. Each method yields a text for every measured figure that deviates."""

    intended: Impairment
    unchanged: Impairment  # of the link if the lever had done nothing
    may_be_worse: bool

    def share_deviations(self, probes: _Probes) -> Iterator[str]:
        """Compare the shares of lost, duplicated and reordered probes with the intended ones."""
        intended = self.intended
        unchanged = self.unchanged
        yield from self._compare_share("lost", probes.lost_share, intended.lost, unchanged.lost, probes.sent)
        yield from self._compare_share(
            "twice", probes.duplicated_share, intended.twice, unchanged.twice, probes.arrived
        )
        if intended.reorder:
            early_limit_ms = _shortest_delay_ms(intended) / 2
            early_share = sum(delay < early_limit_ms for delay in probes.delays_ms) / probes.arrived
            yield from self._compare_share("early", early_share, intended.reorder, unchanged.reorder, probes.arrived)

    def _compare_share(
        self, label: str, measured: float, intended: float, unchanged: float, count: int
    ) -> Iterator[str]:
        """Yield a text if a measured share of `count` probes, such as the lost ones, is not the intended share.

        It must be within sampling error of `intended`, and nearer to it than to the link's old share, `unchanged`.
        """
        if self.may_be_worse and measured >= intended:
            return
        standard_deviation = math.sqrt(intended * (1 - intended) / max(1, count))
        tolerance = CHANCE_LIMIT * standard_deviation + SLACK
        if abs(measured - intended) > tolerance or _looks_unchanged(measured, intended, unchanged):
            yield f"{measured:.1%} {label} where {intended:.1%} are meant"

    def delay_deviations(self, probes: _Probes) -> Iterator[str]:
        """Compare the median delays of the fastest and the slowest link with the intended delay."""
        if self.intended.reorder >= REORDER_MOST:  # reordered packets skip the delay, so the median would hide it
            return
        intended_ms = self.intended.delay_s * 1000
        unchanged_ms = self.unchanged.delay_s * 1000
        shortest_ms = _shortest_delay_ms(self.intended) - EARLY_MS
        longest_ms = _longest_median_ms(self.intended)
        for seen_ms in sorted({min(probes.medians_ms), max(probes.medians_ms)}):
            if self.may_be_worse and seen_ms >= intended_ms:
                continue
            is_in_range = shortest_ms <= seen_ms <= longest_ms
            if not is_in_range or _looks_unchanged(seen_ms, intended_ms, unchanged_ms):
                yield f"{seen_ms:.2f} ms where {intended_ms:g} ms are meant"

    def jitter_deviations(self, probes: _Probes) -> Iterator[str]:
        """Yield a text if the delays vary too little for the intended jitter."""
        jitter_ms = self.intended.jitter_s * 1000
        p5_ms = probes.delays_ms[int(probes.arrived * 0.05)]
        p95_ms = probes.delays_ms[int(probes.arrived * 0.95)]
        spread_ms = p95_ms - p5_ms
        if spread_ms < jitter_ms:  # uniformly distributed delays spread over 1.8 times the jitter
            yield f"spread over {spread_ms:.1f} ms where {2 * jitter_ms:g} ms are meant"

    def rate_deviations(self, probes: _Probes) -> Iterator[str]:
        """Compare the measured rate of each link with the intended limit, and with a limit that should be gone."""
        limit_bps = self.intended.rate_bps
        least_share = 0 if self.may_be_worse else RATE_LEAST
        for rate_bps in probes.rates_bps:
            fits_limit = not limit_bps or least_share <= rate_bps / limit_bps <= RATE_MOST
            fits_old_limit = rate_bps <= RATE_MOST * self.unchanged.rate_bps
            if not fits_limit:
                yield f"{rate_bps / 1e6:.2f} Mbit/s where {limit_bps / 1e6:g} are meant"
            elif self._must_be_faster() and fits_old_limit:
                yield f"{rate_bps / 1e6:.2f} Mbit/s where more are meant"

    def _must_be_faster(self) -> bool:
        """Whether the link's old rate limit (in `unchanged`) was lifted or raised, so that probes must exceed it."""
        if self.may_be_worse or not self.unchanged.rate_bps:
            return False
        return not self.intended.rate_bps or self.intended.rate_bps > self.unchanged.rate_bps


def _shortest_delay_ms(impairment: Impairment) -> float:
    return impairment.delay_s * 1000 - impairment.jitter_s * 1000


def _longest_median_ms(impairment: Impairment) -> float:
    """Return the longest median delay that still fits an impairment on a busy machine."""
    delay_ms = impairment.delay_s * 1000
    jitter_ms = impairment.jitter_s * 1000
    return delay_ms + jitter_ms + SLACK_MS + delay_ms / 4


def _looks_unchanged(seen: float, intended: float, unchanged: float) -> bool:
    """Whether a figure that the lever should have changed is no nearer to its intended value than to its old one."""
    if intended == unchanged:
        return False
    return abs(seen - unchanged) <= abs(seen - intended)
