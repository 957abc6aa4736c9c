"""A sample of the matrix, and that its rule notices a step which hides a flaw."""

import pytest

from checkers.verdict import Validity
from tests.matrix.cells import Cell, Outcome, cell_of, cells_of
from tests.matrix.model_flaws import model_flaws
from tests.matrix.simulated_flaws import simulated_flaws
from tests.matrix.steps import BUSY, CLOCK_SET_BACK, LATER_FILTER, harmless_steps

VALID, UNKNOWN, INVALID = Validity.VALID, Validity.UNKNOWN, Validity.INVALID


@pytest.fixture(scope="module")
def flaws():
    return model_flaws() | simulated_flaws()


@pytest.mark.parametrize(
    ("name", "step"),
    [
        ("release-early", CLOCK_SET_BACK),
        ("model:ignore-filter", LATER_FILTER),
        ("model:forget-acknowledgements", BUSY),
        ("model:standstill-of-one-partition", BUSY),
    ],
)
def test_a_step_that_resembles_an_excuse_leaves_the_flaw_invalid(flaws, name, step, tmp_path):
    assert dict(cells_of(flaws[name], [step], tmp_path)) == {step: Cell.INVALID}


@pytest.mark.slow
@pytest.mark.parametrize(("index", "step"), list(enumerate(harmless_steps())))
def test_each_step_hides_nothing_of_another_flaw(index, step, tmp_path):
    rows = list(model_flaws().values())
    ((_, cell),) = cells_of(rows[2 * index % len(rows)], [step], tmp_path)
    assert cell is not Cell.HIDDEN


@pytest.mark.parametrize(
    ("had_harm", "with_step", "cell"),
    [
        (True, Outcome(INVALID, {"delivery": INVALID}), Cell.INVALID),
        (True, Outcome(UNKNOWN, {"delivery": UNKNOWN}), Cell.UNKNOWN),
        (True, Outcome(VALID, {"delivery": VALID}), Cell.NO_HARM),
        (True, Outcome(VALID, {"delivery": VALID}, has_recorded_harm=True), Cell.HIDDEN),
        (False, Outcome(VALID, {"delivery": VALID}), Cell.HIDDEN),
        (False, Outcome(INVALID, {"delivery": VALID, "latency": INVALID}), Cell.HIDDEN),
        (False, Outcome(VALID, {}), Cell.HIDDEN),
    ],
)
def test_a_check_may_pass_only_if_a_record_shows_that_the_harm_is_gone(had_harm, with_step, cell):
    alone = Outcome(INVALID, {"delivery": INVALID, "latency": VALID}, had_harm)
    assert cell_of(alone, with_step) is cell
