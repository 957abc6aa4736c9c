"""Dumps of Raft groups: malformed ones, and the terms that their records give to answers."""

from pathlib import Path
from typing import Any

import pytest

from checkers.checks.replication.one_leader_per_term import check_leaders
from checkers.checks.replication.positions_go_forward import check_positions
from checkers.checks.replication.replicas_agree import check_replicas_agree
from checkers.facts.facts import gather
from checkers.results.verdict import Record, Validity
from tests.unit.checkers.files import SIZE, dump
from tests.unit.checkers.raft import ADDRESS, THREE, A, B, RaftStory
from tests.unit.checkers.story import QUEUE

FULL = "0:t1:A 1:t1:B 2:t2:C"
TABLE = [[1, A, 0], [2, B, 2 * SIZE]]


def told(
    folder: Path, logs: dict[str, str], *, ready: bool = True, story: RaftStory | None = None, **options: Any
) -> Record:
    """Judge the dumps of these logs, one for each node. `options` are those of `dump`, by node where one is a dict."""
    story = story or RaftStory()
    for rule in ("D2", "D4", "D7", "D10"):
        story.step(rule, ok=ready or rule != "D4")
    story.now += 1000
    for node, text in logs.items():
        node_options = {key: value[node] if isinstance(value, dict) else value for key, value in options.items()}
        dump(story, folder, node, text, **{"commit": 3, "epochs": TABLE, **node_options})
    return check_replicas_agree(gather(story.finish().history(), folder))


JUNK: tuple[Any, ...] = (None, True, -1, 2**70, 0.5, "x", [], {}, [[]], [[1, A]], [[1, A, "x"]], ["ab", "cd", "efg"])


@pytest.mark.parametrize("key", ["begin", "end", "commit", "epochs", "group", "node", "file", "complete"])
def test_junk_in_a_dump_event_is_never_valid_and_never_crashes(tmp_path: Path, key: str) -> None:
    for junk in JUNK:
        story = RaftStory()
        told(tmp_path, dict.fromkeys(THREE, FULL), story=story)
        dumps = [event for event in story.events if event.f == "dump"]
        dumps[1].value[key] = junk
        facts = gather(story.history(), tmp_path)
        record = check_replicas_agree(facts)
        same = key == "complete" and junk is True
        assert same or record.valid is not Validity.VALID, (key, junk)


@pytest.mark.parametrize("line", [b"{}\n", b"\xff\xfe\n", b'{"o":' + b"9" * 25 + b',"s":1,"d":"x","t":1}\n', b"[1,2"])
def test_junk_in_a_dump_file_makes_it_unusable(tmp_path: Path, line: bytes) -> None:
    story = RaftStory()
    told(tmp_path, dict.fromkeys(THREE, FULL), story=story)
    dumped = next(event for event in story.events if event.f == "dump")
    dumped.value["file"] = "junk.jsonl"
    (tmp_path / "junk.jsonl").write_bytes(line)
    record = check_replicas_agree(gather(story.history(), tmp_path))
    assert record.valid is not Validity.VALID
    assert any("not usable" in reason for reason in record.reasons)


def terms_of_answers(folder: Path, logs: dict[str, str]) -> tuple[list[int], set[str], bool]:
    """Two promises whose answers name no term, the second by B: the terms they are given, one-leader-per-term's and
    positions-go-forward's findings, and whether one-leader-per-term could decide."""
    story = RaftStory().asked(end=1000)
    story.epoch = None
    story.say("0>s(A) 0<s(A)@0").asked(2, B, end=1000, queues={QUEUE: [0, 1]})
    story.node = ADDRESS[B]
    story.say("0>s(B) 0<s(B)@1").asked(2, B, end=1000, queues={QUEUE: [0, 2]})
    for rule in ("D2", "D4", "D7", "D10"):
        story.step(rule)
    for node, text in logs.items():
        dump(story, folder, node, text, commit=2, epochs=[])
    facts = gather(story.history(), folder)
    record = check_leaders(facts)
    findings = {anomaly.type for anomaly in (*record.anomalies, *check_positions(facts).anomalies)}
    blind = any("do not tell" in reason and "SEND_OK" in reason for reason in record.reasons)
    return facts.send_term[facts.promised].tolist(), findings, blind


def test_an_answer_without_a_term_is_of_the_term_of_its_record(tmp_path: Path) -> None:
    """A leader answers only for what it appended itself, and the term stands in the record."""
    assert terms_of_answers(tmp_path, dict.fromkeys(THREE, "0:t1:A 1:t2:B")) == ([1, 2], set(), False)


def test_a_second_leader_of_a_term_is_seen_by_records_alone(tmp_path: Path) -> None:
    """Planted: B answers for a record of the term that A leads."""
    terms, findings, _ = terms_of_answers(tmp_path, dict.fromkeys(THREE, "0:t1:A 1:t1:B"))
    assert terms == [1, 1]
    assert "two-leaders-one-term" in findings


@pytest.mark.parametrize(
    "logs",
    [
        {A: "0:t1:A 1:t2:B", B: "0:t1:A 1:t3:B"},  # the replicas do not agree on its term
        {A: "0:t1:A 1:t2:C"},  # another record stands in its place
        {},
    ],
)
def test_a_record_that_tells_nothing_leaves_its_answer_without_a_term(tmp_path: Path, logs: dict[str, str]) -> None:
    terms, _, blind = terms_of_answers(tmp_path, logs)
    assert terms[1] == -1
    assert blind, "and C8 says that it could not judge it"
