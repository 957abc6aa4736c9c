"""Histories of every format become the same operations, wrapped and cut into pieces in any way."""

import gzip
from compression import zstd
from pathlib import Path
from typing import Any

import msgspec
import pytest

from checkers.history.event import Event, EventType
from checkers.linearizability.checker import decide
from checkers.linearizability.formats import read as reading
from checkers.linearizability.formats.read import FormatError, Options, read_operations
from checkers.linearizability.formats.recorded_columns import encode
from checkers.linearizability.formats.recording import RecordedOperations
from checkers.linearizability.operations import NEVER, NULL, Code, Operation
from tests.input_files import public_histories
from tests.unit.checkers.files import encoded, write_lines
from tests.unit.checkers.formats.samples import GOLDEN, history, imported, line, table
from tests.unit.checkers.story import Story

QUEUE = history(
    (0, ">", "enqueue", 7), (1, ">", "dequeue", None), (0, "<", "enqueue", 7), (1, "<", "dequeue", 7),
    (2, ">", "enqueue", 8), (2, "?", "enqueue", 8), (1, ">", "dequeue", None), (3, ">", "enqueue", 9),
    (3, "x", "enqueue", None), (1, "<", "dequeue", None), (4, ">", "dequeue", None),
)  # fmt: skip


def facts(operation: Operation) -> tuple[Any, ...]:
    return (
        operation.f, operation.process, operation.invoked, operation.returned, operation.outcome, operation.argument,
        operation.result,
    )  # fmt: skip


@pytest.mark.parametrize("is_public", [False, True], ids=["ours", "public"])
def test_the_histories_hold_what_their_table_says(is_public: bool) -> None:
    """Operations, outcomes and processes of each."""
    rows = table(public_histories() if is_public else GOLDEN)
    assert rows
    for row in rows:
        result = read_operations(row["path"], row["model"].split("(")[0])
        outcomes = [operation.outcome for operation in result.operations]
        assert result.format == "jsonl"
        assert len(result.operations) == int(row["operations"]), row["file"]
        assert outcomes.count("info") == int(row["info_ops"]), row["file"]
        assert outcomes.count("fail") == int(row["fail_ops"]), row["file"]
        assert len({operation.process for operation in result.operations}) == int(row["processes"]), row["file"]


@pytest.mark.parametrize("name", ["register-good", "register-stale", "etcd_001", "etcd_005"])
def test_a_log_is_the_same_history_as_lines(name: str) -> None:
    """Process numbers differ where the conversion retired them; what happened when does not."""
    public = public_histories() if name.startswith("etcd") else None
    log = read_operations((public / "porcupine-logs" if public else GOLDEN) / f"{name}.log", "cas-register")
    path = (public / "porcupine-etcd" if public else GOLDEN) / f"{name}.jsonl"
    lines = read_operations(path, "cas-register", Options(failed_cas="observed"))
    assert log.format == "porcupine"

    def closed(result: reading.Imported) -> list[tuple[Any, ...]]:
        return [
            (op.f, op.argument, op.result, op.outcome) for op in result.operations if op.outcome != "info"
        ]  # fmt: skip

    assert closed(log) == closed(lines)
    assert any(operation.result is False for operation in log.operations)


@pytest.mark.parametrize("name", ["kv-stale", "c01-bad"])
def test_key_value_lines_are_edn(name: str) -> None:
    """With the key beside the value."""
    public = public_histories() if name == "c01-bad" else None
    path = (public / "porcupine-logs" if public else GOLDEN) / f"{name}.txt"
    lines = read_operations((public / "porcupine-kv" if public else GOLDEN) / f"{name}.jsonl", "kv-append")
    for options in (Options(), Options(format="porcupine")):
        result = read_operations(path, "kv-append", options)
        assert [facts(op)[:6] for op in result.operations] == [facts(op)[:6] for op in lines.operations]


