"""Damaged and hostile histories: one clear message with the line, nothing else, and never much memory."""

import gzip
import json
import random
import tracemalloc
from collections.abc import Iterator
from compression import zstd
from pathlib import Path
from typing import Any

import pytest

from checkers.linearizability.formats.opened_file import HistoryFile, Limits
from checkers.linearizability.formats.read import FormatError, Options, read_operations, read_source
from tests.examples import examples
from tests.unit.checkers.formats.samples import GOLDEN, history, imported, line

GOOD = [
    line(0, 0, "invoke", "write", 1),
    line(1, 0, "ok", "write", 1),
    line(2, 1, "invoke", "read"),
    line(3, 1, "ok", "read", 1),
]


def edited(at: int, **members: Any) -> str:
    lines = list(GOOD)
    lines[at] = json.dumps({**json.loads(lines[at]), **members}) + "\n"
    return "".join(lines)


def without(at: int, member: str) -> str:
    lines = list(GOOD)
    event = json.loads(lines[at])
    del event[member]
    lines[at] = json.dumps(event) + "\n"
    return "".join(lines)


def replaced(at: int, text: str | bytes) -> bytes:
    lines = [line_text.encode() for line_text in GOOD]
    lines[at] = text.encode() if isinstance(text, str) else text
    return b"".join(lines)


BROKEN: list[tuple[str, str | bytes, str]] = [
    ("empty", "", "h: holds no events: the file is empty"),
    ("blank", "\n \n", "h: holds no events: the file is empty"),
    ("truncated", "".join(GOOD)[:-20], "line 4: the file ends in the middle of this line"),
    ("truncated first", GOOD[0][:30], "line 1: the file ends in the middle of this line"),
    (
        "reordered",
        "".join([GOOD[0], GOOD[2], GOOD[1], GOOD[3]]),
        "line 3: index 1 after 2: lines were repeated or are out of order",
    ),
    ("repeated", "".join([*GOOD[:2], *GOOD[1:]]), "line 3: index 1 for the second time"),
    ("missing line", "".join([*GOOD[:2], GOOD[3]]), "line 3: completes read, which nothing invoked, and the index"),
    ("starts late", "".join(GOOD[1:]), "line 1: completes write, which nothing invoked, and the index leaves out 1"),
    ("negative index", edited(0, index=-1), "line 2: this event has an index, but those before it have none"),
    ("index as text", edited(2, index="b"), 'line 3: not an event of a history: the index is a whole number, not "b"'),
    ("index true", edited(1, index=True), "line 2: not an event of a history: the index is a whole number, not true"),
    ("index missing", without(1, "index"), "line 2: this event has no index, but those before it have one"),
    ("type missing", without(3, "type"), "line 4: not an event of a history: type is missing, which says"),
    ("value missing", without(3, "value"), "line 4: the value is missing"),
    ("wrong type", edited(1, type="did"), "line 2: not an event of a history: the type"),
    ("process as float", edited(2, process=1.5), "line 3: the process is a whole number or a name, not 1.5"),
    ("no process", edited(2, process=""), 'line 3: the process is a whole number or a name, not ""'),
    ("process too large", edited(2, process=1 << 70), "line 3: the process 1180591620717411303424 is out of range"),
    ("process too large by one", edited(2, process=1 << 62), "line 3: the process 4611686018427387904 is out"),
    ("time too large", edited(2, time=-(1 << 80)), "line 3: the time -1208925819614629174706176 is out of range"),
    ("time as text", edited(2, time="now"), "line 3: not an event of a history: time is nanoseconds"),
    ("f as list", edited(2, f=[3]), "line 3: not an event of a history: f is a name, not [3]"),
    ("unknown member", edited(2, vlaue=1), "line 3: not an event of a history: Object contains unknown field `vlaue`"),
    (
        "unknown f",
        "".join(GOOD[:2]) + line(2, 1, "invoke", "dequeue"),
        "line 3: 'dequeue' is not an operation of register, which has read and write",
    ),
    ("no utf-8", replaced(2, b'{"index":2,"f":"\xff"}\n'), "line 3: not UTF-8 (byte 0xff)"),
    ("no utf-8 in a value", GOOD[0].encode().replace(b": 1,", b': "\xc3(",', 1), "line 1: not UTF-8"),
    ("no utf-8 outside strings", replaced(1, b"\xfe\n"), "line 2: not UTF-8 (byte 0xfe)"),
    ("binary", bytes(range(128, 256)), "line 1: not UTF-8 text"),
    ("not json", replaced(1, "{index: 1}\n"), "line 2: not JSON"),
    ("NaN", replaced(1, '{"index":1,"process":0,"type":"ok","f":"write","value":NaN}\n'), "line 2: not JSON"),
    ("infinite", replaced(1, '{"index":1,"process":0,"type":"ok","f":"write","value":1e999}\n'), "line 2: not JSON"),
    (
        "half an array",
        json.dumps([json.loads(line_text) for line_text in GOOD])[:-1],
        "line 1: the file ends inside an array",
    ),
    ("array in a line", replaced(1, "[1]\n"), "line 2: not an event of a history: an object is needed, not [1]"),
    ("two events in a line", GOOD[0].strip() + "".join(GOOD[1:]), "line 1: not JSON (trailing characters"),
    ("edn between", replaced(2, "{:index 2, :process 1}\n"), "line 3: not JSON"),
    ("log between", replaced(2, "INFO  jepsen.util - 0\t:invoke\t:read\tnil\n"), "line 3: not JSON"),
    (
        "csv",
        "index,process,type\n0,1,ok\n",
        "line 1: begins like none of the formats jsonl, edn, porcupine, openchaos, lab",
    ),
    ("deep", replaced(2, '{"index":2,"process":1,"type":"invoke","f":"read","value":' + "[" * 9999 + "}\n"), "line 3"),
    (
        "open twice",
        "".join([GOOD[0], line(1, 0, "invoke", "read")]),
        "line 2: process 0 invokes read while its write of line 1 is still open",
    ),
    ("other f", edited(1, f="read"), "line 2: completes read, but process 0 invoked write in line 1"),
    ("other value", edited(1, value=2), "line 2: answers 2, but the invocation has 1"),
    ("true for 1", edited(1, value="1"), 'line 2: answers "1", but the invocation has 1'),
]


