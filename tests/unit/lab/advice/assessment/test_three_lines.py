"""The three lines of an assessment, its colour, its folded rows and the causes under its red rows."""

import re
import shlex
from dataclasses import replace
from pathlib import Path

import pytest

from checkers.facts.service.group_outages import GroupOutage
from checkers.results.summary import Cause
from lab.advice.assessment.advised_changes import Advice
from lab.advice.assessment.conclusions.downtime import Stop, service_stop
from lab.advice.assessment.conclusions.programs import program_table
from lab.advice.assessment.conclusions.risks import RiskLevel, worst_risk_level
from lab.advice.assessment.conclusions.tradeoff import Duplicates, added_duplicates, advice_benefit, advice_cost
from lab.advice.assessment.event_result import OtherRun
from lab.advice.assessment.program_result import ProgramResult, ProgramRow
from lab.advice.assessment.rendering import render_html, render_markdown, render_text
from lab.advice.assessment.rendering.causes import cause_line
from lab.advice.assessment.rendering.drawings import cluster_tiers
from lab.advice.assessment.rendering.first_screen import headline_tone, verdict_sentence
from lab.advice.assessment.rendering.folding import compared_rows, folded_rows
from lab.advice.assessment.rendering.privacy import redact
from lab.advice.assessment.rendering.risk_change_cost import three_lines
from lab.advice.assessment.result import AdviceStep, Goal
from lab.advice.assessment.trials.latency_cost import LatencyCost
from lab.advice.discovery.reading import read_configuration
from lab.advice.events.event import Victim
from lab.advice.patches.patch import Patch
from lab.cli.batches.defect_runs.defects import selected_defects
from lab.stages.results.spread import Difference, Spread
from tests.assessments import (
    ACKS,
    COST,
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
    cured,
    row_with,
)

CLEAN = row_with(SAFE, redelivered=0)
PASSED = [replace(CLEAN, event=f"event-{number}") for number in range(4)]
STOPPED = row_with(CLEAN, event="kill-leader", waited_for_healing=("producers",))
GROUP = (GroupOutage("broker-a", 9.0, 100, until_healed=True),)


def lines_of(result):
    return [line.text for line in three_lines(result, result.candidates[0])]


@pytest.mark.parametrize(
    ("changed", "stop"),
    [
        ({}, Stop.PRODUCERS),
        ({"groups_down": GROUP}, Stop.ONE_GROUP),
        ({"waited_for_healing": ("consumers",)}, Stop.CONSUMERS),
        ({"waited_for_healing": (), "needs_promotion": True, "waited_for_promotion": True}, Stop.OPERATOR),
        ({"waited_for_healing": (), "needs_promotion": True, "producers_down_s": (1.3, 1.4)}, None),
        ({"waited_for_healing": (), "groups_down": GROUP}, None),
        ({"victim": Victim.ALL_BROKERS}, None),
        ({"victim": Victim.CONSUMER, "waited_for_healing": ("consumers",)}, None),
        ({"victim": Victim.CONSUMER, "consumers_down_s": (9.0, None)}, Stop.ENDLESS),
    ],
)
def test_a_service_that_stays_down_is_not_green(changed, stop):
    result = assessment(candidate(row_with(STOPPED, **changed)))
    assert (service_stop(result.rows[0]), result.exit_code) == (stop, 3 if stop is Stop.ENDLESS else 0)
    assert (headline_tone(result) == "valid") == (stop is None)
    assert ("stopped" in verdict_sentence(result)) is (stop not in (None, Stop.ENDLESS))


