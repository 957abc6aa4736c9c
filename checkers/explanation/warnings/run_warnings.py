"""Collects the warnings printed beside a run's verdict, such as that an outage was not judged or no failover tested.

A new kind of warning is one more function in `_SOURCES`.
"""

import math
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final

from checkers.checks.service.progress_with_quorum import waived_outages
from checkers.checks.service.unowed_outages import REPEATED_FAULTS, UNOWED_OUTAGES
from checkers.declarations.check_names import CheckCode
from checkers.declarations.claims import Claims
from checkers.explanation.restart_explanations import repair_sentences
from checkers.explanation.warnings.declared_warnings import declared_warnings, no_fault_text, nobody_read_text
from checkers.explanation.warnings.machine_warning import machine_warning
from checkers.facts.availability.timeline import Direction
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.operator_actions import Action, operator_actions
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.faults.restarts import rolls
from checkers.facts.faults.user_faults import exits_during_user_faults, forbids_exits
from checkers.facts.leaders.leaderships import leaderships
from checkers.facts.machine.overload import shortfall_of, skipped_operations
from checkers.facts.machine.stalls import recorded_stalls
from checkers.facts.run_length import waits_of
from checkers.facts.service.downtime import Affected, downtime_of
from checkers.facts.service.hung_clients import hung_calls
from checkers.facts.service.serving_conditions import merge_spans
from checkers.facts.serving.ability import Obstacle
from checkers.facts.spans import total_seconds
from checkers.history.lab_events import Awaited
from checkers.results.fault_course import NOTABLE_S, AfterElection, CourseKind
from checkers.results.fault_row import FaultRow
from checkers.results.figure_names import LAB_WAIT, LONG_WAIT_MS, quantile_ms
from checkers.results.reasons import Sentence, SentenceKind
from checkers.results.result_warnings import Figure, ResultWarning, WarningKind
from checkers.results.summary import RecoveryState, outage_text, time_away
from checkers.results.verdict import Verdict
from checkers.text.formatting import crash_text, joined, listed, many, sentence

_AWAITED: Final = {
    Awaited.WARM_UP: "the warm-up",
    Awaited.ATTEMPTS: "enough sends during faults",
    Awaited.FAILOVER: "a failover",
    Awaited.RESTART: "a slow healing",
    Awaited.SENDS: "enough acknowledgements",
}


def remarks_of(facts: Facts, verdict: Verdict) -> tuple[ResultWarning, ...]:
    """Return what limits a verdict, each text once. A source may yield a warning without text, which is left out."""
    by_text: dict[str, ResultWarning] = {}
    for source in _SOURCES:
        try:
            warnings = list(source(facts, verdict))
        except Exception as error:  # the verdict and the other warnings still hold
            warnings = [
                ResultWarning(WarningKind.CAVEAT, f"Some limits of this result are not known: {crash_text(error)}")
            ]
        for warning in warnings:
            by_text.setdefault(warning.text, warning)
    by_text.pop("", None)
    return tuple(sorted(by_text.values(), key=lambda warning: list(WarningKind).index(warning.kind)))


def _declared(facts: Facts, verdict: Verdict) -> Iterator[ResultWarning]:
    yield from declared_warnings(facts.history.meta)
    of_workload = (sentence.text for sentence in verdict.sentences if sentence.kind is SentenceKind.CAVEAT)
    yield from (ResultWarning(WarningKind.CAVEAT, text) for text in of_workload)


def _vendor_differences(_facts: Facts, verdict: Verdict) -> Iterator[ResultWarning]:
    if (vendor := verdict.vendor_differences) is not None:
        yield from (
            ResultWarning(WarningKind.VENDOR_DIFFERS, f"{vendor.release} {clause}.") for clause in vendor.clauses()
        )


def _untested_parts(facts: Facts, verdict: Verdict) -> Iterator[ResultWarning]:
    yield ResultWarning(WarningKind.NO_FAULT, no_fault_text(facts, verdict.valid))
    ids = {row.id for row in verdict.fault_rows if row.no_risk}
    if verdict.valid and (riskless := list(dict.fromkeys(one.phrase for one in facts.faults if one.id in ids))):
        text = f"Nothing was at risk in {joined(riskless)}."
        yield ResultWarning(WarningKind.UNTESTED, text, general_text="Some faults put nothing at risk.")
    if verdict.has_messages:
        yield ResultWarning(WarningKind.UNTESTED, nobody_read_text(facts, verdict.valid))


