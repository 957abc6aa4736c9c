"""Which log lines are telling enough to be quoted, and in which order."""

from dataclasses import replace

import pytest

from checkers.node_logs.kinds import gist_of_line
from checkers.node_logs.reading import LogEntry, Start, node_entries
from checkers.node_logs.unusual import Period, Routine, Scene, recorded_routine, unusual_lines

S = 10**9
SCENE = Scene(onsets=[Period(15 * S, 30 * S)], affected={"a"}, load_begin=5 * S, calm_until=15 * S, healed_at=25 * S)
BOOT = "INFO the server has started"
ROUTINE = Routine(
    healthy=frozenset(map(gist_of_line, (BOOT, "WARN no open transactions"))),
    with_faults=frozenset({gist_of_line("WARN term mismatch")}),
)


def entry(second, text, node="a"):
    return LogEntry(node, second * S, text)


def repeated(first_second, text, node="a"):
    return [entry(first_second + step, text, node) for step in (0, 10, 20)]


def ranked(entries, scene=SCENE, routine=ROUTINE):
    entries = [entry(1, BOOT), *entries]
    logs = {node: [one for one in entries if one.node == node] for node in "abc"}
    return unusual_lines(logs, scene, [], routine)


def quoted(entries, scene=SCENE, routine=ROUTINE):
    return [line.text for line in ranked(entries, scene, routine) if not line.is_minor]


def test_a_warning_at_the_onset_precedes_a_later_error():
    assert quoted([entry(50, "ERROR late"), entry(20, "WARN near")]) == ["WARN near", "ERROR late"]


def test_what_a_healthy_cluster_logs_is_not_even_listed():
    entries = repeated(20, "WARN no open transactions")
    assert ranked(entries) == []
    assert quoted(entries, routine=Routine())


def test_a_line_of_survived_faults_counts_only_if_it_outlasts_them():
    during = repeated(20, "WARN term mismatch")
    assert quoted(during) == []
    assert quoted([*during, *repeated(60, "WARN term mismatch")]) == ["WARN term mismatch"]


def test_errors_that_the_lab_provokes_before_the_load_and_by_its_last_restart_are_left_out():
    entries = [entry(second, "ERROR not ready") for second in (1, 2, 3, 90, 91)]
    assert ranked(entries, replace(SCENE, gave_up_at=80 * S)) == []


@pytest.mark.parametrize(
    ("entries", "is_quoted"),
    [
        (repeated(20, "INFO stuck"), True),
        ([entry(20, "INFO stuck")], False),
        (repeated(40, "INFO stuck"), False),
        (repeated(20, "INFO stuck", "b"), False),
    ],
    ids=["all three", "once", "late", "on another node"],
)
def test_a_line_below_a_warning_must_repeat_from_the_onset_on_an_affected_node(entries, is_quoted):
    assert bool(quoted(entries)) == is_quoted


def test_what_several_nodes_begin_to_repeat_away_from_the_onset_is_a_timer():
    on_one = repeated(60, "ERROR cannot measure the folder")
    assert quoted(on_one)
    assert not quoted([*on_one, *repeated(60, on_one[0].text, "b")])


def test_a_server_without_a_recording_needs_more_to_be_quoted():
    entries = [entry(20, "WARN near"), entry(60, "WARN statistics"), *repeated(21, "INFO figures")]
    assert len(quoted(entries)) == 3
    assert quoted(entries, routine=Routine()) == ["WARN near"]


def test_a_line_without_words_is_not_listed():
    assert ranked([entry(20, "# --------")]) == []


def test_one_line_of_several_nodes_is_quoted_once():
    assert quoted([entry(20, "WARN stream deleted", node) for node in "abc"]) == ["WARN stream deleted"]


def test_one_crash_does_not_take_all_the_first_quotes():
    entries = [entry(20, "ERROR crashed"), entry(20, "ERROR supervisor gave up"), entry(22, "WARN log cut")]
    assert quoted(entries) == ["ERROR crashed", "WARN log cut", "ERROR supervisor gave up"]


@pytest.mark.parametrize(
    "line",
    [
        "WARN selectMappedBuffer request pos invalid, request pos: 0, size: 1024, fileFromOffset: 0",
        "INFO [BrokerServer id=7] Transition from STARTING to STARTED",
        "INFO [BrokerServer id=7] Transition from STARTING to STARTED (kafka.server.BrokerServer)",
        "[INF] Server is ready",
        "[info] <0.9.0> Running boot step database defined by app rabbit",
        "* Ready to accept connections tcp",
    ],
)
def test_the_recorded_routine_has_the_lines_of_each_broker_also_in_the_layout_of_an_image(line):
    assert gist_of_line(line) in recorded_routine().healthy


def test_the_same_message_with_another_exception_is_another_line():
    texts = [f"ERROR service has exception. java.io.{name}: at 7" for name in ("EOFException", "SyncFailedException")]
    assert gist_of_line(texts[0]) != gist_of_line(texts[1])


def test_one_exception_does_not_take_all_the_first_quotes():
    texts = [f"ERROR cannot {step} java.io.IOException: Read only" for step in ("sync", "append")] + ["WARN skipped"]
    entries = [entry(20 + number, text) for number, text in enumerate(texts)]
    assert [line.text for line in ranked(entries)] == [texts[0], texts[2], texts[1]]


def test_an_uncaught_exception_is_quoted_first_and_alone(tmp_path):
    exception = "java.lang.IllegalStateException: no epoch"
    log = tmp_path / "stderr"
    log.write_text(f"1970-01-01 00:00:05 ERROR no election\nNOTE: Picked up options\n{exception}\n\tat a.B.c\n")
    entries = node_entries("a", [log], tmp_path, Start(None, 0))
    assert ranked(entries)[0].text == exception


@pytest.mark.parametrize(
    ("text", "is_first"),
    [
        ("ERROR Error while appending records in dir /d (log.LogDirFailureChannel) java.io.IOException: EIO", True),
        ("ERROR Error occurred when commit data to FileChannel. java.io.IOException: EIO", True),
        ("ERROR Unexpected error handling a request from connection 7 java.lang.NullPointerException", True),
        ('Exception in thread "socket-acceptor" java.lang.OutOfMemoryError: Java heap space', True),
        ("thread 'main' panicked at src/log.rs:7:9:", True),
        ("ERROR no heartbeat java.lang.RuntimeException: java.net.ConnectException: refused", False),
        ("ERROR cannot connect java.lang.InterruptedException", False),
        ("ERROR closeChannel failed java.io.EOFException", False),
    ],
)
def test_a_word_about_connections_does_not_hide_an_error_of_the_store_or_the_code(text, is_first):
    entries = [entry(20, one) for one in ("WARN stale epoch", text)]
    assert (ranked(entries)[0].text == text) == is_first
