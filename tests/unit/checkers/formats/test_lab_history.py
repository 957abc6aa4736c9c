"""The lab's histories are judged as columns as they are as objects, and what is not of their format is refused."""

import json
import random
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from checkers.api import Decision, History, check
from checkers.history.compiled_reader import COMPILED_READER, CompiledReader
from checkers.history.event import Event
from checkers.linearizability.formats import lab_history, read
from checkers.linearizability.formats.opened_file import FormatError, HistoryFile
from tests.examples import examples
from tests.unit.checkers.files import lines
from tests.unit.checkers.raft import SimulatedRaftRun, simulate_raft_run
from tests.unit.checkers.simulated_runs import SimulatedRun, simulate_run
from tests.unit.checkers.story import Story

MODELS = lab_history.MODELS
READERS = [None] if COMPILED_READER is None else [COMPILED_READER, None]


def written(path: Path, events: list[Event]) -> Path:
    path.write_bytes(b"\n".join(lines(events)) + b"\n")
    return path


def said(decision: Decision) -> Any:
    return (
        decision.verdict, decision.method, decision.why, dict(decision.counts), dict(decision.metrics),
        decision.witnesses, decision.prefix, decision.linearization(), decision.coverage,
        [decision.operations.operation(row) for row in range(len(decision.operations))],
    )  # fmt: skip


def judged(path: Path, model: str, reader: CompiledReader | None) -> Decision:
    """Hold that columns are judged as the objects are that they give."""
    operations = lab_history.read(HistoryFile.open(path), model, reader=reader)
    assert [operations[place] for place in range(len(operations))] == list(operations)
    decision = check(History(operations, _parts=operations.parts()), model)
    assert said(decision) == said(check(History(operations[:]), model))
    return decision


TALES: dict[str, tuple[str, str, str]] = {
    "in order": ("0>s(a) 0<s(a)@0 1>poll 1<poll=[0:a]", "valid", "valid"),
    "never answered": ("0>s(a) 1>poll 1<poll=[0:a]", "valid", "valid"),
    "swapped": ("0>s(a) 0<s(a)@0 0>s(b) 0<s(b)@1 1>poll 1<poll=[1:b] 1>poll 1<poll=[0:a]", "valid", "invalid"),
    "two at one place": ("0>s(a) 0<s(a)@0 0>s(b) 0<s(b)@0", "invalid", "unknown"),
    "a place given back": ("0>s(a) 0<s(a)@1 0>s(b) 0<s(b)@0", "invalid", "unknown"),
    "delivered twice": (
        "0>s(a) 0<s(a)@0 1>poll 2>poll 3>poll 3<poll=[0:a] 1<poll=[0:a] 2<poll=[0:a]", "valid", "valid",
    ),
}  # fmt: skip


@pytest.mark.parametrize("reader", READERS)
@pytest.mark.parametrize("name", TALES)
def test_tales(name: str, reader: CompiledReader | None, tmp_path: Path) -> None:
    tale, as_log, as_queue = TALES[name]
    path = written(tmp_path / "history.jsonl", Story().tell(tale).events)
    for model, verdict in (("append-log", as_log), ("fifo-queue", as_queue)):
        assert judged(path, model, reader).verdict == verdict


def scene(*, untrimmed: bool) -> list[Event]:
    """Two queues; weak, failed and unknown sends; an answered length; a handler; a drain that skipped something."""
    story = Story(topics={"t": {"a": 2}})
    value = "t/a/0"
    other = "t/a/1"

    def call(process: int, f: str, asked: Any, answer: Any, kind: Any = "ok", **more: Any) -> None:
        story.now += 1000
        story.add(process, "invoke", f, asked, queue=more.get("queue"))
        story.now += 1000
        story.add(process, kind, f, answer, **more)

    for place, name in enumerate("abcd"):
        call(1, "send", f"r/1/{place}", None, queue=value, offset=place, status="SEND_OK", node="n:1")
        call(2, "append", f"r/2/{place}", None, queue=other, offset=2 * place, key=name)
    call(1, "send", "r/1/7", None, queue=value, status="FLUSH_DISK_TIMEOUT", offset=9)
    call(1, "send", "r/1/8", None, "fail", queue=value, error="no route")
    call(3, "send", "r/3/0", None, "info", queue=value, error={"code": "timeout"})
    story.add(4, "invoke", "send", "r/4/0", queue=other)
    call(5, "handle", {value: [[0, "r/1/0"], [1, "r/1/1"]]}, None, node="n:2")
    call(5, "poll", None, {value: [[0, "r/1/0"]], other: [[0, "r/2/0"], [2, "r/2/1"]]}, node="n:2")
    call(6, "poll", None, {value: [[1, "r/1/1"]]}, "info")
    call(7, "end", value, 4, node="n:3")
    call(8, "drain", None, {value: [[2, "r/1/2"], [3, "r/1/3"]], other: [[4, "r/2/2"], [6, "r/2/3"]]}, complete=True)
    story.add("lab", "info", "drain-step", {"rule": "D10", "scope": other, "ok": untrimmed})
    return story.events


@pytest.mark.parametrize("reader", READERS)
@pytest.mark.parametrize("untrimmed", [False, True])
def test_all_that_can_happen(untrimmed: bool, reader: CompiledReader | None, tmp_path: Path) -> None:
    path = written(tmp_path / "history.jsonl", scene(untrimmed=untrimmed))
    for model in MODELS:
        judged(path, model, reader)
    operations = lab_history.read(HistoryFile.open(path), "append-log", reader=reader)
    skipped = [op.argument[0] for op in operations if op.f == "read" and op.process == 8 and op.result[1] is None]
    assert skipped == ([0, 1] if untrimmed else [])  # the positions 0 and 2; no message was at the odd ones