def _untested_deliveries(_facts: Facts, verdict: Verdict) -> Iterator[ResultWarning]:
    recovery = verdict.record(CheckCode.RECOVERY_TIME)
    if recovery is None or not (waits := recovery.details.get("untested deliveries")):
        return
    longest = max(waits, key=lambda wait: wait["to"] - wait["from"])
    text = (
        f"Delivery from {longest['queue']} was not tested from {longest['from']:.1f} s to {longest['to']:.1f} s, "
        "while consumers worked off a backlog."
    )
    if len(waits) > 1:
        queues = joined(sorted({wait["queue"] for wait in waits}), 3)
        text += f" That is the longest of {len(waits)} such waits in {queues}."
    general_text = "Delivery from some queues was not tested while consumers worked off a backlog."
    yield ResultWarning(WarningKind.UNTESTED, text, general_text=general_text)


def _prolongation(facts: Facts, _verdict: Verdict) -> Iterator[ResultWarning]:
    waited = waits_of(facts.history)
    if longer_s := round(waited.longer_ns / 1e9, 1):
        awaited = joined(list(dict.fromkeys(_AWAITED[wait.awaited] for wait in waited.waits)), len(_AWAITED))
        text = f"The load grew by {longer_s:g} s, to wait for {awaited}."
        yield ResultWarning(
            WarningKind.PROLONGED, text, general_text="The load grew, to wait for what a verdict needs."
        )


def _hung_clients(facts: Facts, _verdict: Verdict) -> Iterator[ResultWarning]:
    hangs = hung_calls(facts)
    for call in dict.fromkeys(hang.call for hang in hangs):
        clients = many(sum(hang.call == call for hang in hangs), "client")
        ending = f"hung in the call {call}() while the cluster answered others, and had to be replaced."
        yield ResultWarning(WarningKind.LOAD, f"{clients} {ending}", (Figure.DOWNTIME,), f"A client {ending}")


def _tolerated_exits(facts: Facts, verdict: Verdict) -> Iterator[ResultWarning]:
    health = verdict.record(CheckCode.PROCESSES_HEALTHY)
    if health is None or not health.valid:  # its findings name the exits
        return
    for fault, nodes in exits_during_user_faults(facts.history, facts.faults):
        advice = "" if forbids_exits(fault) else " To forbid that, set targets_may_exit = False in its class Fault."
        ending = f"exited during {fault.kind}.{advice}"
        yield ResultWarning(WarningKind.CAVEAT, f"{joined(sorted(nodes))} {ending}", general_text=f"A node {ending}")


def _missing_recount(facts: Facts, verdict: Verdict) -> Iterator[ResultWarning]:
    survival = verdict.record(CheckCode.ACKNOWLEDGED_SURVIVE)
    if survival is not None and survival.details.get("recounted") is False and not facts.history.breaches:
        yield ResultWarning(
            WarningKind.NOT_RECOUNTED, "The run is too large for the second, independent count of its messages."
        )


def _machine_trouble(facts: Facts, verdict: Verdict) -> Iterator[ResultWarning]:
    yield machine_warning(facts, verdict.sentences, verdict.fault_rows, verdict.outages_without_fault)


# --- The warning on outages that went on after an election: both parts, and what the evidence shows of the second.

_GENERAL: Final = "Sends stayed down after the election"


def _after_election_warnings(facts: Facts, verdict: Verdict) -> Iterator[ResultWarning]:
    """Yield a warning about the longest such outage of each cause."""
    phrases = {fault.id: fault.phrase for fault in facts.faults}
    by_causes: dict[tuple[str, ...], dict[AfterElection, str]] = {}
    partial = {row.course.after_election for row in verdict.fault_rows if row.course and row.course.is_partial}
    for row in verdict.fault_rows:
        if row.course and (after := row.course.after_election):
            by_causes.setdefault(tuple(delay.name for delay in after.delays), {}).setdefault(after, phrases[row.id])
    for names, faults in by_causes.items():
        after = max(faults, key=lambda one: one.after_election_s)
        under = f"Under {faults[after]}, " if len(phrases) > 1 else ""
        some = "some " if after in partial else ""
        answer = f", mostly with “{after.answer}”" if after.answer else ""
        causes = "; ".join(delay.text for delay in after.delays)
        text = (
            f"{under}{after.leader} became {verdict.words.leader} after {after.until_election_s:.1f} s, "
            f"and {some}sends failed for {after.after_election_s:.1f} s more{answer}{causes and ': '}{causes}."
        )
        if len(faults) > 1:
            text += f" That is the longest of {len(faults)} such outages."
        general_text = f"{_GENERAL} ({listed(names)})." if names else f"{_GENERAL}."
        yield ResultWarning(WarningKind.AFTER_ELECTION, text, general_text=general_text)


