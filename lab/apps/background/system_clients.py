"""The producer and consumer that a Python test gets for brokers other than RocketMQ.

The real client runs in the background process, as the driver's ``send`` and ``read_topic``. These classes have the
methods and results of those in `blocking_clients`.
"""

import time
from collections import Counter, deque
from collections.abc import Sequence
from typing import Any, Final

from lab.apps.background.blocking_clients import RECEIVE_S, Acknowledge, closed_error, keys_of
from lab.apps.control.control_socket import LINE_MAX
from lab.apps.control.request import Ask
from lab.apps.control.topic_requests import ReadTopic, SendMessage
from lab.apps.programs.messages import POLL_S
from lab.apps.programs.topic_copy import messages_of
from lab.errors import PlanError
from nodes.client.messages import Message
from nodes.client.results import Attempt, Outcome, SendFailed, SendResult, SendStatus

SEND_S: Final = 60.0
ATTEMPT_S: Final = 15.0
UNCERTAIN_MAX: Final = 3
"""How many attempts of one send may end without an answer. Each of them may have stored a copy."""
BODY_MAX: Final = LINE_MAX // 2


class SystemProducer:
    """Sends messages from a client host of the cluster, and waits for the answer to each."""

    def __init__(self, ask: Ask, acknowledge: Acknowledge) -> None:
        self._ask = ask
        self._acknowledge = acknowledge

    def send(
        self,
        topic: str,
        body: str | bytes,
        *,
        key: str = "",
        keys: str | Sequence[str] = (),
        timeout_s: float = SEND_S,
        timeout: float | None = None,
        **options: Any,
    ) -> SendResult:
        """Send one message, through one broker after the other, until it is acknowledged. ``timeout`` is another name
        of ``timeout_s``. Raises SendFailed, and PlanError for what the system's client cannot send."""
        if options:
            raise PlanError(f"send() has no option {min(options)} on this system: spawn() a program with its library")
        data = body.encode() if isinstance(body, str) else body
        all_keys = keys_of(key, keys)
        if len(data) > BODY_MAX:
            raise PlanError(f"send() takes bodies of up to {BODY_MAX:,} bytes on this system")
        deadline = time.monotonic() + (timeout_s if timeout is None else timeout)
        attempts = list[Attempt]()
        while True:
            began = time.monotonic()
            limit_s = min(ATTEMPT_S, max(POLL_S, deadline - began))
            answer = self._ask(SendMessage(topic, data, list(all_keys), len(attempts), limit_s))
            outcome = Outcome(answer.outcome)
            group = answer.group
            attempts.append(Attempt("", group or topic, 0, outcome, 0, answer.why, began, time.monotonic()))
            if outcome is Outcome.OK:
                self._acknowledge(topic, [*all_keys, data.decode(errors="replace").strip()])
                return SendResult(SendStatus.SEND_OK, "", "", group, 0, answer.position, None, "", tuple(attempts))
            if time.monotonic() >= deadline or sum(one.outcome is Outcome.INFO for one in attempts) >= UNCERTAIN_MAX:
                raise SendFailed(list({(one.outcome, one.reason): one for one in attempts}.values()))
            time.sleep(POLL_S)


class SystemConsumer:
    """Returns the messages of a topic one at a time. It reads the topic and joins no group on the server, so it takes
    no message from a program and removes none from a queue."""

    expression = "*"

    def __init__(self, ask: Ask, topic: str) -> None:
        self.topic = topic
        self.closed = False
        self._ask = ask
        self._arrived: deque[Message] = deque()
        self._seen: Counter[object] = Counter()  # by content, since a new leader may assign positions again

    def receive(self, timeout_s: float = RECEIVE_S, *, timeout: float | None = None) -> Message:
        """Return the next message. Raises TimeoutError if none arrives in time, PlanError if this consumer was closed.
        ``timeout`` is another name of ``timeout_s``."""
        timeout_s = timeout_s if timeout is None else timeout
        if self.closed:
            raise closed_error(self.topic)
        deadline = time.monotonic() + timeout_s
        while not self._arrived:
            answer = self._ask(ReadTopic(self.topic))
            self._take_new(messages_of(self.topic, answer.messages))
            if not self._arrived:
                if time.monotonic() >= deadline:
                    reasons = "".join(f": {reason}" for reason in answer.why)
                    raise TimeoutError(f"no message of {self.topic} arrived within {timeout_s:g} s{reasons}")
                time.sleep(POLL_S)
        return self._arrived.popleft()

    def close(self) -> None:
        """Refuse further calls of `receive`."""
        self.closed = True

    def _take_new(self, messages: Sequence[Message]) -> None:
        counts: Counter[object] = Counter()
        for message in messages:
            content = (message.broker_name, message.body, message.keys)
            counts[content] += 1
            if counts[content] > self._seen[content]:
                self._seen[content] += 1
                self._arrived.append(message)
