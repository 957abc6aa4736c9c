"""Which redeliveries show that a server has forgotten an acknowledgement."""

import pytest

from checkers.checks.consumers.confirmed_acknowledgements import judge_acknowledgements
from checkers.facts.facts import gather
from checkers.results.verdict import Findings, Severity
from tests.unit.checkers.story import GROUP, MS, QUEUE, Story

THREADS = 10


def judged(steps, **claims):
    """Each step has a process, an operation, a message, its position and perhaps a member. `lost-ack` gets no answer.
    Other steps inject or heal a fault with an effect on some nodes, let a node lead in a term, or wait."""
    story = Story(claims={"replicas": 3, "copies": 2, "abilities": {"reports_terms": True}, **claims})
    story.events[0].value["threads"] = THREADS
    for step in steps.split(", "):
        if not step[0].isdigit():
            add_lab_step(story, *step.split())
            continue
        process, name, value, position, *member = step.split()
        f = name.rpartition("-")[2]
        extras = {"group": "g", "queue": QUEUE, "member": "".join(member) or None}
        story.now += MS
        story.add(int(process), "invoke", f, None if f == "poll" else value, **extras)
        story.now += 500 * MS if name == "failed-slow-poll" else MS
        polled = {} if value == "-" else {QUEUE: [[int(position), value]]}
        result = polled if f == "poll" else value
        story.add(int(process), "ok" if f == name else "fail" if f == "poll" else "info", f, result, **extras)
    findings = Findings("C11", "")
    judge_acknowledgements(gather(story.history()), findings)
    return findings.record()


def add_lab_step(story, action, subject, *more):
    story.now += MS
    if action == "wait":
        story.now += int(subject) * 1000 * MS
    elif action == "leads":
        status = {"node": subject, "group": GROUP, "role": "leader", "term": int(more[0])}
        story.add("lab", "info", "status", status)
    else:
        story.fault(subject, subject, action, targets=more)
        for event in story.events[-2:]:
            event.value["effects"] = [subject]


def violations(steps):
    return [one.values[0] for one in judged(steps).anomalies if one.severity is Severity.VIOLATION]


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


ACK = "1 poll b 1, 1 ack b 1"
AGAIN = "2 poll b 1"


def fault(effect, nodes="x"):
    return f"inject {effect} {nodes}, heal {effect} {nodes}"


@pytest.mark.parametrize(
    ("steps", "claims", "severity"),
    [
        ([ACK, fault("loses-unsynced"), AGAIN], {}, Severity.NOTE),
        ([ACK, fault("loses-unsynced"), AGAIN], {"synced": True}, Severity.UNDECIDED),
        ([fault("loses-unsynced"), ACK, AGAIN], {}, Severity.VIOLATION),
        ([ACK, AGAIN, fault("loses-unsynced")], {}, Severity.VIOLATION),
        ([ACK, fault("loses-store", "x y"), AGAIN], {}, Severity.NOTE),
        ([ACK, fault("loses-store"), AGAIN], {}, Severity.UNDECIDED),
        ([fault("loses-store", "x y"), ACK, AGAIN], {}, Severity.VIOLATION),
        ([fault("corrupts-store"), "wait 90", ACK, AGAIN], {}, Severity.UNDECIDED),
        ([ACK, fault("fails-disk"), AGAIN], {}, Severity.UNDECIDED),
        ([ACK, fault("slows-disk"), AGAIN], {}, Severity.VIOLATION),
        ([ACK, fault("runs-command"), AGAIN], {}, Severity.UNDECIDED),
        ([fault("runs-command"), "wait 20", ACK, AGAIN], {}, Severity.VIOLATION),
        ([ACK, fault("cuts-network"), AGAIN], {}, Severity.VIOLATION),
        ([ACK, fault("freezes-process"), AGAIN], {}, Severity.VIOLATION),
        ([fault("freezes-process"), ACK, AGAIN], {}, Severity.UNDECIDED),
        ([fault("freezes-process"), ACK, AGAIN], {"replicas": 1, "copies": 1}, Severity.VIOLATION),
        ([fault("freezes-process"), ACK, "wait 50", AGAIN], {}, Severity.VIOLATION),
        (["leads x 1, inject cuts-network x, leads y 2", ACK, AGAIN, "leads x 1"], {}, Severity.NOTE),
        (["leads x 1, inject cuts-network x, leads y 2", ACK, AGAIN, "leads y 2"], {}, Severity.UNDECIDED),
    ],
)
def test_a_step_excuses_only_what_it_is_shown_to_have_caused(steps, claims, severity):
    assert [one.severity for one in judged(", ".join(steps), **claims).anomalies] == [severity]