RUNS: dict[str, Callable[[], list[Event]]] = {
    "one master": lambda: simulate_run(SimulatedRun(seed=3, seconds=6)),
    "a group": lambda: simulate_raft_run(SimulatedRaftRun(5, seconds=8)),
    "everything": lambda: scene(untrimmed=True),
}


@pytest.mark.random
@pytest.mark.parametrize("seed", range(examples(8, 40)))
def test_changed_runs(seed: int, tmp_path: Path) -> None:
    """Members of some events are exchanged: with the compiled reader and without it the same is taken, or refused."""
    chance = random.Random(seed)
    name = list(RUNS)[seed % 3]
    kept = [json.loads(line) for line in lines(RUNS[name]())]
    for _ in range(chance.randrange(4) if name != "everything" else 1):
        event = chance.choice(kept[1:])
        other = chance.choice([op for op in kept if op["f"] == event["f"] and op["type"] == event["type"]])
        member = chance.choice(["value", "offset", "status", "queue", "type", "f", "complete", "key"])
        event[member] = chance.choice(
            [other.get(member), None, -1, 3, True, "x", [], ["r/1/0"], {"t/a/0": None}, 1 << 62]
        )
    path = tmp_path / "history.jsonl"
    path.write_text("".join(f"{json.dumps(event)}\n" for event in kept))
    for model in MODELS:
        outcomes = []
        for reader in READERS:
            try:
                outcomes.append(said(judged(path, model, reader)) if name == "everything" else None)
            except FormatError as error:
                outcomes.append(str(error))
        assert outcomes[:1] == outcomes[-1:]


def changed(at: int, **members: Any) -> list[Event]:
    events = Story().tell("0>s(a) 0<s(a)@0 1>poll 1<poll=[0:a]").events
    for name, value in members.items():
        setattr(events[at], name, value)
    return events


REFUSED = [
    (changed(3, offset=-5), 4), (changed(3, offset=1 << 62), 4), (changed(2, value=7), 3),
    (changed(2, value=["r/0/a"]), 4),
    (changed(5, value={"t/a/0": [[True, "r/0/a"]]}), 6), (changed(5, value={"t/a/0": [[0, 1]]}), 6),
    (changed(5, value={"t/a/0": [[0, None]]}), 6), (changed(5, value={"t/a/0": [[-1, "r/0/a"]]}), 6),
    (changed(5, value={"t/a/0": None}), 6), (changed(5, f="read"), 6), (changed(4, process=0), 6),
    (changed(0, value={"format": 9}), 1), (changed(4, f="read", key="k")[:5] + changed(5, f="read", value="x")[5:], 5),
]  # fmt: skip


@pytest.mark.parametrize("reader", READERS)
@pytest.mark.parametrize("number", range(len(REFUSED)))
def test_what_is_not_of_the_format_is_refused_with_its_line(
    number: int, reader: CompiledReader | None, tmp_path: Path
) -> None:
    events, line = REFUSED[number]
    path = written(tmp_path / "history.jsonl", events)
    with pytest.raises(FormatError) as refused:
        lab_history.read(HistoryFile.open(path), "append-log", reader=reader)
    assert refused.value.line == line


def test_a_mistake_is_seen_behind_many_others_that_are_borne(tmp_path: Path) -> None:
    """A process that goes on after an unknown outcome leaves its queue judged, a completion of nothing does not."""
    goes_on = " ".join(f"0>s({number}) 0<s({number})@{number}" for number in range(40))
    path = written(tmp_path / "history.jsonl", Story().tell(f"0>s(a) 0?s(a) {goes_on}").events)
    assert check(path, "append-log").verdict == "valid"
    written(path, Story().tell(f"0>s(a) 0?s(a) {goes_on} 9<poll=[0:a]").events)
    with pytest.raises(FormatError, match=r"line 85: .* open is nothing"):
        check(path, "append-log")


@pytest.mark.parametrize("reader", READERS)
def test_lines_are_numbered_as_in_the_file(reader: CompiledReader | None, tmp_path: Path) -> None:
    """An empty line counts; a last line without its end is whole."""
    path = written(tmp_path / "history.jsonl", changed(2))
    text = path.read_bytes()
    path.write_bytes(text.rstrip(b"\n").replace(b"\n", b"\n\n", 3))
    (sent, read) = lab_history.read(HistoryFile.open(path), "append-log", reader=reader)
    assert (sent.invoked_line, sent.returned_line, read.invoked_line, read.returned_line) == (5, 7, 8, 9)


def test_large_files_stay_columns(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """With the same counter-example, and an initial state is put before the objects."""
    path = written(tmp_path / "history.jsonl", Story().tell(TALES["two at one place"][0]).events)
    before = check(path, "append-log")
    assert History.read(path, "append-log")._parts is None
    monkeypatch.setattr(read, "COLUMNS_FROM", 1)
    history = History.read(path, "append-log")
    assert history._parts is not None
    assert said(check(history, "append-log")) == said(before)
    path = written(path, Story().tell("1>poll 1<poll=[0:a]").events)
    assert check(History.read(path, "append-log"), "append-log", init=["r/0/a"]).verdict == "valid"
