"""A loss quotes the unusual lines of the nodes and clients, in the formats of all servers."""

import json
import re
from dataclasses import replace

import pytest

from checkers.explanation.losses.loss_sentences import NO_KNOWN_CAUSE
from checkers.explanation.server_logs import moment_of_harm
from checkers.facts.facts import gather
from checkers.judging import server_evidence
from checkers.judging.judgement import judge
from checkers.node_logs import reading
from checkers.node_logs.kinds import is_warning
from checkers.node_logs.traces import LossTrace, Recognized
from checkers.node_logs.unusual import KINDS_PER_NODE
from checkers.report.html import render_html
from checkers.report.terminal import render_text
from checkers.results.reasons import Sentence, SentenceKind
from checkers.text.formatting import between
from lab.batch.real_search.examined_run import kinds_before_load, log_kinds
from lab.cli.screens.result_screen import Screen, render_screen
from lab.recording.rundir import RunDir
from lab.stages.results.outcome import decode_outcome
from tests.unit.checkers.raft import A, RaftStory
from tests.unit.checkers.story import Story
from tests.unit.checkers.written_logs import BEGAN, FORMATS, MASTER, SLAVE, write_log


def losing(kept="[]", load_begin_s=0, **meta):
    """The master acknowledges a message at 30 s, and loses its disk at 31 s."""
    story = Story(started={"utc": BEGAN.isoformat()}, **meta).at(load_begin_s)
    story.phase("load-begin")
    story.at(30).tell("0>s(a) 0<s(a)@0")
    story.at(31).fault("f1", "destroy", targets=[MASTER]).at(33).fault("f1", "destroy", "heal", targets=[MASTER])
    return story.at(70).drain(kept).history()


@pytest.mark.parametrize("system", FORMATS)
def test_each_unusual_kind_is_quoted_once_with_its_count(system, tmp_path):
    usual = [(1, True, "no hook found"), (32, True, "no hook found"), (32, False, "figures of the minute")]
    other_times = [(29, False, "a client came"), (60, True, "long after the healing")]
    unusual = [(31, False, "no error, a new log"), *((second, True, f"cut at {second}00") for second in (32, 33, 34))]
    write_log(tmp_path, MASTER, [*usual, *other_times, *unusual], system)
    write_log(tmp_path, SLAVE, [(1, False, "a client came"), (32, True, "master gone"), usual[-1]], system)
    logged = judge(losing(), tmp_path).logged
    assert [(line.node, line.count, int(line.first_s), line.is_warning) for line in logged] == [
        (MASTER, 3, 32, True),
        (SLAVE, 1, 32, True),
        (MASTER, 1, 60, True),
        (MASTER, 1, 31, False),
    ]
    assert "cut at 3200" in logged[0].text


@pytest.mark.parametrize("system", FORMATS)
def test_lines_of_the_start_and_of_probes_are_usual_even_if_the_first_message_is_lost(system, tmp_path):
    story = Story(started={"utc": BEGAN.isoformat()}).at(30.5)
    story.phase("load-begin")
    story.tell("0>s(a) 0<s(a)@0").at(31).fault("f1", "destroy", targets=[MASTER])
    history = story.at(33).fault("f1", "destroy", "heal", targets=[MASTER]).at(70).drain("[]").history()
    lines = [(30, False, "boot step"), (30, True, "bad version"), (33, True, "bad version"), (34, True, "log cut")]
    write_log(tmp_path, MASTER, lines, system)
    (in_verdict,) = judge(history, tmp_path).logged
    (in_search,) = log_kinds(tmp_path / "nodes").keys() - kinds_before_load(RunDir(tmp_path), history)
    assert "log cut" in in_verdict.text
    assert "log cut" in in_search


def test_a_group_that_never_recovers_has_the_lines_of_its_last_fault(tmp_path):
    story = RaftStory(started={"utc": BEGAN.isoformat()}).at(30).tell("0>s(a) 0<s(a)@0")
    story.at(31).fault("f1", "pause", targets=[A]).at(33).fault("f1", "pause", "heal", targets=[A])
    write_log(tmp_path, A, [(32, True, "stuck"), (60, True, "long after the healing")])
    verdict = judge(story.at(70).drain("[a]", rules={"D4": False}).history(), tmp_path)
    assert [line.text for line in verdict.logged] == ["WARN stuck", "WARN long after the healing"]