@pytest.mark.parametrize(
    ("row", "more", "level", "words"),
    [
        (UNTRIED, {}, RiskLevel.UNKNOWN, "1 event was not tried, so messages may be lost"),
        (row_with(UNTRIED, gates_only_loss=True), {}, RiskLevel.UNKNOWN, "1 event was not tried"),
        (row_with(UNDECIDED, is_accepted=True), {}, RiskLevel.UNKNOWN, "1 event is undecided"),
        (SAFE, {"omitted_events": ("a", "b")}, RiskLevel.UNKNOWN, "2 events were not tried"),
        (LUCKY, {}, RiskLevel.UNPROMISED, "may have been luck"),
        (row_with(LOSING, is_accepted=True), {}, RiskLevel.FAILS, "(412 of 4,020; accepted)"),
        (STOPPED, {}, RiskLevel.STOPS, "sends stop until"),
    ],
)
def test_what_is_unknown_or_excused_never_reads_as_safe(row, more, level, words):
    result = assessment(candidate(*PASSED, row), **more)
    risk, _, cost = lines_of(result)
    assert (worst_risk_level(result), words in risk, cost.startswith("Nothing")) == (level, True, False)


def test_a_cluster_that_has_passed_all_its_events_is_green():
    result = assessment(candidate(*PASSED, row_with(UNTRIED, is_applicable=False)))
    assert (worst_risk_level(result), lines_of(result)[2]) == (RiskLevel.SAFE, "Nothing, since nothing changes.")


def test_the_change_is_praised_only_for_the_events_that_it_was_run_on():
    hopeless = replace(LOSING, event="disk-full", advice=Advice(is_unavoidable=True))
    undecided = replace(LOSING, event="pause-leader")
    rows = (row_with(cured(LOSING), is_promised=False), UNSYNCED, UNDECIDED, STOPPED)
    one = candidate(LOSING, UNSYNCED, hopeless, undecided, STOPPED, SAFE, changes=(ACKS,), advised_rows=rows)
    benefit = advice_benefit(one)
    assert (benefit.cured, benefit.unpromised, benefit.still_failing) == ([LOSING], [LOSING], [UNSYNCED])
    assert (benefit.unavoidable, benefit.unconfirmed) == ([hopeless], [undecided])
    assert (benefit.still_stopping, benefit.resuming, benefit.not_repeated) == ([STOPPED], [], 1)
    assert "nothing was lost when the leader is cut off" in lines_of(assessment(one))[1]
    assert "No run has confirmed that" in lines_of(assessment(replace(one, advised_rows=())))[1]


@pytest.mark.parametrize(
    ("before", "after", "added"),
    [(0, (102, 7), Duplicates(102, 0)), (None, (4,), Duplicates(4, None)), (5, (5, 0, None), None)],
)
def test_duplicates_are_a_cost_if_the_advice_raises_their_number(before, after, added):
    advised_rows = [row_with(LOSING, second_copies=copies) for copies in after]
    assert added_duplicates([row_with(LOSING, second_copies=before), LUCKY], advised_rows) == added


def test_the_cost_has_the_duplicates_and_no_latency_that_may_be_noise():
    rough = LatencyCost((Difference("median", Spread((12.0,)), Spread((44.0,)), is_rough=True),))
    first = AdviceStep(Goal.ONE_NODE, (ACKS,), rows=(row_with(cured(LOSING), second_copies=102),), latency_cost=rough)
    one = candidate(row_with(LOSING, second_copies=0), steps=(first,))
    assert "102 messages were stored twice instead of none" in lines_of(assessment(one))[2]
    assert "44 ms" not in render_text(assessment(one), verbose=False)
    slower = replace(first, latency_cost=COST)
    assert advice_cost(one, [slower, AdviceStep(Goal.POWER_CUT, (FLUSH,))]).latency == COST.differences[0]
    assert advice_cost(one, [first, AdviceStep(Goal.POWER_CUT, (FLUSH,))]).latency is None


