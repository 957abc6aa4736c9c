"""What a judged run ends with: one screen, the verdict first, and colour only where that means anything."""

import io
import re
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from click import unstyle
from click.testing import CliRunner

from checkers.results.reasons import Sentence, SentenceKind
from checkers.results.result_warnings import Figure, ResultWarning, WarningKind
from checkers.results.summary import Cause, LoggedKind, Summary
from checkers.results.verdict import Validity, Verdict
from lab.cli.main import main
from lab.cli.screens.output_device import COLUMNS, Screen
from lab.cli.screens.result_faults import fault_lines
from lab.cli.screens.result_screen import FIRST_REASON_ROWS, REASONS_SHOWN, SENTENCE_ROWS, render_in_full, render_screen
from lab.plan.planfile import build_plan
from lab.recording.rundir import RunDir
from lab.show import Live, Plain, colours, progress_display
from lab.systems.rocketmq.description import weakened
from lab.systems.rocketmq.send_ok import in_sync_guarantee
from lab.systems.rocketmq.setting_values import values_of
from tests.unit.checkers.files import write_lines
from tests.unit.checkers.monitored_story import watched
from tests.unit.checkers.story import Story

LONG = "read-as-written: 1 × order; for example: " + "what process 7 was given and what it had sent before " * 12


def fault(number: int, lost: int = 0, *, title: str = "kill leader") -> dict[str, Any]:
    rto = {"state": "recovered", "rto": [0.5, 0.7], "gap": 0.7}
    row = {"id": f"f{number}", "kind": "foreign", "title": f"{title} {number}", "rto": rto}
    when = {"from": [number, number], "to": [number + 1, number + 1], "healed": True, "injection proven": "true"}
    return row | when | {"rpo": {"rpo_count": [lost, lost], "lost weaker": 0, "proven": bool(lost)}}


def verdict(valid: Validity, *faults: dict[str, Any]) -> Verdict:
    return Verdict(valid, (), (), "", faults, 7, "r", valid.word)


def summary(valid: Validity, *why: str, advice: tuple[str, ...] = ()) -> Summary:
    places = {"folder": "runs/a-plan/20260102T030405Z", "report": "runs/a-plan/20260102T030405Z/report.html"}
    return Summary(valid.word, bool(valid), why=why, advice=advice, seed=7, replay="lab replay x", **places)


@pytest.mark.slow
@pytest.mark.parametrize("faults", [0, 1, 3, 60])
@pytest.mark.parametrize("sentences", [1, 3, 40])
@pytest.mark.parametrize("text", ["A short one.", LONG, "x" * 5000])
def test_a_result_is_the_table_and_then_an_answer_of_bounded_length(faults: int, sentences: int, text: str) -> None:
    rows = [fault(number, title=text) for number in range(faults)]
    advice = ("lab run plans/cut-destroy-promote.toml --set brokerRole=SYNC_MASTER --set inSyncReplicas=3 --seed 7",)
    found = summary(Validity.INVALID, "5 of 9 acknowledged messages are lost.", *[text] * sentences, advice=advice)
    for screen in (Screen(), Screen(colour=True)):
        shown = render_screen(verdict(Validity.INVALID, *rows), found, screen, expected="valid")
        lines = [unstyle(line) for line in shown.splitlines()]
        table = [line for line in lines if re.match(r"when  |[\d.–]+ s  ", line)]
        assert len(table[1:]) == min(faults, 10)
        answer = lines[lines.index("invalid: 5 of 9 acknowledged messages are lost.") :]
        assert not set(table) & set(answer)
        assert screen.rows(answer) <= 7 + FIRST_REASON_ROWS + (REASONS_SHOWN - 1) * SENTENCE_ROWS
        assert all(len(line) <= COLUMNS for line in lines if advice[0] not in line)
        assert f"  {advice[0]}" in lines, "a command is copied whole"


@pytest.mark.parametrize("kind", WarningKind)
@pytest.mark.parametrize("render", [render_screen, render_in_full])
def test_a_remark_is_printed_once_unless_it_only_describes_the_run(kind, render):
    limited = replace(verdict(Validity.VALID), remarks=(ResultWarning(kind, "One limit."),))
    shown = render(limited, summary(Validity.VALID, "Fine.", "One limit."), Screen())
    is_left_out = render is render_screen and kind in (WarningKind.SYSTEM, WarningKind.PROLONGED)
    assert shown.count("One limit.") == (not is_left_out)


