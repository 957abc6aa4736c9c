"""Makes the row of an event from the outcome of its run, and tells which rows got worse with the advice."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final, cast

import msgspec

from checkers.check_descriptions import meaning_of
from checkers.checks.service.progress_with_quorum import NEVER_RECOVERED
from checkers.checks.soundness.history_sound import NAME as HISTORY_SOUND
from checkers.claims import Claims
from checkers.explanation.formatting import many
from checkers.facts.processor_waits import processor_wait_text
from checkers.reasons import Sentence, SentenceKind, distinct_sentences, texts_of
from checkers.safe_files import read_regular
from checkers.summary import Interval, outage_text
from lab.assessment.events import ALL_BROKERS, BACKLOG, CONSUMER, DISK, LAG, LEADER, OPERATOR, Event, promise_text
from lab.assessment.result import INVALID, NOT_TRIED, UNKNOWN, VALID, Row, RowVerdict
from lab.recording.rundir import RunDir
from lab.stored.outcome import Outcome

REASONS: Final = 3
"""So many sentences of a verdict are shown in its row."""
NEARLY_ALL: Final = 0.9
WORSE_FACTOR: Final = 2.0
WORSE_MARGIN_S: Final = 2.0
"""A standstill is worse only if it is longer by this factor and this margin; elections alone vary twofold."""
AFTER_HEAL: Final = "after heal"
NO_OUTAGE: Final = (None, "none visible", "no data")
FAILED_SENDS: Final = "failed sends"
PRODUCERS: Final = "producers"
CONSUMERS: Final = "consumers"
_ASIDES: Final = (SentenceKind.CONSEQUENCES, SentenceKind.REDELIVERIES, SentenceKind.CPU_WAIT)
"""The sentences of a verdict that only repeat a figure of the row, or name further checks that a loss has failed."""
_BESIDE_A_LOSS: Final = (SentenceKind.WEAKER_ANSWERS, SentenceKind.UNDECIDED_CHECKS)
"""The sentences that would only distract from a proven loss."""
_EMPTIED_BY_DELIVERY: Final = (
    "The settings do not promise to survive this event. A message leaves the queue as soon as it is sent to a "
    "consumer, so the queue may have had nothing to lose."
)
"""The history cannot tell a backlog in the queue from one in the buffer of a consumer's library."""
_HANDOVER: Final = re.compile(" to hand over | appointed ")
REACHES_BACK: Final = (
    "The loss reaches back to the first messages of this short run, so older ones may be at risk, too."
)

Faults = Mapping[str, Mapping[str, Any]]
"""By the id of each fault: what `examined` keeps of it."""


def examined(outcome: Outcome) -> Outcome:
    """Return the outcome with what its faults saw of the cluster. A valid run becomes unknown if its event put nothing
    at risk, so that it is repeated and never counts as survived."""
    if not outcome.ran or outcome.folder is None:
        return outcome
    folder = RunDir(Path(outcome.folder))
    stored = msgspec.json.decode(read_regular(folder.verdict, folder.path))
    faults = {fault["id"]: _kept(fault) for fault in stored["faults"]}
    unsupported = " ".join(dict.fromkeys(filter(None, (way["unsupported"] for way in stored.get("ways", ())))))
    anomalies = {(each["type"], each["severity"]) for record in stored["records"] for each in record["anomalies"]}
    further = {"unsupported": unsupported, NEVER_RECOVERED: (NEVER_RECOVERED, "violation") in anomalies}
    counts = {record["checker"]: record["counts"] for record in stored["records"]}.get(HISTORY_SOUND, {})
    further[FAILED_SENDS] = counts.get("send fail", 0) + counts.get("send info", 0)
    outcome = replace(outcome, examined={"faults": faults, **{key: value for key, value in further.items() if value}})
    if outcome.verdict == VALID and (reason := why_nothing_at_risk(outcome, faults)):
        return replace(outcome, verdict=UNKNOWN, passed=False, why=(reason, *outcome.why))
    return outcome


def _kept(fault: Mapping[str, Any]) -> dict[str, Any]:
    evidence = fault["evidence"]
    return {
        "kind": fault["kind"],
        "roll": (evidence.get("inject") or {}).get("roll"),
        "targets": fault["targets"],
        "done": fault["done"],
        "backlog": fault.get("backlog"),
        "lasted_s": fault["to"][0] - fault["from"][1],
        "before": (evidence.get("inject") or {}).get("service"),
        "reaction": (evidence.get("heal") or {}).get("reaction") or {},
        "producers": (fault["rto"] or {}).get("state"),
        "consumers": (fault["consumer rto"] or {}).get("state"),
        "processor_wait": (fault["rto"] or {}).get("processor_wait"),
    }


