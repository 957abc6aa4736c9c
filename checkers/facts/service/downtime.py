"""`Downtime`: says for an outage in a verdict whether the whole topic was down or only some of its replica groups."""

from collections.abc import Iterable, Mapping
from enum import StrEnum
from typing import Any, Final

import msgspec

from checkers.declarations.words import Words
from checkers.results.summary import time_away
from checkers.text.formatting import joined, plural

MAX_GROUPS_IN_LABEL: Final = 2


class Affected(StrEnum):
    """The part of the service that an outage has hit."""

    TOPIC = "topic"  # for most of the outage, no send was acknowledged
    GROUPS = "groups"  # some groups were down, while others acknowledged sends
    SOME_SENDS = "some-sends"  # sends failed between acknowledged ones, for example those of one client
    SOME_WRITES = "some-writes"  # the same in a workload without messages


class Downtime(msgspec.Struct, frozen=True):
    """What was down during `span`. Times are seconds since the run began.

    `groups` has the names for `Affected.GROUPS`, out of the topic's `group_count`. `silence` is the longest part of the
    span in which no send at all was acknowledged.
    """

    affected: Affected
    span: tuple[float, float]
    silence: tuple[float, float]
    groups: tuple[str, ...] = ()
    group_count: int = 1
    topic_count: int | msgspec.UnsetType = msgspec.UNSET  # set if the load had several

    def to_json(self) -> dict[str, Any]:
        """Return this record as JSON values, with lists in place of tuples."""
        return msgspec.json.decode(msgspec.json.encode(self), type=dict[str, Any])

    def label(self, words: Words) -> str:
        """Return what was down, such as "whole topic" or "only broker-a".

        Return "" if the topic has just one broker group and all of it was down.
        """
        if self.affected is Affected.SOME_SENDS:
            return "some sends"
        if self.affected is Affected.SOME_WRITES:
            return "some writes"
        if self.affected is Affected.TOPIC and self.topic_count is not msgspec.UNSET:  # the load had several topics
            return f"all {plural(words.topic)}"
        if self.affected is Affected.TOPIC:
            return f"whole {words.topic}" if self.group_count > 1 else ""
        return f"only {joined(self.groups, MAX_GROUPS_IN_LABEL)}"


def downtime_of(rto: Mapping[str, Any] | None) -> Downtime | None:
    """Return what was down, from a verdict's JSON record of one fault's recovery time (`rto`).

    Return None if there was no outage, or if the verdict is too old to say.
    """
    return msgspec.convert(rto["down"], Downtime) if rto and "down" in rto else None


def longest_downtime(recoveries: Iterable[Mapping[str, Any] | None]) -> Downtime | None:
    """Return what was down in the longest outage. `recoveries` has a verdict's JSON record of each fault's outage."""
    measured = [recovery for recovery in recoveries if recovery]
    return downtime_of(max(measured, key=_outage_seconds, default=None))


def _outage_seconds(recovery: Mapping[str, Any]) -> float:
    """Return for how long the service was down at least, by a verdict's JSON record of an outage."""
    lower_bound, _ = time_away(recovery)
    return lower_bound