KILL = fault("ends-process")
AT_WORK = "1 poll a 0 old, 1 ack a 0, 1 poll b 1 old, 1 ack b 1, 1 poll c 2 old"
EMPTY_AFTER_ACK = f"2 poll - -, {ACK}, wait 2, 2 poll - -"
BAD_LINK = "inject degrades-network broker-a-0"
OLDER_ACK = "3 poll a 0, 1 poll b 1, 1 ack b 1, 3 ack a 0"


@pytest.mark.parametrize(
    ("steps", "verdict", "forgotten", "excuses"),
    [
        ([AT_WORK, KILL, "1 lost-ack c 2, 11 poll a 0 new, 11 ack a 0, 11 poll b 1 new"], "invalid", 2, []),
        ([AT_WORK, KILL, "1 poll a 0 new"], "invalid", 1, []),
        ([AT_WORK, KILL, "1 lost-ack c 2, 11 poll a 0 old"], "unknown", 0, ["prefetch"]),
        ([ACK, "0 send c 2, 1 poll c 2", KILL, "1 lost-ack c 2, 11 poll b 1"], "invalid", 1, []),
        ([AT_WORK, "1 poll a 0 old"], "valid", 0, ["prefetch"]),
        (["1 poll b 1, wait 6, 1 ack b 1", KILL, "1 poll b 1"], "valid", 0, ["prefetch"]),
        (["2 poll - -", ACK, KILL, "wait 2, 2 poll - -", AGAIN], "invalid", 1, []),
        (["2 poll - -", ACK, "wait 2, 2 poll - -", AGAIN], "invalid", 1, []),
        (["2 poll - -", ACK, "2 poll - -, wait 2", AGAIN], "valid", 0, ["prefetch"]),
        (["2 poll - -", ACK, "inject cuts-network x, wait 2, 2 poll - -", AGAIN], "unknown", 0, ["prefetch"]),
        (["2 poll - -", ACK, KILL, "wait 2, 2 failed-slow-poll - -", AGAIN], "invalid", 1, []),
        (["2 poll - -", ACK, KILL, "wait 2, 2 failed-poll - -", AGAIN], "unknown", 0, ["prefetch"]),
        (["inject cuts-network x", EMPTY_AFTER_ACK, "heal cuts-network x", AGAIN], "valid", 0, ["prefetch"]),
        (["inject cuts-network x", EMPTY_AFTER_ACK, AGAIN, "heal cuts-network x"], "unknown", 0, ["prefetch"]),
        (["inject freezes-process x", EMPTY_AFTER_ACK, AGAIN], "unknown", 0, ["prefetch"]),
        (["leads broker-a-0 1", BAD_LINK, EMPTY_AFTER_ACK, AGAIN], "valid", 0, ["prefetch"]),
        (["leads broker-a-1 1", BAD_LINK, EMPTY_AFTER_ACK, AGAIN], "unknown", 0, ["prefetch"]),
        (["inject limits-resources x, 2 poll - -", ACK, "wait 2, 2 poll - -", AGAIN], "unknown", 0, ["prefetch"]),
        ([OLDER_ACK, AGAIN], "valid", 0, ["older-commit"]),
        ([OLDER_ACK, KILL, AGAIN], "unknown", 0, ["older-commit"]),
        ([OLDER_ACK, "1 poll c 2, 1 ack c 2", KILL, AGAIN], "invalid", 1, []),
    ],
)
def test_a_consumer_at_work_excuses_a_redelivery_only_with_evidence(steps, verdict, forgotten, excuses):
    record = judged(", ".join(steps), redelivery_s=5)
    assert (record.valid.word, len(record.anomalies)) == (verdict, forgotten)
    assert [exemption.kind for exemption in record.excuses] == excuses