def why_nothing_at_risk(outcome: Outcome, faults: Faults) -> str:
    """Return why the faults of a run without a loss could not have cost a message; empty if they could."""
    first = next(iter(faults.values()), None)
    if first is None or not (first["before"] or {}).get("producers"):
        return "The cluster did not acknowledge steadily when the event began, so no fresh message was at risk."
    leader = faults.get(LEADER)
    if leader is not None and LAG in faults and leader["before"]["producers"] and not leader["before"]["behind"]:
        return "No follower was seen to fall behind, and sends went on, so the event did not take place."
    if leader is not None and leader["reaction"].get("failover") is False and leader["producers"] in NO_OUTAGE:
        return f"In {leader['lasted_s']:.0f} s no other node took over and no send failed, so nothing was at risk."
    disk = faults.get(DISK)
    if disk is not None and not disk["reaction"].get("failover") and disk["producers"] in NO_OUTAGE:
        return (
            f"In {disk['lasted_s']:.0f} s with a full disk no send failed and no other node took over, so the leader "
            "may have needed no room yet. What it does when it needs some was not seen."
        )
    if CONSUMER in faults and not outcome.redelivered:
        return "The consumer held no message when it was killed, so nothing was at risk."
    if CONSUMER not in faults and (leader or first).get("backlog") == 0:
        return (
            "The consumers had emptied the queue when the event began, so nothing was at risk. Let them fetch fewer "
            "messages at once, or handle them more slowly."
        )
    return ""


def untried_row(event: Event, reason: str, *, is_applicable: bool = True) -> Row:
    """Return the row of an event without a run."""
    return Row(event.name, event.title, NOT_TRIED, reason, is_applicable=is_applicable)


def lost_in(outcome: Outcome) -> int:
    """Return how many acknowledged messages are gone or were never handled."""
    return (outcome.lost or 0) + (outcome.never_handled or 0)


def may_hide_loss(outcome: Outcome) -> bool:
    """Return whether the check for lost messages was undecided, as it may be beside another check that fails."""
    return bool(outcome.undecided) or "acknowledged-survive" in outcome.undecided_checks


def _is_decided(outcome: Outcome) -> bool:
    return not (outcome.verdict == UNKNOWN or outcome.lost is None or outcome.undecided or outcome.undecided_checks)


def never_recovered(outcome: Outcome) -> bool:
    """Return whether the cluster did not serve again, although every fault was healed."""
    return outcome.verdict == INVALID and bool(outcome.examined.get(NEVER_RECOVERED))


def needs_advice(outcome: Outcome) -> bool:
    """Return whether a run has cost messages. A cluster that does not recover gives none of its messages back."""
    return bool(lost_in(outcome)) or never_recovered(outcome)


def row_of(event: Event, claims: Claims, outcome: Outcome, command: str, downtime_s: float | None) -> Row:
    """Return the row of an event's run with a cluster that has these claims. `downtime_s` is the allowed standstill."""
    if not outcome.ran:
        return replace(untried_row(event, outcome.reason), command=command)
    faults: Faults = outcome.examined.get("faults", {})
    is_valid, lost = outcome.verdict == VALID, lost_in(outcome)
    ages = [cause.age_s[1] for cause in outcome.causes if cause.age_s]
    row = Row(
        event.name,
        event.title,
        cast(RowVerdict, outcome.verdict),
        reason="" if is_valid else reason_of(outcome),
        acknowledged=outcome.acknowledged,
        lost=None if outcome.lost is None else lost,
        lost_age_s=(max(ages), max(ages)) if ages else None if outcome.causes else outcome.rpo_s,
        second_copies=outcome.second_copies,
        redelivered=outcome.redelivered,
        producers_down_s=outcome.rto_s,
        consumers_down_s=outcome.consumer_rto_s,
        waited_for_healing=_waited_for_healing(faults),
        is_promised=event.is_promised(claims) if is_valid else None,
        promise=promise_text(event, claims) if is_valid else "",
        operator=_operator_text(faults, claims),
        notes=tuple(_notes(outcome, faults, claims)),
        report=None if outcome.report is None else Path(outcome.report),
        command=command,
        never_recovered=never_recovered(outcome),
        processor_wait_s=_longest_processor_wait(faults).get("s", 0.0),
        findings=findings_of(outcome),
        never_handled=outcome.never_handled or 0,
        is_decided=_is_decided(outcome),
        needs_promotion=bool(faults.get(OPERATOR, {}).get("targets")),
        stalls=_has_endless_stall(faults),
        fault_s=max((fault["lasted_s"] for fault in _lasting(faults)), default=0.0),
    )
    if unsupported := outcome.examined.get("unsupported"):
        row = replace(row, is_promised=False, promise=unsupported) if is_valid else row
        row = replace(row, notes=(unsupported, *row.notes))
    if row.is_promised is False and claims.consuming_removes and claims.to_acknowledge_late and CONSUMER not in faults:
        row = replace(row, verdict=UNKNOWN, reason=_EMPTIED_BY_DELIVERY, is_promised=None, promise="")
    return row if downtime_s is None else _with_downtime(row, faults, downtime_s)


