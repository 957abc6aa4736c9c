"""The option ``when=file:CALL:PATTERN``, which makes a fault wait until a node is about to change a data file. Pure.

Paths are relative to the store, as in ``commitlog/00000000000000000000``; the store itself is ``.``.
"""

import re
from collections.abc import Collection
from dataclasses import dataclass
from enum import StrEnum
from functools import lru_cache
from typing import Final, NamedTuple, Protocol

from nemesis.timing.log_pattern import PATTERN_MOST

FILE: Final = "file"
NEW: Final = "new"
"""The value of the option ``nth`` that waits for a kind of operation at which no node has crashed yet."""
MAX_NTH: Final = 1_000_000
_HUMAN_READABLE_WORDS: Final = re.compile(r"(?:[A-Z]?[a-z]{2,}(?:[A-Z][a-z]{2,})*|[A-Z]+)?\d*")
_UUID_OR_LONG_WORD: Final = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|[A-Za-z0-9]{8,}")
_RESERVED_CHARACTER: Final = re.compile(r"[^ -~]|[][,|#\s]")  # in the notation of faults


class FileCall(StrEnum):
    """What a node is about to do to a file or folder; the values are the words of plans."""

    CREATE = "create"
    RENAME = "rename"
    TRUNCATE = "truncate"
    ALLOCATE = "allocate"  # a truncation that gives an empty file its size
    DELETE = "delete"
    SYNC = "sync"
    WRITE = "write"
    FIRST_WRITE = "first-write"  # to an empty file


WRITES: Final = frozenset({FileCall.WRITE, FileCall.FIRST_WRITE})
"""Sockets use the same system calls, so they are watched only on request."""
ON_EMPTY_FILE: Final = {FileCall.TRUNCATE: FileCall.ALLOCATE, FileCall.WRITE: FileCall.FIRST_WRITE}
"""The calls that have a name of their own if the file is empty."""
_VERBS: Final = {
    FileCall.CREATE: "create",
    FileCall.RENAME: "rename",
    FileCall.TRUNCATE: "change the size of",
    FileCall.ALLOCATE: "set the size of the empty file",
    FileCall.DELETE: "delete",
    FileCall.SYNC: "sync",
    FileCall.WRITE: "write to",
    FileCall.FIRST_WRITE: "write to the empty file",
}


class OperationKind(NamedTuple):
    """The operations that differ only in their node, and in the numbers and generated names in their paths."""

    role: str
    call: FileCall
    pattern: str

    @property
    def text(self) -> str:
        """The kind as results and plans write it, such as ``broker rename:/config/topics.json``."""
        return f"{self.role} {self.call}:{self.pattern}"


@dataclass(frozen=True, slots=True, kw_only=True)
class FileOperation:
    """One call of one process, which has not been carried out yet."""

    node: str
    role: str
    incarnation: int
    call: FileCall
    path: str  # of a rename, the new one
    old_path: str = ""  # of a rename

    @property
    def kind(self) -> OperationKind:
        """This operation without its node and the numbers in its path, such as ``broker sync:/commitlog/#``."""
        return OperationKind(self.role, self.call, pattern_for(self.path))

    @property
    def action(self) -> str:
        """What the node was about to do, such as ``rename meta.tmp to meta``."""
        source = f"{self.old_path} to " if self.old_path else ""
        return f"{_VERBS[self.call]} {source}{self.path}"

    def evidence(self) -> dict[str, object]:
        """Describe this file operation for the history, as the event that has triggered a fault.

        "word" is the type of trigger, and "kind" the operation's general form, such as ``broker sync:/commitlog/#``.
        """
        paths = {"path": self.path, **({"old_path": self.old_path} if self.old_path else {})}
        description = f"about to {self.action}"
        return {
            "word": FILE,
            "node": self.node,
            "saw": description,
            "call": self.call.value,
            **paths,
            "kind": self.kind.text,
        }


@dataclass(frozen=True, slots=True)
class FileMoment:
    """The operation that a fault waits for. Each node counts its own operations, from the beginning of the wait."""

    calls: frozenset[FileCall]
    pattern: str
    nth: int | None = 1  # None: the first one of a kind at which no node has crashed yet

    @classmethod
    def parse(cls, text: str, nth: str = "1") -> FileMoment:
        """Parse the file operations that trigger a fault, such as ``rename|sync:*.json``. Raises ValueError.

        `nth` says which matching operation is the trigger: "3" for a node's third.
        """
        call_text, _, pattern = text.partition(":")
        call_names = call_text.split("|")
        known_names = {call.value for call in FileCall}
        if not known_names.issuperset(call_names) or "" in pattern.split("|"):
            raise ValueError(f"write when={FILE}:CALL:PATTERN, where CALL is one of {', '.join(FileCall)}")
        if len(pattern) > PATTERN_MOST:
            raise ValueError(f"the pattern has {len(pattern)} characters; at most {PATTERN_MOST} are allowed")
        calls = {FileCall(name) for name in call_names}
        calls |= {ON_EMPTY_FILE[call] for call in calls if call in ON_EMPTY_FILE}  # "write" implies "first-write"
        return cls(frozenset(calls), pattern, _parse_nth(nth))

    @property
    def text(self) -> str:
        """The awaited file operations and their path pattern as plans write them, such as ``rename|sync:*.json``."""
        in_declared_order = sorted(_without_special_cases(self.calls), key=list(FileCall).index)
        return f"{'|'.join(in_declared_order)}:{self.pattern}"

    def matches(self, call: FileCall, path: str) -> bool:
        """Return whether a file operation is of an awaited type, such as a rename, and its path matches the pattern."""
        return call in self.calls and _compile_pattern(self.pattern).fullmatch(f"/{path}") is not None