def test_a_group_that_stops_only_with_the_advice_is_a_cost():
    stopped = row_with(cured(LOSING), needs_promotion=True, groups_down=GROUP)
    step = AdviceStep(Goal.ONE_NODE, (ACKS,), rows=(stopped,))
    assert advice_cost(candidate(LOSING), [step]).new_stops == {Stop.ONE_GROUP: [stopped]}
    assert not advice_cost(candidate(stopped), [step]).new_stops
    whole = row_with(LOSING, needs_promotion=True, waited_for_promotion=True)
    assert advice_cost(candidate(whole), [step]).new_stops == {Stop.ONE_GROUP: [stopped]}
    assert not advice_benefit(candidate(whole, steps=(step,))).still_stopping


@pytest.mark.slow
def test_only_rows_with_nothing_to_read_are_folded():
    disputed = replace(CLEAN, event="disputed", other_runs=(OtherRun("unknown"),))
    rows = [*PASSED, SAFE, STOPPED, LUCKY, disputed, UNTRIED]
    assert folded_rows(rows).passed == [*PASSED, SAFE]
    assert "1 had duplicates" in render_html(assessment(candidate(*rows))).decode()
    assert folded_rows(rows).shown[0] == STOPPED
    assert folded_rows([*PASSED, CLEAN], [replace(STOPPED, event=CLEAN.event)]).shown == [CLEAN]
    both = [
        candidate(*PASSED, CLEAN, LOSING),
        candidate(*PASSED, CLEAN, advised_rows=(replace(STOPPED, event=CLEAN.event),)),
    ]
    assert [row for row, _ in compared_rows(both)[0]] == [LOSING, CLEAN]
    short, whole = (render_text(assessment(candidate(*rows)), 80, verbose=verbose) for verbose in (False, True))
    assert [bool(re.search(r"^event-3 +no loss", text, re.MULTILINE)) for text in (short, whole)] == [False, True]
    assert "5 events lost nothing" in short
    assert "5 events lost nothing" in render_markdown(assessment(candidate(*rows)))


def test_each_form_has_the_three_lines_the_advice_and_the_table():
    result = assessment(advised())
    page = render_html(result).decode()
    markdown = render_markdown(result)
    screen = render_text(result, verbose=False)
    assert page.index("<dt>Cost") < page.index("<h2>What to change") < page.index('<table class="cards events')
    assert markdown.index("**Cost:**") < markdown.index("## What to change") < markdown.index("| event |")
    assert screen.index("producers down") < screen.index("Risk:") < screen.index("What to change")


def test_a_known_defect_is_named_with_its_remedy_and_explained_only_on_request():
    (defect,) = selected_defects(["full-ext4"])
    row = row_with(UNSYNCED, causes=(Cause("known-defect", "lost", 1630),), known_losses=(defect.id,))
    brief = cause_line(row, defects=[defect])
    assert defect.id in brief
    assert defect.mitigation in brief
    assert defect.mechanism not in brief
    assert cause_line(row) == row.reason


def test_a_release_is_advised_only_in_the_words_of_the_verdict():
    """These name the defects that the release adds."""
    (defect,) = selected_defects(["nats-hidden-stream"])
    row = row_with(UNSYNCED, causes=(Cause("known-defect", "lost", 1630),), known_losses=(defect.id,))
    assert cause_line(row, defects=[defect]) == row.reason


def test_the_cause_names_the_setting_and_falls_back_to_the_verdict():
    settings = read_configuration(None, system="nats").settings
    unsynced = Cause("power-lost", "lost", 1630, settings={"sync_interval": "always"})
    assert cause_line(row_with(UNSYNCED, causes=(unsynced,)), settings).endswith("because `sync_interval` is `2m`.")
    assert cause_line(row_with(UNSYNCED, causes=(unsynced,))).endswith("`sync_interval` is not `always`.")
    safe = next(one for one in settings if one.name != "sync_interval")
    with_safe = replace(unsynced, settings={safe.name: safe.value} | unsynced.settings)
    assert cause_line(row_with(UNSYNCED, causes=(with_safe,)), settings).endswith("because `sync_interval` is `2m`.")
    for cause in (replace(unsynced, messages=9), replace(unsynced, name="corrupted")):
        assert cause_line(row_with(UNSYNCED, causes=(cause,)), settings) == UNSYNCED.reason
    assert "You lose 9 messages only if you promote" in cause_line(row_with(LOSING, lost_by_promotion=9))