# --- The warnings on what the lab has done in an operator's place. Without an operator, the result may not hold.

_AT_ONCE: Final = "the downtime assumes an operator who does so at once"
_TEXTS: Final[Mapping[Action, str]] = {
    Action.RESTARTED: f"{{}} stayed out of service after the fault, until a restart by the lab; {_AT_ONCE}.",
    Action.STARTED: f"{{}} had exited, and stayed down until a start by the lab; {_AT_ONCE}.",
    Action.STARTED_AFTER_LOAD: "{} had exited, and stayed down until a start by the lab after the load.",
    Action.RESTARTED_AFTER_HANG: "The cluster did not recover, so the lab restarted {}, as an operator would.",
    Action.ROLLED_BACK: "The lab started {} without the change of the roll, as an operator would.",
    Action.REPLACED: "The lab replaced {} by a new node, as an operator would.",
    Action.DEMOTED: "The lab ended the leadership of {} after the promotion, as an operator would.",
    Action.STOPPED: "The lab stopped {} before the promotion, as an operator would.",
    Action.EMPTIED_STORE: "The lab emptied the store of {} after the promotion, as an operator would.",
    Action.COPIED_STORE: "The lab gave {} a copy of the new leader's store, as an operator would.",
    Action.RESET_PROGRESS: "The lab reset the progress of delays and transactions on {}, as an operator would.",
    Action.LOWERED_OFFSETS: "The lab kept the consumers' offsets within the queues of {}, as an operator would.",
    Action.CREATED_TOPICS: "The lab created the topics again on {}, as an operator would.",
}
_ROUTINE: Final = (
    Action.REPLACED, Action.DEMOTED, Action.STOPPED, Action.EMPTIED_STORE, Action.COPIED_STORE, Action.RESET_PROGRESS,
    Action.LOWERED_OFFSETS,
)  # fmt: skip
"""These only finish a step as the plan asks, so a full screen may leave them to `lab show`."""


def _operator_warnings(facts: Facts, _verdict: Verdict) -> Iterator[ResultWarning]:
    """Yield a warning for each kind of action, with all its nodes."""
    nodes_by_action: dict[Action, dict[str, None]] = {}
    for done in operator_actions(facts):
        nodes_by_action.setdefault(done.action, {}).update(dict.fromkeys(done.nodes))
    for action, nodes in nodes_by_action.items():
        text = _TEXTS[action].format(joined(list(nodes), len(nodes)))
        general_text = _TEXTS[action].format("some nodes")
        figures = (Figure.DOWNTIME,) if action in _ROUTINE else ()
        yield ResultWarning(WarningKind.OPERATOR, text, figures, general_text[0].upper() + general_text[1:])
    for repair in repair_sentences(facts):
        yield ResultWarning(
            WarningKind.OPERATOR, repair.text, general_text="The lab applied the vendor's repair to a node."
        )
    yield from _declared_work(facts)


def _declared_work(facts: Facts) -> Iterator[ResultWarning]:
    """Yield what the system's own programs do after some kinds of faults, by its claim `operated_faults`."""
    claims = facts.history.meta.claims
    for fault in facts.faults:
        is_recorded = fault.has(Effect.PROMOTES) and not claims.by  # the lab's own procedure records its actions
        if not is_recorded and (text := claims.operated_faults.get(fault.family)):
            yield ResultWarning(WarningKind.OPERATOR, text)


# --- Names the outages that were not judged, for example because a partial cut may explain them.

_REASON_BY_OBSTACLE: Final[Mapping[str, str]] = {
    Obstacle.PARTIAL_CUT: "the system promises no service during a one-way or partial cut",
    Obstacle.DEGRADED: "a fault impaired a node or a link that was needed",
    Obstacle.CUT_LINK: "a fault cut a link that clients may have needed",
    REPEATED_FAULTS: "the faults followed each other within the grace period",
}
_WAIVED: Final = "the run does not say how soon the service must return after a fault"