def test_an_exception_that_repeats_precedes_the_noise_of_a_fault_even_if_it_began_earlier(tmp_path):
    noise = [(31, True, f"cannot connect to {name}") for name in ("east", "west", "north")]
    at_each_start = [(second, True, "no plugin: java.lang.LinkageError") for second in (1, 1, 33, 33)]
    write_log(tmp_path, MASTER, [*at_each_start, *noise])
    write_log(tmp_path, SLAVE, [(second, True, "copy failed\njava.io.IOException") for second in (3, 15, 27)])
    first, *others = judge(losing(load_begin_s=2), tmp_path).logged
    assert (first.node, first.count, len(others)) == (SLAVE, 3, len(noise))


def test_a_valid_run_quotes_nothing(tmp_path):
    write_log(tmp_path, MASTER, [(32, True, "cut")])
    assert "logged" not in judge(losing("[a]"), tmp_path).to_json()


def test_a_line_has_its_exception_and_without_a_time_only_a_warning_is_quoted(tmp_path):
    write_log(tmp_path, MASTER, [(32, True, "no sync\njava.io.IOException: No space\n\tat A.b\nINFO up\nERROR down")])
    logged = judge(losing(), tmp_path).logged
    assert [(line.text, line.first_s) for line in logged] == [
        ("WARN no sync java.io.IOException: No space", 32),
        ("ERROR down", None),
    ]
    assert not any(map(is_warning, ("INFO the error is gone", "Thread_2 Logger.error(Logger.java:535)")))


def test_the_lines_reach_every_output_as_text_and_without_passwords(tmp_path):
    (tmp_path / "plan.toml").write_text('[broker]\npassword = "Tulip-4711"\n')
    write_log(tmp_path, MASTER, [(32, True, f"<script>\x1b[2J Tulip-4711 in {tmp_path}/nodes/{MASTER}/store")])
    verdict = judge(losing(), tmp_path)
    page = render_html(verdict, losing(), tmp_path)
    for output in (render_text(verdict), page, json.dumps(verdict.to_json()["logged"])):
        assert f"in nodes/{MASTER}/store" in output
        assert "\x1b" not in output
        assert "Tulip-4711" not in output
    assert "&lt;script&gt;" in page
    assert decode_outcome(verdict.encode()).logged == verdict.logged


def test_no_log_outside_of_the_run_is_quoted(tmp_path):
    write_log(tmp_path / "other", MASTER, [(32, True, "theirs")])
    (tmp_path / "run" / "nodes").mkdir(parents=True)
    (tmp_path / "run" / "nodes" / MASTER).symlink_to(tmp_path / "other" / "nodes" / MASTER)
    assert judge(losing(), tmp_path / "run").logged == ()


def test_a_recognized_defect_is_named_and_its_lines_come_first_on_one_screen(tmp_path):
    noise = [(31, True, f"trouble {letter * 2}") for letter in "abcdefghijklmnopqrstuvwxyz"]
    write_log(tmp_path, MASTER, [*noise, (60, False, "the proof")])

    def recognize(trace):
        return [Recognized("lost-tail", ("It is lost-tail.",), trace.logs[MASTER][-1:])]

    verdict = judge(losing(), tmp_path, recognize=recognize)
    assert verdict.to_json()["known_losses"] == ["lost-tail"]
    assert [NO_KNOWN_CAUSE in " ".join(each.told) for each in (judge(losing(), tmp_path), verdict)] == [True, False]
    assert [each.text for each in verdict.summary.sentences_of(SentenceKind.KNOWN_DEFECT)] == ["It is lost-tail."]
    assert [line.is_evidence for line in verdict.logged] == [True] + [False] * (KINDS_PER_NODE - 1)
    summary = replace(verdict.summary, why=(*verdict.summary.why, *(f"Reason {n}." for n in range(30))))
    screen = render_screen(verdict, summary, Screen()).splitlines()
    assert screen[screen.index("It is lost-tail.") + 1] == f"  {MASTER} at 60 s, 1 × INFO the proof"
    assert len(screen) < 24


def test_a_defect_settles_only_the_loss_that_it_matches(monkeypatch):
    explained = LossTrace(outcome="lost", cause="unknown", first_sent=10**9, last_ack=2 * 10**9, messages=3)
    other = replace(explained, first_sent=5 * 10**9, last_ack=6 * 10**9, messages=4)
    monkeypatch.setattr(server_evidence, "loss_traces", lambda *_: [explained, other])
    told = [f"Some were sent {between(one.first_sent, one.last_ack)}{NO_KNOWN_CAUSE}." for one in (explained, other)]
    verdict = replace(judge(losing()), sentences=tuple(Sentence(SentenceKind.LOSS, text) for text in told))

    def recognize(trace):
        return [Recognized("lost-tail", ("It is lost-tail.",))] if trace is explained else []

    verdict = server_evidence.with_server_evidence(verdict, gather(losing()), None, recognize)
    assert [NO_KNOWN_CAUSE in text for text in verdict.told[:2]] == [False, True]
    assert verdict.told[2] == "It is lost-tail. It explains 3 of the 7 messages."


