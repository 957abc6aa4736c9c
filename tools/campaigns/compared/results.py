"""Runs one combination of `make compared` and stores its result, so that an interrupted comparison can continue."""

import json
import os
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import msgspec

from checkers.results.fault_row import FaultRow
from checkers.results.verdict import Verdict
from lab.batch.origin import Origin, OriginMeter
from lab.batch.process import run
from lab.cli.options.plan_with_options import plan_of
from lab.errors import LabError
from lab.recording.rundir import RunDir
from lab.stages.results.outcome import NOT_RUN
from lab.stages.results.settings import stored_plan
from tools.campaigns.compared.cells import ROOT, Cell


@dataclass(frozen=True, slots=True)
class Result:
    """The result of one run of a cell. The fields for RTO and RPO come from the verdict, None without a fault."""

    cell: str
    turn: int  # number of the run within its cell, from 0; determines the seed
    seed: int
    verdict: str
    why: tuple[str, ...]
    promise: str
    versions: Mapping[str, str]
    took_s: float
    origin: Origin | None = None
    rto: Mapping[str, Any] | None = None
    consumer_rto: Mapping[str, Any] | None = None
    rpo: Mapping[str, Any] | None = None
    interrupted: bool = False

    @property
    def ran(self) -> bool:
        """Whether the run has a verdict. A cell that could not run is tried again by the next call."""
        return self.verdict != NOT_RUN


def run_cell(cell: Cell, turn: int, out: Path) -> Result:
    """Run a cell with the plan's seed plus `turn`. If it cannot run, the result has the reason."""
    base = plan_of(ROOT / cell.plan, cell.options)
    seed = (base.seed or 0) + turn
    meter = OriginMeter()
    began = time.monotonic()
    result = Result(
        cell=cell.name,
        turn=turn,
        seed=seed,
        verdict=NOT_RUN,
        why=(),
        promise="",
        versions={},
        took_s=0.0,
    )
    try:
        verdict = run(plan_of(ROOT / cell.plan, replace(cell.options, seed=seed)), out)
    except LabError as error:
        return replace(result, why=(str(error),), took_s=round(time.monotonic() - began, 1))
    assert verdict.folder is not None
    versions = stored_plan(RunDir(Path(verdict.folder))).versions
    took_s = round(time.monotonic() - began, 1)
    return with_verdict(replace(result, versions=dict(versions), took_s=took_s, origin=meter.origin()), verdict)


def with_verdict(result: Result, verdict: Verdict) -> Result:
    """Return the result completed by the verdict and the measurements of its single fault."""
    fault = verdict.fault_rows[0] if verdict.faults else FaultRow()
    return replace(
        result,
        verdict=verdict.valid.word,
        why=tuple(verdict.why),
        interrupted=verdict.interrupted,
        promise=verdict.promise,
        rto=fault.rto,
        consumer_rto=fault.consumer_rto,
        rpo=fault.rpo,
    )


def read_results(path: Path) -> tuple[Result, ...]:
    """Read all results so far; none if the file does not exist. Raises LabError for a file with other content."""
    try:
        stored = json.loads(path.read_text(encoding="utf-8"))
        return msgspec.convert(stored["results"], tuple[Result, ...])
    except FileNotFoundError:
        return ()
    except (OSError, ValueError, KeyError, TypeError, msgspec.ValidationError) as error:
        raise LabError(f"{path} has no results of this comparison ({error}): move it away to start over") from None


def write_results(path: Path, results: Sequence[Result]) -> None:
    """Write all results atomically, so that an interrupted comparison loses one run at most."""
    temporary = path.with_name(f".{path.name}.{os.getpid()}")
    rows = {"results": msgspec.to_builtins(results)}
    temporary.write_text(json.dumps(rows, indent=1, ensure_ascii=False) + "\n", encoding="utf-8")
    temporary.replace(path)