def _unowed_outage_warnings(facts: Facts, verdict: Verdict) -> Iterator[ResultWarning]:
    """Yield a warning about the longest such outage of each cause. That of sends comes before that of deliveries."""
    record = verdict.record(CheckCode.PROGRESS_WITH_QUORUM)
    outages = record.details.get(UNOWED_OUTAGES, ()) if record else ()
    for obstacle, reason in _REASON_BY_OBSTACLE.items():
        if not (own := [outage for outage in outages if outage["obstacle"] == obstacle]):
            continue
        longest = max(own, key=lambda outage: (outage["direction"] == Direction.SEND, outage["seconds"]))
        service = "Sends to" if longest["direction"] == Direction.SEND else "Deliveries from"
        faults = f" under {joined(longest['faults'], 3)}" if longest["faults"] else ""
        text = f"{service} {longest['scope']} were down for {longest['seconds']:.1f} s{faults}"
        yield _remark(text, reason)
    if waived := waived_outages(facts):
        one = max(waived, key=lambda outage: outage.end - outage.begin)
        seconds = facts.idle.non_idle_seconds((one.onset, one.end))
        yield _remark(f"Sends to {one.queue or one.group} were down for {seconds:.1f} s", _WAIVED)


def _remark(outage: str, reason: str) -> ResultWarning:
    return ResultWarning(
        WarningKind.UNOWED_OUTAGE,
        f"{outage}. That was not judged: {reason}.",
        general_text=f"An outage was not judged: {reason}.",
    )


# --- The warnings that say what a run's downtime, latency and rate depend on, and whether it has tested a failover.

NO_FAILOVER: Final = ResultWarning(
    WarningKind.NO_FAILOVER, "No failover took place, so this does not show what one would lose."
)
NO_FAILOVER_NEEDED: Final = ResultWarning(
    WarningKind.NO_FAILOVER_NEEDED, "The cluster needed no failover to serve during the partition."
)
UNSEEN_FAILOVER: Final = ResultWarning(
    WarningKind.NO_FAILOVER, "The lab did not watch the roles, so it cannot tell whether a failover took place."
)


def _missing_failover(facts: Facts, verdict: Verdict) -> Iterator[ResultWarning]:
    """Yield a warning if every replicated group has kept its leader through all faults, or nothing shows who led."""
    if not facts.faults:
        return
    leader_counts = []
    first_fault_at = min(fault.inject_begin for fault in facts.faults)
    for name, group in facts.history.meta.groups.items():
        if len(group.nodes) <= 1:
            continue
        periods = leaderships(facts, name)
        earlier_count = sum(period.first <= first_fault_at for period in periods)
        leader_counts.append(len({period.node for period in periods[max(0, earlier_count - 1) :]}))
    if max(leader_counts, default=0) == 1:
        yield (
            NO_FAILOVER_NEEDED
            if all(map(_is_served_cut, facts.faults, verdict.fault_rows, strict=False))
            else NO_FAILOVER
        )
    elif leader_counts and not any(leader_counts) and not any(fault.has(Effect.PROMOTES) for fault in facts.faults):
        yield UNSEEN_FAILOVER


def _is_served_cut(fault: RecordedFault, row: FaultRow) -> bool:
    """Tell whether a fault is a cut during which the same leader acknowledged sends, and that lost none."""
    if not fault.has_only(Effect.CUTS_NETWORK) or not row.course or row.course.lost:
        return False
    if row.course.kind is CourseKind.KEPT_SERVING:  # a cut may be too short for a notable outage
        return fault.heal_begin - fault.inject_end > 2 * NOTABLE_S * 1e9
    return row.course.kind is CourseKind.PAUSED


def _downtime_conditions(facts: Facts, verdict: Verdict) -> Iterator[ResultWarning]:
    """Yield what decided the downtimes besides the cluster: the clients' routing, a fault's length, the operator."""
    yield from _outages_without_fault(verdict)
    rows = verdict.fault_rows
    outages = [row for row in rows if row.rto and row.rto["rto"][0]]
    if outages or any(row.rto and row.failover_s is not None for row in rows):
        yield from _routing(facts)
    if waited := [row for row in outages if _needed_healing(facts, row, rows)]:
        yield _fault_length(facts, waited)
    promotions_s = [fault.inject_begin / 1e9 for fault in facts.faults if fault.has(Effect.PROMOTES)]
    spans_s = [(row.rto["certain"][0], row.rto["possible"][1] or math.inf) for row in outages if row.rto]
    if any(begin_s < at_s <= end_s for begin_s, end_s in spans_s for at_s in promotions_s):
        text = "The downtime includes the plan's delay before the promotion; an operator may need minutes."
        yield ResultWarning(WarningKind.OPERATOR, text, (Figure.DOWNTIME,))


