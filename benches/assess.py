"""Times a whole `lab assess` with the vendors' settings, and compares its results with those of `--jobs 1`."""

import json
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, Final

import click
import msgspec

from benches.bench import Bench, Session
from benches.support.figures import Figure
from checkers.results.summary import outage_text
from lab.advice.discovery.reading import read_configuration
from lab.batch.machine_load import machine_load
from lab.errors import ExitCode, LabError
from lab.interpreter import python_command
from lab.recording.phases import Phase, Phases, Use
from lab.stages.results.run_folders import ASSESSMENT_RUNS
from tools.campaigns.brokers.clusters import CLUSTERS

GOALS_S: Final = {"nats": 240.0, "valkey": 240.0, "kafka": 720.0, "rocketmq": 480.0}
SPEED_UP: Final = 5.0
AGREEING_SHARE: Final = 0.3
ELECTION_SPREADS_S: Final = {"nats": 5.0, "kafka": 4.0}
"""The systems whose tables are compared. NATS draws its election timeout from 4 to 9 s. A broker of Kafka fails up to
2 s after its last heartbeat, and if it was the active controller, the others first wait 2 s for it."""

Measurement = Mapping[str, Any]


def _measure(system: str, session: Session) -> Iterator[Figure]:
    whole = _assessment(session, system, system)
    wall_s = whole["wall_s"]
    runs = whole["runs"]
    yield Figure(f"{system}: assessment with tried advice", wall_s, "s", GOALS_S[system])
    if system == "nats" and (released_s := session.options["released_nats"]):
        yield Figure("nats: speed-up", released_s / wall_s, "times", SPEED_UP, True, f"{released_s:g} s in 0.3.0")
    busy = f"{whole['cpu_s'] / wall_s / whole['cpus']:.0%} of {whole['cpus']:g} CPUs"
    yield Figure(f"{system}: CPU time of the machine", whole["cpu_s"], "s", compared_to=busy)
    yield Figure(f"{system}: first row", min(run["end_s"] for run in runs), "s")
    yield Figure(f"{system}: sum of {len(runs)} runs", sum(map(_length_s, runs)), "s")
    yield Figure(f"{system}: of that alone", sum(_length_s(run) for run in runs if not run["had_company"]), "s")
    yield from _phases(system, runs, whole["cpus"])
    for run in sorted(runs, key=lambda run: run["begin_s"]):
        course = f"from {run['begin_s']:.0f} s; faults {run['faults_s']:.0f} s; {run['verdict']}"
        yield Figure(f"{system}: {run['name']}", _length_s(run), "s", compared_to=course)
    if undecided := [row["event"] for row in whole["rows"] if row["verdict"] not in ("valid", "invalid")]:
        session.notes.append(f"{system} has no result for {', '.join(undecided)}")
    if system in ELECTION_SPREADS_S and not session.options["no_comparison"]:
        serial = _assessment(session, f"{system}-serial", system, "--jobs", "1", "--no-advice")
        yield from _agreement(system, whole, serial, session)


def _phases(system: str, runs: Sequence[Measurement], cpus: float) -> Iterator[Figure]:
    """Yield the time that all runs spent in each phase, and the least time in which these CPUs can do their work."""
    of_runs = [msgspec.convert(run.get("phases", {}), Phases) for run in runs]
    totals = {phase: sum((phases.get(phase, Use()) for phases in of_runs), Use()) for phase in Phase}
    for phase, use in totals.items():
        yield Figure(f"{system}: all runs, {phase}", use.s, "s", compared_to=f"{use.cpu_s:.0f} s of CPU time")
    yield Figure(f"{system}: CPU time of the runs for each CPU", sum(totals.values(), Use()).cpu_s / cpus, "s")


def _agreement(system: str, whole: Measurement, serial: Measurement, session: Session) -> Iterator[Figure]:
    yield Figure(f"{system}: table without advice, --jobs 1", serial["wall_s"], "s")
    pairs = list(zip(whole["rows"], serial["rows"], strict=True))
    others = [row["event"] for row, alone in pairs if row["verdict"] != alone["verdict"]]
    yield Figure(f"{system}: other verdicts than with --jobs 1", len(others), "rows", 0, compared_to=", ".join(others))
    for who in ("producers", "consumers"):
        downtimes = [(row["event"], row[f"{who}_down_s"], alone[f"{who}_down_s"]) for row, alone in pairs]
        apart = [each for each in downtimes if not downtimes_agree(*each[1:], ELECTION_SPREADS_S[system])]
        yield Figure(f"{system}: other downtimes of {who}", len(apart), "rows", 0)
        for event, *both in apart:
            first, second = (outage_text(each, 1) if each else "no measured time" for each in both)
            session.notes.append(f"{system}, {event}: {who} stalled for {first}, and for {second} with --jobs 1")