def reason_of(outcome: Outcome) -> str:
    """Return the first sentences of a verdict, without those that say what the row's figures say."""
    sentences = [sentence for sentence in outcome.sentences if sentence.kind not in _ASIDES]
    causes = [sentence for sentence in sentences[1:] if sentence.kind not in _BESIDE_A_LOSS]
    if not lost_in(outcome) or not causes:
        return _paragraph(texts_of(_with_findings(sentences, outcome)))
    first, *further = _with_findings(causes, outcome)
    shared_causes = [one.text for one in further[REASONS - 1 :] if one.kind is SentenceKind.SHARED_CAUSE]
    return " ".join([_paragraph([first.standalone or first.text, *texts_of(further)]), *shared_causes])


def findings_of(outcome: Outcome) -> tuple[str, ...]:
    """Return in plain words what the failed checks of a verdict found, for readers who do not know their names."""
    lines = [sentence for sentence in outcome.sentences if sentence.finding and outcome.verdict == INVALID]
    meanings = (meaning_of(line.check, line.finding) or f"The check {line.check} failed" for line in lines)
    clauses = dict.fromkeys(re.split(r"; |\.(?: |$)", meaning)[0] for meaning in meanings)
    return tuple(clause[0].lower() + clause[1:] for clause in clauses)[:REASONS]


def _with_findings(reasons: Sequence[Sentence], outcome: Outcome) -> Sequence[Sentence]:
    """Return the reasons with one sentence in place of the lines of the checks, unless those are all that is known."""
    if not (findings := findings_of(outcome)) or reasons[0].finding:
        return reasons
    found = f"The report {'also ' if lost_in(outcome) else ''}shows that {', and that '.join(findings)}."
    return distinct_sentences(found if sentence.finding else sentence for sentence in reasons)


def _paragraph(reasons: Sequence[str]) -> str:
    """Join the first reasons. That of a check is a line without a full stop."""
    return " ".join(text if text.endswith((".", ":", "?")) else f"{text}." for text in reasons[:REASONS])


def _longest_processor_wait(faults: Faults) -> Mapping[str, Any]:
    waits = (fault.get("processor_wait") or {} for fault in faults.values())
    return max(waits, key=lambda wait: wait.get("s", 0.0), default={})


def _waited_for_healing(faults: Faults) -> tuple[str, ...]:
    """Return those of producers and consumers that were not seen to be served again before a fault was healed."""
    return tuple(who for who in (PRODUCERS, CONSUMERS) if any(_waited(fault, who) for fault in _lasting(faults)))


def _waited(fault: Mapping[str, Any], who: str) -> bool:
    return fault[who] == AFTER_HEAL and not fault["reaction"].get(who)


def _lasting(faults: Faults) -> list[Mapping[str, Any]]:
    """Return the faults of an event without those that only prepare it, and without the steps of rolls, which end by
    themselves."""
    return [fault for name, fault in faults.items() if name not in (LAG, BACKLOG, OPERATOR) and not fault.get("roll")]


def _operator_text(faults: Faults, claims: Claims) -> str:
    if not (promoted := faults.get(OPERATOR, {}).get("targets")):
        kinds = [fault.get("kind") for fault in faults.values() if fault["targets"]]
        return " ".join(text for kind, text in claims.operated_faults.items() if kind in kinds)
    return (
        f"No node takes over by itself, so the lab promoted {promoted[0]} after a few seconds, as an operator would. "
        "Add your operator's time to the standstill."
    )


def _notes(outcome: Outcome, faults: Faults, claims: Claims) -> Iterator[str]:
    """Yield what limits the figures of a row."""
    if any(fault.get("roll") for fault in faults.values()):
        yield from _roll_notes(outcome, faults)
    for fault in _lasting(faults):
        reaction, lasted = fault["reaction"], f"{fault['lasted_s']:.0f} s"
        if reaction.get("failover") is False:
            yield f"No other node took over in the {lasted} that the fault lasted."
        waiting = " and ".join(who for who in (PRODUCERS, CONSUMERS) if _waited(fault, who)).capitalize()
        if waiting and fault is faults.get(CONSUMER):
            yield f"The lab started the only consumer again after {lasted}. Add the time that yours needs to return."
        elif waiting:  # consumers may have stopped long after the fault began, so its length would mislead
            after = f" after {lasted}" if _waited(fault, PRODUCERS) else ""
            yield f"{waiting} went on only when the lab had ended the fault{after}; a longer fault stops them longer."
        if fault is faults.get(CONSUMER) and outcome.redelivered and claims.redelivery_s:
            yield f"What a dead consumer held may wait for up to {claims.redelivery_s:.0f} s."
            if (outcome.consumer_rto_s or (0.0,))[0] > claims.redelivery_s + fault["lasted_s"]:
                yield (
                    "The standstill was longer than that. With several partitions, it counts until every partition is "
                    "read again, and a consumer may first work off the backlog of the others."
                )
        if fault[PRODUCERS] == AFTER_HEAL and reaction.get(PRODUCERS):
            yield "Sends worked again during the fault, but some failed until its end; the figure counts those."
    if wait := _longest_processor_wait(faults):
        yield processor_wait_text(wait)
    if during := sum(cause.during_fault for cause in outcome.causes if cause.outcome == "lost"):
        yield f"{during:,} of the lost messages were acknowledged after the fault began; a longer one may lose more."
    before = max((fault["before"]["acknowledged"] for fault in faults.values() if fault["before"]), default=0)
    older = sum(cause.messages - cause.during_fault for cause in outcome.causes if cause.age_s)
    if before and older >= NEARLY_ALL * before:
        yield REACHES_BACK


