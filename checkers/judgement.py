"""Runs all checks over a history and composes their results into the verdict. A check that crashes is unknown.

Judging a stored history again gives the same verdict, since no check uses a clock or random numbers. Only the cost
depends on the machine, and whether a check exceeds its budget, which makes it unknown.
"""

from __future__ import annotations

import resource
import sys
import traceback
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from time import perf_counter_ns
from typing import Any, Final

from checkers.check_names import NAMES, code_of, known_words, name_of
from checkers.checks.consumers.consumer_offsets_kept import check_consumer_offsets
from checkers.checks.consumers.delivery_to_consumer_groups import check_delivery
from checkers.checks.consumers.received_until_acknowledged import check_received
from checkers.checks.messages.acknowledged_messages_survive import check_acknowledged_survive
from checkers.checks.messages.acknowledgement_levels_hold import check_acknowledgement_levels
from checkers.checks.messages.loss_per_fault import check_loss
from checkers.checks.messages.no_dirty_reads import check_dirty_reads
from checkers.checks.messages.transactions_hold import check_transactions
from checkers.checks.order.first_in_first_out import check_first_in_first_out, has_streams
from checkers.checks.order.linearizable_sets_and_registers import (
    REGISTER_OPERATIONS,
    check_registers,
    check_set,
    check_set_full,
)
from checkers.checks.order.log_follows_time import check_log_follows_time
from checkers.checks.order.read_as_written import check_read_as_written
from checkers.checks.performance.latency import check_latency
from checkers.checks.performance.nodes_stay_steady import check_nodes_steady
from checkers.checks.replication.one_leader_per_term import check_leaders
from checkers.checks.replication.positions_go_forward import check_positions
from checkers.checks.replication.replicas_agree import check_replicas_agree
from checkers.checks.service.monitoring_notices import check_monitoring, is_watched
from checkers.checks.service.progress_with_quorum import check_progress
from checkers.checks.service.recovery_time import check_recovery_time
from checkers.checks.service.routes_lead_to_leaders import check_routes
from checkers.checks.soundness.faults_proven import check_fault_proof
from checkers.checks.soundness.history_sound import check_history_sound, is_broken
from checkers.checks.soundness.invariants_hold import BROKEN, TOTALS, check_invariants
from checkers.checks.soundness.processes_healthy import check_process_health
from checkers.explanation.explain_verdict import Explanation, about_system, explain
from checkers.facts.facts import Facts, gather
from checkers.facts.node_samples import EVENT as SAMPLES
from checkers.history.builder import build_history, load_history
from checkers.history.columns import History
from checkers.history.event import Event
from checkers.verdict import Cost, Record, Validity, Verdict, worst
from checkers.words import Words


@dataclass(frozen=True, slots=True)
class Checker:
    """One check: its code (`name`), its title, and the function that judges the facts of a run.

    `applies` tells whether the check has anything to judge in a run. A check that is required or selected runs in any
    case.
    """

    name: str
    title: str
    check: Callable[[Facts], Record]
    applies: Callable[[Facts], bool] = lambda facts: True


def is_raft(facts: Facts) -> bool:
    """Tell whether the groups of a run are Raft groups."""
    return facts.history.meta.abilities.commits_by_majority


def has_terms(facts: Facts) -> bool:
    """Tell whether the groups of a run elect their leaders themselves, one for each term."""
    return facts.history.meta.abilities.one_leader_per_term


def owes_progress(facts: Facts) -> bool:
    """Tell whether a run says which nodes a send needs."""
    return facts.history.meta.abilities.owes_progress


def has(*names: str) -> Callable[[Facts], bool]:
    """Return a test for runs that hold events or operations of one of these kinds."""
    return lambda facts: any(facts.history.lab(name) for name in names)


def has_answer(*names: str) -> Callable[[Facts], bool]:
    """Return a test for runs in which an operation of one of these kinds ended ok."""
    return lambda facts: any(event.type == "ok" for name in names for event in facts.history.lab(name))