def downtimes_agree(first: list[Any] | None, serial: list[Any] | None, spread_s: float) -> bool:
    """Return whether two downtimes, each with a lower and an upper bound, are at most the allowed distance apart."""
    if first is None or serial is None:
        return first is serial
    if first[1] is None or serial[1] is None:
        return first[1] is serial[1]
    distance_s = max(first[0] - serial[1], serial[0] - first[1])
    return bool(distance_s <= max(AGREEING_SHARE * serial[1], spread_s))


def _assessment(session: Session, name: str, system: str, *options: str) -> Measurement:
    """Return the stored measurement of this name, or make and store it."""
    folder = session.options["keep"] or session.folder
    stored = folder / f"{name}.json"
    if stored.exists():
        session.notes.append(f"{name} is an earlier measurement, from {stored}")
    else:
        plan = _vendors_plan(system, folder / f"{system}.toml")
        stored.write_text(json.dumps(_timed(folder / name, str(plan), *options), indent=1))
    measurement: Measurement = json.loads(stored.read_text())
    session.details[name] = measurement
    return measurement


def _vendors_plan(system: str, path: Path) -> Path:
    """Write the plan of the default version, without the lab's shorter timers."""
    cluster = next(each for each in CLUSTERS.values() if each.system == system)
    version = read_configuration(None, system=system).tables["cluster"]["version"]
    return replace(cluster, version=version).write_plan(path)


def _timed(out: Path, *options: str) -> Measurement:
    """The CPU time is that of the whole machine, since disks and networks also work in the kernel's threads."""
    command = python_command("lab", "assess", *options, "--fresh", "--json", "--out", str(out))
    began = time.time()
    before = machine_load()
    done = subprocess.run(command, stdout=subprocess.PIPE, check=False)
    wall_s = time.time() - began
    cpu_s = machine_load().budgets["machine"].used_s - before.budgets["machine"].used_s
    has_table = done.returncode in (ExitCode.VALID, ExitCode.INVALID, ExitCode.UNKNOWN)
    if not has_table or (result := json.loads(done.stdout))["interrupted"] or not (runs := [*_runs(result, began)]):
        raise LabError(f"lab assess {' '.join(options)} ended with {done.returncode} and has no whole table")
    return {"wall_s": wall_s, "cpu_s": cpu_s, "cpus": before.cpus, "rows": result["rows"], "runs": runs}


def _runs(result: Mapping[str, Any], began: float) -> Iterator[dict[str, Any]]:
    for run in map(json.loads, Path(result["folder"], ASSESSMENT_RUNS).read_text().splitlines()):
        if not (outcome := run.get("outcome")) or not outcome["folder"]:
            continue
        times = [file.stat().st_mtime - began for file in Path(outcome["folder"]).iterdir()]
        kind = run["configuration"].removeprefix(result["candidates"][0]["name"])
        yield {
            "name": f"{run['scenario']}{kind}"[:70],
            "verdict": outcome["verdict"],
            "begin_s": min(times),
            "end_s": max(times),
            "faults_s": sum(
                fault["lasted_s"]
                for fault in outcome["examined"].get("faults", {}).values()
                if fault["kind"] != "promote"
            ),
            "had_company": run["had_company"],
            "phases": outcome.get("phases", {}),
        }


def _length_s(run: Measurement) -> float:
    return float(run["end_s"] - run["begin_s"])


BENCH: Final = Bench(
    "assess",
    "Measure how long `lab assess` takes, and whether parallel runs change its table. Needs root and a quiet machine.",
    {system: partial(_measure, system) for system in GOALS_S},
    "bench-assess.json",
    (
        click.Option(
            ["--keep"],
            type=click.Path(file_okay=False, path_type=Path),
            help="Store runs and measurements in this folder, and reuse the measurements that it has.",
        ),
        click.Option(["--no-comparison"], is_flag=True, help="Make no tables with --jobs 1."),
        click.Option(["--released-nats"], type=float, metavar="SECONDS", help="The time of 0.3.0 on this machine."),
    ),
)