@pytest.mark.parametrize(
    ("valid", "figure", "is_shown"),
    [
        (Validity.VALID, Figure.DOWNTIME, True),
        (Validity.VALID, Figure.LATENCY, False),
        (Validity.UNKNOWN, Figure.LATENCY, True),
        (Validity.INVALID, Figure.LATENCY, True),
    ],
)
def test_the_machine_is_named_if_it_may_explain_the_verdict_or_the_table(valid, figure, is_shown):
    paused = replace(verdict(valid, fault(1)), remarks=(ResultWarning(WarningKind.MACHINE, "Paused.", (figure,)),))
    shown = render_screen(paused, summary(valid, "Done."), Screen())
    assert ("Paused." in shown, "*" in shown) == (is_shown, False)


def test_the_table_has_the_messages_that_consumers_skipped_and_no_empty_column():
    judged = verdict(Validity.INVALID, *map(fault, range(30)))
    assert "lost" not in fault_lines(judged, Screen())[0]
    skipped = replace(judged, causes=(Cause("follower-ahead", "never handled", 78, ("f3", "f20")),))
    assert any(re.search(r"kill leader 20 .* 78 never handled$", line) for line in fault_lines(skipped, Screen()))


def test_a_full_screen_still_says_why_a_run_is_unknown_and_all_about_the_machine():
    warnings = tuple(
        ResultWarning(kind, f"{kind} " * 70 + "end.") for kind in (WarningKind.CAVEAT, WarningKind.MACHINE)
    )
    found = summary(Validity.UNKNOWN, "It proves nothing.", *(one.text for one in warnings), "Too few sends.", LONG)
    shown = render_screen(replace(verdict(Validity.UNKNOWN, *map(fault, range(3))), remarks=warnings), found, Screen())
    assert shown.index("Too few sends.") < shown.index("caveat")
    assert warnings[1].text in " ".join(shown.split())


@pytest.mark.parametrize(("valid", "is_terminal"), [(Validity.VALID, True), (Validity.INVALID, False)])
def test_neither_a_valid_result_nor_a_log_cuts_a_remark(valid, is_terminal):
    ignored = ResultWarning(
        WarningKind.CAVEAT, "These settings have no effect: " + "someSetting, " * 110 + "flushDiskType."
    )
    limited = replace(verdict(valid, *map(fault, range(3))), remarks=(ignored,))
    assert "flushDiskType." in render_screen(limited, summary(valid, "Done."), Screen(is_terminal=is_terminal))


def test_the_first_reason_of_an_unknown_verdict_keeps_its_remedy():
    found = summary(Validity.UNKNOWN, "It proves nothing.", "Much is missing. " * 15 + "Repeat.")
    assert "Repeat." in render_screen(verdict(Validity.UNKNOWN), found, Screen())


@pytest.mark.parametrize(("typed", "meant"), [("fault", "nemesis"), ("duration", "time-limit"), ("sed", "seed")])
def test_an_unknown_option_gets_the_one_that_was_meant(typed, meant):
    done = CliRunner().invoke(main, ["run", f"--{typed}", "x"])
    assert done.exit_code == 2
    assert done.output.endswith(f"Did you mean '--{meant}'?\n")


def test_a_hidden_option_is_not_suggested():
    assert "'--flaw'" not in CliRunner().invoke(main, ["run", "--flow", "x"]).output


def test_a_full_screen_still_names_the_setting_behind_a_loss() -> None:
    story = ("They were sent " + "very " * 15 + "early.", "The disk was destroyed.", "That is because a=b.")
    found = summary(Validity.INVALID, "5 are lost.", *story, "More.", "Yet more.", advice=("lab run " * 60,))
    found = replace(found, causes=(Cause("taken-over", "lost", 5),), lost=5, lost_undelivered=2)
    shown = render_screen(verdict(Validity.INVALID, *map(fault, range(3))), found, Screen())
    assert story[2] in shown
    assert "3 of them; 2 never" in shown