CHECKERS: Final[tuple[Checker, ...]] = (
    Checker("C0", "history and activity", check_history_sound),
    Checker("C19", "faults are proven", check_fault_proof),
    Checker("C1", "acknowledged messages survive", check_acknowledged_survive),
    Checker("C25", "invariants hold at every step", check_invariants, has(BROKEN, TOTALS)),
    Checker("C2", "a set keeps its elements", check_set, has("add")),
    Checker("C3", "elements of a set stay once known", check_set_full, has("add")),
    Checker("C4", "queues give first what was put in first", check_first_in_first_out, has_streams),
    Checker("C5", "order of the log agrees with real time", check_log_follows_time),
    Checker("C6", "queues read as they were written", check_read_as_written),
    Checker("C7", "replicas agree", check_replicas_agree),
    Checker("C8", "one leader a term, and deposed ones are silent", check_leaders, has_terms),
    Checker("C9", "positions only go forward", check_positions, is_raft),
    Checker("C10", "each level of acknowledgement holds", check_acknowledgement_levels),
    Checker("C11", "consumer offsets are found again", check_consumer_offsets, has_answer("fetch-offset")),
    Checker("C12", "nothing read is taken back", check_dirty_reads),
    Checker("C13", "registers are linearizable", check_registers, has(*REGISTER_OPERATIONS)),
    Checker("C14", "time to recover", check_recovery_time),
    Checker("C15", "progress whenever a quorum is reachable", check_progress, owes_progress),
    Checker("C16", "data lost per fault", check_loss),
    Checker("C17", "latency", check_latency),
    Checker("C18", "routes lead to who serves", check_routes, has("route")),
    Checker("C20", "processes stay healthy", check_process_health),
    Checker("C21", "the monitoring notices", check_monitoring, is_watched),
    Checker("C22", "nodes without faults stay steady", check_nodes_steady, has(SAMPLES)),
    Checker(
        "C23", "transactions hold", check_transactions, lambda facts: facts.history.meta.workload == "transactions"
    ),
    Checker("C24", "messages come until they are acknowledged", check_received, has("receive")),
    Checker("delivery", "consumers get every promised message", check_delivery),
)
"""All checkers in the order they run."""

REQUIRED: Final = ("C0", "C1", "C5", "C6", "C7", "C16", "C19", "C20")
ALWAYS: Final = ("C0", "C1", "C19")
"""Checks that are required even if a run declares them as not applicable."""


@dataclass(frozen=True, slots=True)
class Budget:
    """The limits of one check: milliseconds of wall time and megabytes of additional memory."""

    wall_ms: float = 60_000.0
    memory_mb: float = 1024.0


INTERRUPTED: Final = "the run was interrupted; what there was until then is judged"
"""The reason that is added to the verdict if the run was interrupted."""


def required_checkers(history: History) -> tuple[str, ...]:
    """Return the codes of the checkers without which a run cannot be valid."""
    names = list(REQUIRED)
    abilities = history.meta.abilities
    fails_over = abilities.one_leader_per_term or abilities.owes_progress
    by_ability = {
        "C8": abilities.one_leader_per_term,
        "C9": abilities.commits_by_majority,
        "C10": fails_over,
        "C12": fails_over,
        "C15": abilities.owes_progress,
    }
    names += [name for name, is_required in by_ability.items() if is_required]
    if history.meta.consumer_groups:
        names.append("delivery")
    names += [code_of(word) for word in history.meta.required]
    waived = not_applicable(history)
    return tuple(name for name in dict.fromkeys(names) if name in ALWAYS or name not in waived)


def not_applicable(history: History) -> dict[str, str]:
    """Return the checks that do not apply to a run, by their codes, each with the reason."""
    return {code_of(word): reason for word, reason in history.meta.not_applicable.items()}


def _applies(checker: Checker, facts: Facts) -> bool:
    """Tell whether a check applies to a run. If its test crashes, the check runs, and reports the problem itself."""
    try:
        return checker.applies(facts)
    except Exception:
        return True


def _peak_mb() -> float:
    units_per_mb = 2**20 if sys.platform == "darwin" else 1024  # macOS counts bytes, Linux kilobytes
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / units_per_mb


def run_checker(checker: Checker, facts: Facts, budget: Budget) -> Record:
    """Run one check. An exception or an exceeded budget makes its record unknown, never valid."""
    start, memory = perf_counter_ns(), _peak_mb()
    try:
        record = checker.check(facts)
    except Exception as error:
        record = Record(checker.name, checker.title, Validity.UNKNOWN, (f"the checker crashed: {_crash(error)}",))
    cost = Cost((perf_counter_ns() - start) / 1e6, _peak_mb() - memory, len(facts.history))
    over = []
    if cost.wall_ms > budget.wall_ms:
        over.append(f"the checker took more than its budget of {budget.wall_ms / 1000:g} s")
    if cost.peak_mb > budget.memory_mb:
        over.append(f"the checker took more than its budget of {budget.memory_mb:g} MB")
    if over:
        record = replace(record, valid=max(record.valid, Validity.UNKNOWN), reasons=(*record.reasons, *over))
    return replace(record, cost=cost)


def check_words() -> tuple[str, ...]:
    """Return the names and codes of all checks, also of those that a program has added to `CHECKERS`."""
    return tuple(dict.fromkeys((*known_words(), *(checker.name for checker in CHECKERS))))


