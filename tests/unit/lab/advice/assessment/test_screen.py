"""What a reader sees first: the terminal while an assessment runs and when it ends, and the parts of the page."""

from dataclasses import replace
from pathlib import Path

import pytest

from checkers.results.summary import Cause
from lab.advice.assessment.conclusions.advice import AdviceState, advice_state
from lab.advice.assessment.event_result import Timeline
from lab.advice.assessment.progress import Progress, RowProgress, Stage
from lab.advice.assessment.rendering import first_screen, render_markdown, render_text
from lab.advice.assessment.rendering.differences import Hunk, change_hunks, differing_settings
from lab.advice.assessment.rendering.folding import worst_first
from lab.advice.assessment.rendering.live import LiveTable, progress_lines
from lab.advice.assessment.rendering.opening import opening_lines
from lab.advice.assessment.trials.timeline import build_timeline
from lab.advice.discovery.reading import read_configuration
from lab.advice.events.row_evidence import Evidence, EvidenceKind
from lab.errors import PlanError
from lab.stages.results.outcome import Fault, Outcome
from lab.systems.system_files.system_file import SystemFile, shipped_file
from tests.assessments import (
    ACKS,
    FLUSH,
    LOSING,
    LUCKY,
    SAFE,
    UNDECIDED,
    UNSYNCED,
    UNTRIED,
    advised,
    assessment,
    candidate,
    row_with,
)


@pytest.mark.parametrize("verbose", [False, True])
def test_the_result_fits_80_columns_and_has_the_table_then_the_answer_and_last_the_page(verbose):
    wide = row_with(
        LOSING, event="lag-then-lose-leader", is_accepted=True, waited_for_healing=("producers", "consumers")
    )
    result = assessment(candidate(wide, name="other"), advised(), page=Path("runs/assessment.html"))
    text = render_text(result, 80, verbose=verbose)
    assert max(map(len, text.splitlines())) <= 80
    parts = ["Known losses", "loses 412 of 4,020", "invalid:", "Risk:", "Change:", "Cost:"]
    parts += [] if verbose else ["Causes in conf", "+ spring.kafka.producer.acks=all"]
    assert [*map(text.rfind, parts)] == sorted(map(text.rfind, parts))
    assert text.endswith("page: runs/assessment.html")
    assert ("Known losses" in text) == verbose


def test_the_worst_row_comes_first():
    assert worst_first(advised().rows) == [UNSYNCED, LOSING, UNDECIDED, UNTRIED, LUCKY, SAFE]


def test_the_sentence_does_not_pass_a_result_without_a_guarantee_for_safe():
    assert first_screen.verdict_sentence(assessment(candidate(SAFE))) == "No message was lost."
    assert "1 result is not guaranteed" in first_screen.verdict_sentence(assessment(candidate(SAFE, LUCKY)))


def test_the_live_table_keeps_the_running_rows_on_a_short_screen():
    rows = [RowProgress("conf", f"event-{number}", "", False, Stage.DONE, row=LOSING) for number in range(30)]
    rows.append(RowProgress("conf", "power-all", "", True, Stage.RUNNING))
    lines = progress_lines(Progress(tuple(rows), 170.0), 80, 24)
    assert len(lines) == 23
    assert lines[-3].split() == ["power-all", "with", "advice", "running"]
    assert lines[-1] == "30 of 31 rows done; about 3 min left"


def test_without_a_terminal_each_row_is_printed_once(capsys):
    table = LiveTable(verbose=False)
    for stage in (Stage.RUNNING, Stage.DONE, Stage.DONE):
        table.update(Progress((RowProgress("conf", LOSING.event, "", False, stage, row=LOSING),), 25.0))
    assert capsys.readouterr().err == "0 of 1 rows done; about 30 s left\nisolate-leader: loses 412 of 4,020\n"


def test_a_timeline_counts_from_the_fault_and_has_the_losses_before_and_during_it():
    outcome = Outcome(
        causes=(Cause("taken-over", "lost", 9, ("cut",), (0.0, 2.0), 4),),
        faults=(Fault("cut", rpo={"acked_during": [6.5, 8.0]}),),
        examined={"faults": {"cut": {"span": [6.0, 16.0], "producers_span": [8.0, 12.0]}}},
    )
    assert build_timeline(outcome) == Timeline(((0.0, 10.0),), ((2.0, 6.0),), (), ((-2.0, 0.0), (0.5, 2.0)))
    assert build_timeline(replace(outcome, causes=(Cause("unknown", "lost", 9),))).lost == ((0.5, 2.0),)
    assert build_timeline(replace(outcome, examined={"faults": {"cut": {}}})) is None


def test_the_diff_has_the_spelling_of_the_file_and_removes_only_a_line_that_exists():
    key = "spring.kafka.producer.acks"
    assert change_hunks(ACKS) == [Hunk("conf/application.yml, line 14", f"{key}=1", f"{key}=all")]
    assert change_hunks(replace(FLUSH, current="9")) == [Hunk("conf/server.properties, a new line", "", str(FLUSH))]


def test_a_comparison_has_only_the_settings_that_differ():
    configurations = [
        read_configuration(None, system="nats", settings=given) for given in (["sync_interval=always"], [])
    ]
    candidates = [candidate(SAFE, configuration=each) for each in configurations]
    assert differing_settings(candidates) == [("sync_interval", "always", "2m")]


@pytest.mark.parametrize("is_shipped", [True, False])
def test_only_a_users_own_system_file_is_named_with_the_class_of_its_exception(is_shipped):
    shipped = shipped_file("nats")
    file = SystemFile(shipped if is_shipped else Path("/app/mine.py"), shipped.read_bytes())
    with pytest.raises(PlanError) as refusal:
        file.call_now("program", lambda: int("many"))
    assert "many" in str(refusal.value)
    assert [word in str(refusal.value) for word in (".py", "ValueError")] == [not is_shipped] * 2


def test_without_root_the_first_line_names_the_skipped_events():
    nats = [read_configuration(None, system="nats")]
    first = next(opening_lines(nats, ["kill-leader", "power-all"], has_root=False))
    assert first == "Skipped without --sudo: power-all"
    assert first not in opening_lines(nats, ["power-all"], has_root=True)


def test_acknowledgements_that_waited_are_no_luck_and_early_ones_are_not_approved():
    waited = Evidence(EvidenceKind.NO_FOLLOWER, 5, 0, 0.3)
    assert "luck" not in render_text(assessment(candidate(row_with(LUCKY, evidence=waited))))
    early = row_with(LUCKY, evidence=replace(waited, acknowledged=5, is_risk=True))
    assert advice_state(candidate(early)) is AdviceState.ONLY_AT_RISK


def test_markdown_names_a_result_against_the_forecast():
    assert "Unforeseen." in render_markdown(assessment(candidate(row_with(LOSING, against_forecast="Unforeseen."))))
