"""Measures how exactly network faults match their parameters, and how fast they take effect."""

import asyncio
import statistics
import time
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Final

from benches.support.figures import Figure
from lab.hosts.networking.hosts import HostInterfaces, Hosts
from lab.hosts.networking.network import LabNetwork
from nemesis.injectors.impairment import Impairment, probe_statistics
from nemesis.world import Pair

HOSTS: Final = tuple(f"host-{number}" for number in range(1, 13))
ROUNDS: Final = 15
DELAYS_MS: Final = (1, 5, 20, 50)
SHARES: Final = {"loss": 0.1, "duplicate": 0.05, "reorder": 0.25}
RATES_MBIT: Final = (1, 10, 100)


def measure() -> tuple[list[Figure], dict[str, Any]]:
    """Measure all network faults on twelve hosts with two network links each.

    Also returns details for the JSON file.
    """
    return asyncio.run(_measure())


async def _measure() -> tuple[list[Figure], dict[str, Any]]:
    hosts = Hosts.build(HOSTS, lines=2)
    network = LabNetwork(hosts)
    detail: dict[str, Any] = {}
    try:
        await network.open()
        detail["lines"] = await network.lines.open()
        return [
            *await _measure_partitions(network),
            *await _measure_unplug(hosts),
            *await _measure_impairments(network, detail),
        ], detail
    finally:
        network.close()
        hosts.close()


async def _measure_partitions(network: LabNetwork) -> list[Figure]:
    half = HOSTS[: len(HOSTS) // 2]
    apart = frozenset((a, b) for a in HOSTS for b in HOSTS if (a in half) != (b in half))
    cut = await _median_ms(lambda: network.cut("f", apart), lambda: network.restore("f"))
    heal = await _median_ms(lambda: network.restore("f"), lambda: network.cut("f", apart))
    await network.restore("f")
    pairs = f"{len(apart)} ordered pairs of twelve hosts, at once"
    return [
        Figure("partition: until it is cut", cut, "ms", 2.0, compared_to=pairs),
        Figure("partition: until it is healed", heal, "ms", 2.0, compared_to=pairs),
    ]


async def _measure_unplug(hosts: Hosts) -> list[Figure]:
    interfaces = HostInterfaces(hosts)
    took = await _median_ms(lambda: interfaces.unplug(HOSTS[0], 0), lambda: interfaces.plug(HOSTS[0], 0))
    await interfaces.plug(HOSTS[0], 0)
    return [Figure("unplug: until the second link has taken over", took, "ms", 2.0)]


async def _measure_impairments(network: LabNetwork, detail: dict[str, Any]) -> list[Figure]:
    """Measure impairments of the links between one host and all others, in both directions."""
    pairs = [pair for host in HOSTS[1:] for pair in ((HOSTS[0], host), (host, HOSTS[0]))]
    figures = []
    for delay in DELAYS_MS:
        measured = await _probe_links(network, pairs, Impairment(delay_s=delay / 1000), detail)
        error = abs(measured["delay_ms"]["p50"] - delay)
        comment = f"{measured['delay_ms']['p50']:.2f} ms measured, 5 to 95 % {_range_text(measured)}"
        figures.append(Figure(f"line, delay={delay}ms: error of the median", error, "ms", 0.5, compared_to=comment))
    measured = await _probe_links(network, pairs, Impairment(delay_s=0.02, jitter_s=0.005), detail)
    figures.append(
        Figure(
            "line, delay=20ms,jitter=5ms: median",
            measured["delay_ms"]["p50"],
            "ms",
            compared_to=f"5 to 95 % {_range_text(measured)}",
        )
    )
    for name, share in SHARES.items():
        line = Impairment(delay_s=0.01 if name == "reorder" else 0.0, **{name: share})
        measured = await _probe_links(network, pairs, line, detail)
        share_measured = measured["early"] if name == "reorder" else measured["lost" if name == "loss" else "twice"]
        comment = f"{share_measured:.1%} measured"
        figures.append(
            Figure(
                f"line, {name}={share:.0%}: error",
                100 * abs(share_measured - share),
                "points",
                2.0,
                compared_to=comment,
            )
        )
    for rate in RATES_MBIT:
        measured = await _probe_links(network, pairs, Impairment(rate_bps=rate * 1e6), detail)
        comment = f"{measured['mbit']:.2f} Mbit/s measured"
        error = 100 * abs(measured["mbit"] / rate - 1)
        figures.append(Figure(f"line, rate={rate}mbit: error", error, "%", 5.0, compared_to=comment))
    return figures


async def _probe_links(
    network: LabNetwork, pairs: Sequence[Pair], line: Impairment, detail: dict[str, Any]
) -> dict[str, Any]:
    lines = dict.fromkeys(pairs, line)
    await network.lines.worsen("f", lines)
    probes = [*(await network.lines.cross(lines, line)).values()]
    await network.lines.mend("f")
    delays = [delay for probe in probes for delay in probe.delays_ms]
    early = sum(delay < line.delay_s * 500 for delay in delays) / len(delays)
    measured = detail[str(line)] = {**probe_statistics(probes), "early": early}
    return measured


async def _median_ms(act: Callable[[], Awaitable[str]], undo: Callable[[], Awaitable[str]]) -> float:
    took = []
    for _ in range(ROUNDS):
        await undo()
        began = time.perf_counter()
        await act()
        took.append(1000 * (time.perf_counter() - began))
    return statistics.median(took)


def _range_text(measured: dict[str, Any]) -> str:
    return f"{measured['delay_ms']['p5']:.2f} to {measured['delay_ms']['p95']:.2f} ms"
