"""Measures the partition matrix of each vendor's servers, and stores it for the page of the measurements.

python -m tools.campaigns.partitions --only nats    # measures one column, and keeps the others
python -m tools.campaigns.partitions --stored       # judges the stored runs again, and starts no cluster
"""

import shlex
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

import click
import msgspec

from checkers.text.tables import render_markdown
from lab.batch.origin import Origin, render_origins
from lab.batch.partitions.measured_cut import cut_of, with_cut
from lab.batch.partitions.outages import effects_of
from lab.batch.suite_cells import INVALID, VALID
from lab.batch.table import figures
from lab.batch.table.data import linearizable_word
from lab.batch.table.layout import what_happened
from lab.batch.table.result import CellResult
from lab.cli.rechecking import report_again
from lab.interpreter import python_command
from lab.recording.rundir import RunDir
from lab.stages.results.outcome import Outcome, read_outcome
from lab.stages.results.stored_comparisons import COMPARED
from lab.version import ROOT

DATA: Final = ROOT / "docs" / "measured" / "partitions.json"
_METHOD: Final = """\
`make partitions` runs [the partition matrix](../partitions.md) on each cluster, with the lab's own clients and 30 sends
a second. A cell shows its worst run, and its times are those without sends. A dash is a cut that the cluster lacks.
Without `--jobs 1`, the runs of a column share the CPUs, which can lengthen the times."""
_TIMERS: Final = """\
RocketMQ's producers refreshed their routes at once; Java's may need 30 s more. Valkey had the lab's
`down-after-milliseconds=2000`, and [fails over later](#stalls) with its default. Kafka's brokers were also its
controllers; with separate ones, a cut between the brokers need not cause a failover."""
_APACHE: Final = (
    "--system rocketmq --version 5.5.1 --set timerWheelEnable=false --set load.poll_pause=100ms "
    "--set load.routing=pinned"
)
COLUMNS: Final = {
    "pair": (
        "RocketMQ pair",
        (
            f"{_APACHE} --mode master-slave --namesrvs 2 --set brokerRole=SYNC_MASTER --set inSyncReplicas=2 "
            "--set slaveReadEnable=true"
        ),
    ),
    "controllers": (
        "RocketMQ controllers",
        (
            f"{_APACHE} --mode controller --set allAckInSyncStateSet=true --set minInSyncReplicas=2 "
            "--set registerNameServerPeriod=10000"
        ),
    ),
    "dledger": ("RocketMQ DLedger", f"{_APACHE} --mode dledger --namesrvs 2 --jobs 1"),
    "kafka": ("Kafka", "--system kafka --version 4.4.0 --set min.insync.replicas=2"),
    "nats": ("NATS", "--system nats --version 2.15.3"),
    "rabbitmq": ("RabbitMQ", "--system rabbitmq --version 4.2.5"),
    "valkey": ("Valkey", "--system valkey --version 9.1.0 --role sentinel=3 --set wait=1"),
}
"""By the name of its folder, the heading of a column and its options, which have the advice for one failing node."""
ROWS: Final = (
    *("isolate-leader", "split-clients", "isolate-follower", "leader-follower", "leader-followers", "replication"),
    *("leader-namesrvs", "leader-sentinels", "leader-clients", "one-way-in", "one-way-out"),
)


class Run(msgspec.Struct, kw_only=True):
    """One run of a cell. The texts come from its latest verdict."""

    cut: str
    verdict: str = ""
    what_happened: str = ""
    lost: int = 0
    outage_s: float = 0.0  # of the sends; it only ranks the runs of a cell
    linearizable: str = ""
    lasted_s: float | None = None
    known_defects: list[str] = []


class Call(msgspec.Struct, kw_only=True):
    """What is kept of the JSON of one `lab run partitions`."""

    origins: list[Origin] = []
    took_s: int
    cells: list[Run]


def calls_in(folder: Path) -> list[Call]:
    """Return the matrices in a folder, the oldest first, with all their runs judged by the present code."""
    calls = []
    for file in sorted(folder.glob(f"*{COMPARED}*.json"), key=lambda file: file.stat().st_mtime):
        values = msgspec.json.decode(file.read_bytes())
        runs = [_run(cell, run) for cell in values["cells"] for run in cell["runs"] if run]
        calls.append(msgspec.convert(values | {"cells": msgspec.to_builtins(runs)}, Call))
    return calls