def test_a_promise_is_told_to_its_end() -> None:
    """Of the settings of a release that promise least, beside the faults."""
    settings = {"allAckInSyncStateSet": "false"}
    plan = build_plan({"cluster": {"mode": "controller", "system": "rocketmq"}, "master": settings}, "t")
    settings = values_of(plan)
    promise = f"{in_sync_guarantee(plan, settings).render()}. Weakened by {'; by '.join(weakened(plan, settings))}"
    rows = [fault(number) for number in range(4)]
    kept = replace(verdict(Validity.VALID, *rows), promise=promise)
    shown = render_screen(kept, summary(Validity.VALID, "All 9 acknowledged messages are there."), Screen())
    assert promise in " ".join(shown.split())
    assert shown.count("kill leader") == 4


def test_five_faults_are_shown_with_their_nodes_beside_quoted_logs() -> None:
    nodes = [["broker-a-0"], ["broker-a-0", "broker-a-1"], ["n1", "n2", "n3", "n4"], ["leader"], ["x" * 30, "y" * 20]]
    rows = [fault(number) | {"targets": targets} for number, targets in enumerate(nodes)]
    logged = tuple(LoggedKind("broker-a-0", f"WARN trouble {number}", 1, is_warning=True) for number in range(3))
    found = replace(summary(Validity.INVALID, "Lost.", LONG, LONG, LONG), logged=logged, known_losses=("lost-tail",))
    shown = render_screen(verdict(Validity.INVALID, *rows), found, Screen())
    assert "WARN trouble 2" in shown
    assert re.findall(r"kill leader \d.*?(?=  +0\.5)", shown) == [
        "kill leader 0 (broker-a-0)",
        "kill leader 1 (broker-a-0, broker-a-1)",
        "kill leader 2 (4 nodes)",
        "kill leader 3",
        "kill leader 4",
    ]
    assert f"({'x' * 30}, {'y' * 20})\n" in shown


def test_a_quoted_line_spends_its_row_on_the_message() -> None:
    texts = ("WARN [ReplicaFetcher replicaId=0, leaderId=1, fetcherId=0] Truncating lab-0", "WARN [BUG] index=3")
    logged = tuple(LoggedKind("broker-a-0", text, 1, is_warning=True) for text in texts)
    shown = render_screen(
        verdict(Validity.INVALID), replace(summary(Validity.INVALID, "Lost."), logged=logged), Screen()
    )
    assert "WARN Truncating lab-0" in shown
    assert texts[1] in shown


def test_a_long_quoted_line_shows_its_exception() -> None:
    text = f"ERROR {'cannot append ' * 12}java.io.IOException: No space left on device"
    found = replace(summary(Validity.INVALID, "Lost."), logged=(LoggedKind("broker-a-0", text, 1, is_warning=True),))
    assert "ERROR … IOException: No space left on device" in render_screen(verdict(Validity.INVALID), found, Screen())


@pytest.mark.parametrize(("faults", "is_quoted"), [((), True), (("f1",), False)])
def test_a_symptom_does_not_suppress_the_quoted_lines_as_a_cause_does(faults, is_quoted) -> None:
    logged = (LoggedKind("broker-a-0", "WARN trouble", 1, is_warning=True),)
    causes = (Cause("past-the-index", "lost", 9, faults),)
    found = replace(summary(Validity.INVALID, "Lost."), logged=logged, causes=causes, advice=())
    assert ("WARN trouble" in render_screen(verdict(Validity.INVALID), found, Screen())) == is_quoted


def test_a_fault_that_nobody_noticed_is_named() -> None:
    """Whoever tries a check reads here what it misses."""
    for told, missed in (("", True), ("13-21", False)):
        shown = render_screen(watched(alert_times=told), summary(Validity.VALID, "All are there."), Screen())
        assert ("missed:  kill of " in shown) == missed


def test_of_many_faults_the_costly_ones_are_shown() -> None:
    rows = [fault(number, lost=9 if number == 41 else 0) for number in range(60)]
    shown = render_screen(verdict(Validity.INVALID, *rows), summary(Validity.INVALID, "Lost."), Screen())
    assert "kill leader 41" in shown
    assert "kill leader 59" in shown  # it may have ended the run
    assert "more faults: lab show" in shown


