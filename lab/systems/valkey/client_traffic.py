"""For `lab try`: parses the commands of a user's Valkey client to find how it sends and consumes."""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from lab.systems.interface.programs import Habit
from lab.systems.valkey.programs import LATE_FROM_STREAM

LENGTH: Final = re.compile(rb"[*$]([0-9]{1,10})\r\n")
WRITES: Final = (b"XADD", b"LPUSH", b"RPUSH", b"ZADD", b"EVAL", b"EVALSHA", b"FCALL")
OTHER_WRITES: Final = (*WRITES[1:], b"SET", b"HSET", b"SADD", b"PUBLISH", b"SPUBLISH")
PUSHES: Final = (b"LPUSH", b"RPUSH")
POPS_OF_LISTS: Final = (b"LPOP", b"RPOP", b"BLPOP", b"BRPOP", b"LMPOP", b"BLMPOP")
MOVES: Final = (b"LMOVE", b"BLMOVE", b"RPOPLPUSH", b"BRPOPLPUSH")
REMOVALS_FROM_LISTS: Final = (*POPS_OF_LISTS, *MOVES, b"LREM", b"LTRIM", b"LSET")
REMOVALS_FROM_SORTED_SETS: Final = (
    b"ZREM", b"ZREMRANGEBYSCORE", b"ZREMRANGEBYRANK", b"ZREMRANGEBYLEX",
    b"ZPOPMIN", b"ZPOPMAX", b"ZMPOP", b"BZPOPMIN", b"BZPOPMAX", b"BZMPOP",
)  # fmt: skip
POPS: Final = (*POPS_OF_LISTS, b"ZPOPMIN", b"BZPOPMIN", b"SPOP")


def habits(sent: bytes, *, has_replicas: bool) -> Iterator[Habit]:
    """Yield what the beginning of a connection shows."""
    commands = [(words[0].upper(), words[1:]) for words in _commands(sent)]
    writes = [b" ".join(words) for name, words in commands if name in WRITES]
    if has_replicas and len(writes) > 1 and not any(name in (b"WAIT", b"WAITAOF") for name, _ in commands):
        text = "A program wrote without WAIT, so the master answered before any replica had the messages."
        yield Habit("sends", text, message=b" ".join(writes))
    yield from _places(commands)
    yield from _groups(commands)
    for name, words in commands:
        if name in (b"PUBLISH", b"SPUBLISH"):
            yield Habit("sends", "A program sent with PUBLISH, which stores nothing.", message=b" ".join(words))
        elif name in POPS:
            yield Habit("receives", f"A program took messages with {name.decode()}, which removes them at once.")
        elif name == b"XREADGROUP" and b"NOACK" in map(bytes.upper, words):
            yield Habit("receives", "A program read with NOACK, so no message is delivered a second time.")
        elif name == b"XREADGROUP":
            yield Habit("commits", LATE_FROM_STREAM)


def _groups(commands: Sequence[tuple[bytes, list[bytes]]]) -> Iterator[Habit]:
    """Yield the consumer group of each stream that is read with XREADGROUP GROUP name consumer … STREAMS keys ids."""
    for name, words in commands:
        options = [word.upper() for word in words[3:]] if name == b"XREADGROUP" else []
        if b"STREAMS" in options:
            keys_and_ids = words[4 + options.index(b"STREAMS") :]
            for key in keys_and_ids[: len(keys_and_ids) // 2]:
                yield Habit("joins", words[1].decode(errors="replace"), key.decode(errors="replace"))


def _places(commands: Sequence[tuple[bytes, list[bytes]]]) -> Iterator[Habit]:
    """Yield where messages went. A list that was emptied, and a stream that was deleted, leave no trace on a server."""
    deleted: set[bytes] = set()  # a program that writes to a stream afterwards has only cleaned up before its work
    for name, words in commands:
        if name in (b"XADD", *PUSHES) and words:
            deleted.discard(words[0])
            yield Habit("reaches", name.decode(), words[0].decode(errors="replace"))
        if name in OTHER_WRITES:
            yield Habit("bypasses", f"a program wrote with {name.decode()}, and not to a stream or list of this name")
        elif name in (*REMOVALS_FROM_LISTS, b"RENAME", b"RENAMENX"):
            for key in words if name in POPS_OF_LISTS else words[:1]:  # a pop may name several lists
                if topic := key.decode(errors="replace"):
                    yield Habit("removes", f"a program has taken messages out of it with {name.decode()}", topic)
        elif name in (b"DEL", b"UNLINK"):
            deleted.update(words)
    for key in sorted(deleted - {b""}):
        yield Habit("removes", "a program has deleted its key", key.decode(errors="replace"))


def _commands(sent: bytes) -> Iterator[list[bytes]]:
    """Yield the words of each complete command."""
    at = 0
    while count := LENGTH.match(sent, at):
        words = list[bytes]()
        at = count.end()
        while len(words) < int(count[1]):
            if not (length := LENGTH.match(sent, at)):
                return
            at = length.end() + int(length[1]) + 2
            words.append(sent[length.end() : at - 2])
        if words:
            yield words
