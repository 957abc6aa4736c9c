"""Asks a master which entries of a stream, or how many jobs of a list, are not acknowledged."""

from bisect import bisect_right
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from lab.systems.system_files.api import Pending
from lab.systems.valkey.client_traffic import MOVES, POPS_OF_LISTS, REMOVALS_FROM_SORTED_SETS
from lab.systems.valkey.connections import PAGE, keys_of_type
from lab.systems.valkey.lists import first_called

HELD_MAX: Final = 100_000
"""The most pending entries of a group that are listed. With more, the answer has no ranges."""
STASHES: Final = {
    "zset": ("ZCARD", REMOVALS_FROM_SORTED_SETS),
    "set": ("SCARD", (b"SREM", b"SMOVE", b"SPOP")),
    "hash": ("HLEN", (b"HDEL", b"HGETDEL")),
}
"""The types of keys in which job libraries keep fetched or delayed jobs, each with the command that counts a key's
members, and those that take members out."""
SCHEDULES: Final = ("zset",)
"""Beside a list, the jobs in these may all be delayed for longer than a trial lasts."""
CELERY_ROUTES: Final = "_kombu.binding."
"""Begins the names of Celery's sets, which have no jobs."""

EntryId = tuple[int, ...]


def pending_messages(server: Any, topic: str) -> list[Pending]:
    """Return the unacknowledged messages of each consumer group of a stream, or of the workers of a list.

    A list vanishes with its last job, so a topic without a key counts as a list. Raises LookupError for any other type,
    and if the topic may be in another database.
    """
    kind = server.type(topic).decode()
    if kind == "stream":
        return _stream_pending(server, topic)
    if kind not in ("list", "none"):
        raise LookupError(f"the lab reads only streams and lists, and {topic} is a {kind}")
    if kind == "none" and set(server.info("keyspace")) - {"db0"}:
        raise LookupError(f"db0 has no stream or list {topic}, and there are keys in other databases")
    return [_ask_list_pending(server, topic)]


def _stream_pending(server: Any, topic: str) -> list[Pending]:
    """Return the unacknowledged entries of each consumer group of a stream.

    An entry goes from undelivered to held to acknowledged. Asking in that order misses none that is pending. A job
    library may acknowledge an entry and keep its job in another key for a retry, so those keys are counted before and
    after the stream.
    """
    before = _count_stashed(server)
    groups = server.xinfo_groups(topic)
    found = [_ask_group_pending(server, topic, group) for group in groups]
    if not (stashed := max(before, _count_stashed(server))):
        return found
    return [Pending(group=one.group, unacknowledged=one.unacknowledged + stashed) for one in found]


def _count_stashed(server: Any, always: Collection[str] = ()) -> int:
    """Return how many jobs the sorted sets, sets and hashes may hold.

    The server does not know what a key is for. But a job can come back only if somebody takes it out, so a type counts
    once a command has taken members out of any key of that type, and the types ``always`` count in any case.
    """
    counts = server.pipeline()
    for kind, (count, removals) in STASHES.items():
        if kind in always or first_called(server, removals):
            for name in keys_of_type(server, kind):
                if not name.startswith(CELERY_ROUTES):
                    counts.execute_command(count, name)
    return sum(counts.execute())


def _ask_group_pending(server: Any, topic: str, group: Mapping[str, Any]) -> Pending:
    """Return what one group may still get. A position is a rank, so the entries are counted from the nearer end.

    The group's count of entries that it has read only chooses that end, since not every replica keeps it up to date.
    """
    held = {entry_id(row["message_id"]) for row in server.xpending_range(topic, group["name"], "-", "+", HELD_MAX)}
    delivered = [*held, entry_id(group["last-delivered-id"])]
    stream = server.xinfo_stream(topic)
    length, last = stream["length"], entry_id(stream["last-generated-id"])
    if (read := group.get("entries-read", length)) is None or 2 * read < length:
        entries = list(_entry_ids(server, topic, (0, 0), min(last, max(delivered))))
        return group_pending(group, held, entries, later=max(0, length - len(entries)))
    entries = list(_entry_ids(server, topic, min(delivered), last))
    return group_pending(group, held, entries, earlier=max(0, length - len(entries)))


