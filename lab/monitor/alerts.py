"""Turns the problems that each poll of `lab monitor` finds into alerts, each of which begins and ends once. Pure."""

import datetime
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from lab.monitor.rules import Condition

POLLS_TO_END = 2
"""An alert ends when so many polls in a row did not find its condition. A condition that comes and goes is therefore
one alert."""


@dataclass(slots=True)
class Alert:
    """A problem that lasts since `since_s` (wall clock). `until_s` is None until it ends."""

    rule: str
    subject: str
    cause: str
    advice: str
    since_s: float
    until_s: float | None = None

    def to_json(self) -> dict[str, Any]:
        """Return the alert for programs: JSON lines, webhooks and templates."""
        return {
            "state": "firing" if self.until_s is None else "resolved",
            "rule": self.rule,
            "subject": self.subject,
            "cause": self.cause,
            "advice": self.advice,
            "start": time_text(self.since_s),
            "end": None if self.until_s is None else time_text(self.until_s),
        }


@dataclass(slots=True)
class _Watched:
    condition: Condition
    began_s: float
    since_s: float
    gone_s: float = 0.0
    missed: int = 0
    alert: Alert | None = None


class Alerts:
    """The conditions that are present, and since when."""

    def __init__(self) -> None:
        self._watched: dict[tuple[str, str], _Watched] = {}

    @property
    def firing(self) -> list[Alert]:
        """The alerts that have begun and not ended."""
        return [watched.alert for watched in self._watched.values() if watched.alert is not None]

    @property
    def pending(self) -> set[str]:
        """Subjects with a condition that has not lasted long enough for an alert."""
        return {subject for (_, subject), watched in self._watched.items() if watched.alert is None}

    def update(self, conditions: Iterable[Condition], now_s: float, wall_s: float, took_s: float = 0.0) -> list[Alert]:
        """Take the conditions of a poll, and return the alerts that begin or end with it. `now_s` is a monotonic clock.

        A condition counts from the first request of the poll, `took_s` ago: a node that has not answered was silent
        from then on.
        """
        changed: list[Alert] = []
        present = {(condition.rule, condition.subject): condition for condition in conditions}
        for key, condition in present.items():
            earlier = self._watched.get((condition.instead_of, condition.subject))
            goes_on = (
                earlier is not None and earlier.alert is None
            )  # not after an alert: then the new reason has to last by itself
            since = (earlier.began_s, earlier.since_s) if earlier and goes_on else (now_s - took_s, wall_s - took_s)
            watched = self._watched.setdefault(key, _Watched(condition, *since))
            watched.condition = condition
            watched.missed = 0
            if watched.alert is None and now_s - watched.began_s >= condition.hold_s:
                watched.alert = Alert(
                    condition.rule, condition.subject, condition.cause, condition.advice, watched.since_s
                )
                changed.append(watched.alert)
        for key in [key for key in self._watched if key not in present]:
            watched = self._watched[key]
            watched.missed += 1
            if watched.missed == 1:
                watched.gone_s = wall_s
            if watched.alert is None or watched.missed >= POLLS_TO_END:
                del self._watched[key]
                if watched.alert is not None:
                    watched.alert.until_s = watched.gone_s
                    changed.append(watched.alert)
        return changed


def time_text(wall_s: float) -> str:
    """Return a time in the format of RFC 3339, in UTC."""
    moment = datetime.datetime.fromtimestamp(wall_s, datetime.UTC)
    return moment.isoformat(timespec="milliseconds").replace("+00:00", "Z")
