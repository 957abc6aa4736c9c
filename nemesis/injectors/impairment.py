"""Describes a degraded network link (delay, loss, rate …), and decides whether probe packets show that degradation."""

import math
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

MAX_STANDARD_DEVIATIONS: Final = 4.5
"""Standard deviations by which chance may differ: once in 150,000 measurements."""
EXTRA_SHARE_TOLERANCE: Final = 0.01
"""How much a measured share of packets may differ from the intended one, in addition to chance."""
BUSY_MACHINE_DELAY_MS: Final = 5.0
"""How late a packet may be on a busy machine, in addition to a quarter of the delay."""
EARLY_TIMER_TOLERANCE_MS: Final = 1.0
"""How early a timer of the kernel may fire."""
MAX_RATE_TO_LIMIT_RATIO: Final = 1.2
MIN_RATE_TO_LIMIT_RATIO: Final = 0.2
"""Bounds of the measured rate, as shares of the intended one. Other traffic uses the link during the measurement."""
REORDER_SHARE_THAT_HIDES_DELAY: Final = 0.4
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
        """Return the combined effect on packets that pass through this impairment and then through `other`."""
        rates = [rate for rate in (self.rate_bps, other.rate_bps) if rate]  # 0 means no limit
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
        """The expected fraction of the arriving packets that arrive twice.

        Such a packet is duplicated and loses no copy (`loss`). `lost` is the fraction of which no copy arrives.
        """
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
    """Compare probe `results` with a link's intended delay, loss etc. (`line`). Return a text for each mismatch.

    `other`: what the link would show if the injection or the healing had failed; the results must be nearer to `line`.
    `at_least`: accept a link that is worse than intended.
    """
    probes = _Probes.of(results)
    if not probes.arrived:
        is_excused = at_least and line.rate_bps  # other traffic can fill a link with a rate limit
        return [] if is_excused else [f"none of {probes.sent} probes arrived"]
    # Probes that queued behind other traffic at a rate limit make the link look worse than it is set.
    allows_worse_link = at_least or _have_queued(probes, intended=line)
    return _Expectation(intended=line, previous=other, allows_worse_link=allows_worse_link).deviations(probes)


def _have_queued(probes: _Probes, intended: Impairment) -> bool:
    """Return whether the link has a rate limit, and probes were so late that they waited behind other traffic."""
    return bool(intended.rate_bps) and max(probes.medians_ms) > _longest_median_ms(intended)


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
        """Pool the probe results of several links."""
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

    @property
    def spread_ms(self) -> float:
        """The distance between the 5th and the 95th percentile of the delays, which are sorted."""
        return self.delays_ms[int(self.arrived * 0.95)] - self.delays_ms[int(self.arrived * 0.05)]

    def delay_quantile_ms(self, quantile: float) -> float:
        index = int((self.arrived - 1) * quantile)
        return round(self.delays_ms[index], 3)