@pytest.mark.parametrize(("text", "says"), [case[1:] for case in BROKEN], ids=[case[0] for case in BROKEN])
@pytest.mark.parametrize("piece", [16, 1 << 18])
def test_broken_json_lines(text: str | bytes, says: str, piece: int) -> None:
    """Each names its line."""
    with pytest.raises(FormatError) as caught:
        list(imported(text, "register", piece=piece).operations)
    assert says in str(caught.value)
    assert "\n" not in str(caught.value)


@pytest.mark.parametrize("model", ["fifo-queue", "total-queue"])
def test_an_enqueue_without_its_argument_is_refused_with_its_line(model: str) -> None:
    text = (
        '{"process": 0, "f": "enqueue", "argument": 7, "start": 1, "end": 2}\n'
        '{"process": 0, "f": "enqueue", "start": 3, "end": 4}\n'
    )
    with pytest.raises(FormatError, match="line 2: the value to enqueue is missing"):
        list(imported(text, model).operations)


SHAPES: list[tuple[str, str, Any, Any, str]] = [
    ("cas-register", "cas", 1, None, "line 1: the value must be [from, to], not 1"),
    ("cas-register", "cas", [1, 2, 3], None, "line 1: the value must be [from, to]"),
    ("cas-register", "cas", [1, 2], [1, 3], "line 2: answers [1,3], but the invocation has [1,2]"),
    ("cas-register", "cas", [0, 1], [False, True], "line 2: answers [false,true], but the invocation has [0,1]"),
    ("fifo-queue", "enqueue", None, None, "line 1: null cannot be put in"),
    ("fifo-queue", "dequeue", 4, 4, "line 1: the value of this invocation must be null, not 4"),
    ("total-queue", "drain", None, 4, "line 2: the answer must be a list, not 4"),
    ("set", "read", None, 1, "line 2: the answer must be a list, not 1"),
    ("append-log", "append", "a", None, 'line 1: the value must be [null, value], not "a"'),
    ("append-log", "append", [0, "a"], None, "line 1: append takes [null, value]"),
    ("append-log", "append", [None, "a"], [-1, "a"], "line 2: an offset is a whole number from 0, not -1"),
    ("append-log", "append", [None, "a"], [True, "a"], "line 2: an offset is a whole number from 0, not true"),
    ("append-log", "append", [None, "a"], [0, "b"], 'line 2: answers for "b", but appended was "a"'),
    ("append-log", "read", ["0", None], None, 'line 1: an offset is a whole number from 0, not "0"'),
    ("append-log", "read", [0, None], [1, "a"], "line 2: answers for offset 1, but the invocation has offset 0"),
    ("append-log", "read", [0, None], None, "line 2: the value must be [offset, value]"),
    ("kv", "get", "k", None, "line 1: the value must be [key, null]"),
    ("kv", "get", ["k", None], ["l", 1], 'line 2: answers for key "l", but the invocation has "k"'),
    ("kv", "put", [None, 1], None, "line 1: a key is a string or a number, not null"),
    ("kv", "put", [["k"], 1], None, 'line 1: a key is a string or a number, not ["k"]'),
    ("kv-append", "append", ["k", 1], None, "line 1: values of kv-append are strings, not 1"),
    ("kv-append", "get", ["k", None], ["k", None], "line 2: values of kv-append are strings, not null"),
    ("multi-register", "txn", {"read": 1}, None, "line 1: a txn is a list of"),
    ("multi-register", "txn", [["raed", 1, None]], None, "line 1: a step is"),
    ("multi-register", "txn", [["read", 1, None]], [["read", 2, 5]], "line 2: answers"),
    ("multi-register", "txn", [["read", 1, None]], [], "line 2: answers"),
]


