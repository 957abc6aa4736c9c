"""Compares the consume queues and the key index of a store with the records of its log."""

from collections import defaultdict
from typing import Final

from lab.simulation.invariants.disk_log import DiskLog, Record
from nodes.store.consume_queue import ENTRY
from nodes.store.store import MessageStore

KEYS_TRIED: Final = 16
_ANY_TIME: Final = (0, 2**62)


def queue_mismatch(store: MessageStore, log: DiskLog) -> str:
    """Return how a queue differs from the log, which must hold all that the store has appended; empty if none does.
    Raises OSError."""
    by_queue: dict[tuple[str, int], list[Record]] = defaultdict(list)
    for record in log.records:
        by_queue[record.queue].append(record)
    for bounds in store.queues() if log.begin == 0 else ():
        queue = (bounds.topic, bounds.queue_id)
        if queue not in by_queue and store.next_offset(*queue):
            return f"queue {_name(queue)} goes on at offset {store.next_offset(*queue)}, but the log has none of it"
    for queue, records in by_queue.items():
        first = records[0].queue_offset
        last = records[-1].queue_offset
        if store.next_offset(*queue) != last + 1:
            return f"queue {_name(queue)} goes on at offset {store.next_offset(*queue)}, but its log ends with {last}"
        visible_end = store.visible_end
        readable = [record for record in records if record.end <= visible_end]
        entries = list(ENTRY.iter_unpack(store.index_entries(*queue, first, len(records))))
        if len(entries) != len(readable):
            return f"queue {_name(queue)} lets consumers read {len(entries)} messages in place of {len(readable)}"
        for number, record in enumerate(readable):
            entry = entries[number]
            if entry[0] != record.offset or entry[1] != record.end - record.offset:
                place = f"offset {first + number} of queue {_name(queue)}"
                return f"{place} names byte {entry[0]} of the log, not {record.offset}"
    return ""


def key_mismatch(store: MessageStore, log: DiskLog) -> str:
    """Look up a sample of the readable messages by their keys; return which one is not found, or nothing. Raises
    OSError."""
    visible_end = store.visible_end
    keyed = [record for record in log.records if record.end <= visible_end and record.key]
    for record in keyed[:: -(len(keyed) // KEYS_TRIED + 1)] if store.config.index_keys else ():
        if not store.query_by_key(record.queue[0], record.key.decode(), 1, *_ANY_TIME):
            return f"the key index lacks the message at byte {record.offset} of the log"
    return ""


def _name(queue: tuple[str, int]) -> str:
    return f"{queue[0]}/{queue[1]}"
