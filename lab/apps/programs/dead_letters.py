"""Looks in the dead-letter queues for messages that a user's consumers have not processed, so none is called lost."""

import re
import time
from collections.abc import Collection
from typing import Final

from checkers.programs.handling import handled_counts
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
    finds a key in a message's body. A queue that also has most of the handled keys is none, whatever its name is."""
    if not missing:
        return []
    handled = handled_counts([program for program in cluster.recording.programs if program.is_consumer])
    found = cluster.messages(topic, key=key).keys_in_other_topics(DEAD_LETTER_NAME, [*missing, *handled])
    seen = [
        DeadLetters(t_ns=time.monotonic_ns(), topic=topic, queue=name, keys=dead)
        for name, present in found.items()
        if (dead := dead_keys(present, missing, handled))
    ]
    for letters in seen:
        cluster.note(letters)
    return seen


def dead_keys(present: Collection[str], missing: Collection[str], handled: Collection[str]) -> tuple[str, ...]:
    """Return the missing keys among those ``present`` in a queue; none if ordinary work leads there, too."""
    wanted = set(missing)
    is_ordinary = 2 * len(set(present).intersection(handled)) > len(handled)
    return () if is_ordinary else tuple(key for key in dict.fromkeys(present) if key in wanted)