@pytest.mark.parametrize(("model", "f", "asked", "answer", "says"), SHAPES)
def test_values_of_a_wrong_shape(model: str, f: str, asked: Any, answer: Any, says: str) -> None:
    """A value that the model cannot mean is refused, not guessed at."""
    with pytest.raises(FormatError) as caught:
        list(imported(history((0, ">", f, asked), (0, "<", f, answer)), model).operations)
    assert says in str(caught.value)


def test_unknown_members_can_be_allowed() -> None:
    """By an option: harnesses record more than the format has."""
    text = edited(2, host="n1")
    assert len(imported(text, "register", unknown_fields=True).operations) == 2


EDN = "{:process 0, :type :invoke, :f :read, :value nil}\n"

BROKEN_EDN: list[tuple[str | bytes, str]] = [
    (EDN + "{:process 0, :type :ok, :f :re", "line 2: the file ends inside a form that begins here"),
    ("[" + EDN, "line 1: the file ends inside a form that begins here"),
    (EDN + '{:process 0, :value "abc\n', "line 2: a string begins here and has no end"),
    (EDN + "{:process 0, :type}", "line 2: not EDN: a map with a key and no value"),
    (EDN + "{:type :ok :type :ok}", "line 2: not EDN: a map with 'type' twice"),
    (EDN + ")", "line 2: not EDN: ')' closes nothing"),
    (EDN + "{:a [1}", "line 2: not EDN: '}' closes '['"),
    (EDN + '{:a "\\q"}', "line 2: not EDN: the escape \\q means nothing"),
    (EDN + "{:a 1e999}", "line 2: not EDN: the number 1e999 is too large"),
    (EDN + "{:a " + "9" * 5000 + "}", "line 2: not EDN: a number of 5000 digits"),
    (EDN + "{:a " + "[" * 500, "line 2: not EDN: nested deeper than 200"),
    (EDN + "5", "line 2: an event is a map like"),
    ("[" + EDN + "] {:a 1}", "line 2: something stands after the end of the history's vector"),
    (EDN.encode() + b'{:a "\xff"}', "line 2: not UTF-8 (byte 0xff)"),
    (EDN.encode() + b'{:a "\xc3', "line 2: not UTF-8"),
    (EDN.replace(":process 0", ":process [1]"), "line 1: the process is a whole number or a name, not [1]"),
    (EDN.replace(":process 0, ", ""), "line 1: not an event of a history: process is missing"),
    (EDN.replace(":invoke", ":begun"), "line 1: not an event of a history: the type"),
    (EDN.replace(":read", "[3]"), "line 1: not an event of a history: f is a name, not [3]"),
    (EDN.replace("}", " :time [0.5]}"), "line 1: not an event of a history: time is nanoseconds"),
    (EDN.replace("}", " :index :a}"), "line 1: not an event of a history: the index is a whole number"),
    (EDN.replace("}", " :index 4}") * 2, "line 2: index 4 for the second time: lines were repeated"),
    (EDN + EDN.replace("}", " :index 1}"), "line 2: this event has an index, but those before it have none"),
    (EDN.replace("}", " :index 1}") + EDN, "line 2: this event has no index"),
    (EDN + EDN, "line 2: process 0 invokes read while its read of line 1 is still open"),
    (EDN + '{"index":1,"process":0,"type":"ok","f":"read","value":1}\n', "line 2"),
]


