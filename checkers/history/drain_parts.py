"""Reassembles the final read of a queue when it is too long for one line of the history and was recorded in parts.

The parts are events of the lab between the invocation and the completion of that read, the operation `drain`:

    {"f": "drain-part", "value": {"process": 22, "queue": "t/a/0", "after": 50000, "entries": [[50000, "v"], …]}}

`after` counts the messages of the earlier parts. The completion has their total in place of the messages, as in
`{"t/a/0": {"in_parts": 61234}}`. A reader that knows no parts finds that malformed, rather than a short read.
"""

from array import array
from collections.abc import Mapping
from typing import Any, Final

DRAIN_PART: Final = "drain-part"
IN_PARTS: Final = "in_parts"


class DrainParts:
    """The offsets and the message numbers in the parts of one read of one queue."""

    def __init__(self) -> None:
        self.offsets = array("q")
        self.values = array("i")

    def add(self, part: Mapping[str, Any], value_numbers: Mapping[Any, int]) -> None:
        """Append the value of a part's event. Raises ValueError unless it is well-formed, and the next one."""
        if part["after"] != len(self.values):
            raise ValueError(f"it follows {part['after']} messages, but the earlier parts have {len(self.values)}")
        offsets = [offset for offset, _ in part["entries"]]
        values = [value for _, value in part["entries"]]
        if set(map(type, offsets)) != {int} or set(map(type, values)) != {str}:
            raise ValueError("its entries are not pairs of an offset and a message")
        self.offsets += array("q", offsets)
        self.values.extend(map(value_numbers.__getitem__, values))

    def check_total(self, total: Mapping[str, Any]) -> None:
        """Raise ValueError unless the parts have as many messages as the read's completion says."""
        if total[IN_PARTS] != len(self.values):
            raise ValueError(f"its parts have {len(self.values)} of {total[IN_PARTS]} messages")