def test_a_long_story_ends_with_a_whole_sentence() -> None:
    first = "10 that broker-a-0 had acknowledged were sent at 25.7 s, just before it lost its power at 25.8 s."
    told = f"{first} At 28.7 s broker-a-1 was promoted. It took over the log {'without them, ' * 50}and served on."
    shown = render_screen(verdict(Validity.INVALID), summary(Validity.INVALID, "Lost.", told), Screen())
    assert f"{first} At 28.7 s broker-a-1 was promoted. …" in " ".join(shown.split())


@pytest.mark.parametrize("before", ["nothing", "a known loss", "its beginning"])
def test_a_loss_without_a_cause_is_told_up_to_its_faults_and_its_leader(before: str) -> None:
    sent = "were sent 3.5–4.2 s, and no known cause explains the loss. broker-a-1 last delivered one of them at 4.2 s."
    course = (
        "broker-a-1 acknowledged them. Faults until they were missed: kill follower on broker-a-0 at 6.3 s and corrupt "
        "follower on broker-a-0 at 14.2 s. By then broker-a-1 still led, and its final log lacks them."
    )
    story = [Sentence(SentenceKind.LOSS, f"{count} of broker-a {sent} {course}") for count in (9, 8, 7)]
    causes = [Cause("unknown", "lost", 24)]
    if before == "a known loss":
        story[0] = Sentence(SentenceKind.LOSS, "9 of broker-a were sent at 1.0 s, just before the power was cut.")
        causes.append(Cause("unsynced", "lost", 9))
    elif before == "its beginning":
        story = [Sentence(SentenceKind.LOSS, f"They {sent}", standalone=sent), Sentence(SentenceKind.LOSS, course)]
    logged = tuple(LoggedKind("broker-a-0", f"WARN trouble {number}", 1, is_warning=True) for number in range(3))
    found = summary(Validity.INVALID, "24 are lost.", *(sentence.text for sentence in story))
    found = replace(found, sentences=tuple(story), causes=tuple(causes), lost=24, logged=logged)
    shown = render_screen(verdict(Validity.INVALID, *map(fault, range(3))), found, Screen())
    assert course in " ".join(shown.split())


def test_all_of_it_has_every_sentence() -> None:
    found = summary(Validity.INVALID, "Lost.", *(f"{number} {LONG}" for number in range(9)))
    words = render_in_full(verdict(Validity.INVALID), found, Screen()).split()
    assert " ".join(words).count(" ".join(LONG.split())) == 9


def test_text_of_users_stays_text() -> None:
    shown = render_screen(
        verdict(Validity.VALID, fault(1, title="\x1b[2Jgone")), summary(Validity.VALID, "\x1b]0;x\x07"), Screen()
    )
    assert "\x1b" not in shown


class Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


