"""Reads the real members of each quorum queue from the saved output of a running RabbitMQ cluster, for the audit.

The argument x-quorum-initial-group-size tells only how many a queue asked for: it has fewer if nodes were missing then,
and more once it was grown.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final

from lab.advice.formats.json_files import JsonObject
from lab.plan.settings.formats.entries import Entry
from lab.plan.settings.formats.text_files import TextFile

MEMBERS: Final = "members"
"""The key of a listed queue, and the kind under which the dump's reader adds such queues to the definitions."""
ENOUGH_MEMBERS: Final = 3

Objects = Mapping[str, Sequence[tuple[JsonObject, TextFile]]]


class QueueMembers:
    """The listed queues. `rabbitmqctl list_queues` names no virtual host, unlike the management API."""

    def __init__(self, objects: Objects) -> None:
        self._namesakes = Counter(str(queue.get("name")) for queue, _ in objects.get("queues", ()))
        self._sizes: dict[tuple[str, str], list[Entry]] = {}
        for row, file in objects.get(MEMBERS, ()):
            if isinstance(members := row.get(MEMBERS), list) and members:
                size = Entry(MEMBERS, str(len(members)), file, row.lines[MEMBERS])
                self._sizes.setdefault((str(row.get("vhost", "")), str(row.get("name"))), []).append(size)

    def size_of(self, queue: JsonObject) -> Entry | None:
        """Return the number of a queue's members, at its line; None if it is not listed. Queues with one name all get
        the smallest number, and a sound one only if all of them are listed."""
        name = str(queue.get("name"))
        exact = self._sizes.get((str(queue.get("vhost", "/")), name))
        if not (sizes := exact or self._sizes.get(("", name))):
            return None
        smallest = min(sizes, key=lambda size: int(size.value))
        are_all_listed = bool(exact) or len(sizes) >= self._namesakes[name]
        return smallest if are_all_listed or int(smallest.value) < ENOUGH_MEMBERS else None
