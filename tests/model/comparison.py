"""Finds the statements in the lab's answer that the truth contradicts. Each function yields them as pairs of a kind and
a sentence. An undecided message and a loss without a cause state nothing."""

import re

from checkers.facts.queues.backlogs import UNDER_WAY_NS
from tests.model.answer import NO_CAUSE
from tests.model.courses import wrong_courses
from tests.model.downtime import wrong_downtimes, wrong_outages, wrong_standstills
from tests.model.record import KILL, ON_THE_WAY, POWER, TAKEOVER
from tests.model.scenario import (
    COPY,
    DROP,
    EARLY_READ,
    HANG,
    HIDE_TOPIC,
    KEEPS_TAIL,
    LATE,
    SKIP,
    STALL,
    STALL_S,
    STANDSTILL,
)
from tests.model.takeovers import wrong_onsets, wrong_takeovers
from tests.model.truth import EXPIRED, LOST, UNHANDLED

MEANINGS = {
    "power-lost": {POWER},
    "gap-after-power-cut": {POWER},
    "taken-over": {TAKEOVER},
    "stale-leader": {TAKEOVER},
    "killed-unsynced": {KILL},
    "came-back-empty": {POWER, KILL},
}
"""For each cause that the lab may name, the true causes of which it is a right description."""


def wrong_verdict(truth, answer):
    if answer.summary.verdict == "valid":
        yield from (("false valid", reason) for reason in truth.why_not_valid())
    if answer.summary.verdict == "unknown":
        yield from (("false unknown", reason) for reason in truth.why_invalid())
    if answer.is_excused_by_search and HANG in truth.record.defects:
        yield "search passes", "the broker never served again"
    yield from (
        ("false overload", text) for text in answer.summary.why if text.startswith(("Overloaded", "The plan asked for"))
    )
    yield from (("crash", text) for text in answer.crashes)


def wrong_violations(truth, answer):
    """Each violation needs something in the record that can have shown as it."""
    findings = {(finding.check, finding.kind, finding.text[:7]): finding for finding in reversed(answer.violations)}
    for finding in findings.values():
        if not _is_founded(truth, finding):
            yield f"false {finding.kind}", f"{finding.check}: {finding.text}"


def _is_founded(truth, finding):
    record = truth.record
    defects = {kind for kind, period in record.defects.items() if kind not in (STALL, STANDSTILL)}
    defects |= {kind for kind, period in record.defects.items() if period.length_s > STALL_S}
    if finding.check == "processes-healthy":
        return any(finding.kind == name for name, _ in truth.findings_after_crashes)
    if finding.check == "progress-with-quorum":
        return bool(defects & ({STANDSTILL} if "delivered" in finding.text else {STALL, HANG, HIDE_TOPIC}))
    if finding.check == "delivery":
        return len(truth.having(UNHANDLED, EXPIRED)) > truth.scenario.never_handled_bound
    if finding.kind == "forbidden-election":
        return any(election.was_outvoted for election in record.elections)
    if finding.kind == "impossible-ack":
        return any(message.was_stored_alone for message in record.acknowledged)
    if finding.kind == "unconfirmed-read" or (finding.check == "no-dirty-reads" and EARLY_READ in defects):
        return any(message.was_stored_alone and message.was_read for message in record.messages.values())
    if finding.check == "acknowledgement-levels-hold":  # no fault takes a message that the model has promised
        is_dropped = any(_causes(message) & {DROP, SKIP, ON_THE_WAY} for message in truth.having(LOST))
        return is_dropped or not defects.isdisjoint((HIDE_TOPIC, KEEPS_TAIL))
    if finding.kind in ("lost", "vanished"):
        return bool(truth.having(LOST))
    if "duplicate" in finding.kind:
        return COPY in defects
    if finding.check in ("read-as-written", "log-follows-time", "no-dirty-reads", "replicas-agree"):
        is_missing = any(not message.copies for message in record.acknowledged)
        return is_missing or bool(defects & {DROP, SKIP, COPY, LATE}) or record.had_two_leaders
    return False