def test_operations_carry_their_lines_and_outcomes() -> None:
    """Lines count from 1; an unknown outcome never returned."""
    result = imported(QUEUE, "fifo-queue").operations
    assert [facts(operation) for operation in result] == [
        ("enqueue", 0, 0, 2, "ok", 7, None),
        ("dequeue", 1, 1, 3, "ok", None, 7),
        ("enqueue", 2, 4, None, "info", 8, None),
        ("dequeue", 1, 6, 9, "ok", None, None),
        ("enqueue", 3, 7, 8, "fail", 9, None),
        ("dequeue", 4, 10, None, "info", None, None),
    ]
    assert (result[0].invoked_line, result[0].returned_line, result[5].returned_line) == (1, 3, None)


@pytest.mark.parametrize("wrap", [lambda data: data, zstd.compress, gzip.compress])
@pytest.mark.parametrize("end", ["\n", ""])
def test_wrapping_does_not_matter(wrap: Any, end: str, tmp_path: Path) -> None:
    """Told by the first bytes, not by the name; a last line without an end counts, and two frames are one file."""
    path = tmp_path / "anything"
    half = QUEUE.index("\n", len(QUEUE) // 2) - 5
    first = QUEUE[:half].encode()
    second = (QUEUE[half:].rstrip("\n") + end).encode()
    path.write_bytes(wrap(first) + wrap(second))
    wanted = list(map(facts, imported(QUEUE, "fifo-queue").operations))
    assert list(map(facts, read_operations(path, "fifo-queue").operations)) == wanted


@pytest.mark.parametrize("mark", [b"", b"\xef\xbb\xbf"])
@pytest.mark.parametrize("end", [b"\n", b"\r\n"])
def test_marks_and_line_ends_do_not_matter(mark: bytes, end: bytes, tmp_path: Path) -> None:
    """As other systems write them."""
    wanted = list(map(facts, imported(QUEUE, "fifo-queue").operations))
    (tmp_path / "h").write_bytes(mark + QUEUE.encode().replace(b"\n", end))
    assert list(map(facts, read_operations(tmp_path / "h", "fifo-queue").operations)) == wanted
    log = GOLDEN / "register-stale.log"
    wanted = list(map(facts, read_operations(log, "cas-register").operations))
    (tmp_path / "h").write_bytes(mark + log.read_bytes().replace(b"\n", end))
    assert list(map(facts, read_operations(tmp_path / "h", "cas-register").operations)) == wanted


@pytest.mark.parametrize("piece", [1, 2, 3, 50, 100])
def test_pieces_do_not_matter(piece: int) -> None:
    """A line may lie across any of them."""
    wanted = list(map(facts, imported(QUEUE, "fifo-queue").operations))
    assert list(map(facts, imported(QUEUE, "fifo-queue", piece=piece, format="jsonl").operations)) == wanted


@pytest.mark.parametrize("name", ["register-stale.jsonl", "register-stale.log", "kv-stale.txt"])
@pytest.mark.parametrize(("end", "encoding"), [("\n", "utf-16"), ("\r\n", "utf-16"), ("\r", "utf-8")])
def test_encodings_of_other_systems_do_not_matter(name: str, end: str, encoding: str, tmp_path: Path) -> None:
    """As a shell on Windows redirects text, and old editors end lines."""
    model = "kv-append" if "kv" in name else "cas-register"
    text = (GOLDEN / name).read_text()
    (tmp_path / "h").write_bytes(text.replace("\n", end).encode(encoding))
    wanted = list(map(facts, read_operations(GOLDEN / name, model).operations))
    assert list(map(facts, read_operations(tmp_path / "h", model).operations)) == wanted


def test_what_is_no_operation_is_skipped() -> None:
    """The nemesis, completions that nothing invoked, and blank lines, which are not counted as events."""
    text = (
        line(0, "nemesis", "info", "partition", {"a": ["b"]})
        + "\n"
        + line(1, 0, "ok", "read", 5)
        + line(2, 0, "invoke", "read")
        + line(3, "nemesis/net", "info", "heal")
        + line(4, 0, "info", "read")
        + line(5, 0, "ok", "read", 9)
    )
    (op,) = imported(text, "register").operations
    assert facts(op) == ("read", 0, 1, None, "info", None, None)
    assert (op.invoked_line, op.returned_line) == (4, 6)
    nothing = imported(line(0, "nemesis", "info", "partition"), "register")
    assert (len(nothing.operations), nothing.events) == (0, 1)


EDN_LINES = """
; a queue
{:index 0 :process 0, :type :invoke, :f :enqueue, :value 7, :time 5}
{:index 1, :process :nemesis, :type :info, :f :kill, :value {:n1 #{:killed}}}
{:index 2, :process 1, :type :invoke, :f :dequeue, :value nil, :node "n1", :clock-offsets {"n1" 0.5}}
#jepsen.history.Op{:index 3, :process 0, :type :ok, :f :enqueue,
  :value 7}
{:index 4, :process 1, :type :ok, :f :dequeue, :value 7}
{:index 5, :process 2, :type :invoke, :f :enqueue, :value 8}
{:index 6, :process 2, :type :info, :f :enqueue, :value :timed-out, :error "socket"}
"""


@pytest.mark.parametrize("piece", [1, 7, 1 << 18])
@pytest.mark.parametrize("around", ["", "[", "("])
def test_jepsens_histories(piece: int, around: str) -> None:
    """One map after the other, or all in one vector."""
    text = around + EDN_LINES + {"": "", "[": "]", "(": ")"}[around] + " ; the end"
    result = imported(text, "fifo-queue", piece=piece, format="edn").operations
    assert [facts(operation) for operation in result] == [
        ("enqueue", 0, 0, 2, "ok", 7, None),
        ("dequeue", 1, 1, 3, "ok", None, 7),
        ("enqueue", 2, 4, None, "info", 8, None),
    ]
    assert [operation.invoked_line for operation in result] == [3, 5, 9]
    assert imported(text, "fifo-queue").format == "edn"


def test_jepsen_without_indices_and_with_transactions() -> None:
    """Keywords are strings; a read that says its value in the invocation already is taken if the answer agrees."""
    text = """[{:process 3, :type :invoke, :f :txn, :value [[:read :x nil] [:write :y 2]]}
               {:process 3, :type :ok, :f :txn, :value [[:read :x 0] [:write :y 2]]}]"""
    (op,) = imported(text, "multi-register").operations
    assert (op.argument, op.result) == (
        [["read", "x", None], ["write", "y", 2]],
        [["read", "x", 0], ["write", "y", 2]],
    )
    read = "{:process 3 :type :invoke :f :read :value 4}\n{:process 3 :type :ok :f :read :value %s}"
    assert imported(read % 4, "register").operations[0].result == 4
    with pytest.raises(FormatError, match="line 2: read 5, but the invocation already says 4"):
        list(imported(read % 5, "register").operations)


@pytest.mark.parametrize(
    ("model", "f", "asked", "answer", "argument", "result"),
    [
        ("register", "read", None, None, None, None),
        ("register", "write", [1, {"a": None}], None, [1, {"a": None}], None),
        ("cas-register", "cas", [1, 2], [1, 2], [1, 2], True),
        ("cas-register", "cas", [1, 2], False, [1, 2], False),
        ("mutex", "acquire", None, None, None, None),
        ("fifo-queue", "dequeue", None, None, None, None),
        ("total-queue", "drain", None, [1, 2], None, [1, 2]),
        ("set", "read", None, [], None, []),
        ("set", "add", "a", "a", "a", None),
        ("append-log", "append", [None, "a"], [3, "a"], [None, "a"], [3, "a"]),
        ("append-log", "read", [3, None], [3, "a"], [3, None], [3, "a"]),
        ("append-log", "read", [3, None], [3, None], [3, None], [3, None]),
        ("kv", "get", ["k", None], ["k", 5], ["k", None], ["k", 5]),
        ("kv", "put", ["k", 5], ["k", 5], ["k", 5], None),
        ("kv-append", "append", ["k", "x"], None, ["k", "x"], None),
        ("kv-append", "get", ["k", None], ["k", ""], ["k", None], ["k", ""]),
        ("multi-register", "txn", [["write", "k", 5]], [["write", "k", 5]], [["write", "k", 5]], [["write", "k", 5]]),
        (None, "anything", {"a": 1}, [True], {"a": 1}, [True]),
    ],
)
def test_the_shapes_of_every_model(
    model: str | None, f: str, asked: Any, answer: Any, argument: Any, result: Any
) -> None:
    """What went in and what came out."""
    (op,) = imported(history((0, ">", f, asked), (0, "<", f, answer)), model).operations
    assert (op.outcome, op.argument, op.result) == ("ok", argument, result)


def test_a_failed_compare_is_dropped_unless_it_is_an_observation() -> None:
    """And never an observation when it failed for another reason."""
    text = history((0, ">", "cas", [1, 2]), (0, "x", "cas", [1, 2]), (1, ">", "cas", [3, 4]))
    text += line(3, 1, "fail", "cas", [3, 4], error="timed-out")
    dropped = imported(text, "cas-register").operations
    assert [(op.outcome, op.result) for op in dropped] == [("fail", None), ("fail", None)]
    observed = imported(text, "cas-register", failed_cas="observed").operations
    assert [(op.outcome, op.result) for op in observed] == [("ok", False), ("fail", None)]


def long_history(model: str, text: bool) -> str:
    value = (lambda number: f"m{number}") if text else (lambda number: number)
    events: list[tuple[Any, str, str, Any]] = []
    if model == "fifo-queue":
        for number in range(6):
            events += [(0, ">", "enqueue", value(number)), (1, ">", "dequeue", None)]
            events += [(0, "<", "enqueue", value(number) if number % 2 else None), (1, "<", "dequeue", value(number))]
        events += [(0, ">", "dequeue", None), (0, "<", "dequeue", None), (2, ">", "enqueue", value(9))]
        events += [(2, "?", "enqueue", None), (3, ">", "dequeue", None), (4, ">", "enqueue", value(8))]
        events += [(4, "x", "enqueue", value(8))]
    else:
        for number in range(6):
            events += [(0, ">", "append", [None, value(number)]), (1, ">", "read", [number, None])]
            events += [(0, "<", "append", [number, value(number)]), (1, "<", "read", [number, value(number)])]
        events += [(0, ">", "read", [6, None]), (0, "<", "read", [6, None]), (2, ">", "append", [None, value(9)])]
        events += [(2, "?", "append", [None, value(9)]), (3, ">", "read", [2, None])]
    return history(*events)


@pytest.mark.parametrize("model", ["fifo-queue", "append-log"])
@pytest.mark.parametrize("text", [False, True])
def test_columns_say_the_same_as_operations(model: str, text: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    """The way at speed drops failures and reads without an answer, and nothing else."""
    monkeypatch.setattr(reading, "COLUMNS_FROM", 1)
    result = imported(long_history(model, text), model)
    columns = result.columns
    assert columns is not None
    assert isinstance(result.operations, RecordedOperations)
    kept = [op for op in result.operations if op.outcome == "ok" or (op.outcome == "info" and op.f != "read")]
    assert len(columns) == len(kept)
    for row, op in enumerate(kept):
        assert columns.operation(row) == op
        assert columns.call[row] == op.invoked
        assert columns.ret[row] == (NEVER if op.returned is None else op.returned)
        code = Code(columns.f[row])
        assert columns.a is not None
        value = columns.value(int(columns.a[row]))
        if model == "fifo-queue":
            assert value == (op.argument if code is Code.ENQUEUE else op.result)
            assert (code is Code.EMPTY) == (op.f == "dequeue" and op.outcome == "ok" and op.result is None)
        else:
            assert columns.b is not None
            at = None if columns.b[row] == NULL else int(columns.b[row])
            seen = op.result or [None, op.argument[1]]
            assert [at, value] == seen
            assert (code is Code.APPEND, code is Code.LOG_END) == (op.f == "append", seen[1] is None)


@pytest.mark.parametrize(
    "events",
    [
        [(0, ">", "enqueue", 1.5), (0, "<", "enqueue", None)],
        [(0, ">", "enqueue", True), (0, "<", "enqueue", None)],
        [(0, ">", "enqueue", 1), (0, "<", "enqueue", None), (0, ">", "enqueue", "1"), (0, "<", "enqueue", None)],
        [(0, ">", "enqueue", 1 << 70), (0, "<", "enqueue", None)],
        [(0, ">", "enqueue", NULL), (0, "<", "enqueue", None)],
        [(0, ">", "dequeue", None), (0, "?", "dequeue", 4)],
        [(0, ">", "enqueue", [1]), (0, "<", "enqueue", [1])],
    ],
)
def test_what_is_irregular_goes_the_careful_way(
    events: list[tuple[Any, str, str, Any]], monkeypatch: pytest.MonkeyPatch
) -> None:
    """True is not 1, 1 is not "1", and no id stands for nothing."""
    monkeypatch.setattr(reading, "COLUMNS_FROM", 1)
    result = imported(history(*events), "fifo-queue")
    assert result.columns is None
    assert len(result.operations) == len(events) // 2


def test_registers_queues_and_logs_have_a_way_at_speed(monkeypatch: pytest.MonkeyPatch) -> None:
    """The others are checked one by one at any length."""
    monkeypatch.setattr(reading, "COLUMNS_FROM", 1)
    result = imported(history((0, ">", "write", 1), (0, "<", "write", 1)), "cas-register")
    assert result.columns is None
    queue = imported(history((0, ">", "enqueue", 1), (0, "<", "enqueue", None)), "fifo-queue")
    assert queue.columns is not None
    assert isinstance(queue.operations, RecordedOperations)
    assert encode(queue.operations, "set") is None


def lab_events() -> list[Event]:
    queue = "t/a/0"
    rows: list[tuple[int | str, EventType, str, Any, dict[str, Any]]] = [
        ("lab", "info", "meta", {"format": 1, "run": "r"}, {}),
        (0, "invoke", "send", "r/0/0", {"queue": queue}),
        (0, "ok", "send", "r/0/0", {"queue": queue, "offset": 0, "status": "SEND_OK", "node": "n1"}),
        (1, "invoke", "send", ["r/1/0", "r/1/1"], {"queue": queue}),
        (1, "ok", "send", ["r/1/0", "r/1/1"], {"queue": queue, "offset": [1, 2], "status": "FLUSH_SLAVE_TIMEOUT"}),
        (2, "invoke", "poll", None, {"queue": queue}),
        (2, "ok", "poll", {queue: [[0, "r/0/0"], [1, "r/1/0"]]}, {}),
        (3, "invoke", "drain", None, {"queue": queue}),
        (3, "info", "drain", {queue: [[0, "r/0/0"], [2, "r/1/1"]]}, {}),
        (4, "invoke", "end", queue, {}),
        (4, "ok", "end", 3, {}),
        (5, "invoke", "send", "r/5/0", {"queue": queue}),
    ]
    return [
        Event(index, index * 1000, process, kind, f, value, **extra)
        for index, (process, kind, f, value, extra) in enumerate(rows)
    ]


@pytest.mark.parametrize("name", ["h.jsonl", "h.jsonl.zst"])
def test_the_labs_own_histories(name: str, tmp_path: Path) -> None:
    """An answer that is no promise is unknown, answers that broke off still show what they showed."""
    write_lines(tmp_path / name, lab_events())
    result = read_operations(tmp_path / name, "append-log")
    assert result.format == "lab"
    assert [(op.f, op.outcome, op.argument, op.result, op.key) for op in result.operations] == [
        ("append", "ok", [None, "r/0/0"], [0, "r/0/0"], "t/a/0"),
        ("append", "info", [None, "r/1/0"], None, "t/a/0"),
        ("append", "info", [None, "r/1/1"], None, "t/a/0"),
        ("read", "ok", [0, None], [0, "r/0/0"], "t/a/0"),
        ("read", "ok", [1, None], [1, "r/1/0"], "t/a/0"),
        ("read", "ok", [0, None], [0, "r/0/0"], "t/a/0"),
        ("read", "ok", [2, None], [2, "r/1/1"], "t/a/0"),
        ("read", "ok", [3, None], [3, None], "t/a/0"),
        ("append", "info", [None, "r/5/0"], None, "t/a/0"),
    ]
    fifo = read_operations(tmp_path / name, "fifo-queue").operations
    assert [(op.f, op.argument or op.result) for op in fifo if op.f == "dequeue"] == [
        ("dequeue", "r/0/0"), ("dequeue", "r/1/0"), ("dequeue", "r/1/1"),
    ]  # fmt: skip
    with pytest.raises(FormatError, match="judged as append-log or fifo-queue, not as register"):
        read_operations(tmp_path / name, "register")


@pytest.mark.parametrize(("untrimmed", "missing"), [(None, [3]), ("*", [0, 1, 3]), ("t/a/0", [0, 1, 3])])
def test_what_a_complete_drain_did_not_find(untrimmed: str | None, missing: list[int]) -> None:
    """Is a read that found nothing; below the first offset only if the run says that nothing was trimmed.

    No message was seen at the positions 2 and 6, so they get no offset.
    """
    events = lab_events()[:7]
    events[6].value["t/a/0"].append([4, "r/1/1"])
    answer = {"t/a/0": [[offset, f"r/0/{offset}"] for offset in (3, 5, 7)]}
    events.append(Event(7, 7000, 8, "invoke", "drain", None, queue="t/a/0"))
    events.append(Event(8, 8000, 8, "ok", "drain", answer, queue="t/a/0", complete=True, sentinel=7))
    events.append(
        Event(9, 9000, "lab", "info", "drain-step", {"rule": "D10", "scope": untrimmed, "ok": untrimmed is not None})
    )
    result = imported("".join(msgspec.json.encode(event).decode() + "\n" for event in events), "append-log").operations
    reads = [op.result for op in result if op.f == "read" and op.process == 8]
    assert [offset for offset, value in reads if value is None] == missing
    assert [offset for offset, value in reads if value is not None] == [2, 4, 5]
    events[8].complete = None
    result = imported("".join(msgspec.json.encode(event).decode() + "\n" for event in events), "append-log").operations
    assert all(op.result[1] is not None for op in result if op.f == "read")


def test_a_lab_history_of_another_version_is_refused() -> None:
    """As are gaps and answers of another shape."""
    events = lab_events()
    meta = msgspec.json.encode(Event(0, 0, "lab", "info", "meta", {"format": 9})).decode() + "\n"
    with pytest.raises(FormatError, match="line 1: the history is of format 9; this program reads formats 1 to "):
        imported(meta, "append-log")
    text = "".join(msgspec.json.encode(event).decode() + "\n" for event in events if event.index != 4)
    with pytest.raises(FormatError, match="line 5: event number 4 carries index 5"):
        imported(text, "append-log")
    events[6].value = {"t/a/0": [["r/0/0", 0]]}
    with pytest.raises(FormatError, match=r"line 7: event 6 \(poll ok\) is malformed"):
        imported("".join(msgspec.json.encode(event).decode() + "\n" for event in events), "append-log")


@pytest.mark.parametrize("offset", [-5, 1 << 62])
@pytest.mark.parametrize("model", ["append-log", "fifo-queue"])
def test_what_is_no_offset_of_the_lab_is_refused(offset: int, model: str) -> None:
    """A negative one would be a hole, and with it a log that is not linearizable."""
    sent = lab_events()
    polled = lab_events()
    sent[2].offset = offset
    polled[6].value = {"t/a/0": [[offset, "r/0/0"]]}
    for events, number in ((sent, 3), (polled, 7)):
        with pytest.raises(FormatError, match=f"line {number}: .* a whole number from 0"):
            imported(encoded(events), model)


def test_a_message_of_the_lab_came_out_between_its_deliveries() -> None:
    """A poll that began first and was answered last may have been the one that took it out."""
    story = Story().tell("0>s(a) 0<s(a)@0 0>s(b) 0<s(b)@1 1>poll 2>poll 2<poll=[1:b] 3>poll 3<poll=[0:a] 1<poll=[0:a]")
    result = imported(encoded(story.events), "fifo-queue", format="lab").operations
    (taken,) = (op for op in result if op.f == "dequeue" and op.result == "r/0/a")
    indices = [event.index for event in story.events if event.f == "poll"]
    assert (taken.invoked, taken.returned) == (indices[0], indices[4])
    assert decide("fifo-queue", list(result)).verdict == "valid"