def _fault_length(facts: Facts, rows: Sequence[FaultRow]) -> ResultWarning:
    """Return the warning on faults whose outages ended only with their healing."""
    meta = facts.history.meta
    ending = "so the downtime includes the fault's length."
    if all(row.course and row.course.after_election and row.course.after_election.delays for row in rows):
        text = "The fault was healed before sends resumed, so a longer one may cause more downtime."
        return ResultWarning(WarningKind.FAULT_LENGTH, text, (Figure.DOWNTIME,))
    groups = [{*group.nodes} for group in meta.groups.values()]
    lacked_broker = all(any(not group.isdisjoint(row.targets) for group in groups) for row in rows)
    if lacked_broker and meta.claims.replicas == meta.claims.needed_replicas == 2:
        text = f"A synchronous pair takes no sends until both brokers are back, {ending}"
        return ResultWarning(WarningKind.FAULT_LENGTH, text, (Figure.DOWNTIME,))
    ids = {row.id for row in rows}
    phrases = joined(list(dict.fromkeys(fault.phrase for fault in facts.faults if fault.id in ids)))
    text = f"Sends resumed only after the lab had ended {phrases}, {ending}"
    return ResultWarning(
        WarningKind.FAULT_LENGTH, text, (Figure.DOWNTIME,), f"Sends resumed only after the fault, {ending}"
    )


def _outages_without_fault(verdict: Verdict) -> Iterator[ResultWarning]:
    """Yield a warning with the longest outage of sends that belongs to no fault."""
    if not (outages := verdict.outages_without_fault):
        return
    longest = max(outages, key=lambda outage: time_away(outage)[0])
    downtime = downtime_of(longest)
    label = downtime.label(verdict.words) if downtime else ""
    extent = f" ({label})" if label else ""
    text = (
        f"Without any fault, the service was down for {outage_text(time_away(longest), digits=1)} "
        f"from {longest['certain'][0]:.1f} s on{extent}."
    )
    if len(outages) > 1:
        text += f" That is the longest of {len(outages)} such outages."
    yield ResultWarning(
        WarningKind.OUTAGE_WITHOUT_FAULT, text, (Figure.DOWNTIME,), "The service was down without any fault."
    )


def _routing(facts: Facts) -> Iterator[ResultWarning]:
    meta = facts.history.meta
    if meta.route_poll_s is None or meta.traits.from_programs:
        return
    if meta.route_poll_s:
        text = f"Producers refresh routes every {meta.route_poll_s:g} s; that wait counts as downtime."
        yield ResultWarning(WarningKind.ROUTE_POLL, text, (Figure.DOWNTIME,))
    else:
        text = "With Apache's Java client, the downtime can be up to 30 s longer (--set load.routing=as-java)."
        yield ResultWarning(WarningKind.QUICK_ROUTING, text, (Figure.DOWNTIME,))


def _needed_healing(facts: Facts, row: FaultRow, rows: Sequence[FaultRow]) -> bool:
    """Tell whether an outage outlasted its fault because no other node took over, or could acknowledge alone."""
    has_lasted = row.course is not None and row.course.kind is CourseKind.DOWN_UNTIL_HEALING
    if not row.rto or not (has_lasted or row.rto["state"] == RecoveryState.AFTER_HEAL):
        return False
    if row.rto.get("shared_with") and all(fault.id != row.id for fault in facts.cluster_faults):
        return False  # a fault of clients has only coincided with the outage
    claims = facts.history.meta.claims
    same_outage = (row.id, *row.rto.get("shared_with", ()))
    if all(other.failover_s is None for other in rows if other.id in same_outage):
        return True
    if row.failover_s is None:
        return False
    has_majority = 2 * len(row.targets) < claims.replicas or not claims.fails_over
    lacked_replicas = claims.replicas - len(row.targets) < claims.copies or not has_majority
    return lacked_replicas or _was_successor_unused(facts, row, elected_s=row.injection.end_s + row.failover_s)


def _was_successor_unused(facts: Facts, row: FaultRow, elected_s: float) -> bool:
    """Tell whether a new leader acknowledged nothing until the healing, although clients had the time to find it."""
    meta = facts.history.meta
    downtime = downtime_of(row.rto)
    if downtime and downtime.affected is Affected.TOPIC and downtime.silence[1] < row.healing.begin_s:
        return False
    return not meta.route_poll_s and elected_s + meta.operation_timeout_ns / 1e9 < row.healing.begin_s