@dataclass(frozen=True, slots=True)
class _Expectation:
    """What probes must show. Each method yields a text for every measured figure that deviates."""

    intended: Impairment
    previous: Impairment  # of the link if the injector had done nothing
    allows_worse_link: bool

    def deviations(self, probes: _Probes) -> list[str]:
        """Return a text for each measured figure that differs from the intended one."""
        return [
            *self.loss_deviations(probes),
            *self.duplicate_deviations(probes),
            *self.reorder_deviations(probes),
            *self.delay_deviations(probes),
            *self.jitter_deviations(probes),
            *self.rate_deviations(probes),
        ]

    def loss_deviations(self, probes: _Probes) -> Iterator[str]:
        """Compare the share of lost probes with the intended one."""
        return self._compare_share(
            "lost", probes.lost_share, self.intended.lost, self.previous.lost, sample_size=probes.sent
        )

    def duplicate_deviations(self, probes: _Probes) -> Iterator[str]:
        """Compare the share of probes that arrived twice with the intended one."""
        return self._compare_share(
            "twice", probes.duplicated_share, self.intended.twice, self.previous.twice, sample_size=probes.arrived
        )

    def reorder_deviations(self, probes: _Probes) -> Iterator[str]:
        """Compare the share of reordered probes with the intended one. These skip the delay, and so arrive early."""
        if self.intended.reorder:
            early_limit_ms = _shortest_delay_ms(self.intended) / 2
            early_share = sum(delay < early_limit_ms for delay in probes.delays_ms) / probes.arrived
            yield from self._compare_share(
                "early", early_share, self.intended.reorder, self.previous.reorder, sample_size=probes.arrived
            )

    def _compare_share(
        self, label: str, measured: float, intended: float, previous: float, sample_size: int
    ) -> Iterator[str]:
        """Yield an error text if a measured fraction of probe packets, such as the lost ones, is not the intended one.

        It must be within sampling error of `intended`, and nearer to it than to the link's old fraction, `previous`.
        """
        if self.allows_worse_link and measured >= intended:
            return
        standard_deviation = math.sqrt(intended * (1 - intended) / max(1, sample_size))  # binomial
        tolerance = MAX_STANDARD_DEVIATIONS * standard_deviation + EXTRA_SHARE_TOLERANCE
        if abs(measured - intended) > tolerance or _looks_unchanged(measured, intended, previous):
            yield f"{measured:.1%} {label} where {intended:.1%} are meant"

    def delay_deviations(self, probes: _Probes) -> Iterator[str]:
        """Compare the median delays of the fastest and the slowest link with the intended delay."""
        if (
            self.intended.reorder >= REORDER_SHARE_THAT_HIDES_DELAY
        ):  # so many packets skip the delay that the median hides it
            return
        fastest_and_slowest_ms = {min(probes.medians_ms), max(probes.medians_ms)}
        for median_ms in sorted(fastest_and_slowest_ms):
            if not self._accepts_delay(median_ms):
                yield f"{median_ms:.2f} ms where {self.intended.delay_s * 1000:g} ms are meant"

    def _accepts_delay(self, median_ms: float) -> bool:
        """Return whether a measured delay is close to the intended one, and closer to it than to the previous one.

        With `allows_worse_link`, any longer delay passes, too.
        """
        intended_ms = self.intended.delay_s * 1000
        if self.allows_worse_link and median_ms >= intended_ms:
            return True
        shortest_ms = _shortest_delay_ms(self.intended) - EARLY_TIMER_TOLERANCE_MS
        # The upper bound allows for a busy machine.
        is_in_range = shortest_ms <= median_ms <= _longest_median_ms(self.intended)
        return is_in_range and not _looks_unchanged(median_ms, intended_ms, previous=self.previous.delay_s * 1000)

    def jitter_deviations(self, probes: _Probes) -> Iterator[str]:
        """Yield a text if the delays spread over less than half of the intended range, which is delay ± jitter."""
        intended_spread_ms = 2 * (self.intended.jitter_s * 1000)
        if probes.spread_ms < intended_spread_ms / 2:
            yield f"spread over {probes.spread_ms:.1f} ms where {intended_spread_ms:g} ms are meant"

    def rate_deviations(self, probes: _Probes) -> Iterator[str]:
        """Compare the measured rate of each link with the intended limit, and with a limit that should be gone."""
        for rate_bps in probes.rates_bps:
            if not self._fits_intended_limit(rate_bps):
                yield f"{rate_bps / 1e6:.2f} Mbit/s where {self.intended.rate_bps / 1e6:g} are meant"
            elif not self.allows_worse_link and self._is_stuck_at_previous_limit(rate_bps):
                yield f"{rate_bps / 1e6:.2f} Mbit/s where more are meant"

    def _fits_intended_limit(self, rate_bps: float) -> bool:
        """Return whether a measured rate is near the intended rate limit; True if there is no limit."""
        if not self.intended.rate_bps:
            return True
        share_of_limit = rate_bps / self.intended.rate_bps
        least_share = (
            0 if self.allows_worse_link else MIN_RATE_TO_LIMIT_RATIO
        )  # other traffic takes a part of the bandwidth
        return least_share <= share_of_limit <= MAX_RATE_TO_LIMIT_RATIO

    def _is_stuck_at_previous_limit(self, rate_bps: float) -> bool:
        """Return whether the link's rate limit was raised or lifted, but the measured rate still fits the old one."""
        old_limit_bps = self.previous.rate_bps or math.inf
        new_limit_bps = self.intended.rate_bps or math.inf
        old_limit_with_tolerance = MAX_RATE_TO_LIMIT_RATIO * old_limit_bps
        return new_limit_bps > old_limit_bps and rate_bps <= old_limit_with_tolerance


def _shortest_delay_ms(impairment: Impairment) -> float:
    return impairment.delay_s * 1000 - impairment.jitter_s * 1000


def _longest_median_ms(impairment: Impairment) -> float:
    """Return the longest median delay that still fits an impairment on a busy machine."""
    delay_ms = impairment.delay_s * 1000
    jitter_ms = impairment.jitter_s * 1000
    return delay_ms + jitter_ms + BUSY_MACHINE_DELAY_MS + delay_ms / 4


def _looks_unchanged(seen: float, intended: float, previous: float) -> bool:
    """Return whether a measurement (`seen`) should have changed, but is no nearer to `intended` than to `previous`."""
    if intended == previous:
        return False
    return abs(seen - previous) <= abs(seen - intended)