def _roll_notes(outcome: Outcome, faults: Faults) -> Iterator[str]:
    """Yield how the nodes were restarted, since the result holds only for that, and what producers noticed of it."""
    has_handover = any(_HANDOVER.search(fault.get("done", "")) for fault in faults.values())
    yield (
        "The lab sent each node its stop signal (usually SIGTERM), and took the next one when all replicas had caught "
        "up, which takes longer with more data and load. "
        f"Leaders came last{', after a request to hand over' if has_handover else ''}."
    )
    if failed := outcome.examined.get(FAILED_SENDS):
        yield f"{many(failed, 'send')} failed or got no answer in time; your producers must repeat such sends."


def _has_endless_stall(faults: Faults) -> bool:
    """Return whether sends worked again only when a fault was healed, so that no timer ends the standstill.
    No cluster serves while all its brokers are without power, so only the other faults count."""
    return any(_waited(fault, PRODUCERS) for fault in _lasting(faults) if fault is not faults.get(ALL_BROKERS))


def _with_downtime(row: Row, faults: Faults, allowed_s: float) -> Row:
    """Judge the standstills of a row. One that may be too long makes a valid row unknown."""
    standstills = [interval for interval in (row.producers_down_s, row.consumers_down_s) if interval is not None]
    if any(lower > allowed_s for lower, _ in standstills):
        return replace(row, exceeds_downtime=True)
    if row.stalls:
        return replace(row, exceeds_downtime=True, notes=(*row.notes, "Such a standstill exceeds every limit."))
    doubtful = [interval for interval in standstills if interval[1] is None or interval[1] > allowed_s]
    still_waited = any(fault["reaction"].get("consumers") is False for fault in faults.values())
    if row.verdict == VALID and not standstills:
        reason = "No standstill of the clients was measured, so --downtime cannot be judged."
        return replace(row, verdict=UNKNOWN, reason=reason, is_promised=None, promise="")
    if row.verdict != VALID or not (doubtful or still_waited):
        return row
    length = f"for {outage_text(doubtful[0], 1)}" if doubtful else "until the fault was healed"
    reason = f"Clients stood still {length}, which may be more than --downtime allows."
    return replace(row, verdict=UNKNOWN, reason=reason, is_promised=None, promise="")


def what_got_worse(before: Row, after: Row) -> str:
    """Return a sentence if the row with the advice is worse than the user's, else an empty text."""
    if NOT_TRIED in (before.verdict, after.verdict):
        return ""
    if after.lost and not before.lost:
        return f"With the advice it lost {after.lost:,} messages, and none without it."
    if after.verdict == INVALID and before.verdict == VALID:
        return f"With the advice a check fails: {after.reason}"
    if after.stalls and not before.stalls:
        return "With the advice, sends stop for as long as the fault lasts."
    for who, first, second in (
        ("producers", before.producers_down_s, after.producers_down_s),
        ("consumers", before.consumers_down_s, after.consumers_down_s),
    ):
        if first is not None and second is not None and _is_much_longer(second[0] - after.processor_wait_s, first):
            return (
                f"With the advice, {who} stood still for {outage_text(second, 1)} instead of {outage_text(first, 1)}."
            )
    return ""


def _is_much_longer(standstill_s: float, other: Interval) -> bool:
    return other[1] is not None and standstill_s > WORSE_FACTOR * other[1] + WORSE_MARGIN_S


def new_copies_text(rows: Sequence[Row], advised_rows: Sequence[Row]) -> str:
    """Return a sentence if messages were stored twice only with the advice. A single row has too few to tell."""
    before, after = (sum(row.second_copies or 0 for row in table) for table in (rows, advised_rows))
    if before or not after:
        return ""
    return f"Only with the advice were messages stored twice, {after:,} in all events. Consumers must tolerate that."