def latency_conditions(facts: Facts, verdict: Verdict) -> Iterator[ResultWarning]:
    """Yield how the lab's disks and timers change the latency, and whether its clients kept up with their schedule."""
    meta = facts.history.meta
    if meta.stores_in_memory:
        text = "The nodes' disks were in memory, so the latency lacks the time of a real fsync."
        yield ResultWarning(WarningKind.DISKS_IN_MEMORY, text, (Figure.LATENCY,))
    if meta.timer_slack_ns:
        slack_ms = meta.timer_slack_ns / 1e6
        text = f"The nodes' timers fired up to {slack_ms:g} ms late (cluster.timer_slack), which may add latency."
        yield ResultWarning(WarningKind.TIMER_SLACK, text, (Figure.LATENCY,))
    record = verdict.record(CheckCode.LATENCY)
    wait_ms, _ = quantile_ms(record.metrics if record else {}, LAB_WAIT, "p50") or (0.0, None)
    stalls = recorded_stalls(facts)
    due_in_stalls = (meta.rate or 0) * sum(stall.settled_at - stall.begin for stall in stalls) / 1e9
    skipped = max(0, skipped_operations(facts.history) - round(due_in_stalls))
    if 0 < skipped <= (meta.rate or 0) * _total_downtime_s(facts, verdict.downtimes) and not shortfall_of(facts):
        template = "An outage blocked the clients, so they never made {}."
        text = template.format(many(skipped, f"planned {meta.send_word}"))
        yield ResultWarning(
            WarningKind.HELD_CLIENTS, text, (Figure.RATE,), template.format(f"some planned {meta.send_word}s")
        )
    elif skipped or wait_ms >= LONG_WAIT_MS:
        template = "The lab {} " + f"{meta.send_word}s because its clients were busy; load.clients sets their number."
        text = template.format(f"skipped {skipped:,}" if skipped else "delayed")
        yield ResultWarning(WarningKind.LOAD, text, (Figure.RATE,), template.format("delayed or skipped"))


def _total_downtime_s(facts: Facts, downtimes: Sequence[Mapping[str, Any]]) -> float:
    """Return how long the outages lasted at most. One that several faults share counts once."""
    spans_s = (downtime["possible"] for downtime in downtimes if downtime["rto"][0])
    spans = ((round(begin_s * 1e9), round(end_s * 1e9) if end_s else facts.span.load_end) for begin_s, end_s in spans_s)
    return total_seconds(merge_spans(spans))


_SOURCES: Final[tuple[Callable[[Facts, Verdict], Iterator[ResultWarning]], ...]] = (
    _declared,
    _vendor_differences,
    _unowed_outage_warnings,
    _after_election_warnings,
    _untested_parts,
    _untested_deliveries,
    _prolongation,
    _hung_clients,
    _tolerated_exits,
    _missing_failover,
    _downtime_conditions,
    _operator_warnings,
    latency_conditions,
    _missing_recount,
    _machine_trouble,
)


# --- Warns of settings that lose messages if a restart deploys them, when a roll has done so or the advice names them.


_ROLE_PREFIX = re.compile(r"^role\.[^.]+\.")


def restart_hazard_sentences(facts: Facts, advised: Mapping[str, str]) -> Iterator[Sentence]:
    """Yield a warning for each setting that can lose messages when a restart applies it.

    Settings that the run's rolling restarts applied come first, then those that the verdict recommends (`advised`).
    Each change is warned about once.
    """
    claims = facts.history.meta.claims  # what the system declares about itself, including such settings
    warning_by_applied_change: dict[str, str] = {}
    for roll in rolls(facts.history):
        if roll.steps:  # it got as far as its first node
            warning_by_applied_change |= _warnings_by_change(claims, roll.settings)
    for warning in warning_by_applied_change.values():
        yield Sentence(SentenceKind.OTHER, sentence(warning))
    for change, warning in _warnings_by_change(claims, advised).items():
        if change not in warning_by_applied_change:
            yield Sentence(SentenceKind.DRAWBACK, sentence(warning))


def _warnings_by_change(claims: Claims, settings: Mapping[str, str]) -> dict[str, str]:
    """Return the warnings, by ``key=value``, for those settings that are unsafe to deploy by a restart. Case and a
    prefix ``role.NAME.`` are ignored."""
    changes = {f"{_ROLE_PREFIX.sub('', key)}={value}".casefold() for key, value in settings.items()}
    return {change: warning for change, warning in claims.restart_hazards.items() if change.casefold() in changes}