def wrong_findings_after_crashes(truth, answer):
    """The verdict must report each damage by a crash with its node, and no other."""
    reported = {(report.finding, report.node) for report in answer.summary.crashes}
    yield from ((f"false {name}", node) for name, node in sorted(reported - truth.findings_after_crashes))
    yield from ((f"missed {name}", node) for name, node in sorted(truth.findings_after_crashes - reported))


def wrong_losses(truth, answer):
    """The lab must count as lost what is lost, and nothing else."""
    if answer.summary.acknowledged != len(truth.outcomes):
        yield "wrong count", f"{answer.summary.acknowledged} acknowledged, in truth {len(truth.outcomes)}"
    if answer.summary.lost != len(answer.lost):
        yield "wrong count", f"{answer.summary.lost} lost, and causes for {len(answer.lost)}"
    for message, right in truth.outcomes.items():
        if message.value in answer.lost and LOST not in right:
            yield "false loss", f"called lost, in truth {' or '.join(sorted(right))}: {message}"
        elif right == {LOST} and message.value not in answer.lost and message.value not in answer.undecided:
            yield "missed loss", str(message)


def wrong_undelivered(truth, answer):
    """The number of lost messages that no consumer had received."""
    undelivered = sum(message.value in answer.lost and message.received_s is None for message in truth.outcomes)
    if answer.summary.lost_undelivered not in (None, undelivered):
        yield "wrong count", f"{answer.summary.lost_undelivered} lost and never delivered, in truth {undelivered}"


def wrong_causes(truth, answer):
    """A cause and a fault that the lab names must be those that first took the message."""
    for value, (cause, faults) in answer.lost.items():
        message = truth.record.messages[value]
        if LOST not in truth.outcomes.get(message, ()):
            continue
        fates = [fate for fate in (message.taken, message.passed, message.alibi) if fate]
        if cause != NO_CAUSE and not any(MEANINGS.get(cause, set()) & fate.causes for fate in fates):
            yield "wrong cause", f"{cause} for {message}"
        elif blameless := set(faults) - answer.fault_ids([hit for fate in fates for hit in fate.hits]):
            yield "wrong fault", f"{', '.join(sorted(blameless))} for {message}"


def wrong_table_of_losses(truth, answer):
    """The table of faults must have beside each fault the messages whose cause names it."""
    for row in answer.faults:
        shown = row["rpo"]["lost SEND_OK"] if row["rpo"] and row["rpo"]["proven"] else 0
        if shown != (named := sum(row["id"] in faults for _, faults in answer.lost.values())):
            yield "wrong table", f"{shown} lost beside {row['id']}, which is the cause of {named}"


def wrong_backlogs(truth, answer):
    """The backlog of a work queue at a fault must be the messages that no consumer had received by then."""
    for row in (row for row in answer.faults if "backlog" in row):
        at_s = row["from"][0]
        least, most = (
            sum(
                message.acknowledged_s <= at_s - UNDER_WAY_NS / 1e9 - slack_s
                and (message.received_s is None or message.received_s > at_s + slack_s)
                for message in truth.record.acknowledged
            )
            for slack_s in (0.01, -0.01)
        )
        if not least <= row["backlog"] <= most:
            yield "wrong backlog", f"{row['backlog']} at {row['id']}, in truth {least} to {most}"


def wrong_unhandled(truth, answer):
    """The number of messages that were never handled, and the numbers of those that a fault is blamed for."""
    stated = answer.summary.never_handled or 0
    possible = [message for message in truth.having(UNHANDLED, EXPIRED) if message.value not in answer.lost]
    certain = [
        message
        for message in truth.having_only(UNHANDLED, EXPIRED, LOST)
        if message in possible and message.value not in answer.undecided
    ]
    if stated > len(possible) or (stated < len(certain) and answer.is_group_decided):
        yield "wrong unhandled", f"{stated} never handled, in truth {len(certain)} to {len(possible)}"
    held = [message for message in possible if message.was_held]
    on_the_way = [message for message in possible if truth.faults_on_the_way(message)]
    blamed = {r"held (\d+) messages? unhandled": held, r"received (\d+) messages?: a fault may have hit": on_the_way}
    for pattern, messages in blamed.items():
        for sentence in answer.summary.why:
            if (found := re.search(pattern, sentence)) and int(found[1]) > len(messages):
                yield "wrong cause of unhandled", f"in truth {len(messages)}: {sentence}"


