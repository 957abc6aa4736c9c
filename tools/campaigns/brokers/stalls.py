"""Measures for `make brokers` how long each broker's clients make no progress when a leader fails.

Such a stall says something about a broker only on a quiet machine, so these runs are apart from those of the verdicts,
and have their own file.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import msgspec

from checkers.safe_files import replace_file
from lab.advice.assessment.assess import assess
from lab.advice.assessment.event_result import INVALID, VALID, Row
from lab.advice.assessment.rendering import phrases
from lab.batch.origin import Origin, OriginMeter
from lab.errors import SetupError
from tools.campaigns.brokers.clusters import CLUSTERS

EVENTS: Final = ("kill-leader", "isolate-leader")


@dataclass(frozen=True, slots=True)
class Stall:
    """The longest stalls in the run of one event, in the words of `lab assess`."""

    producers: str
    consumers: str
    has_loss: bool
    needs_promotion: bool


@dataclass(frozen=True, slots=True)
class Stalls:
    """The stalls of one cluster. An event whose run gave no usable figure is missing in `by_event`."""

    version: str
    origin: Origin
    by_event: Mapping[str, Stall]


def measure_stalls(name: str, out: Path) -> Stalls:
    """Run the events on one of `CLUSTERS`, one run at a time, in the folder `out`.

    Raises SetupError if the machine was busy during the runs, and whatever `assess` raises.
    """
    cluster = CLUSTERS[name]
    plan = cluster.write_plan(out / f"{name}.toml")
    meter = OriginMeter()
    # An earlier call may have left runs because the machine was busy, so none is reused.
    assessment = assess(
        plan, only=EVENTS, advice=False, zones=cluster.zones, latency=False, jobs=1, fresh=True, out=out
    )
    if not (origin := meter.origin()).is_quiet:
        raise SetupError(f"other processes used {origin.other_cpus} CPUs during the runs; stalls need a quiet machine")
    (candidate,) = assessment.candidates
    by_event = {row.event: _stall(row) for row in candidate.rows if _has_usable_figures(row)}
    return Stalls(candidate.version, origin, by_event)


def _has_usable_figures(row: Row) -> bool:
    """Return whether the run was judged, reached its load, and had a CPU for each node that needed one."""
    is_judged = row.verdict in (VALID, INVALID)
    return (
        is_judged
        and row.measured.producers_down_s is not None
        and not row.measured.processor_wait_s
        and not row.measured.overload
    )


def _stall(row: Row) -> Stall:
    *_, producers, consumers = phrases.shown_row(row).figures
    return Stall(producers, consumers, bool(row.measured.lost), row.measured.needs_promotion)


def read_stalls(path: Path) -> dict[str, Stalls]:
    """Return the stalls of a file by the names of their clusters, without those of other versions than the page's."""
    stored = msgspec.json.decode(path.read_bytes(), type=dict[str, Stalls]) if path.exists() else {}
    versions = {name: cluster.version for name, cluster in CLUSTERS.items()}
    return {name: stalls for name, stalls in stored.items() if stalls.version == versions.get(name)}


def write_stalls(path: Path, stalls: Mapping[str, Stalls]) -> None:
    """Replace the file with these stalls."""
    path.parent.mkdir(parents=True, exist_ok=True)
    replace_file(path, msgspec.json.format(msgspec.json.encode(stalls), indent=1) + b"\n")


def stalls_file(columns: Path) -> Path:
    """Return the file that keeps the stalls of the clusters in this file of columns."""
    return columns.with_name(f"{columns.stem}-stalls.json")
