"""Parses the option `--fields` of `lab check`, which tells the names that a history file uses for its fields.

Common names are known. `--fields time=ts,f=op` gives others, the format's own name first; `a.b` is the member `b` of
`a`, and nothing after the equals sign says that there is no such member. A TOML file can say more:

    [fields]
    time = "ts"
    key = "account"
    [types]          # which words say that an event is an invoke, ok, fail or info
    info = ["lost"]
    [operations]     # the model's names for the file's operations; an empty name leaves them out
    write = ["set"]
    "" = ["ping"]
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import combinations
from pathlib import Path
from typing import Any, Final
lazy import tomllib

from checkers.linearizability.formats.recording import TYPE_NUMBER
from checkers.text.decoding import decoded

OURS: Final = (
    "index", "process", "type", "f", "value", "time", "error", "key", "origin", "start", "end", "argument", "result",
    "outcome",
)  # fmt: skip

KNOWN: Final[Mapping[str, tuple[str, ...]]] = {
    "index": ("idx", "seq", "seqno"),
    "process": ("proc", "client", "clientid", "worker", "workerid", "thread", "threadid", "session", "pid"),
    "type": ("kind", "event", "eventtype", "phase"),
    "f": ("op", "operation", "action", "func", "function", "method", "command", "cmd"),
    "value": ("val",),
    "time": ("ts", "timestamp", "at", "timens", "timenanos", "nanos"),
    "error": ("err", "exception"),
    "start": ("call", "begin", "invoked", "starttime", "calltime", "startns"),
    "end": ("return", "returned", "completed", "endtime", "returntime", "endns", "finish"),
    "argument": ("input", "arg", "args", "request"),
    "result": ("output", "response", "ret"),
    "outcome": ("status", "state", "ok", "success", "succeeded"),
}
"""Other common names of each member, in lower case without separators."""

OBJECTS: Final = (
    "topic", "partition", "topicpartition", "queue", "queueid", "shardingkey", "register", "lock", "lockname", "mutex",
    "object", "objectid",
)  # fmt: skip
"""Members that name the object of an operation. Other members may do so too, which is an ambiguity."""

SELF_EVIDENT: Final = (
    "node", "host", "hostname", "thread", "threadid", "client", "worker", "session", "pid", "latency", "duration",
    "clockoffsets", "attempt", "retries", "traceid", "spanid", "requestid", "msg", "message", "level", "logger",
    "debug", "extra", "extrainfo", "rebalancelog", "generator", "keys",
)  # fmt: skip
"""Members that never name an object: they tell who did something, where, or how long it took."""

OUTCOMES: Final = (
    *KNOWN["outcome"], "fail", "failed", "failure", "timeout", "timedout", "unknown", "indeterminate", "aborted",
    "committed", "acked", "acknowledged", "code", "statuscode", "errorcode", "errcode", "errormessage", "errmsg",
)  # fmt: skip
"""Members that may say how an operation ended. If they are ignored, a failure counts as a success."""

WORDS: Final[Mapping[str, str]] = {
    **{name: name for name in TYPE_NUMBER},
    **dict.fromkeys(("invocation", "call", "begin", "start", "request", "req"), "invoke"),
    **dict.fromkeys(("success", "succeeded", "okay"), "ok"),
    **dict.fromkeys(("failed", "failure"), "fail"),
    **dict.fromkeys(("unknown", "timeout", "timedout", "indeterminate", "maybe", "crash", "crashed"), "info"),
    **dict.fromkeys(("return", "returned", "response", "resp", "end", "complete", "completed", "completion"), "done"),
}
"""The meaning of common words for the type of an event; `done` is ok, unless the event has an error."""

_SHARE_WITH_ALL: Final = ("key", "index", "origin")
_MAY_SHARE: Final = (
    {"value", "argument", "result"},
    {"value", "result", "outcome", "error"},
    {"type", "f", "outcome"},  # as in "read-ok"
    {"type", "outcome", "error"},
    {"process", "value", "argument"},  # as the owner of a lock
    {"time", "start"},
    {"time", "end"},
)
"""What one member of a file can be at the same time."""


def normalized(name: str) -> str:
    """Return a name in lower case without the separators between its words."""
    return "".join(letter for letter in name.lower() if letter.isalnum())


def as_word(value: str | int) -> str:
    """Return a name, a number or a Boolean as the word that `[types]` and `[operations]` have for it."""
    return str(value).lower() if isinstance(value, bool) else str(value)


class FieldsError(ValueError):
    """The value of `--fields` is not valid."""


@dataclass(frozen=True, slots=True)
class Fields:
    """The names that the user gave for members, types of events, and operations."""

    members: Mapping[str, str] = field(default_factory=dict)
    types: Mapping[str, str] = field(default_factory=dict)
    operations: Mapping[str, str] = field(default_factory=dict)

    @classmethod
    def of(cls, texts: Iterable[str]) -> Fields:
        """Read texts `name=member,…` and paths of TOML files. Raises `FieldsError` and `OSError`."""
        members: list[tuple[str, str]] = []
        types: list[tuple[str, str]] = []
        operations: list[tuple[str, str]] = []
        for text in texts:
            if "=" not in text:
                tables = _file(text)
                members += _members(_table(tables, "fields", text).items(), text)
                types += _synonyms(tables, "types", text)
                operations += _synonyms(tables, "operations", text)
                continue
            pairs = [part.partition("=")[::2] for part in text.split(",")]
            members += _members(((ours.strip(), theirs.strip()) for ours, theirs in pairs), text)
        if unknown_types := sorted({ours for _, ours in types} - set(TYPE_NUMBER)):
            raise FieldsError(f"[types] has {unknown_types[0]!r}; there are {', '.join(TYPE_NUMBER)}")
        fields = cls(
            _one_each(members, "the name"), _one_each(types, "the type"), _one_each(operations, "the operation")
        )
        _refuse_shared_members(fields.members)
        return fields


def _one_each(pairs: Iterable[tuple[str, str]], noun: str) -> dict[str, str]:
    """Return the pairs as a table. Raises FieldsError for a word with two meanings, since verdicts depend on which."""
    meanings: dict[str, str] = {}
    for word, meaning in pairs:
        if meanings.setdefault(word, meaning) != meaning:
            raise FieldsError(f"--fields gives {word!r} both {noun} {meanings[word]!r} and {meaning!r}; keep one")
    return meanings


def _refuse_shared_members(members: Mapping[str, str]) -> None:
    """Raise FieldsError if one member of the file is named for two things that it cannot both be."""
    for (one, name), (other, other_name) in combinations(members.items(), 2):
        pair = {one, other}
        may_share = not pair.isdisjoint(_SHARE_WITH_ALL) or any(pair <= sharing for sharing in _MAY_SHARE)
        if name and name == other_name and not may_share:
            raise FieldsError(f"--fields takes the member {name!r} for both {one} and {other}; keep one")


def _file(text: str) -> dict[str, Any]:
    if not text.lower().endswith(".toml"):
        raise FieldsError(f"--fields {text!r}: write ours=theirs, as in time=ts,f=op, or the name of a TOML file")
    try:
        return tomllib.loads(decoded(Path(text).read_bytes()))
    except tomllib.TOMLDecodeError as error:
        raise FieldsError(f"{text}: {error}") from None


def _table(tables: Mapping[str, Any], name: str, source_name: str) -> Mapping[str, Any]:
    if unknown_tables := sorted(set(tables) - {"fields", "types", "operations"}):
        raise FieldsError(
            f"{source_name}: there is no {unknown_tables[0]!r}; there are [fields], [types] and [operations]"
        )
    table = tables.get(name, {})
    if not isinstance(table, dict):
        raise FieldsError(f"{source_name}: {name} is a table: [{name}]")
    return table


def _members(pairs: Iterable[tuple[str, Any]], source_name: str) -> Iterator[tuple[str, str]]:
    for our_name, their_name in pairs:
        if our_name not in OURS:
            raise FieldsError(f"--fields {source_name}: an event has no {our_name!r}; it has {', '.join(OURS)}")
        if not isinstance(their_name, str):
            raise FieldsError(f"--fields {source_name}: {our_name} is the name of a member, not {their_name!r}")
        yield our_name, their_name.lstrip(":")


def _synonyms(tables: Mapping[str, Any], name: str, source_name: str) -> Iterator[tuple[str, str]]:
    """Yield each word of the table `name` with its meaning."""
    for ours, theirs in _table(tables, name, source_name).items():
        words = theirs if isinstance(theirs, list) else [theirs]
        if not all(isinstance(word, str | int) for word in words):
            raise FieldsError(f"{source_name}: [{name}] {ours} is a list of words, not {theirs!r}")
        yield from ((as_word(word), ours) for word in words)
