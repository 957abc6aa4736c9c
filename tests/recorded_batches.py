"""Calls each command that ends with a table of runs, with recorded or made-up outcomes in place of its runs."""

import shutil
from compression import zstd
from concurrent.futures import Future
from dataclasses import dataclass
from pathlib import Path

import msgspec
import pytest
from click.testing import CliRunner

from checkers.results.result_warnings import ResultWarning, WarningKind
from lab.batch import suite
from lab.batch.executors import LocalExecutor
from lab.batch.forking_executor import ForkingExecutor
from lab.batch.result_file import ResultFile
from lab.batch.suite_cells import CellRun
from lab.batch.table import documents
from lab.batch.table.result import BatchResult
from lab.cli.batches import partitions_run
from lab.cli.batches.defect_runs.prepared_runs import PreparedRun
from lab.cli.main import main
from lab.plan.plan import Plan
from lab.stages.results.outcome import Fault, Outcome

TESTS = Path(__file__).parent
RECORDED = {
    "nats-matrix": "run partitions --system nats --offline",
    "two-modes": "run partitions --simulated --mode master-slave --vary brokerRole=ASYNC_MASTER,SYNC_MASTER",
    "which-mode": "run which-mode --simulated",
}
PLAYED = {
    "ci": "ci demo kill-slave --simulated",
    "suite": "suite --only S1,S7 --simulated --jobs 1",
    "drills": "suite --drills --only master-down,scaling --simulated --jobs 1",
    "defects": "defects --system nats --only nats-hidden-stream --jobs 1 --offline",
    "replay": "replay plan.toml --times 3 --yes",
    "prove": f"audit {TESTS.parent}/docs/audited/one-room.toml --prove --quick",
    "compare": "compare valid invalid --page two.html",
}
LOSS = Outcome(
    "invalid",
    acknowledged=4020,
    lost=1630,
    rto_s=(12.5, 12.5),
    why=("1,630 messages are lost.",),
    faults=(Fault(kind="kill", title="kill"),),
    remarks=(ResultWarning(WarningKind.UNTESTED, "Nobody has read the queues."),),
)


@dataclass(frozen=True)
class Called:
    """What a command has printed on 100 columns, and the result that it has rendered."""

    screen: str
    result: BatchResult


def call(kind: str, monkeypatch: pytest.MonkeyPatch) -> Called:
    """Call the command of a key of `RECORDED` or `PLAYED` in the current folder."""
    results = []
    answer = documents.answer
    monkeypatch.setattr(documents, "answer", lambda result: results.append(result) or answer(result))
    monkeypatch.setenv("COLUMNS", "100")
    (_continue_recording if kind in RECORDED else _play)(kind, monkeypatch)
    done = CliRunner().invoke(main, (RECORDED | PLAYED)[kind].split(), catch_exceptions=False)
    assert results, done.output
    return Called(done.stdout, results[-1])


def _continue_recording(kind: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the batch find all its runs, although other code has made them, and although its servers are missing."""
    _, *lines = zstd.decompress((TESTS / "inputs" / "batches" / f"{kind}.jsonl.zst").read_bytes()).splitlines()
    runs = [msgspec.json.decode(line, type=CellRun) for line in lines]
    claims = partitions_run._claims
    monkeypatch.setattr(ResultFile, "_read", lambda file, *_, **__: file.results.extend(runs))
    monkeypatch.setattr(suite, "runs_of", lambda cell, _: [run for run in runs if run.key == cell.key])
    monkeypatch.setattr(partitions_run, "prepared_execution", lambda *_, **__: (suite.Execution(), False))
    monkeypatch.setattr(partitions_run, "_claims", lambda plan, **_: claims(plan, needs_timers=False))


def _play(kind: str, monkeypatch: pytest.MonkeyPatch) -> None:
    ended: Future[Outcome] = Future()
    ended.set_result(LOSS)
    for executor in (LocalExecutor, ForkingExecutor):
        monkeypatch.setattr(executor, "submit", lambda *_: ended)
    monkeypatch.setattr("lab.cli.audit.enter_namespace", lambda: None)
    monkeypatch.setattr(PreparedRun, "plan", Plan())
    Path("plan.toml").write_text('name = "mine"\nsimulated = true\n')
    if kind == "compare":
        shutil.copytree(TESTS / "released" / "recordings", "runs")