def wrong_expired(truth, answer):
    """The number of messages that expired unhandled, and that of all which the limit has removed. The lab may
    leave open whether a message expired or was skipped, but only if the limit has removed it."""
    stated = sum(cause.messages for cause in answer.summary.causes if cause.name == "expired")
    possible = [message for message in truth.having(EXPIRED) if message.value not in answer.lost]
    certain = [message for message in truth.having_only(EXPIRED) if message.value not in answer.undecided]
    left_open = sum(cause.messages for cause in answer.summary.causes if cause.name == "expired-or-skipped")
    if stated > len(possible) or (stated + left_open < len(certain) and answer.is_group_decided):
        yield "wrong expired", f"{stated} expired unhandled, in truth {len(certain)} to {len(possible)}"
    removable = truth.removable()
    if left_open > len(unhandled := [message for message in removable if message.handled_s is None]):
        yield "wrong expired", f"{left_open} may have expired unhandled, in truth at most {len(unhandled)}"
    for sentence in answer.summary.why:
        if (found := re.search(r"has removed (\d+) old message", sentence)) and int(found[1]) > len(removable):
            yield "wrong removed", f"in truth at most {len(removable)}: {sentence}"


def wrong_words_about_late_messages(truth, answer):
    """A run that is invalid only because the lab's reader passed late messages must say how to do without it,
    unless they had been acknowledged before: no system may hide those."""
    kinds = {finding.kind for finding in answer.violations}
    is_only_late = kinds and truth.record.defects.keys() == {LATE} and all("poll-skip" in kind for kind in kinds)
    is_named = any("load.readers" in sentence for sentence in answer.summary.why)
    if is_only_late and truth.scenario.behaviour.answers_when_visible and not is_named:
        yield "reader not named", " ".join(answer.summary.why)


def wrong_faults(truth, answer):
    """An idle step is no fault."""
    yield from (("false fault", row["id"]) for row in answer.faults if row["kind"] == "idle")


def wrong_pauses(truth, answer):
    """Virtual time never stands still."""
    sentences = (*answer.summary.why, *(violation.text for violation in answer.violations))
    yield from (
        ("false pause", text)
        for text in sentences
        if re.search("machine (was paused|stood still|stalled|disturbed)", text)
    )


COMPARISONS = (
    wrong_verdict,
    wrong_violations,
    wrong_findings_after_crashes,
    wrong_losses,
    wrong_undelivered,
    wrong_causes,
    wrong_takeovers,
    wrong_onsets,
    wrong_table_of_losses,
    wrong_backlogs,
    wrong_unhandled,
    wrong_expired,
    wrong_words_about_late_messages,
    wrong_downtimes,
    wrong_outages,
    wrong_courses,
    wrong_standstills,
    wrong_faults,
    wrong_pauses,
)


def wrong_advice(truth, answer, truth_with_advice):
    """With the advised settings no cause may be left that has cost a message before. A defect may, if a fault could
    have cost each of its messages as well, or if the lab has said that it does not know what the group handled."""
    is_group_judged = answer.is_group_decided or answer.summary.never_handled
    before = {
        cause
        for message in (truth.having_only(LOST, UNHANDLED) if is_group_judged else truth.having_only(LOST))
        for cause in _causes(message)
        if cause not in (DROP, SKIP) or not (message.alibi or truth.faults_on_the_way(message))
        if cause != SKIP or not truth.may_be_passed_at_start(message)
    }
    left = {cause for message in truth_with_advice.having_only(LOST, UNHANDLED) for cause in _causes(message)}
    if TAKEOVER in left and truth_with_advice.scenario.copies > 1:
        left.remove(TAKEOVER)  # the next leader lacks a message only after a power cut then, which is the cause
    if before & left:
        yield "advice does not help", f"{answer.advised_settings} leaves {', '.join(sorted(before & left))}"


def _causes(message):
    fate = message.taken or message.passed
    return fate.causes if fate else set()
