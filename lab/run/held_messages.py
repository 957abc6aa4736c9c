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
        self._since: dict[str, float] = {}

    async def reasons(self, group: str, views: Views, others: Sequence[str], now: float) -> tuple[str, ...]:
        """Return what the group's leaders hold back. ``others`` are its other reasons not to be Ready."""
        held: list[str] = []
        for view in views.values():
            if view.leads:
                held += await self._ask(view)
        if held and not others:
            self._since.setdefault(group, now)
            self._last_healthy[group] = now
        elif not held or now - self._last_healthy.get(group, now) > REPLICATION_S:
            self._since.pop(group, None)
        return tuple(held)

    def may_release(self, deadline: float, now: float) -> bool:
        """Return whether a group that became healthy before the deadline still has time for the release."""
        return any(since <= deadline and now < since + self._within_s for since in self._since.values())

    def record_overdue(self, now: float) -> None:
        """End a wait, and record each group that was healthy and has held messages back for too long."""
        for group, since in self._since.items():
            if now - since >= self._within_s:
                self._note(STILL_HELD, {"group": group, "waited_s": round(now - since, 1)})
        self._since.clear()