def group_pending(
    group: Mapping[str, Any], held: Collection[EntryId], entries: Sequence[EntryId], earlier: int = 0, later: int = 0
) -> Pending:
    """Return which entries a consumer group may still get, given its row of XINFO GROUPS, the ids of XPENDING and those
    of a part of the stream. The ``earlier`` entries before that part are acknowledged, and the ``later`` undelivered.

    An entry's position is its rank in the stream. A held entry that was deleted cannot be delivered again.
    """
    name = group["name"].decode(errors="replace")
    held_positions = [position for position, entry in enumerate(entries, earlier + 1) if entry in held]
    delivered = earlier + bisect_right(entries, entry_id(group["last-delivered-id"]))
    end = earlier + len(entries) + later + 1
    undelivered = end - delivered - 1 - sum(position > delivered for position in held_positions)
    if len(held) >= HELD_MAX:
        count = max(group["pending"], len(held))
        return Pending(group=name, unacknowledged=count + undelivered, held=count)
    spans = [*((position, position + 1) for position in held_positions if position <= delivered), (delivered + 1, end)]
    return Pending(
        group=name,
        unacknowledged=len(held_positions) + undelivered,
        held=len(held_positions),
        ranges=_joined_ranges(spans),
        is_exact=True,
    )


def entry_id(text: bytes) -> EntryId:
    """Return the two numbers of an id, which order the entries."""
    return tuple(map(int, text.split(b"-")))


def _entry_ids(server: Any, topic: str, first: EntryId, last: EntryId) -> Iterator[EntryId]:
    """Yield the ids of a stream's entries between two ids, including these, reading it page by page."""
    start = b"%d-%d" % first
    while entries := server.xrange(topic, min=start, max=b"%d-%d" % last, count=PAGE):
        yield from (entry_id(name) for name, _ in entries)
        if len(entries) < PAGE:
            return
        start = b"(" + entries[-1][0]


def _joined_ranges(spans: Iterable[tuple[int, int]]) -> list[tuple[int, int, int]]:
    """Return rising spans of positions as ranges of partition 0. Adjacent ones are joined, and empty ones left out."""
    ranges: list[tuple[int, int, int]] = []
    for first, end in spans:
        if ranges and ranges[-1][2] == first:
            ranges[-1] = (0, ranges[-1][1], end)
        elif first < end:
            ranges.append((0, first, end))
    return ranges


def _ask_list_pending(server: Any, topic: str) -> Pending:
    """Return how many jobs of a list are not done, including those that workers have moved to other keys.

    All lists are counted at one instant, and the other keys before and after it. Raises RuntimeError if a job may have
    moved into a list that was not counted.
    """
    before = _count_stashed(server, SCHEDULES)
    names = sorted({topic, *keys_of_type(server, "list")})
    transaction = server.pipeline()
    for name in names:
        transaction.llen(name)
    lengths = dict(zip(names, transaction.execute(), strict=True))
    if not set(keys_of_type(server, "list")) <= set(names):
        raise RuntimeError(f"a worker has moved jobs while those of {topic} were counted")
    stashed = max(before, _count_stashed(server, SCHEDULES))
    only_pops = bool(first_called(server, POPS_OF_LISTS)) and not first_called(server, MOVES)
    return list_pending(topic, lengths, stashed, only_pops=only_pops)


def list_pending(topic: str, lengths: Mapping[str, int], stashed: int, *, only_pops: bool) -> Pending:
    """Return how many jobs of a list are not done, given the length of every list, and how many jobs other keys may
    hold (``stashed``).

    The server does not know which list is a processing list, so its name decides. Any other list may be one, too,
    unless the server has seen pops and no move (``only_pops``).
    """
    others = {name: length for name, length in lengths.items() if name != topic}
    held = sum(length for name, length in others.items() if _is_processing_list(name, topic))
    unclear = stashed if only_pops else stashed + sum(others.values()) - held
    return Pending(
        group=topic,
        unacknowledged=lengths[topic] + held + unclear,
        held=None if unclear else held,
        is_exact=not unclear,
    )


def _is_processing_list(name: str, topic: str) -> bool:
    """Return whether a list's name says that workers keep the topic's jobs there while they process them."""
    return name == "processing" or any(name.startswith(f"{topic}{mark}processing") for mark in ":-_.")
