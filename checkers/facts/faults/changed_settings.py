"""Reads from a history when an operator's command made a node's durability settings weaker than those it began with."""

from collections.abc import Iterable, Mapping
from enum import StrEnum
from itertools import takewhile
from typing import Final

import msgspec

from checkers.facts.faults.restarts import recorded_values
from checkers.history.columns import NEVER
from checkers.text.formatting import joined
lazy from checkers.facts.faults.recorded_fault import RecordedFault
lazy from checkers.facts.observations import Observed
lazy from checkers.history.columns import History

CHANGED_SETTINGS: Final = "changed-settings"


class Safeguard(StrEnum):
    """Something that an acknowledgement may wait for."""

    COPIES = "copies"
    WRITE = "write"
    SYNC = "sync"


_PHRASE_BY_SAFEGUARD: Final = {
    Safeguard.COPIES: "as many copies",
    Safeguard.WRITE: "the write to a file",
    Safeguard.SYNC: "the disk",
}


class ChangedSettings(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The value of an event ``changed-settings``. It holds until the next one about the same node."""

    node: str
    fault: str  # the id of the step after which the node was asked
    settings: Mapping[str, str] = {}
    dropped: tuple[Safeguard, ...] = ()  # empty if the node keeps the plan's promise again
    index: int = 0
    time: int = 0

    @property
    def clause(self) -> str:
        """What the node ran with, and what that means for its acknowledgements."""
        settings = joined([f"{key}={value}" for key, value in self.settings.items()])
        dropped = " or ".join(_PHRASE_BY_SAFEGUARD[safeguard] for safeguard in self.dropped)
        return f"{self.node} ran with {settings}, so it no longer waited for {dropped}"


def changed_settings(history: History) -> list[ChangedSettings]:
    """Return the recorded changes of the nodes' durability settings, oldest first."""
    return recorded_values(history, CHANGED_SETTINGS, ChangedSettings)


def periods_with_fewer_copies(
    history: History, observed: Observed, faults: Iterable[RecordedFault]
) -> list[tuple[str, int, int]]:
    """Return (node, begin, end) for each period in which an operator's step had made a node wait for fewer copies.

    Only a leader waits for copies, so a period begins no earlier than the node can have become one.
    """
    changes = changed_settings(history)
    step_begins = {step.id: step.inject_begin for step in faults}
    periods = []
    for number, change in enumerate(changes):
        if Safeguard.COPIES in change.dropped:
            until = next((later.time for later in changes[number + 1 :] if later.node == change.node), int(NEVER))
            since = _follows_until(observed, change.node, step_begins.get(change.fault, change.time))
            if since < until:
                periods.append((change.node, since, until))
    return periods


def _follows_until(observed: Observed, node: str, since: int) -> int:
    """Return until when a node's answers show that it has not led since this time. A follower that falls silent has
    never led."""
    answers = [status for status in observed.all_statuses if status.node == node and status.answered]
    earlier = [status for status in answers if status.time < since]
    later = answers[len(earlier) :]
    recent = [*earlier[-1:], *later]
    following = list(takewhile(lambda status: status.role != "leader", recent))
    if following and len(following) == len(recent):
        return int(NEVER)
    return max([since, *(status.asked for status in following)])
