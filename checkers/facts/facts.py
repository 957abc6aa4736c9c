"""Derives from a run's history all that the checks share, such as its faults, queue contents and lost messages.

`gather` does so once and returns a `Facts` object. This module also reads how the tested cluster differs from the one
that the user has described.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np

from checkers.declarations.drain_rules import DrainRule
from checkers.facts.absence_proofs import queues_by_group, queues_failing_only_rule
from checkers.facts.causes.cleanup import possible_cleanup
from checkers.facts.causes.retention import Retention, judge_retention
from checkers.facts.drain import Doubt, Drain, judge_drain, promises, queue_scopes
from checkers.facts.fates import fates_of
from checkers.facts.faults.nemesis_events import Phases, phases, recorded_faults
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.faults.restarts import recorded_hangs
from checkers.facts.faults.user_faults import with_observed_effects
from checkers.facts.leaders.send_terms import send_terms
from checkers.facts.machine.older_pauses import inferred_pauses
from checkers.facts.observations import Observed, observe
from checkers.facts.queues.bound_queues import storing_queues
from checkers.facts.queues.queue_logs import QueueLogs, queue_logs
from checkers.facts.queues.subscriptions import named_queues
from checkers.facts.replica_dumps import load_replicas
from checkers.facts.run_facts import Facts as Facts
from checkers.facts.run_facts import Lost, lost_sends
from checkers.facts.service.client_absences import without_client_faults
from checkers.facts.service.hangs import facts_with_restart, history_before
from checkers.facts.topic_readings import judge_readings
from checkers.history.columns import OK, History, Int, Mask


def _trust_queues_trimmed_by_limits(drain: Drain, queue_of_send: Int, is_missing: Mask, is_removed: Mask) -> Drain:
    """Make the final read (drain) of a trimmed queue conclusive if declared limits explain all that it lacks.

    `is_missing` marks the acknowledged sends that the read lacks, and `is_removed` those that such a limit has deleted.
    """
    if not is_removed.any():  # no limit has acted, so none explains a trimmed queue
        return drain
    is_unexplained = is_missing & ~is_removed
    trimmed = queues_failing_only_rule(drain, DrainRule.RETAINED)  # trimming is their only flaw
    explained = [queue for queue in trimmed if not is_unexplained[queue_of_send == queue].any()]
    return _without_retention_doubt(drain, explained)


def _without_retention_doubt(drain: Drain, queues: Iterable[int]) -> Drain:
    """Return a copy of the final read's result (`drain`) in which retention is ruled out for these queues.

    `doubts` has the reasons why a queue's missing messages may not be lost. A queue with none left is `decided`.
    """
    decided = drain.is_conclusive_by_queue.copy()
    doubts = dict(drain.doubts)
    for queue in queues:
        doubts[queue] = tuple(doubt for doubt in doubts[queue] if doubt.rule != DrainRule.RETAINED)
        if not doubts[queue]:
            decided[queue] = True
            del doubts[queue]
    return replace(drain, decided=decided, doubts=doubts)


def _queues_wrongly_reported_trimmed(
    history: History, faults: Sequence[RecordedFault], drain: Drain, observed: Observed
) -> list[int]:
    """Return the queues that seemed trimmed by retention at the final read (drain), although the brokers of their group
    cannot have deleted anything."""
    trimmed = [queue for queue in drain.doubts if _is_reported_trimmed(drain, history.queues[queue])]
    wrongly_reported = []
    for group, queues in queues_by_group(history, trimmed).items():
        reason_to_delete = possible_cleanup(history, faults, observed.of_group(group))
        if not reason_to_delete:
            wrongly_reported += queues
    return wrongly_reported


def _is_reported_trimmed(drain: Drain, queue_name: str) -> bool:
    """Tell whether the lab reported that a queue had not retained its oldest messages."""
    has_retained_all = drain.step(DrainRule.RETAINED, queue_scopes(queue_name))  # None without a report
    return has_retained_all is False


def _distrust_queues_where_retention_hides_loss(
    history: History, drain: Drain, retention: Retention, queue_of_send: Int, lost: Lost
) -> Drain:
    """Make the final read (drain) inconclusive for each queue in which a retention limit may hide a loss.

    Such a queue is no longer `decided`, and gets retention as the reason (`doubts`) unless it already has one.
    """
    decided = drain.is_conclusive_by_queue.copy()
    doubts = dict(drain.doubts)
    hidden_sends = _sends_hidden_by_retention(history, retention, lost)
    their_queues = queue_of_send[hidden_sends]
    for queue in np.unique(their_queues).tolist():
        decided[queue] = False
        doubts.setdefault(queue, (_retention_doubt(history, retention, hidden_sends[their_queues == queue]),))
    return replace(drain, decided=decided, doubts=doubts)


def _retention_doubt(history: History, retention: Retention, send_rows: Int) -> Doubt:
    """Return a doubt that names the retention settings which may have removed the messages of these sends."""
    setting_names = retention.settings(history, history.sends.value[send_rows])
    return Doubt(DrainRule.RETAINED, f"{', '.join(setting_names)} removes old messages")


def _sends_hidden_by_retention(history: History, retention: Retention, lost: Lost) -> Int:
    """Return the rows of the missing sends whose loss cannot be told from their removal by a retention limit.

    If retention would have deleted a message anyway, only a consumer can show whether it was lost before. So in a run
    without consumers, even the messages that certainly expired (`lost.removed`) are included.
    """
    perhaps_removed = _perhaps_removed_by_limit(history, retention, send_rows=lost.undecided)
    if history.meta.consumer_groups:
        return perhaps_removed
    return np.union1d(perhaps_removed, lost.removed)


def _perhaps_removed_by_limit(history: History, retention: Retention, send_rows: Int) -> Int:
    """Return the sends in `send_rows` that retention may or may not have removed (`doubtful`), except those that a
    fault or another step may have lost (`contested`)."""
    messages = history.sends.value[send_rows]
    is_possible: Mask = retention.doubtful[messages] & ~retention.contested[messages]
    return send_rows[is_possible]


def gather(history: History, dumps: Path | None = None, model: Any = None) -> Facts:
    """Derive from a run's history what all checks need (`Facts`), such as its faults and its lost messages.

    `dumps` is the folder with the replicas' logs. `model` judges workloads of calls, such as a key-value store's.
    """
    facts = _derive_facts(history, dumps, model)
    if not (hangs := tuple(recorded_hangs(history))):
        return facts
    # The cluster hung, and the lab has restarted it. The run up to that point is evaluated as well.
    before_restart = _derive_facts(history_before(history, hangs[0].index), dumps, model)
    return facts_with_restart(before_restart, facts, hangs)


def _derive_facts(history: History, dumps: Path | None, model: Any) -> Facts:
    """Derive what all checks need from a history: its faults, the final read of the queues (drain), the replicas' logs,
    what retention has removed, and from those the fate of each message."""
    span = phases(history)
    observed = observe(history)
    faults = with_observed_effects(history, observed, recorded_faults(history, span))
    raw_drain, logs, retention = _judge_final_read(history, faults, span)
    replicas = load_replicas(history, dumps)
    sends = history.sends
    is_acknowledged = promises(history)
    is_missing = is_acknowledged & ~logs.in_final_read_by_value[sends.value]
    queue_of_send = storing_queues(history, named_queues(history))
    # A queue that lacks its oldest messages proves no loss, unless declared limits explain the gap or the brokers
    # cannot have deleted anything. Settle that before counting the losses.
    drain = _trust_queues_trimmed_by_limits(raw_drain, queue_of_send, is_missing, retention.removed[sends.value])
    drain = _without_retention_doubt(drain, _queues_wrongly_reported_trimmed(history, faults, drain, observed))
    fates = fates_of(history, faults, drain, logs, replicas, retention, queue_of_send)
    lost = lost_sends(history, fates)
    return Facts(
        history=history,
        span=span,
        faults=faults,
        # Only the missing messages show in which queues retention may hide a loss.
        drain=_distrust_queues_where_retention_hides_loss(history, drain, retention, queue_of_send, lost),
        logs=logs,
        replicas=replicas,
        promised=is_acknowledged,
        weak=(sends.type == OK) & ~is_acknowledged,
        send_queue=queue_of_send,
        send_term=send_terms(history, replicas),
        lost=lost,
        observed=observed,
        retention=retention,
        model=model,
        fates=fates,
        suspected_pauses=inferred_pauses(history, observed),
    )


def _judge_final_read(
    history: History, faults: Sequence[RecordedFault], span: Phases
) -> tuple[Drain, QueueLogs, Retention]:
    """Evaluate the final read (drain), and derive from it what the queues held and what retention has removed."""
    load_end = span.load_end if "load-end" in span.seen else 0  # 0: not recorded
    # If users' own programs made the load, the lab's readings of their topics stand in for the final read.
    drain = judge_readings(history) if history.meta.traits.from_programs else judge_drain(history, faults, load_end)
    logs = queue_logs(history, without_client_faults(history, faults), drain)
    retention = judge_retention(history, faults, drain, logs)
    # Each queue is read twice. If the results differ and there are retention limits, compare them again without the
    # messages that may have expired, which are known only now.
    if drain.unstable and history.meta.claims.limits:
        drain = judge_drain(history, faults, load_end, gone_from=retention.perhaps_gone)
    return drain, logs, retention


# --- Reads why the tested cluster is not the one that the user has described. Such a run cannot be valid.


def differences_of(history: History) -> list[str]:
    """Return why the tested cluster is not the user's: as the lab knew it when the load ended, or else at its start."""
    noted = [event.value for event in history.lab("differences") if isinstance(event.value, list)]
    return [str(sentence) for sentence in noted[-1]] if noted else history.meta.claims.differences