def judge(
    history: History | Path | str | Iterable[Event],
    dumps_dir: Path | str | None = None,
    only: Sequence[str] | None = None,
    *,
    without: Sequence[str] = (),
    budget: Budget = Budget(),
) -> Verdict:
    """Judge a run.

    `history` is a file, events in memory or a loaded history. `dumps_dir` is the folder with the dumps of the replicas,
    by default that of the file. `only` names the checks to run, `without` those to leave out; without a required check
    the verdict is unknown, unless another check finds a violation. Raises `HistoryError` for a file that is not a
    history, `KeyError` for a check that does not exist, and `OSError` if a file cannot be opened.
    """
    for word in (*(only or ()), *without):
        if word not in check_words():
            raise KeyError(f"there is no checker {word}; there are {', '.join(NAMES.values())}")
    only = None if only is None else [code_of(word) for word in only]
    without = [code_of(word) for word in without]
    if isinstance(history, (str, Path)):
        dumps_dir = Path(history).parent if dumps_dir is None else dumps_dir
        history = load_history(history)
    elif not isinstance(history, History):
        history = build_history(history)
    try:
        facts = gather(history, Path(dumps_dir) if dumps_dir is not None else None)
    except Exception as error:
        return _unreadable(history, error)
    required, waived = required_checkers(history), not_applicable(history)
    selected = [
        checker
        for checker in CHECKERS
        if (_applies(checker, facts) or checker.name in required if only is None else checker.name in only)
        and (checker.name in ALWAYS or checker.name not in waived)
        and checker.name not in without
    ]
    records = tuple(run_checker(checker, facts, budget) for checker in selected)
    return compose(facts, records, Path(dumps_dir) if dumps_dir is not None else None)


def _unreadable(history: History, error: Exception) -> Verdict:
    """Return the unknown verdict for a history on which `gather` crashed, which is a defect of brokerlab."""
    return Verdict(
        valid=Validity.UNKNOWN,
        why=(f"the history could not be evaluated: {_crash(error)}",),
        records=(),
        promise=promise_text(history),
        faults=(),
        seed=history.meta.seed,
        run=history.meta.run,
        headline=Validity.UNKNOWN.word,
        required=required_checkers(history),
        not_applicable=not_applicable(history),
        **about_system(history.meta),
    )


def _crash(error: Exception) -> str:
    last = traceback.extract_tb(error.__traceback__)[-1]
    return f"{type(error).__name__}: {error} ({Path(last.filename).name}:{last.lineno})"


def compose(facts: Facts, records: Sequence[Record], folder: Path | None = None) -> Verdict:
    """Compose the records of one run into its verdict. `folder` is that of the run; the advice may name its plan."""
    history = facts.history
    required = required_checkers(history)
    ran = {record.checker for record in records}
    missing = [name for name in required if name not in ran]
    valid = worst(record.valid for record in records)
    if missing:
        valid = max(valid, Validity.UNKNOWN)
    is_history_broken = is_broken(history)
    if is_history_broken:
        valid = Validity.UNKNOWN
    explanation = Explanation() if is_history_broken else _explained(facts, records, valid, missing, folder)
    return Verdict(
        valid=valid,
        why=_why(facts, records, missing, is_history_broken, valid),
        records=tuple(records),
        promise=promise_text(history),
        faults=tuple(fault_table(facts, records)),
        seed=history.meta.seed,
        run=history.meta.run,
        headline=_headline(records, valid) + (" (simulated)" if history.meta.simulated else ""),
        required=required,
        not_applicable=not_applicable(history),
        **about_system(history.meta),
        told=explanation.why,
        advice=explanation.advice,
        edits=explanation.edits,
    )


def _explained(
    facts: Facts, records: Sequence[Record], valid: Validity, missing: Sequence[str], folder: Path | None
) -> Explanation:
    """Explain a verdict. If the explanation crashes, the verdict stays the same and has the reasons of the checks."""
    try:
        return explain(facts, records, valid, missing, folder=folder)
    except Exception as error:
        plain = _why(facts, records, missing, False, valid)
        return Explanation((*plain, f"the run could not be explained: {_crash(error)}"))


def _headline(records: Sequence[Record], valid: Validity) -> str:
    """Return the headline of the verdict: its result, and in which mode C5 judged the order."""
    order = next((record for record in records if record.checker == "C5"), None)
    mode = f" — order: {order.mode}" if order is not None and order.mode else ""
    return f"{valid.word}{mode}"


def _why(
    facts: Facts, records: Sequence[Record], missing: Sequence[str], broken: bool, valid: Validity
) -> tuple[str, ...]:
    interrupted = (INTERRUPTED,) if facts.span.interrupted else ()
    reasons = list(interrupted if valid is not Validity.INVALID else ())  # what explains most comes first
    if broken:
        first = next((record for record in records if record.checker == "C0"), None)
        detail = f": {first.reasons[0]}" if first is not None and first.reasons else ""
        reasons.append(f"the history is broken, so nothing it shows can be relied on{detail}")
    reasons.extend(
        _survival(next((record for record in records if record.checker == "C1"), None), valid, facts.history.meta.words)
    )
    for level in (Validity.INVALID, Validity.UNKNOWN):
        for record in records:
            if record.valid is level:
                reasons.extend(f"{record.name}: {reason}" for reason in record.reasons)
    reasons.extend(f"{name_of(name)} is required and did not run" for name in missing)
    reasons.extend(interrupted)
    return tuple(dict.fromkeys(reasons))