def test_a_page_links_only_to_itself_and_no_relative_path_spells_out_a_local_one(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    patches = (
        Patch("first", Path("/home/alice/out/advice.patch"), "git -C conf apply ../../home/alice/out/advice.patch"),
        Patch("second", Path("runs/a/advice-2.patch"), "git -C conf apply ../runs/a/advice-2.patch"),
    )
    row = replace(LOSING, report=Path("/home/alice/out/kill/1/report.html"))
    result = assessment(replace(advised(), rows=(row,), patches=patches))
    page = render_html(result).decode()
    assert all(f'id="{link.removeprefix("#")}"' in page for link in re.findall(r'href="([^"]*)"', page))
    for text in (page, render_markdown(result)):
        assert ("alice" in text, "](" in text) == (False, False)
        assert "../runs/a/advice-2.patch" in text
    assert "lab open kill/1" in page


@pytest.mark.parametrize(("groups", "copies"), [(1, 2), (2, 4)])
def test_each_group_is_drawn_with_messages(groups, copies):
    (brokers,) = cluster_tiers(candidate(SAFE, roles={"broker": 4}, replicas=2, groups=groups))
    assert brokers.copies == copies


LOSES = ProgramRow(ProgramResult.LOSS, acknowledged=90, lost=3)
STALLS = ProgramRow(ProgramResult.STALL)
HANGS = ProgramRow(ProgramResult.STUCK, stuck=("shop-1",))


@pytest.mark.parametrize(
    ("row", "programs", "is_own", "is_unexplained"),
    [
        (CLEAN, LOSES, True, False),
        (LUCKY, LOSES, False, True),
        (UNDECIDED, LOSES, False, True),
        (LUCKY, replace(LOSES, never_handled=3), True, False),
        (LOSING, LOSES, False, False),
        (CLEAN, STALLS, True, False),
        (STOPPED, STALLS, False, False),
        (STOPPED, HANGS, True, False),
        (row_with(CLEAN, producers_down_s=(9.0, None)), HANGS, False, False),
    ],
)
def test_the_programs_are_blamed_only_for_what_the_cluster_is_cleared_of(row, programs, is_own, is_unexplained):
    result = assessment(candidate(replace(row, programs=programs)))
    table = program_table(result.candidates[0])
    assert (bool(table.rows_failed_by_programs), bool(table.unexplained_loss_rows)) == (is_own, is_unexplained)
    assert ("Check your programs" in lines_of(result)[1]) is is_own


@pytest.mark.parametrize(
    ("programs", "words"), [(STALLS, "stopped in 1 event"), (ProgramRow(ProgramResult.AT_RISK), "not guaranteed")]
)
def test_a_valid_headline_has_the_reservations_about_the_programs(programs, words):
    assert words in verdict_sentence(assessment(candidate(replace(CLEAN, programs=programs))))
    assert words not in verdict_sentence(
        assessment(candidate(replace(CLEAN, programs=ProgramRow(ProgramResult.NO_LOSS))))
    )


@pytest.mark.parametrize("joint", [" ", "="])
def test_the_commands_of_programs_keep_their_words_and_lose_their_folders_and_secrets(joint):
    program = "/home/alice/shop place -I/home/alice/lib --rules file:///home/alice/a.yml --password 'open sesame'"
    command = f"lab assess --producer{joint}{shlex.quote(program)}"
    shown = redact(replace(assessment(candidate(CLEAN)), command=command)).command
    words = shlex.split(shlex.split(shown)[-1].removeprefix("--producer="))
    assert words == ["…/shop", "place", "-I…/lib", "--rules", "file://…/a.yml", "--password", "***"]
