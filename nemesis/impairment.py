"""Impairments of a link between two hosts (delay, loss, rate …), and whether probes that crossed the link show them.
Pure."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

CHANCE_LIMIT: Final = 4.5
"""Standard deviations by which chance may differ: once in 150,000 measurements."""
SLACK: Final = 0.01
"""Of a share, beyond chance."""
SLACK_MS: Final = 5.0
"""By which a busy machine may be late, beside a quarter of the delay."""
EARLY_MS: Final = 1.0
"""By which a timer of the kernel may be early."""
RATE_MOST: Final = 1.2
RATE_LEAST: Final = 0.2
"""Of what is asked: other traffic uses the link meanwhile."""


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
            self.delay_s + other.delay_s,
            self.jitter_s + other.jitter_s,
            1 - (1 - self.loss) * (1 - other.loss),
            1 - (1 - self.duplicate) * (1 - other.duplicate),
            max(self.reorder, other.reorder),
            min(rates, default=0.0),
        )

    @property
    def lost(self) -> float:
        """The share that does not arrive: the loss of one of two copies is none."""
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
        """In the words of plans."""
        words = [
            f"delay={self.delay_s * 1000:g}ms" if self.delay_s else "",
            f"jitter={self.jitter_s * 1000:g}ms" if self.jitter_s else "",
            *(f"{name}={getattr(self, name):.3g}" for name in ("loss", "duplicate", "reorder") if getattr(self, name)),
            f"rate={self.rate_bps / 1e6:g}mbit" if self.rate_bps else "",
        ]
        return ",".join(filter(None, words)) or "nothing"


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
    """Render each figure in which the probes deviate from the intended impairment; an empty list proves it.

    ``other`` is the impairment that the link would have if the lever had done nothing: the measurement must be nearer
    to the intended one. With ``at_least`` a link may be worse than intended. So may one of limited bandwidth on which
    the probes have queued behind other traffic, which itself shows the limit.
    """
    sent = sum(result.sent for result in results)
    delays = sorted(delay for result in results for delay in result.delays_ms)
    if not delays:
        return [] if at_least and line.rate_bps else [f"none of {sent} probes arrived"]
    delay = line.delay_s * 1000
    jitter = line.jitter_s * 1000
    unimpaired_delay = other.delay_s * 1000
    late = delay + jitter + SLACK_MS + delay / 4
    medians = [median(result.delays_ms) for result in results if result.delays_ms]
    at_least = at_least or bool(line.rate_bps and max(medians) > late)
    shares = [
        ("lost", line.lost, other.lost, 1 - len(delays) / sent, sent),
        ("twice", line.twice, other.twice, sum(result.again for result in results) / len(delays), len(delays)),
    ]
    if line.reorder:
        overtook = sum(result < (delay - jitter) / 2 for result in delays) / len(delays)
        shares.append(("early", line.reorder, other.reorder, overtook, len(delays)))
    deviations = [
        deviation
        for label, meant, unimpaired, seen, count in shares
        if not (at_least and seen >= meant)
        for deviation in _share(label, meant, unimpaired, seen, count)
    ]
    for seen in dict.fromkeys((min(medians), max(medians))) if line.reorder < 0.4 else ():
        is_nearer_to_flaw = unimpaired_delay != delay and abs(seen - unimpaired_delay) <= abs(seen - delay)
        if (not delay - jitter - EARLY_MS <= seen <= late or is_nearer_to_flaw) and not (at_least and seen >= delay):
            deviations.append(f"{seen:.2f} ms where {delay:g} ms are meant")
    spread = delays[int(len(delays) * 0.95)] - delays[int(len(delays) * 0.05)]
    if spread < jitter:  # 1.8 times as much if it is even
        deviations.append(f"spread over {spread:.1f} ms where {2 * jitter:g} ms are meant")
    faster = other.rate_bps and (not line.rate_bps or line.rate_bps > other.rate_bps) and not at_least
    for rate in [result.rate_bps for result in results if result.rate_bps]:
        if line.rate_bps and not (0 if at_least else RATE_LEAST) <= rate / line.rate_bps <= RATE_MOST:
            deviations.append(f"{rate / 1e6:.2f} Mbit/s where {line.rate_bps / 1e6:g} are meant")
        elif faster and rate <= RATE_MOST * other.rate_bps:
            deviations.append(f"{rate / 1e6:.2f} Mbit/s where more are meant")
    return deviations


def probe_statistics(results: Sequence[ProbeResult]) -> dict[str, object]:
    """The figures of a measurement, for the record."""
    sent = sum(result.sent for result in results)
    delays = sorted(delay for result in results for delay in result.delays_ms)
    rates = [result.rate_bps for result in results if result.rate_bps]
    return {
        "probes": sent,
        "lost": round(1 - len(delays) / sent, 4) if sent else None,
        "twice": round(sum(result.again for result in results) / len(delays), 4) if delays else None,
        "delay_ms": {
            name: round(delays[int((len(delays) - 1) * place)], 3)
            for name, place in (("p5", 0.05), ("p50", 0.5), ("p95", 0.95))
        }
        if delays
        else None,
        **({"mbit": round(median(rates) / 1e6, 3)} if rates else {}),
    }


def median(values: Iterable[float]) -> float:
    """The middle one, the upper of two."""
    ordered = sorted(values)
    return ordered[len(ordered) // 2]


def _share(label: str, meant: float, unimpaired_delay: float, seen: float, count: int) -> list[str]:
    """A share that differs by more than chance, or comes nearer to the lie."""
    tolerance = CHANCE_LIMIT * math.sqrt(meant * (1 - meant) / max(1, count)) + SLACK
    is_nearer_to_flaw = meant != unimpaired_delay and abs(seen - unimpaired_delay) <= abs(seen - meant)
    return (
        [f"{seen:.1%} {label} where {meant:.1%} are meant"]
        if is_nearer_to_flaw or abs(seen - meant) > tolerance
        else []
    )