def _survival(c1: Record | None, valid: Validity, words: Words) -> list[str]:
    """Return the first reasons: how many acknowledged messages survived, and how many with a weaker status."""
    if c1 is None:
        return []
    counts = c1.counts
    promised, weak = counts.get("SEND_OK", 0), counts.get("weaker status", 0)
    lost = counts.get("lost", 0) + counts.get("vanished", 0)
    weak_lost = counts.get("lost-weak (note)", 0)
    messages = f"messages {words.acknowledged}" if words.acknowledgement else "acknowledged messages"
    lines: list[str] = []
    if lost:
        lines.append(f"{lost} of {promised} {messages} are gone")
    elif valid is Validity.VALID:
        lines.append(f"all {promised} {messages} were there at the end, in order, and every required check passed")
    if weak:
        weak_fate = f"{weak_lost} of them are gone" if weak_lost else "none of them is proven gone"
        lines.append(f"{weak} messages were answered with a weaker status, which promises nothing; {weak_fate}")
    return lines


def promise_text(history: History) -> str:
    """Return a sentence that says what SEND_OK promised in this run, with a warning if flaws were planted."""
    alone = [
        name for name, group in sorted(history.meta.groups.items()) if group.role == "SYNC_MASTER" and group.copies <= 1
    ]
    warning = f" (SYNC_MASTER of {', '.join(alone)} waits for nobody: inSyncReplicas is 1)" if alone else ""
    if history.meta.weakened:
        warning += f". Weakened by {'; by '.join(history.meta.weakened)}"
    if history.meta.flaws:
        planted = ", ".join(history.meta.flaws)
        warning += f". Flaws are planted ({planted}), so this says nothing of a cluster without them"
    if history.meta.promise:
        return history.meta.promise + warning
    groups_by_promise: dict[str, list[str]] = {}  # one sentence for all groups of which it is true
    for name, group in sorted(history.meta.groups.items()):
        copies = "one copy" if group.copies <= 1 else f"{group.copies} copies"
        synced = group.is_synced
        if history.meta.elects(name) == "majority":
            disk = "synced" if synced else "written and not synced: weaker, a majority that loses power may lose it"
            promise = f"{copies} of {len(group.electors)}, {disk}"
        else:
            cache = "in the page cache (ASYNC_FLUSH): weaker, a loss of power may take it"
            promise = f"{copies}, the master's {'on disk (fsync)' if synced else cache}"
        groups_by_promise.setdefault(f"SEND_OK means {promise}", []).append(name)
    if len(groups_by_promise) == 1:
        return next(iter(groups_by_promise)) + warning
    parts = [f"{', '.join(names)}: {promise}" for promise, names in groups_by_promise.items()]
    return ("; ".join(parts) or "only SEND_OK is a promise") + warning


def fault_table(facts: Facts, records: Sequence[Record]) -> list[Mapping[str, Any]]:
    """Return a row for each fault: what was done, its proofs, its RTO and its RPO."""
    service: dict[str, Any] = {}
    consumers: dict[str, Any] = {}
    losses: dict[str, Any] = {}
    notices: dict[str, Any] = {}
    for record in records:
        if record.checker == "C14":
            service = record.details.get("service", {})
            consumers = {
                row["fault"]: row for row in record.details.get("recoveries", ()) if row["scope"] == "delivery"
            }
        if record.checker == "C16":
            losses = {row["fault"]: row for row in record.details.get("losses", ())}
        if record.checker == "C21":
            notices = {row["fault"]: row for row in record.details.get("notices", ())}
    return [
        {
            "id": window.id,
            "kind": window.kind,
            "title": window.title,
            "asked": window.asked,
            "targets": list(window.targets),
            "done": window.done,
            "from": [window.inject_begin / 1e9, window.inject_end / 1e9],
            "to": [window.heal_begin / 1e9, window.heal_end / 1e9],
            "healed": window.heal_seen,
            "permanent": window.permanent,
            "injection proven": window.injected.value,
            "healing proven": window.healed.value,
            "rto": service.get(window.id),
            "consumer rto": consumers.get(window.id),
            "rpo": losses.get(window.id),
            "evidence": dict(window.evidence),
            **({"noticed": notices[window.id]} if window.id in notices else {}),
        }
        for window in facts.windows
    ]
