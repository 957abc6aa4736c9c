"""The cells of the partition matrix end with their verdicts, and their cuts have the effects that the matrix names."""

from pathlib import Path

import pytest

from lab.batch.partitions.measured_cut import cut_of
from lab.batch.suite import Execution
from lab.batch.table.documents import render_screen
from lab.batch.table.result import BatchResult
from lab.cli.run_and_judge import carry_out
from lab.stages.results.expectation import State
from tests.partition_matrix import Case, read_matrix
from tests.partition_matrix_run import MATRIX, run_cases

CASES = read_matrix(MATRIX)
FAILOVERS = ("isolate-master+promote-ASYNC_MASTER", "isolate-master+promote-SYNC_MASTER", "isolate-master-DLedger")


def matrix_as_expected(cases: list[Case], out: Path, *, simulated: bool) -> BatchResult:
    matrix = run_cases(cases, out, Execution(simulate=carry_out if simulated else None))
    assert [cell.state for cell in matrix.cells] == len(cases) * [State.EXPECTED], render_screen(matrix, out)
    return matrix


@pytest.mark.partition
@pytest.mark.parametrize(
    "simulated",
    [
        pytest.param(True, id="simulated"),
        pytest.param(False, id="real", marks=[pytest.mark.live, pytest.mark.thorough, pytest.mark.headline]),
    ],
)
def test_only_an_asynchronous_master_loses_in_a_failover(simulated: bool, tmp_path: Path) -> None:
    cases = [case for case in CASES if case.name in FAILOVERS]
    matrix = matrix_as_expected(cases, tmp_path, simulated=simulated)
    assert [cell.worst.outcome.verdict for cell in matrix.cells] == ["invalid", "valid", "valid"]
    cuts = [cut_of(cell.worst.outcome) for cell in matrix.cells]
    assert [cut.labels[cut.successor] for cut in cuts] == ["slave", "slave", "follower"]


@pytest.mark.partition
@pytest.mark.thorough
@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
def test_the_whole_matrix_holds_in_simulation(case: Case, tmp_path: Path) -> None:
    matrix_as_expected([case], tmp_path, simulated=True)