def _without_special_cases(calls: frozenset[FileCall]) -> frozenset[FileCall]:
    """Leave out each file operation that another one includes, as "write" includes "first-write"."""
    return calls - {special for general, special in ON_EMPTY_FILE.items() if general in calls}


def _parse_nth(nth: str) -> int | None:
    """Return the number in the option ``nth``, or None for the word `NEW`. Raises ValueError for anything else."""
    if nth == NEW:
        return None
    is_number = nth.isascii() and nth.isdecimal() and len(nth) < 10
    if is_number and 0 < int(nth) <= MAX_NTH:
        return int(nth)
    raise ValueError(f"nth is a number from 1 to {MAX_NTH}, or {NEW}")


class FileTrap(Protocol):
    """One wait for an operation. The node that comes to it is held until `release`."""

    async def operation(self) -> FileOperation:
        """Wait without a timeout until a node is blocked at the awaited file operation, and return that operation.

        Raises InjectorError.
        """
        ...

    def note_crash(self, operation: FileOperation) -> None:
        """Record that a node was crashed at this file operation. Faults with ``nth=new`` then skip similar ones."""
        ...

    def release(self) -> None:
        """Stop waiting for the file operation, and unblock the node that is blocked at it, if any. Idempotent."""
        ...


class FileWatch(Protocol):
    """The file operations of the nodes."""

    async def arm(self, moment: FileMoment, nodes: Collection[str]) -> FileTrap:
        """Set a trap that blocks a node just before the file operation that `moment` describes, and return the trap.

        It watches `nodes`, or all nodes if that is empty, even those that start later. Raises InjectorError.
        """
        ...


def calls_in(when: str) -> frozenset[str]:
    """Return {"rename", "sync"} for the trigger ``file:rename|sync:*``, unvalidated; empty for a non-file trigger."""
    event, _, calls_and_pattern = when.partition(":")
    if event != FILE:
        return frozenset()
    calls, _, _pattern = calls_and_pattern.partition(":")
    return frozenset(calls.split("|"))


@lru_cache(maxsize=4096)
def pattern_for(path: str) -> str:
    """Return the pattern that a path shares with similar ones: ``log/0042.idx`` gives ``/log/#.idx``.

    Each number becomes ``#``, and each generated name, such as a UUID, becomes ``*``. Ordinary words, such as
    "consumerOffset", stay. A result longer than `PATTERN_MOST` is cut and ends in ``*``.
    """
    pattern = _RESERVED_CHARACTER.sub("*", path)  # such as "," and "|", which a fault's text cannot quote
    pattern = _UUID_OR_LONG_WORD.sub(lambda name: name[0] if _HUMAN_READABLE_WORDS.fullmatch(name[0]) else "*", pattern)
    pattern = re.sub(r"\d+", "#", f"/{pattern}")
    pattern = re.sub(r"\*+", "*", pattern)
    return pattern if len(pattern) <= PATTERN_MOST else f"{pattern[: PATTERN_MOST - 1]}*"


@lru_cache(maxsize=256)
def _compile_pattern(pattern: str) -> re.Pattern[str]:
    """Compile path patterns with ``|`` between them to a regular expression for paths that begin with a slash."""
    alternatives = [_path_regex(alternative) for alternative in pattern.split("|")]
    return re.compile("|".join(alternatives), re.DOTALL)


def _path_regex(pattern: str) -> str:
    """Return the regular expression for a pattern such as ``log/#.*``, where ``*`` is any text and ``#`` a number."""
    if not pattern.startswith(("/", "*")):
        pattern = f"*/{pattern}"  # it may begin in any folder
    return _join_with_wildcards([_regex_with_numbers(piece) for piece in pattern.split("*")])


def _regex_with_numbers(text: str) -> str:
    """Return a regular expression that matches `text` literally, except that each ``#`` matches a whole number."""
    all_digits = r"\d++"  # possessive, so it never backtracks
    return all_digits.join(re.escape(literal) for literal in text.split("#"))


def _join_with_wildcards(regexes: list[str]) -> str:
    """Return the equivalent of ``".*".join(regexes)`` that cannot backtrack exponentially."""
    if len(regexes) == 1:
        return regexes[0]
    first, *middle, last = regexes
    earliest_matches = "".join(f"(?>.*?{regex})" for regex in middle)  # an atomic group is never tried again
    return f"{first}{earliest_matches}.*{last}"
