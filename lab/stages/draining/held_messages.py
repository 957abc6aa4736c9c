"""Tracks the messages that brokers still withhold at the final read: delayed ones, and those of open transactions."""

from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from checkers.facts.queues.held_messages import STILL_HELD
from lab.systems.interface.contract import View, Views

REPLICATION_GRACE_S: Final = 2.0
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
        """``ask`` describes the delayed or uncommitted messages that a leader still holds back, given its status.

        A healthy leader must publish them ``within_s`` seconds. ``note`` records an event in the history.
        """
        self._describe_held_messages = ask
        self._release_limit_s = within_s
        self._record_event = note
        self._last_healthy_by_group: dict[str, float] = {}
        self._healthy_since_by_group: dict[str, float] = {}

    async def reasons(self, group: str, views: Views, others: Sequence[str], now: float) -> tuple[str, ...]:
        """Describe the delayed or uncommitted messages that a replica group's leaders have not yet published.

        Also update the timer for publishing them. It runs while the group holds such messages and is healthy, which
        means that it has no other reasons (``others``) for not being ready.
        """
        held: list[str] = []
        for view in views.values():
            if view.leads:
                held += await self._describe_held_messages(view)
        if held:
            self._track_health(group, now, is_healthy=not others)
        else:
            self._healthy_since_by_group.pop(group, None)
        return tuple(held)

    def _track_health(self, group: str, now: float, *, is_healthy: bool) -> None:
        """Track since when a replica group is healthy.

        Short interruptions are ignored, since the replicas differ briefly whenever the leader publishes a held message.
        """
        if is_healthy:
            self._healthy_since_by_group.setdefault(group, now)
            self._last_healthy_by_group[group] = now
            return
        unhealthy_s = now - self._last_healthy_by_group.get(group, now)
        if unhealthy_s > REPLICATION_GRACE_S:
            self._healthy_since_by_group.pop(group, None)

    def may_release(self, deadline: float, now: float) -> bool:
        """Return whether some group may yet release its delayed or uncommitted messages: it became healthy by the
        ``deadline``, and its time limit for the release is not over."""
        return any(
            since <= deadline and now < since + self._release_limit_s for since in self._healthy_since_by_group.values()
        )

    def record_overdue(self, now: float) -> None:
        """Record each healthy group that has not published its delayed or uncommitted messages in time.

        Only groups with such messages have a timer in `_healthy_since_by_group`. All timers are cleared afterwards.
        """
        for group, since in self._healthy_since_by_group.items():
            if now - since >= self._release_limit_s:
                self._record_event(STILL_HELD, {"group": group, "waited_s": round(now - since, 1)})
        self._healthy_since_by_group.clear()
