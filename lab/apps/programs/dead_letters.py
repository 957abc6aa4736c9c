"""Looks for unhandled keys in the dead-letter queues of a cluster, so that nobody waits for them or calls them lost."""

import re
import time
from collections.abc import Collection
from typing import Final

from checkers.programs.observations import DeadLetters
from lab.apps.programs.program_cluster import ProgramCluster

DEAD_LETTER_NAME: Final = re.compile(
    r"(?i)(?<![a-z])(?:dl[qtx]|dead(?:letters?)?|parking(?:lot)?|poison)(?![a-z])|(?-i:DL[QTX]|Dl[qt]|DeadLetter)"
)
"""Only the name tells such a queue from one that holds work in progress or retries, where a key may be stuck."""


def note_dead_letters(
    cluster: ProgramCluster, topic: str, key: str | None, missing: Collection[str]
) -> list[DeadLetters]:
    """Record and return which of a topic's ``missing`` keys each dead-letter queue has. ``key`` is the pattern that
    finds a key in a message's body."""
    if not missing:
        return []
    found = cluster.messages(topic, key=key).keys_in_other_topics(DEAD_LETTER_NAME, missing)
    seen = [DeadLetters(t_ns=time.monotonic_ns(), topic=topic, queue=name, keys=tuple(found[name])) for name in found]
    for letters in seen:
        cluster.note(letters)
    return seen