@pytest.mark.parametrize(("text", "says"), BROKEN_EDN)
@pytest.mark.parametrize("piece", [5, 1 << 18])
def test_broken_edn(text: str | bytes, says: str, piece: int) -> None:
    """Each names its line."""
    with pytest.raises(FormatError) as caught:
        list(imported(text, "register", piece=piece, format="edn").operations)
    assert says in str(caught.value)


LOG = "INFO  jepsen.util - 0\t:invoke\t:read\tnil\n"


@pytest.mark.parametrize(
    ("text", "says"),
    [
        (LOG + "INFO  jepsen.util - 0\t:ok\n", "line 2: this line has no :f and no value: it was cut short"),
        (LOG + "INFO  jepsen.util - 0\t:ok\t:read", "line 2: the line ends before its value"),
        (LOG + "INFO  jepsen.util - 0\t:ok\t:read\t[1", "line 2: the value '[1' is not valid EDN"),
        (LOG + "INFO  jepsen.util - x\t:ok\t:read\t1", "line 2: this line is not an event like"),
        (LOG + "INFO  jepsen.util - 0\t:done\t:read\t1", "line 2: this line is not an event like"),
        (LOG.encode() + b"INFO  jepsen.util - 0\t:ok\t:read\t\xff\n", "line 2: not UTF-8"),
    ],
)
def test_broken_logs(text: str | bytes, says: str) -> None:
    """Lines of other loggers are skipped, what begins like an event is not."""
    with pytest.raises(FormatError) as caught:
        list(imported(text, "register").operations)
    assert says in str(caught.value)
    other = LOG + "WARN  jepsen.core - something else\nINFO  jepsen.util - :nemesis\t:info\t:start\tnil\n"
    assert len(imported(other, "register").operations) == 1


@pytest.mark.parametrize("kind", ["jsonl", "edn", "porcupine"])
def test_a_line_without_end_is_refused_before_it_is_held(kind: str) -> None:
    """64 MiB of one line with a limit of 1 MiB: no more than a few are ever in memory."""
    start = {"jsonl": GOOD[0] + '{"index":1,"value":"', "edn": EDN + '{:process 0 :value "', "porcupine": LOG + "INFO "}
    given = 0

    def endless() -> Iterator[bytes]:
        nonlocal given
        yield start[kind].encode()
        for _ in range(256):
            given += 1
            yield b"a" * (1 << 18)

    tracemalloc.start()
    try:
        with pytest.raises(FormatError, match=r"line 2: this (line|form) is longer than 1 MiB"):
            read_source(HistoryFile.of(endless(), "h", Limits(line=1 << 20)), "register")
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert given < 10
    assert peak < 16 << 20


