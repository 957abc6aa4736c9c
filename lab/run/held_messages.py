"""Follows the messages that leaders still hold back in the drain: delayed ones, and those of open transactions."""

from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from checkers.facts.held_messages import STILL_HELD
from lab.systems.interface.contract import View, Views

REPLICATION_S: Final = 2.0
"""After each release or check-back, the replicas of a healthy group may differ for so long."""


class HeldMessages:
    """Knows since when each group lacks nothing but the release of messages. Times are seconds of one clock.

    ``ask`` returns why messages that a leader has stored may still appear in their topic. A healthy leader releases
    them ``within_s``. ``note`` records an event.
    """

    def __init__(
        self,
        ask: Callable[[View], Awaitable[list[str]]],
        within_s: float,
        note: Callable[[str, dict[str, object]], None],
    ) -> None:
        self._ask = ask
        self._within_s = within_s
        self._note = note
        self._last_healthy: dict[str, float] = {}
        self._holding_since: dict[str, float] = {}

    async def reasons(self, group: str, views: Views, others: Sequence[str], now: float) -> tuple[str, ...]:
        """Return a description of the delayed or uncommitted messages that a group's leaders have not yet published.

        Also track since when these are the only reason why the group is not ready. ``others`` are its other reasons;
        they reset that time only if they last longer than `REPLICATION_S`.
        """
        held: list[str] = []
        for view in views.values():
            if view.leads:
                held += await self._ask(view)
        if held and not others:
            self._holding_since.setdefault(group, now)
            self._last_healthy[group] = now
        elif not held or now - self._last_healthy.get(group, now) > REPLICATION_S:
            self._holding_since.pop(group, None)
        return tuple(held)

    def may_release(self, deadline: float, now: float) -> bool:
        """Return whether to keep waiting for delayed or uncommitted messages: some group became healthy before the
        deadline, and its time to publish them is not over."""
        return any(since <= deadline and now < since + self._within_s for since in self._holding_since.values())

    def record_overdue(self, now: float) -> None:
        """End a wait, and record each group that was healthy and has held messages back for too long."""
        for group, since in self._holding_since.items():
            if now - since >= self._within_s:
                self._note(STILL_HELD, {"group": group, "waited_s": round(now - since, 1)})
        self._holding_since.clear()
