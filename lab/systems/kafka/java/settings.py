"""Splits a test plan's [client] settings between Kafka's Java producer and consumer, and checks them.

It also derives whether retries may store duplicates, and how long a client may stay with a replaced leader.

``linger.ms`` goes to whichever of the two has that setting, and ``producer.request.timeout.ms`` to the producer alone.
"""

import contextlib
import difflib
import functools
import re
from collections.abc import Mapping, Sequence
from typing import Final

from lab.plan.settings.assignments import assignments_in
from lab.plan.settings.resolved import Context, Resolved
from lab.systems.kafka.client_keys import SIDES
from lab.systems.kafka.java.process import JavaClientError, JavaProcess
from lab.systems.kafka.settings import DECLARED, JAVA, is_on

DETOUR_TIMERS: Final = ("request.timeout.ms", "socket.connection.setup.timeout.max.ms", "metadata.max.age.ms")
CHECK_S: Final = 120.0
_REFUSED: Final = re.compile(
    r"bootstrap\..*|group\.id|group\.instance\.id|transactional\.id|security\..*|ssl\..*|sasl\..*|.*serializer"
    r"|.*\.class(es)?|metric\.reporters|config\.providers.*"
)
"""Addresses, logins and classes, and the identities that several clients cannot share."""


def settings_of(client: Mapping[str, str], side: str) -> dict[str, str]:
    """Return the settings of the "producer" or the "consumer". Each ignores those that only the other has."""
    own = {key.removeprefix(f"{side}."): value for key, value in client.items() if key.startswith(f"{side}.")}
    return {key: value for key, value in client.items() if key.partition(".")[0] not in SIDES} | own


def resends(client: Mapping[str, str], acks: str) -> bool:
    """Return whether a retry may store a duplicate."""
    producer = _resolved(settings_of(client, "producer") | {"acks": acks})
    return not is_on(producer, "enable.idempotence") and not producer.has("retries", "0")


def longest_detour_ms(client: Mapping[str, str], *, has_consumers: bool) -> int:
    """Return for how long a client may stay with a leader that was replaced.

    It waits for the timeouts of a request and of a new connection. A leader that is cut off from the other brokers may
    go on answering, until the client asks another one for the metadata.
    """
    sides = [_resolved(settings_of(client, side)) for side in SIDES[: 1 + has_consumers]]
    return max(sum(_milliseconds(side, name) for name in DETOUR_TIMERS) for side in sides)


@functools.cache
def refusal(command: tuple[str, ...], client: tuple[tuple[str, str], ...]) -> str:
    """Return all that is wrong with the settings, as the client that this command runs says; empty if nothing is."""
    with contextlib.closing(JavaProcess(command)) as java:
        names = {side: [name.decode() for name in java.ask(f"{side}-names", timeout_s=CHECK_S)] for side in SIDES}
        reasons = [reason for key, _ in client if (reason := _refusal_of_key(key, names))]
        for side in SIDES if not reasons else ():
            given = {"bootstrap.servers": "broker:9092", "group.id": "lab", **settings_of(dict(client), side)}
            try:
                java.ask(f"check-{side}", *(f"{key}={value}" for key, value in given.items()), timeout_s=CHECK_S)
            except JavaClientError as error:
                reasons.append(f"Kafka's Java {side} refuses its settings: {error}")
    return "; ".join(reasons)


def _refusal_of_key(key: str, names: Mapping[str, Sequence[str]]) -> str:
    side, _, name = key.partition(".")
    known = names.get(side) or [*names["producer"], *names["consumer"]]
    name, client = (name, side) if side in SIDES else (key, "client")
    if _REFUSED.fullmatch(name):
        return f"the lab must set {name} itself"
    if name in known:
        return ""
    near = difflib.get_close_matches(name, known, 1)
    return f"Kafka's Java {client} has no setting {name!r}" + "".join(f" (did you mean {one}?)" for one in near)


def _resolved(side: Mapping[str, str]) -> Resolved:
    """Return the settings of the producer or the consumer together with the Java client's defaults."""
    return Resolved(DECLARED, assignments_in({"client": side}), Context(library=JAVA))


def _milliseconds(side: Resolved, name: str) -> int:
    """Return a timer; 0 if it is no number, which `refusal` reports."""
    text = side[f"client.{name}"].strip().removeprefix("+")
    return int(text) if text.isdecimal() else 0
