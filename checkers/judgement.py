"""Lists all checks, chooses those that a run needs, and runs them. `checkers.run_verdict` makes the verdict of their
results.

Judging a stored history again gives the same verdict, since no check uses a clock or random numbers. Only the cost
depends on the machine, and whether a check exceeds its budget, which makes it unknown.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from checkers.check_budget import DEFAULT_BUDGET, record_within_budget
from checkers.check_budget import Budget as Budget
from checkers.check_names import NAMES, CheckCode, code_of, known_words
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
from checkers.checks.replication.reported_terms import has_reported_terms
from checkers.checks.service.monitoring_notices import check_monitoring, is_watched
from checkers.checks.service.programs_go_on import check_programs, has_programs
from checkers.checks.service.progress_with_quorum import check_no_hang, check_progress, hangs
from checkers.checks.service.recovery_time import check_recovery_time
from checkers.checks.service.routes_lead_to_leaders import check_routes
from checkers.checks.soundness.faults_proven import check_fault_proof
from checkers.checks.soundness.history_sound import check_history_sound
from checkers.checks.soundness.invariants_hold import BROKEN, TOTALS, check_invariants
from checkers.checks.soundness.processes_healthy import check_process_health
from checkers.facts.facts import Facts, gather
from checkers.facts.node_samples import EVENT as SAMPLES
from checkers.history.builder import build_history, load_history
from checkers.history.columns import History
from checkers.history.event import Event
from checkers.node_logs.traces import Recognizer
from checkers.run_verdict import INTERRUPTED as INTERRUPTED
from checkers.run_verdict import not_applicable, unreadable_verdict, verdict_of
from checkers.server_evidence import with_server_evidence
from checkers.verdict import Record, Validity, Verdict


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
    abilities = facts.history.meta.abilities
    return abilities.one_leader_per_term and (abilities.durable_terms or has_reported_terms(facts))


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
    Checker(CheckCode.HISTORY_SOUND, "history and activity", check_history_sound),
    Checker(CheckCode.FAULTS_PROVEN, "faults are proven", check_fault_proof),
    Checker(CheckCode.ACKNOWLEDGED_SURVIVE, "acknowledged messages survive", check_acknowledged_survive),
    Checker(CheckCode.INVARIANTS_HOLD, "invariants hold at every step", check_invariants, has(BROKEN, TOTALS)),
    Checker(CheckCode.SET_KEEPS_ELEMENTS, "a set keeps its elements", check_set, has("add")),
    Checker(CheckCode.SET_ELEMENTS_STAY, "elements of a set stay once known", check_set_full, has("add")),
    Checker(
        CheckCode.FIRST_IN_FIRST_OUT, "queues give first what was put in first", check_first_in_first_out, has_streams
    ),
    Checker(CheckCode.LOG_FOLLOWS_TIME, "order of the log agrees with real time", check_log_follows_time),
    Checker(CheckCode.READ_AS_WRITTEN, "queues read as they were written", check_read_as_written),
    Checker(CheckCode.REPLICAS_AGREE, "replicas agree", check_replicas_agree),
    Checker(CheckCode.ONE_LEADER_PER_TERM, "one leader a term, and deposed ones are silent", check_leaders, has_terms),
    Checker(CheckCode.POSITIONS_GO_FORWARD, "positions only go forward", check_positions, is_raft),
    Checker(CheckCode.ACKNOWLEDGEMENT_LEVELS_HOLD, "each level of acknowledgement holds", check_acknowledgement_levels),
    Checker(
        CheckCode.CONSUMER_OFFSETS_KEPT,
        "consumer offsets are found again",
        check_consumer_offsets,
        has_answer("fetch-offset"),
    ),
    Checker(CheckCode.NO_DIRTY_READS, "nothing read is taken back", check_dirty_reads),
    Checker(CheckCode.REGISTERS_LINEARIZABLE, "registers are linearizable", check_registers, has(*REGISTER_OPERATIONS)),
    Checker(CheckCode.RECOVERY_TIME, "time to recover", check_recovery_time),
    Checker(CheckCode.PROGRESS_WITH_QUORUM, "progress whenever a quorum is reachable", check_progress, owes_progress),
    Checker(CheckCode.LOSS_PER_FAULT, "data lost per fault", check_loss),
    Checker(CheckCode.LATENCY, "latency", check_latency),
    Checker(CheckCode.ROUTES_LEAD_TO_LEADERS, "routes lead to who serves", check_routes, has("route")),
    Checker(CheckCode.PROCESSES_HEALTHY, "processes stay healthy", check_process_health),
    Checker(CheckCode.MONITORING_NOTICES, "the monitoring notices", check_monitoring, is_watched),
    Checker(CheckCode.NODES_STAY_STEADY, "nodes without faults stay steady", check_nodes_steady, has(SAMPLES)),
    Checker(
        CheckCode.TRANSACTIONS_HOLD,
        "transactions hold",
        check_transactions,
        lambda facts: facts.history.meta.has_transactions,
    ),
    Checker(
        CheckCode.RECEIVED_UNTIL_ACKNOWLEDGED,
        "messages come until they are acknowledged",
        check_received,
        has("receive"),
    ),
    Checker(
        CheckCode.PROGRAMS_GO_ON,
        "programs go on, and handle every message",
        check_programs,
        has_programs,
    ),
    Checker("delivery", "consumers get every promised message", check_delivery),
)
"""All checkers in the order they run."""

NO_HANG: Final = Checker(
    CheckCode.PROGRESS_WITH_QUORUM, "progress whenever a quorum is reachable", check_no_hang, lambda f: bool(hangs(f))
)
"""Takes the place of C15 in a run to which that does not apply, if a group never served again."""

REQUIRED: Final = (
    CheckCode.HISTORY_SOUND,
    CheckCode.ACKNOWLEDGED_SURVIVE,
    CheckCode.LOG_FOLLOWS_TIME,
    CheckCode.READ_AS_WRITTEN,
    CheckCode.REPLICAS_AGREE,
    CheckCode.LOSS_PER_FAULT,
    CheckCode.FAULTS_PROVEN,
    CheckCode.PROCESSES_HEALTHY,
)
ALWAYS: Final = (CheckCode.HISTORY_SOUND, CheckCode.ACKNOWLEDGED_SURVIVE, CheckCode.FAULTS_PROVEN)
"""Checks that are required even if a run declares them as not applicable."""

OF_LOSSES: Final = frozenset(
    {CheckCode.ACKNOWLEDGED_SURVIVE, CheckCode.ACKNOWLEDGEMENT_LEVELS_HOLD, CheckCode.LOSS_PER_FAULT}
)
"""The checks that see what came after the restart of a cluster that hung."""
OF_FINAL_READ: Final = OF_LOSSES | {
    CheckCode.FIRST_IN_FIRST_OUT,
    CheckCode.LOG_FOLLOWS_TIME,
    CheckCode.NO_DIRTY_READS,
    CheckCode.READ_AS_WRITTEN,
    CheckCode.RECEIVED_UNTIL_ACKNOWLEDGED,
    CheckCode.REPLICAS_AGREE,
    CheckCode.TRANSACTIONS_HOLD,
    "delivery",
}
"""Those that see it if the restart has removed no message. Otherwise they would report its consequences."""


def required_checkers(history: History) -> tuple[str, ...]:
    """Return the codes of the checkers without which a run cannot be valid."""
    names = list(REQUIRED)
    abilities = history.meta.abilities
    fails_over = abilities.one_leader_per_term or abilities.owes_progress
    by_ability = {
        CheckCode.ONE_LEADER_PER_TERM: abilities.durable_terms,
        CheckCode.POSITIONS_GO_FORWARD: abilities.commits_by_majority,
        CheckCode.ACKNOWLEDGEMENT_LEVELS_HOLD: fails_over,
        CheckCode.NO_DIRTY_READS: fails_over,
        CheckCode.PROGRESS_WITH_QUORUM: abilities.owes_progress,
    }
    names += [name for name, is_required in by_ability.items() if is_required]
    if history.meta.consumer_groups:
        names.append("delivery")
    names += [code_of(word) for word in history.meta.required]
    waived = not_applicable(history)
    return tuple(name for name in dict.fromkeys(names) if name in ALWAYS or name not in waived)


def _applies(checker: Checker, facts: Facts) -> bool:
    """Tell whether a check applies to a run. If its test crashes, the check runs, and reports the problem itself."""
    try:
        return checker.applies(facts)
    except Exception:
        return True


def run_checker(checker: Checker, facts: Facts, budget: Budget) -> Record:
    """Run one check. An exception or an exceeded budget makes its record unknown, never valid. A violation from
    before the restart of a cluster that hung stays, even if the restart has repaired it."""
    record = record_within_budget(checker.name, checker.title, checker.check, facts.before_restart or facts, budget)
    if facts.before_restart is None or facts.restart is None:
        return record
    if checker.name not in (OF_LOSSES if facts.restart.doubtful else OF_FINAL_READ):
        return record
    later = record_within_budget(checker.name, checker.title, checker.check, facts, budget)
    return record if record.valid is Validity.INVALID and later.valid is not Validity.INVALID else later


def check_words() -> tuple[str, ...]:
    """Return the names and codes of all checks, also of those that a program has added to `CHECKERS`."""
    return tuple(dict.fromkeys((*known_words(), *(checker.name for checker in CHECKERS))))


def judge(
    history: History | Path | str | Iterable[Event],
    dumps_dir: Path | str | None = None,
    only: Sequence[str] | None = None,
    *,
    without: Sequence[str] = (),
    budget: Budget = DEFAULT_BUDGET,
    recognize: Recognizer | None = None,
) -> Verdict:
    """Judge a run.

    `history` is a file, events in memory or a loaded history. `dumps_dir` is the folder with the dumps of the replicas,
    by default that of the file. `only` names the checks to run, `without` those to leave out; without a required check
    the verdict is unknown, unless another check finds a violation. Raises `HistoryError` for a file that is not a
    history, `KeyError` for a check that does not exist, and `OSError` if a file cannot be opened.

    `recognize` names the known defects of the tested system that the evidence of a loss matches.
    """
    only_codes = None if only is None else _codes_of(only)
    without_codes = _codes_of(without)
    folder = None if dumps_dir is None else Path(dumps_dir)
    if isinstance(history, (str, Path)):
        folder = folder or Path(history).parent
        history = load_history(history)
    elif not isinstance(history, History):
        history = build_history(history)
    try:
        facts = gather(history, folder)
    except Exception as error:
        return unreadable_verdict(history, required_checkers(history), error)
    selected = _selected_checkers(facts, only_codes, without_codes)
    verdict = compose(facts, [run_checker(checker, facts, budget) for checker in selected], folder)
    return with_server_evidence(verdict, facts, folder, recognize)


def _codes_of(words: Sequence[str]) -> list[str]:
    """Return the codes of checks that are given by name or code. Raises `KeyError` for one that does not exist."""
    for word in words:
        if word not in check_words():
            raise KeyError(f"there is no checker {word}; there are {', '.join(NAMES.values())}")
    return [code_of(word) for word in words]


def _selected_checkers(facts: Facts, only: Sequence[str] | None, without: Sequence[str]) -> list[Checker]:
    """Return the checks to run: those in `only`, or else all that apply or are required. Those in `without` and those
    that the run waives are left out."""
    if only is None:
        required = required_checkers(facts.history)
        wanted = [checker for checker in CHECKERS if _applies(checker, facts) or checker.name in required]
    else:
        wanted = [checker for checker in CHECKERS if checker.name in only]
    waived = not_applicable(facts.history).keys() - ALWAYS
    wanted = [checker for checker in wanted if checker.name not in waived]
    is_left_out = all(checker.name != NO_HANG.name for checker in wanted)
    if is_left_out and (only is None or NO_HANG.name in only) and _applies(NO_HANG, facts.before_restart or facts):
        wanted.append(NO_HANG)
    return [checker for checker in wanted if checker.name not in without]


def compose(facts: Facts, records: Sequence[Record], folder: Path | None = None) -> Verdict:
    """Compose the records of one run into its verdict. `folder` is that of the run; the advice may name its plan."""
    return verdict_of(facts, records, required_checkers(facts.history), folder)