def test_messages_that_a_defect_explains_have_no_unknown_cause(tmp_path):
    def causes(*recognized):
        verdict = judge(losing(), tmp_path, recognize=lambda trace: recognized)
        return [(cause.name, cause.messages) for cause in verdict.causes]

    assert causes() == [("unknown", 1)]
    assert causes(Recognized("lost-tail", ("It is lost-tail.",))) == [("known-defect", 1)]


def test_a_crash_of_the_recognition_leaves_the_result(tmp_path):
    verdict = judge(losing(), tmp_path, recognize=lambda trace: 1 / 0)
    assert (verdict.summary.lost, verdict.sentences[-1].kind) == (1, SentenceKind.CRASH)


@pytest.mark.parametrize("place", ["nodes/namesrv-1", "nodes/controller-1", "clients/client-1"])
def test_the_logs_of_every_role_are_read(place, tmp_path):
    write_log(tmp_path, MASTER, [(32, True, "no route for the topic")])
    (tmp_path / place).parent.mkdir(exist_ok=True)
    (tmp_path / "nodes" / MASTER).rename(tmp_path / place)
    (line,) = judge(losing(), tmp_path).logged
    assert (line.node, line.is_minor) == (place.partition("/")[2], False)


def test_the_rows_of_an_entry_of_erlang_are_one_line(tmp_path):
    rows = [(32, True, "** Generic server terminating"), (32, True, "   ** Reason: badarg"), (33, True, "next entry")]
    write_log(tmp_path, MASTER, rows, "rabbitmq")
    assert [line.text for line in judge(losing(), tmp_path).logged] == [
        "[warning] <0.2.0> ** Generic server terminating ** Reason: badarg",
        "[warning] <0.2.0> next entry",
    ]


def test_evidence_is_found_in_each_row_of_a_long_entry_of_erlang(tmp_path):
    rows = [*100 * ["   some_field => some_value,"], "   match_index => 428,", "   match_index => 332,"]
    write_log(tmp_path, MASTER, [(32, True, row) for row in rows], "rabbitmq")
    files = reading.log_sources(tmp_path)[MASTER]
    entries = reading.node_entries(MASTER, files, tmp_path, reading.Start(None, 0))
    trace = LossTrace(outcome="lost", cause="", first_sent=0, last_ack=0, logs={MASTER: entries})
    found = trace.logged(MASTER, re.compile(r"<0\.2\.0> .*match_index => (\d+)"))
    assert [match[1] for _, match, _ in found] == ["428", "332"]


def test_without_a_telling_line_the_screen_has_the_command_for_the_time_of_the_loss(tmp_path):
    def screen(*lines):
        write_log(tmp_path, MASTER, lines)
        verdict = judge(losing(), tmp_path)
        return render_screen(verdict, replace(verdict.summary, folder="runs/my run"), Screen())

    command = "lab logs all 'runs/my run' --at 30s"
    assert command in (quiet := screen((29, False, "a client came"), (65, True, "long after the healing")))
    assert "long after" not in quiet
    assert command not in screen((32, True, "log cut"))


@pytest.mark.parametrize(("second", "logs_at_s"), [(32, 30), (60, None), (None, None)])
def test_a_moment_for_reading_the_logs_is_only_given_if_they_have_lines_then(second, logs_at_s, tmp_path):
    write_log(tmp_path, MASTER, [(second or 0, False, "a client came")])
    if second is None:
        (tmp_path / "nodes" / MASTER / "stderr").write_text("a server that logs no times\n")
    assert judge(losing(), tmp_path).logs_at_s == logs_at_s


def test_the_logs_are_to_be_read_at_the_loss_without_a_cause():
    explained = LossTrace(outcome="lost", cause="taken-over", messages=20, first_sent=1, last_ack=2)
    unexplained = replace(explained, cause="unknown", messages=4, last_ack=9)
    assert moment_of_harm([explained, unexplained], []) == 9


def test_a_flood_of_short_lines_is_not_read_to_its_end(tmp_path, monkeypatch):
    monkeypatch.setattr(reading, "LINES_MAX", 2)
    (tmp_path / "stderr").write_text("a\nb\nc\nd\n")
    assert reading.first_lines(tmp_path / "stderr", tmp_path) == ["a", "b"]
