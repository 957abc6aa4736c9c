"""Creates and deletes a consumer group beside those of the load, as kafka-consumer-groups.sh does."""

from typing import Final

from lab.systems.kafka.group_requests import ask_coordinator, commit_first_offset, committed_offsets, delete_group
from lab.systems.system_files.api import Node

REQUEST_TIMEOUT_S: Final = 5


def create(broker: Node, group: str) -> None:
    """Create a group by committing an offset of the load's topic for it."""
    ask_coordinator([broker], group, commit_first_offset, REQUEST_TIMEOUT_S)


def delete(broker: Node, group: str) -> None:
    """Delete a group, unless it is gone already."""
    ask_coordinator([broker], group, delete_group, REQUEST_TIMEOUT_S)


def exists(broker: Node, group: str) -> bool:
    """Return whether a consumer group exists, judged by whether it has any committed offset."""
    return bool(ask_coordinator([broker], group, committed_offsets, REQUEST_TIMEOUT_S))
