"""A sample of the matrix, and that its rule notices a step which hides a flaw."""

import pytest

from checkers.results.verdict import Validity
from nemesis.vocabulary import all_kinds
from tests.examples import examples
from tests.matrix.cells import Cell, Outcome, caught_alone, cell_of, cells_of
from tests.matrix.model_flaws import model_flaws
from tests.matrix.rewritten_faults import BY_USER, MILD_LINK
from tests.matrix.simulated_flaws import ALSO_IN_PAIRS, simulated_flaws
from tests.matrix.steps import BUSY, CLOCK_SET_BACK, LATER_FILTER, WITHOUT_MILD_FORM, harmless_steps

VALID, UNKNOWN, INVALID = Validity.VALID, Validity.UNKNOWN, Validity.INVALID


@pytest.fixture(scope="module")
def flaws():
    return model_flaws() | simulated_flaws()


@pytest.mark.parametrize(
    ("name", "step"),
    [
        ("release-early", CLOCK_SET_BACK),
        ("election-needs-one-more", MILD_LINK),
        ("pair:reply-before-replica", MILD_LINK),
        ("model:forget-group", BY_USER),
        ("model:ignore-filter", LATER_FILTER),
        ("model:forget-acknowledgements", BUSY),
        ("model:standstill-of-one-partition", BUSY),
    ],
)
def test_a_step_that_resembles_an_excuse_leaves_the_flaw_invalid(flaws, name, step, tmp_path):
    assert dict(cells_of(flaws[name], [step], tmp_path)) == {step: Cell.INVALID}


def test_a_missing_election_is_named_if_a_needed_follower_starves(flaws, tmp_path):
    step = "starve:follower,cpu=90%"
    assert dict(cells_of(flaws["election-needs-one-more"], [step], tmp_path)) == {step: Cell.NOT_OWED}


def test_a_step_that_does_excuse_the_flaw_gets_no_repetition(flaws, tmp_path, monkeypatch):
    step = "line:follower,delay=60ms"
    assert dict(cells_of(flaws["model:silence"], [step], tmp_path / "sound")) == {step: Cell.UNKNOWN}
    monkeypatch.setattr("checkers.checks.soundness.minimum_activity.scattered_timeout_exemptions", lambda facts: ())
    assert dict(cells_of(flaws["model:silence"], [step], tmp_path)) == {step: Cell.HIDDEN}
    assert len(list((tmp_path / step).glob("model/*/verdict.json"))) == 1


@pytest.mark.slow
@pytest.mark.parametrize("name", ALSO_IN_PAIRS)
def test_a_flaw_of_a_pair_is_caught_without_invariants_hold(flaws, name, tmp_path):
    _, alone = caught_alone(flaws[f"pair:{name}"], tmp_path)
    assert alone is not None
    assert alone.verdict is INVALID


def test_each_kind_of_fault_has_either_a_column_or_a_reason():
    with_column = {step.partition(":")[0] for step in harmless_steps()}
    assert {kind.word for kind in all_kinds()} - with_column == set(WITHOUT_MILD_FORM)


@pytest.mark.slow
@pytest.mark.parametrize(("index", "step"), list(enumerate(harmless_steps()))[:: examples(3, 1)])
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
