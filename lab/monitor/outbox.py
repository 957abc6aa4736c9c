"""Queues the alerts for a webhook: decides which are sent next, and what becomes of those that were not accepted.

Pure; times are arguments.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from lab.monitor.alerts import Alert
from lab.monitor.receivers import Outcome, Receiver, Result

WAITING_MAX: Final = 1000
RETRY_MAX_S: Final = 30.0
"""The longest time until an alert that was not accepted is sent again."""
STRIKES_MAX: Final = 5
"""An alert counts as refused after so many failures between which the receiver accepted others."""
SEPARATOR: Final = "\n"
CUT: Final = "…"


@dataclass(slots=True, eq=False)
class Waiting:
    """The begin or the end of an alert. `subject` is the same for both, and `title` names it in messages."""

    subject: tuple[str, str]
    title: str
    text: str
    is_end: bool
    tries: int = 0
    due_s: float = 0.0
    failed_s: float = 0.0
    """When it was last not accepted."""
    strikes: int = 0
    """How often it was not accepted though others had been since the time before."""
    is_alone: bool = False
    """Whether it has a request of its own, because one for several alerts was refused."""


class Outbox:
    """Decides for one receiver. An alert that is refused or has to wait holds up no other one, but the end of an alert
    never overtakes its begin."""

    def __init__(self, receiver: Receiver, origin: str, retry_s: float) -> None:
        self._receiver = receiver
        self._origin = origin
        self._retry_s = retry_s
        self._waiting: list[Waiting] = []
        self._free_s = 0.0
        """From then on the receiver takes the next request."""
        self._accepted_s = 0.0
        self._is_failing = False
        self._is_full = False
        self._refused: set[tuple[str, str]] = set()
        """Subjects of lasting alerts whose refusal was reported. Alertmanager gets these alerts again and again."""

    def titles(self) -> list[str]:
        """Return the names of all alerts that wait."""
        return [waiting.title for waiting in self._waiting]

    def add(self, alert: Alert) -> Iterator[str]:
        """Add the begin or the end of an alert. Yields what the user has to know about it."""
        title = f"{alert.rule} {alert.subject}"
        is_end = alert.until_s is not None
        text = self._receiver.render_alert(alert)
        waiting = Waiting((alert.rule, alert.subject), f"the end of {title}" if is_end else title, text, is_end)
        last = next((entry for entry in reversed(self._waiting) if entry.subject == waiting.subject), None)
        if last is not None and last.is_end == is_end:  # a repetition
            last.text = text
            return
        self._waiting.append(waiting)
        if len(self._waiting) <= WAITING_MAX:
            self._is_full = False
            return
        dropped = self._waiting.pop(0)
        if not self._is_full:
            yield f"more than {WAITING_MAX} alerts wait for the webhook at {self._origin}; {dropped.title} is dropped"
        self._is_full = True

    def next_request(self, now_s: float) -> list[Waiting]:
        """Return the alerts of the next request, or an empty list if there is none yet."""
        request: list[Waiting] = []
        if now_s < self._free_s:
            return request
        size = 0
        held = set()
        for waiting in self._waiting:
            if waiting.due_s > now_s or waiting.subject in held:
                held.add(waiting.subject)
                continue
            size += len((waiting.text + SEPARATOR).encode(errors="replace"))
            if request and (size > self._receiver.text_max or waiting.is_alone or waiting.tries != request[0].tries):
                break
            request.append(waiting)
            if waiting.is_alone:
                break
        return request

    def next_s(self) -> float | None:
        """Return the time of the next request, or None if no alert waits."""
        first_due_s: dict[tuple[str, str], float] = {}
        for waiting in self._waiting:
            first_due_s.setdefault(waiting.subject, waiting.due_s)
        return max(self._free_s, min(first_due_s.values())) if first_due_s else None

    def body(self, request: list[Waiting]) -> bytes:
        """Render a request."""
        text = SEPARATOR.join(waiting.text for waiting in request)
        if 0 < self._receiver.text_max < len(text.encode()):
            text = text.encode()[: self._receiver.text_max - len(CUT.encode())].decode(errors="ignore") + CUT
        return self._receiver.render_body(text).encode(errors="replace")

    def settle(self, request: list[Waiting], result: Result, now_s: float) -> Iterator[str]:
        """Take the result of a request. Yields what the user has to know about it."""
        self._free_s = now_s + self._receiver.pause_s
        if result.outcome is Outcome.ACCEPTED:
            self._accepted_s = now_s
            self._is_failing = False
            self._refused -= {waiting.subject for waiting in request}
            self._remove(request)
        elif result.outcome is Outcome.BUSY:
            yield from self._postpone(request, result, now_s)
        elif len(request) == 1:
            yield from self._refuse(request[0], result.reason)
        else:
            _separate(request)

    def _postpone(self, request: list[Waiting], result: Result, now_s: float) -> Iterator[str]:
        self._free_s = max(self._free_s, now_s + max(self._retry_s, result.wait_s))
        for waiting in request:
            waiting.strikes += waiting.tries > 0 and self._accepted_s > waiting.failed_s
            waiting.due_s = now_s + min(self._retry_s * 2.0 ** min(waiting.tries, 10), RETRY_MAX_S)
            waiting.tries += 1
            waiting.failed_s = now_s
        if request[0].strikes >= STRIKES_MAX:
            if len(request) == 1:
                yield from self._refuse(request[0], f"{result.reason}, again and again, while it accepts others")
            _separate(request)
        elif not self._is_failing:
            yield f"the webhook at {self._origin} did not accept an alert: {result.reason}; it will be sent again"
        self._is_failing = True

    def _refuse(self, waiting: Waiting, reason: str) -> Iterator[str]:
        self._remove([waiting])
        if waiting.subject not in self._refused:
            yield f"the webhook at {self._origin} refused {waiting.title}, which is not sent again: {reason}"
        (self._refused.discard if waiting.is_end else self._refused.add)(waiting.subject)

    def _remove(self, request: list[Waiting]) -> None:
        self._waiting = [waiting for waiting in self._waiting if waiting not in request]


def _separate(request: list[Waiting]) -> None:
    """Give each alert of a request one of its own: perhaps only one of them is refused."""
    for waiting in request:
        waiting.is_alone = True
        waiting.strikes = 0
        waiting.due_s = 0.0