def test_many_small_forms_are_no_long_one() -> None:
    """The limit is on each form, also inside one vector."""
    text = "[" + EDN.replace("}", "") + " :x 1}" + "{:process 0, :type :ok, :f :read, :value 1}" * 50 + "]"
    assert len(imported(text, "register", limits=Limits(line=200), piece=64, format="edn").operations) == 1


@pytest.mark.parametrize("pack", [zstd.compress, gzip.compress])
def test_a_damaged_wrapping(pack: Any, tmp_path: Path) -> None:
    """Cut short or garbled is said with the line that was being read; a bomb is not unfolded."""
    text = "".join(line(index, index, "invoke", "write", index * 7919) for index in range(2000))
    packed = bytearray(pack(text.encode()))
    path = tmp_path / "h"
    path.write_bytes(packed[: len(packed) - 20])
    with pytest.raises(FormatError, match=r"h, line \d+: the compressed file ends in the middle"):
        read_operations(path, "register")
    path.write_bytes(packed[:8] + b"\xff" * 40 + packed[48:])
    with pytest.raises(FormatError, match=r"garbled|not UTF-8|not JSON|not an event"):
        read_operations(path, "register")
    path.write_bytes(pack(b'{"' + b" " * (80 << 20)))
    with pytest.raises(FormatError, match="longer than 32 MiB"):
        read_operations(path, "register", Options(limits=Limits(line=32 << 20)))


def test_any_prefix_of_a_history_is_read_or_refused() -> None:
    """No cut anywhere makes anything else than operations or the message."""
    for name in ("register-stale.jsonl", "register-stale.log", "kv-stale.txt"):
        data = (GOLDEN / name).read_bytes()[:1500]
        model = "kv-append" if "kv" in name else "cas-register"
        for cut in range(1, len(data), 7):
            try:
                fine = isinstance(list(imported(data[:cut], model).operations), list)
            except FormatError as error:
                fine = error.line > 0 or "no events" in error.reason
            assert fine


@pytest.mark.random
@pytest.mark.parametrize("seed", range(examples(2, 8)))
def test_damage_by_chance_is_read_or_refused(seed: int) -> None:
    """Bytes changed, lost, doubled or put in: operations or the message, and no other error."""
    chance = random.Random(seed)
    for name, model in DAMAGED.items():
        original = (GOLDEN / name).read_bytes()[:3000].rsplit(b"\n", 1)[0] + b"\n"
        for _ in range(40):
            data = bytearray(original)
            for _ in range(chance.choice([1, 1, 2, 5])):
                at = chance.randrange(len(data))
                kind = chance.randrange(4)
                if kind == 0:
                    data[at] = chance.randrange(256)
                elif kind == 1:
                    del data[at : at + chance.randrange(1, 40)]
                elif kind == 2:
                    start = chance.randrange(len(data))
                    data[at:at] = data[start : start + chance.randrange(1, 60)]
                else:
                    data[at : at + 1] = chance.choice(BITS)
            try:
                read_history = imported(bytes(data), model, piece=chance.choice([100, 1 << 18]))
                is_handled = len(list(read_history.operations)) == len(read_history.operations)
            except FormatError as error:
                is_handled = error.line > 0 or "no events" in error.reason
            assert is_handled, (seed, name, bytes(data))


DAMAGED = {
    "register-stale.jsonl": "cas-register",
    "register-stale.log": "cas-register",
    "kv-stale.txt": "kv-append",
    "kv-stale.jsonl": "kv-append",
}
BITS = [b"[", b"{", b'"', b"\n", b"null", b"-1", b"1e5", b"true", b":", b"9" * 30, b"\\", b"#", b";", b"\xff"]
