"""Generates the manual's page of measured results, from the data in docs/measured."""

from collections.abc import Iterable, Iterator
from typing import Final

import msgspec

from lab.batch.comparison.stored_results import StoredResults, stored_results
from lab.batch.origin import Origin, render_origins
from lab.plan.shipped_plans import SHIPPED
from lab.version import ROOT
from tools.campaigns import partitions
from tools.campaigns.brokers import page as brokers
from tools.campaigns.brokers.column import read_columns
from tools.campaigns.brokers.stalls import read_stalls, stalls_file
from tools.campaigns.libraries import page as libraries
from tools.campaigns.libraries.catalogue import read_libraries
from tools.campaigns.libraries.results import read_results
from tools.reference.table import Section, code, table_markdown

DATA: Final = ROOT / "docs" / "measured"
MODE_FIGURES: Final = ("verdict", "lost messages", "longest downtime, s", "median latency, ms")
_GUIDE: Final = """\
A figure comes from one run or a few, so *no loss* is no proof. The number of lost messages follows from the load and
the length of the fault, and does not rank the brokers. The tables have different faults, settings and clients, so
compare times only within one table. A machine is *quiet* if other processes used at most 0.3 CPUs.

[The drills](../drills.md) have further figures of RocketMQ, and [the benchmarks](../../benches/README.md) those of
the lab itself."""
_MODES: Final = """\
The servers are {servers}, with [the advised settings](../rocketmq.md#what-the-lab-advises). The leader was killed, cut
off, and then destroyed while a follower lagged. Downtime includes up to 30 s until producers refresh their routes.
[The recommendation](../which-mode.md#the-recommendation) draws the conclusion."""


class _Times(msgspec.Struct):
    """The lowest and the highest figure among the runs of one mode."""

    downtime_s: tuple[float, float]
    latency_ms: tuple[float, float]


class _ModeRuns(msgspec.Struct):
    """The file which-mode.toml."""

    command: str
    origin: Origin
    remark: str
    cells: dict[str, _Times]


def sections() -> Iterator[Section]:
    """Yield a guide to the figures, and then a section for each measurement."""
    yield Section("How to read the figures", _GUIDE)
    yield Section("Network partitions", partitions.render_section(partitions.stored_calls()))
    yield Section("RocketMQ's modes", _modes_text())
    columns = DATA / "brokers.json"
    yield Section("The brokers compared", brokers.render_comparison(read_columns(columns)))
    yield Section("Stalls", brokers.render_stalls(read_stalls(stalls_file(columns))))
    results = read_results(DATA / "libraries.json")
    yield Section("Client libraries", libraries.render_section(read_libraries(), results))


def mode_figures() -> dict[str, tuple[str, ...]]:
    """Return the `MODE_FIGURES` of each cluster of the comparison `which-mode` on Apache's servers."""
    cells = _stored_modes().cells
    return {
        name: (
            cells[name].verdict,
            _range_text(f"{count:,.0f}" for count in cells[name].lost),
            _range_text(map(str, times.downtime_s)),
            _range_text(map(str, times.latency_ms)),
        )
        for name, times in _mode_runs().cells.items()
    }


def _stored_modes() -> StoredResults:
    stored = stored_results(SHIPPED / "which-mode.toml")
    assert stored is not None
    return stored


def _mode_runs() -> _ModeRuns:
    return msgspec.toml.decode((DATA / "which-mode.toml").read_bytes(), type=_ModeRuns)


def _modes_text() -> str:
    runs = _mode_runs()
    rows = [(code(name) if "=" in name else name, *figures) for name, figures in mode_figures().items()]
    table = table_markdown(("cluster", *MODE_FIGURES), rows)
    introduction = _MODES.format(servers=_stored_modes().servers)
    return "\n\n".join([f"```\n{runs.command}\n```", introduction, table, runs.remark, render_origins([runs.origin])])


def _range_text(figures: Iterable[str]) -> str:
    return "–".join(dict.fromkeys(figures))
