"""Sends alerts as HTTP POST requests, in a thread of its own, so that a slow receiver does not delay the monitoring."""

import threading
import time
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from lab.monitor.alerts import Alert
from lab.monitor.http_post import TIMEOUT_S, origin_of, post, without_secrets
from lab.monitor.outbox import Outbox, Waiting
from lab.monitor.receivers import Outcome, receiver_of, result_of
from lab.monitor.settings import ALERTMANAGER, Webhook

REPEAT_S: Final = 60.0
"""Alertmanager takes an alert for ended if it is not repeated. Its own receivers are still notified only once."""
RETRY_S: Final = 5.0
CLOSE_S: Final = 15.0
"""At its end the program waits for the receiver as long as it accepts an alert within this time."""

TITLES_MAX: Final = 3


class WebhookSender:
    """Sends each begin and each end of an alert until the receiver has accepted or refused it."""

    def __init__(self, webhook: Webhook, complain: Callable[[str], None]) -> None:
        origin = origin_of(webhook.url)
        self._webhook = webhook
        self._complain = complain
        self._outbox = Outbox(receiver_of(webhook), origin, RETRY_S)
        self._change = threading.Condition()
        self._close_s: float | None = None
        self._repeated_s = time.monotonic()
        self._thread = threading.Thread(target=self._post_all, name="webhook", daemon=True)
        self._thread.start()

    def send(self, changed: list[Alert], firing: list[Alert]) -> None:
        """Send the alerts that began or ended. For Alertmanager, lasting alerts are repeated from time to time."""
        sent = list(changed)
        now_s = time.monotonic()
        if self._webhook.format == ALERTMANAGER and now_s - self._repeated_s >= REPEAT_S:
            self._repeated_s = now_s
            sent += [alert for alert in firing if alert not in changed]
        with self._change:
            complaints = [complaint for alert in sent for complaint in self._outbox.add(alert)]
            self._change.notify()
        for complaint in complaints:
            self._complain(complaint)

    def close(self) -> None:
        """Send the waiting alerts, and stop. Reports those that were not accepted."""
        with self._change:
            self._close_s = time.monotonic() + CLOSE_S
            self._change.notify()
        while self._thread.is_alive() and (left_s := self._close_s + 2 * TIMEOUT_S - time.monotonic()) > 0:
            self._thread.join(left_s)
        with self._change:
            titles = self._outbox.titles()
        if titles:
            more = f" and {len(titles) - TITLES_MAX} more" if len(titles) > TITLES_MAX else ""
            self._complain(f"the webhook did not get: {', '.join(titles[:TITLES_MAX])}{more}")

    def _post_all(self) -> None:
        while (request := self._next_request()) is not None:
            alerts, body = request
            result = result_of(post(self._webhook.url, body))
            result = replace(result, reason=without_secrets(result.reason, self._webhook.url))
            now_s = time.monotonic()
            with self._change:
                complaints = list(self._outbox.settle(alerts, result, now_s))
                if self._close_s is not None and result.outcome is not Outcome.BUSY:
                    self._close_s = now_s + CLOSE_S
            for complaint in complaints:
                self._complain(complaint)

    def _next_request(self) -> tuple[list[Waiting], bytes] | None:
        """Wait for the next request, and return its alerts and its body. Returns None when the sender is to stop."""
        with self._change:
            while True:
                now_s = time.monotonic()
                next_s = self._outbox.next_s()
                if alerts := self._outbox.next_request(now_s):
                    return alerts, self._outbox.body(alerts)
                if self._close_s is not None and (next_s is None or next_s > self._close_s):
                    return None
                self._change.wait(None if next_s is None else max(0.0, next_s - now_s))