@pytest.mark.parametrize(
    ("out", "setting", "coloured", "live"),
    [
        (Terminal(), {"TERM": "xterm"}, True, True),
        (Terminal(), {"TERM": "xterm", "NO_COLOR": ""}, True, True),  # no-color.org: if it is not empty
        (Terminal(), {"TERM": "xterm", "NO_COLOR": "1"}, False, True),
        (Terminal(), {"TERM": "dumb"}, False, False),
        (io.StringIO(), {"TERM": "xterm"}, False, False),
    ],
)
def test_colour_and_live_lines_are_for_terminals(
    out: io.StringIO, setting: dict[str, str], coloured: bool, live: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("NO_COLOR", raising=False)
    for name, value in setting.items():
        monkeypatch.setenv(name, value)
    assert colours(out) is coloured
    show = progress_display(out)
    show.close()
    assert type(show) is (Live if live else Plain)


@pytest.fixture
def runs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A folder with one run in it, of which one message is lost."""
    folder = RunDir.create(tmp_path / "runs", "small")
    folder.write_plan('name = "small"\nseed = 7\n')
    story = Story().tell("0>s(a) 0<s(a)@0 0>s(b) 0<s(b)@1 1>poll 1<poll=[0:a]").drain("[a]")
    write_lines(folder.history, story.events)
    monkeypatch.chdir(tmp_path)
    return folder.path


@pytest.mark.parametrize(
    ("words", "first", "says"),
    [
        (["check"], "invalid: 1 of 3 acknowledged messages is lost.", "linearizable: no"),
        (["show"], "invalid: 1 of 3 acknowledged messages is lost.", "replay:  lab replay"),
        (["check", "-v"], "invalid: 1 of 3 acknowledged messages is lost.", "What was promised, and what held"),
        (["check", "--checker", "latency"], "unknown: ", "latency: valid"),
        (["show"], "invalid: 1 of 3 acknowledged messages is lost.", "What was promised, and what held"),
        (["show", "acknowledged-survive"], "acknowledged-survive: invalid", "1 × lost"),
        (["show", "small", "C1"], "acknowledged-survive: invalid", "1 × lost"),
    ],
)
def test_a_run_is_read_one_screen_or_one_check_at_a_time(runs: Path, words: list[str], first: str, says: str) -> None:
    done = CliRunner().invoke(main, words)
    assert done.exit_code == {"show": 0}.get(words[0], 3 if "--checker" in words else 1), done.output
    assert done.stdout.startswith(first)
    assert says in done.stdout


@pytest.mark.parametrize(
    ("words", "says"),
    [
        (["latensy"], "did you mean 'latency'?"),
        (["small", "latensy"], "did you mean 'latency'?"),
        (["lost"], "did you mean 'acknowledged-survive'?"),
        (["small", "downtime"], "did you mean 'recovery-time'?"),
        (["linearizable"], "has a section on linearizability"),
        (["smal"], "did you mean 'small'?"),
        (["small", "latency", "delivery"], "unexpected extra argument"),
    ],
)
def test_what_names_neither_a_run_nor_a_check_is_refused(runs: Path, words: list[str], says: str) -> None:
    done = CliRunner().invoke(main, ["show", *words])
    assert done.exit_code == 2
    assert says in done.output


def test_a_failed_check_is_named_if_its_reason_has_no_room():
    check = replace(watched(alert_times="").record("recovery-time"), valid=Validity.INVALID)
    exceeded = Sentence(SentenceKind.RESULT, "Down for too long.", check=check.name)
    found = replace(summary(Validity.INVALID, "Lost.", *[LONG] * 9, exceeded.text), sentences=(exceeded,))
    shown = render_screen(replace(verdict(Validity.INVALID), records=(check,)), found, Screen())
    assert exceeded.text not in shown
    assert check.name in shown


@pytest.mark.parametrize("evidence", [{}, {"inject": {"leads_already": "a"}}, {"heal": {"no_effect": "too late"}}])
def test_the_row_of_a_fault_says_if_it_had_no_effect(evidence):
    judged = verdict(Validity.VALID, fault(1) | {"evidence": evidence})
    assert ("no effect" in render_screen(judged, summary(Validity.VALID, "Fine."), Screen())) is bool(evidence)


def test_a_node_that_does_not_fit_beside_its_fault_stands_below_it() -> None:
    node = "a-broker-with-a-name-that-is-longer-than-most"
    row = fault(0) | {"kind": "kill", "asked": "leader,window=replication", "targets": [node]}
    _heading, first, second = fault_lines(verdict(Validity.VALID, row), Screen())
    assert (re.split(r"\s{2,}", first)[1], second.strip()) == ("kill of the leader", f"({node})")


@pytest.mark.parametrize(
    ("differs", "is_listed"),
    [
        ({"rto": None}, False),
        ({"rto": {"state": "recovered", "rto": [9, 9], "certain": [0, 9], "shared_with": ["f0"]}}, False),
        ({"rto": {"state": "recovered", "rto": [4, 4], "certain": [5, 9], "shared_with": ["f0"]}}, True),
        ({}, True),
        ({"rto": None, "injection proven": "false"}, True),
        ({"rto": None, "rpo": {"rpo_count": [3, 3], "lost weaker": 0}}, True),
    ],
)
def test_an_operators_command_has_a_row_only_if_harm_may_have_begun_with_it(differs, is_listed) -> None:
    command = fault(5) | {"kind": "command"} | differs
    lines = fault_lines(verdict(Validity.VALID, fault(0), command), Screen())
    assert any("operator's command f5" in line for line in lines) is is_listed
    assert lines[-1].startswith("1 command of an operator") is not is_listed
