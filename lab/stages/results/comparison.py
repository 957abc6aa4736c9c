"""For `lab compare`: finds the settings and the results in which two stored runs differ.

It also says whether they really differ in latency, from the other stored runs with the same settings.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from typing import Any, Final

from msgspec.structs import replace

from checkers.declarations.check_names import name_of
from checkers.results.figure_names import SEND, UNDISTURBED_SEND, quantile_ms
from checkers.results.summary import worst_recovery
from lab.recording.rundir import RunDir
from lab.stages.results.footnotes import Footnotes, footnotes_of
from lab.stages.results.formatting import cell
from lab.stages.results.listing import StoredRun, read_run
from lab.stages.results.outcome import JUDGED_NOTHING, LATENCY, SURVIVAL, Fault, Outcome, decode_outcome, down_part
from lab.stages.results.run_folders import RunFolder, run_folder, run_folders
from lab.stages.results.settings import differences, read_tables
from lab.stages.results.spread import ENOUGH_RUNS, SEND_FIGURES, Difference, has_latency, send_differences
from lab.stages.results.trusted_code import NO_CODE
from nemesis.phrases import phrase_of
lazy from checkers.history.event import HistoryError
lazy from lab.stages.results.judged_run import judge_run

SEARCHED: Final = 40
"""The most runs of a plan that are read, those nearest in time."""
HINT: Final = (
    "The times are this machine's, and single runs cannot tell a difference between them from noise. For that, run "
    f"both settings in turns, {ENOUGH_RUNS} times each and without faults, and compare again."
)


@dataclass(frozen=True, slots=True)
class LatencyComparison:
    """Sentences about the times of two runs, with the spread of runs like them if there are enough."""

    text: str
    differences: tuple[Difference, ...] = ()

    def to_json(self) -> dict[str, Any]:
        """Return plain JSON values."""
        return {"text": self.text, "sends": [each.to_json() for each in self.differences]}


def _compare_latency(folders: Sequence[RunDir], runs: Sequence[StoredRun]) -> LatencyComparison | None:
    """Return what can be said about the times of two runs; None unless both have some."""
    if any(run.outcome.check(LATENCY).figure(name) is None for run in runs for name in SEND_FIGURES):
        return None
    if any(run.outcome.simulated for run in runs):
        return LatencyComparison("The times of a simulated run are virtual, and say nothing about a real machine.")
    first, second = (_runs_like(folder) for folder in folders)
    order = [folder in first for folder in sorted([*first, *second], key=lambda run: (run.started, run.turn))]
    turns = sum(earlier != later for earlier, later in pairwise(order))
    if min(len(first), len(second), turns) < ENOUGH_RUNS or first.keys() & second.keys():
        return LatencyComparison(HINT)
    return LatencyComparison(
        f"These are this machine's times in {len(first)} runs like A and {len(second)} like B, which took turns; the "
        "lowest and the highest run are in brackets. Where these ranges overlap, the difference is within the noise.",
        send_differences([*first.values()], [*second.values()]),
    )


def _runs_like(folder: RunDir) -> dict[RunFolder, Outcome]:
    """Return the runs with usable times beside a run, itself included, whose plans differ from its own only in seed."""
    try:
        tables = read_tables(folder)
    except OSError, ValueError, RecursionError:
        return {}
    started = run_folder(folder.path).started
    beside = [run for run in run_folders(folder.path.parent) if run.path.parent == folder.path.parent]
    found = {}
    for run in sorted(beside, key=lambda run: abs(run.started - started))[:SEARCHED]:
        try:
            is_alike = differences(tables, read_tables(RunDir(run.path))).keys() <= {"seed"}
        except OSError, ValueError, RecursionError:
            continue
        if is_alike and has_latency(outcome := read_run(run.path).outcome):
            found[run] = outcome
    return found


Pair = tuple[Any, Any]
"""The values of the first and of the second run; None if a value does not apply."""

CHECK_FIGURES: Final = (
    ("weaker", "stored without a guarantee (weaker answer)", SURVIVAL, "weaker status"),
    ("failed", "refused", SURVIVAL, "failed"),
    ("unanswered", "never answered", SURVIVAL, "unknown outcome"),
    ("send_p50_ms", "time to acknowledge, median", LATENCY, "send p50 ms"),
    ("send_p99_ms", "time to acknowledge, 99th percentile", LATENCY, "send p99 ms"),
    ("undisturbed_p50_ms", "time to acknowledge before a fault, median", LATENCY, f"{UNDISTURBED_SEND} p50 ms"),
    (
        "undisturbed_p99_ms",
        "time to acknowledge before a fault, 99th percentile",
        LATENCY,
        f"{UNDISTURBED_SEND} p99 ms",
    ),
    ("delivery_p99_ms", "time to delivery, 99th percentile", LATENCY, "delivery p99 ms"),
)
"""Figures from checks: key in JSON, label, code of the check, and the figure's name in the check's record."""


@dataclass(frozen=True, slots=True)
class Figure:
    """One result of both runs. `key` is its name in JSON, which ends with the unit.

    `is_partial` tells for each run whether a downtime has hit only a part of the cluster.
    """

    key: str
    label: str
    values: Pair
    is_partial: tuple[bool, ...] = (False, False)

    @property
    def cells(self) -> tuple[str, str]:
        """Both values, rendered for a table."""
        first, second = ("not exercised" if value == JUDGED_NOTHING else value for value in self.values)
        unit = next((f" {unit}" for unit in ("ms", "s") if self.key.endswith(f"_{unit}")), "")
        first_mark, second_mark = (" (partial)" if is_partial else "" for is_partial in self.is_partial)
        return cell(first, unit) + first_mark, cell(second, unit) + second_mark


@dataclass(frozen=True, slots=True)
class RunComparison:
    """Two runs with their folders, the settings that differ with both values, and the results.

    `notes` are sentences about data that one of the runs lacks. `latency` says whether their times really differ.
    """

    runs: tuple[StoredRun, StoredRun]
    folders: tuple[RunDir, RunDir]
    settings: dict[str, tuple[str, str]]
    figures: tuple[Figure, ...]
    notes: tuple[str, ...]
    latency: LatencyComparison | None = None

    @property
    def footnotes(self) -> Footnotes:
        """The causes and warnings of the runs, which are labelled A and B."""
        return footnotes_of((letter, run.outcome) for letter, run in zip("AB", self.runs, strict=True))

    def to_json(self) -> dict[str, Any]:
        """Return plain JSON values; a pair becomes a list of two values."""
        return {
            "runs": [run.to_json(folder.path) for run, folder in zip(self.runs, self.folders, strict=True)],
            "settings": {name: list(values) for name, values in self.settings.items()},
            "figures": {figure.key: list(figure.values) for figure in self.figures},
            "notes": list(self.notes),
            "latency": None if self.latency is None else self.latency.to_json(),
            **self.footnotes.to_json(),
        }


def compare(first: Path, second: Path) -> RunComparison:
    """Compare the runs in two folders. Missing or damaged files become notes, and the rest is still compared."""
    folders = (RunDir(first.resolve()), RunDir(second.resolve()))
    notes: list[str] = []
    runs = (_read_judged(folders[0], notes), _read_judged(folders[1], notes))
    plans: list[dict[str, Any]] = []
    for run, folder in zip(runs, folders, strict=True):
        try:
            plans.append(read_tables(folder))
        except OSError, ValueError, RecursionError:
            notes.append(f"{run.name} has no readable plan, so the settings cannot be compared")
        if (tail := quantile_ms(run.outcome.check(LATENCY).metrics, SEND, "p99")) and tail[1] is None:
            notes.append(f"{run.name} has sends without an answer, so its times to acknowledge are lower bounds")
        if not run.outcome.ran:
            notes.append(f"{run.name} has no readable verdict: {run.state}")
    settings = differences(*plans) if len(plans) == len(folders) else {}
    figures = tuple(_figures(runs[0].outcome, runs[1].outcome))
    return RunComparison(runs, folders, settings, figures, tuple(notes), _compare_latency(folders, runs))


def _read_judged(folder: RunDir, notes: list[str]) -> StoredRun:
    """Read a run. If an earlier release measured its downtimes, judge it again; a note says so where that fails."""
    run = read_run(folder.path)
    if not run.outcome.outdated:
        return run
    try:
        verdict = judge_run(folder.path, NO_CODE)
    except OSError, HistoryError:
        notes.append(
            f"{run.name} was judged by an earlier release and cannot be judged again: it may have been down for longer"
        )
        return run
    return replace(run, outcome=decode_outcome(verdict.encode()))


def _figures(first: Outcome, second: Outcome) -> Iterator[Figure]:
    yield Figure("verdict", "verdict", (first.verdict if first.ran else None, second.verdict if second.ran else None))
    yield Figure("acknowledged", "acknowledged", (first.acknowledged, second.acknowledged))
    yield Figure("lost", "of these lost", (first.lost, second.lost))
    yield Figure("undecided", "of these neither found nor proven lost", (first.undecided, second.undecided))
    is_partial = tuple(bool(down_part(outcome.downtimes)) for outcome in (first, second))
    yield Figure("rto_s", "longest downtime", (first.rto_s, second.rto_s), is_partial)
    faults = [{fault.id: fault for fault in outcome.faults} for outcome in (first, second)]
    for name in faults[0] | faults[1]:
        same_fault = [faults_by_id[name] for faults_by_id in faults if name in faults_by_id]
        phrase, *others = dict.fromkeys(phrase_of(fault.spec) or fault.title for fault in same_fault)
        if all(fault.rto and "served_until" in fault.rto for fault in same_fault):
            phrase += " and a later fault"
        yield Figure(
            f"{name}_rto_s",
            f"down after fault {name}, which differs" if others else f"down after the {phrase}",
            (_recovery(faults[0].get(name)), _recovery(faults[1].get(name))),
            tuple(name in faults_by_id and bool(down_part([faults_by_id[name].rto])) for faults_by_id in faults),
        )
    for key, label, code, name in CHECK_FIGURES:
        yield Figure(key, label, (first.check(code).figure(name), second.check(code).figure(name)))
    checks = [{check.checker: check.word for check in outcome.records} for outcome in (first, second)]
    titles = {check.checker: check.title for outcome in (first, second) for check in outcome.records}
    for code in checks[0] | checks[1]:
        results = (checks[0].get(code), checks[1].get(code))
        if results[0] != results[1] and (None not in results or {*results} & {"invalid", "unknown"}):
            yield Figure(name_of(code), f"check: {titles[code] or name_of(code)}", results)


def _recovery(fault: Fault | None) -> Any:
    return None if fault is None else worst_recovery([fault.rto])
