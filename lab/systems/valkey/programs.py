"""For `lab try`: gives a user's application Valkey's address, and reads its client's behaviour from its commands.

The address goes into environment variables. Pure.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final
from urllib.parse import quote

from lab.systems.interface.programs import Entrance, Habit, ProgramGuide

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
SEND: Final = (
    r"(?i)\r\n(?:XADD|[LR]PUSH|H?M?SET\w*|[SZ]ADD|[HZ]?(?:IN|DE)CR\w*)\r\n"
    r"\$\d+\r\n(?!unacked|_kombu|celery-task-meta|rq:)"
)
"""The commands that store data, unless their key is one in which Celery or RQ keeps track of its jobs."""
EARLY: Final = "read a stream from the id 0, and not from $"
ENTRANCES: Final = (Entrance(6379, only_leader=True), Entrance(26379, "sentinel"))
LATE_FROM_LIST: Final = "take jobs with BLMOVE, call LREM after the handling, and return the jobs of dead workers"
LATE_FROM_STREAM: Final = (
    "read with XREADGROUP, call XACK after the handling, and claim pending entries with XAUTOCLAIM"
)
LATE: Final = f"from a list, {LATE_FROM_LIST}; from a stream, {LATE_FROM_STREAM}"


def guide(
    master: str, login: Mapping[str, str], sentinels: Sequence[str], master_name: str, changed_settings: dict[str, str]
) -> ProgramGuide:
    """Return the guide to a cluster whose first master has this address. ``login`` has the arguments of redis.Redis."""
    user = login.get("username", "")
    password = login.get("password", "")
    secret = f"{quote(user, safe='')}:{quote(password, safe='')}@" if password else ""
    host, _, port = master.rpartition(":")
    environment = dict.fromkeys(("REDIS_URL", "CELERY_BROKER_URL"), f"redis://{secret}{master}")
    for name, value in {"HOST": host, "PORT": port, "USERNAME": user, "PASSWORD": password}.items():
        environment |= {f"REDIS_{name}": value, f"SPRING_DATA_REDIS_{name}": value}
    if sentinels:
        environment |= dict.fromkeys(("SENTINELS", "SPRING_DATA_REDIS_SENTINEL_NODES"), ",".join(sentinels))
        environment |= dict.fromkeys(("SENTINEL_MASTER", "SPRING_DATA_REDIS_SENTINEL_MASTER"), master_name)
    waits_for = "the answer to each write, and calls WAIT for the replicas as the lab's client does"
    return ProgramGuide(
        environment,
        waits_for,
        LATE,
        ("wait", "noack", "maxlen"),
        changed_settings,
        EARLY,
        send_pattern=SEND,
        entrances=ENTRANCES,
    )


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
