"""The options with which an assessment takes a user's programs, and the row that follows from one of their runs."""

from dataclasses import replace

import pytest
from click.testing import CliRunner

from checkers.risk import RiskGap
from checkers.verdict import Severity
from lab.assessment.program_result import ProgramResult
from lab.assessment.trials.program_rows import lacks_only_risk, program_row
from lab.background.trial import WEAK_ACKNOWLEDGEMENT
from lab.commands.cli import main
from lab.events import EVENTS
from lab.programs.application_history import Finding
from lab.programs.loss_explanation import FaultTimes
from lab.programs.own_nodes import OF_SPARED_NODES
from lab.programs.trial_result import Tally, Trial

S = 1_000_000_000
KILL_LEADER, KILL_CONSUMER = (event for event in EVENTS if event.name in ("kill-leader", "kill-consumer"))
SERVED = {"failover": True, "producers": True}
STUCK = Finding("standstill", Severity.UNDECIDED, "shop-1 stalled; its last lines:\n  \rmy secret", ("shop-1",))


def trial_with(*findings, fault_id="leader", is_steady=True, reaction=SERVED, silent=range(6, 8), **tally):
    """Return a run whose fault lasts from 5 s to 15 s. Its producer prints a key in each second that is not silent."""
    seen = {"service": {"producers": is_steady}, "reaction": reaction}
    fault = FaultTimes(fault_id, "kill:leader", "", False, 5 * S, 15 * S, seen=seen)
    times_ns = [second * S for second in range(20) if second not in silent]
    counts = Tally(**{"acknowledged": 18, "gaps": {fault_id: None}, **tally})
    return Trial("", "", counts, findings, [fault], times_ns, times_ns, "shop-2")


@pytest.mark.parametrize(
    ("trial", "result", "is_repeated"),
    [
        (trial_with(), ProgramResult.UNPROMISED, False),
        (trial_with(lost=["7"]), ProgramResult.LOSS, False),
        (trial_with(never_handled=["7"]), ProgramResult.LOSS, False),
        (trial_with(skipped_at_start=["1"]), ProgramResult.UNPROMISED, False),
        (trial_with(STUCK), ProgramResult.STUCK, False),
        (trial_with(Finding(WEAK_ACKNOWLEDGEMENT, Severity.NOTE, "acks=1")), ProgramResult.AT_RISK, False),
        (trial_with(reaction={"failover": True, "producers": False}), ProgramResult.STALL, False),
        (trial_with(Finding("unproven", Severity.UNDECIDED, "no read")), ProgramResult.UNDECIDED, False),
        (trial_with(Finding("unproven", Severity.NOTE, "shared keys")), ProgramResult.UNDECIDED, False),
        (trial_with(gaps={"leader": RiskGap.IDLE_WINDOW}), ProgramResult.UNDECIDED, True),
        (trial_with(reaction=SERVED | {"consumers": False}), ProgramResult.STALL, False),
        (trial_with(is_steady=False), ProgramResult.UNDECIDED, True),
        (trial_with(gaps={"leader": RiskGap.EMPTY_QUEUE}), ProgramResult.UNDECIDED, True),
        (trial_with(reaction={"failover": False}, silent=()), ProgramResult.UNDECIDED, True),
    ],
)
def test_only_a_run_with_the_proofs_of_its_event_passes(trial, result, is_repeated):
    row = program_row(KILL_LEADER, trial, None)
    assert (row.result, lacks_only_risk(KILL_LEADER, trial)) == (result, is_repeated)
    assert "secret" not in row.reason


def test_a_program_that_waits_for_its_own_frozen_node_stalls():
    trial, seen = trial_with(), {"reaction": {"producers": False}}
    own_node = FaultTimes(OF_SPARED_NODES[0], "pause:broker-2", "", False, 16 * S, 18 * S, seen=seen)
    assert (
        program_row(KILL_LEADER, replace(trial, faults=[*trial.faults, own_node]), None).result is ProgramResult.STALL
    )


@pytest.mark.parametrize(("gap", "lost"), [(None, 0), (RiskGap.IDLE_CONSUMER, None)])
def test_a_killed_consumer_must_have_had_work(gap, lost):
    assert program_row(KILL_CONSUMER, trial_with(fault_id="consumer", gaps={"consumer": gap}), None).lost == lost


@pytest.mark.parametrize(("allowed_s", "gate"), [(3.0, "valid"), (2.9, "invalid")])
def test_the_programs_downtime_and_duplicates_are_in_their_row(allowed_s, gate):
    row = program_row(KILL_LEADER, trial_with(handled_twice=2), allowed_s)
    assert (row.producer_down_s, row.handled_twice, row.gate) == (3.0, 2, gate)


@pytest.mark.parametrize(
    ("options", "words"),
    [
        (["--consumer", "true", "--handled", "x"], "--producer COMMAND is needed"),
        (["--producer", "true", "--acknowledged", "x", "--topic", ""], "--topic NAME is needed"),
        (["--producer", "true"], "--acknowledged PATTERN is needed"),
        (["--producer", "true", "--acknowledged", "x", "--consumer", "true"], "--handled PATTERN is needed"),
        (["--producer", "true", "--acknowledged", "("], "is not a pattern"),
        (["--producer", "./no-such-shop", "--acknowledged", "x"], "no program ./no-such-shop"),
        (["--producer", "true 'a", "--acknowledged", "x"], "No closing quotation"),
    ],
)
def test_programs_that_cannot_work_are_refused_before_any_run(options, words):
    result = CliRunner().invoke(main, ["assess", "--system", "python", "--dry-run", "--topic", "orders", *options])
    assert (result.exit_code, words in result.output) == (2, True), result.output
