"""Which redeliveries show that a server has forgotten an acknowledgement."""

import pytest

from checkers.checks.consumers.confirmed_acknowledgements import judge_acknowledgements
from checkers.facts.facts import gather
from checkers.verdict import Findings, Severity
from tests.unit.checkers.story import MS, QUEUE, Story

THREADS = 10


def violations(steps):
    """Each step has a process, an operation, a message and its position. `lost-ack` gets no answer."""
    story = Story()
    story.events[0].value["threads"] = THREADS
    for step in steps.split(", "):
        process, name, value, position = step.split()
        f = name.removeprefix("lost-")
        extras = {"group": "g", "queue": QUEUE}
        story.now += MS
        story.add(int(process), "invoke", f, None if f == "poll" else value, **extras)
        story.now += MS
        result = {QUEUE: [[int(position), value]]} if f == "poll" else value
        story.add(int(process), "ok" if f == name else "info", f, result, **extras)
    findings = Findings("C11", "")
    judge_acknowledgements(gather(story.history()), findings)
    return [one.values[0] for one in findings.record().anomalies if one.severity is Severity.VIOLATION]


@pytest.mark.parametrize(
    ("steps", "forgotten"),
    [
        ("1 poll b 1, 1 ack b 1, 2 poll b 1", ["b"]),
        ("1 poll b 1, 1 ack b 1, 0 send c 2, 1 poll c 2, 1 poll b 1", ["b"]),
        ("1 poll b 1, 1 lost-ack b 1, 2 poll b 1", []),
        ("1 poll b 1, 1 ack b 1, 2 poll b 2", []),  # the log has it twice
        ("2 poll a 0, 1 poll b 1, 1 ack b 1, 2 poll b 1", []),  # its library may have held it
        ("2 poll c 2, 1 poll b 1, 1 ack b 1, 2 lost-ack c 2, 12 poll b 1", []),  # that library outlives the process
        ("2 poll a 0, 1 poll b 1, 1 ack b 1, 2 ack a 0, 3 poll b 1", []),  # a stale commit
        ("2 poll a 0, 2 lost-ack a 0, 1 poll b 1, 1 ack b 1, 3 poll b 1", []),  # one that may arrive late
    ],
)
def test_only_a_delivery_that_the_server_made_after_its_confirmation_counts(steps, forgotten):
    assert violations(steps) == forgotten
