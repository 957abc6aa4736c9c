"""Notices during a test's load that two messages were acknowledged at one offset, which no recovery can repair."""

from array import array
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path

from lab.stages.loading.send_watch import SEND_OPERATIONS, JournalTails, per_message


class PositionWatch:
    """Follows the clients' ``journals`` from now on."""

    def __init__(self, journals: Sequence[Path]) -> None:
        self._tails = JournalTails(journals)
        self._queues: defaultdict[str, _Positions] = defaultdict(_Positions)
        self._first_reuse_text = ""

    def reused_position(self) -> str:
        """Read the clients' new events, and return the first offset at which two different messages were acknowledged,
        as "position 7 of QUEUE"; "" if there is none so far."""
        if self._first_reuse_text:
            return self._first_reuse_text
        for event in self._tails.new_events(containing=b'"offset"'):
            # `f` is the operation, and `value` the message. A weak ack promises less than the configured guarantee.
            is_acknowledged = event["f"] in SEND_OPERATIONS and event["type"] == "ok" and event.get("ack") != "weak"
            if not is_acknowledged or event.get("offset") is None or "queue" not in event:
                continue
            for offset, message in zip(per_message(event["offset"]), per_message(event["value"]), strict=True):
                if 0 <= offset < 2**63 and not self._queues[event["queue"]].claim(offset, hash(str(message))):
                    self._first_reuse_text = f"position {offset} of {event['queue']}"
                    return self._first_reuse_text
        return ""


class _Positions:
    """The acknowledged positions of one queue, in 16 bytes each. They come almost in order, and may have large gaps."""

    def __init__(self) -> None:
        self._sorted_offsets = array("q")
        self._message_hashes = array("q")

    def claim(self, offset: int, message_hash: int) -> bool:
        """Note a message at an offset. Return False if another one has that offset."""
        index = bisect_left(self._sorted_offsets, offset)
        if index < len(self._sorted_offsets) and self._sorted_offsets[index] == offset:
            return self._message_hashes[index] == message_hash
        self._sorted_offsets.insert(index, offset)
        self._message_hashes.insert(index, message_hash)
        return True