def _judged_again(folder: str) -> Outcome:
    report_again(Path(folder))
    return with_cut(replace(read_outcome(RunDir(Path(folder)).verdict), folder=folder))


def _run(cell: Mapping[str, Any], folder: str) -> Run:
    """Return one run of a cell in the JSON of a matrix, with the failover by which that cell went on."""
    of_cut = _judged_again(folder)
    failover = figures.Run(None, _judged_again(further)) if (further := cell.get("failover_folder")) else None
    effects, cut = effects_of([of_cut]), cut_of(of_cut)
    result = CellResult(runs=[figures.Run(None, of_cut), *filter(None, [failover])], cut=effects, failover=failover)
    return Run(
        cut=cell["cut"],
        verdict=result.verdict,
        what_happened=what_happened(result),
        lost=result.lost or 0,
        outage_s=round(effects.sends.seconds, 1) if effects.sends else 0.0,
        linearizable=linearizable_word(result),
        lasted_s=round(cut.lasted_s, 1) if cut else None,
        known_defects=list(result.worst.outcome.known_losses),
    )


def render_section(calls: Mapping[str, Sequence[Call]]) -> str:
    """Return the Markdown of the matrix, with the options and the known defects of each column."""
    names = [name for name in COLUMNS if calls.get(name)]
    runs = {name: [run for call in calls[name] for run in call.cells] for name in names}
    cells = [(f"`{cut}`", *(cell_text([cut], calls[name]) for name in names)) for cut in ROWS]
    columns = [(COLUMNS[name][0], f"`{COLUMNS[name][1]}`", _defect_links(runs[name])) for name in names]
    origins = (origin for name in names for call in calls[name] for origin in call.origins or [Origin()])
    matrix = render_markdown(("cut", *(COLUMNS[name][0] for name in names)), cells)
    options = render_markdown(("column", "options of `lab run partitions`", "known defects that showed"), columns)
    return "\n\n".join([_METHOD, matrix, _TIMERS, options, render_origins(origins)])


def cell_text(cuts: Sequence[str], calls: Sequence[Call]) -> str:
    """Return what happened in the worst run of these cuts, with its verdict unless that is valid."""
    of_cut = [run for call in calls for run in call.cells if run.cut in cuts]
    if not of_cut:
        return "–"
    worst = max(of_cut, key=lambda run: (run.verdict == INVALID, run.verdict != VALID, run.lost, run.outage_s))
    return worst.what_happened if worst.verdict == VALID else f"**{worst.verdict}**: {worst.what_happened}"


def _defect_links(runs: Sequence[Run]) -> str:
    defects = sorted({defect for run in runs for defect in run.known_defects})
    return ", ".join(f"[`{defect}`](defects.md#{defect})" for defect in defects)


def stored_calls() -> dict[str, list[Call]]:
    """Return the measurements that the repository has, by column."""
    return msgspec.json.decode(DATA.read_bytes(), type=dict[str, list[Call]]) if DATA.exists() else {}


@click.command(help=__doc__)
@click.option("--only", multiple=True, type=click.Choice(list(COLUMNS)), help="Only this column; may be repeated.")
@click.option("--stored", is_flag=True, help="Run nothing, and take the runs that --out has.")
@click.option("--out", type=Path, default=Path("runs", "partitions"), help="Has a folder of runs for each column.")
def main(only: tuple[str, ...], stored: bool, out: Path) -> None:
    names = only or COLUMNS
    for name in () if stored else names:  # before the data is written, which would change the checkout of later runs
        options = [*shlex.split(COLUMNS[name][1]), "--out", str(out / name)]
        subprocess.run(python_command("lab", "run", "partitions", *options), check=False)
    calls = stored_calls() | {name: found for name in names if (found := calls_in(out / name))}
    DATA.write_bytes(msgspec.json.format(msgspec.json.encode(calls), indent=1) + b"\n")


if __name__ == "__main__":
    main()
