"""Checks histories of FIFO and unordered queues, with exactly-once, at-most-once, at-least-once or per-key delivery."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

import numpy as np

from checkers.linearizability import delivery_contracts, linearizations, queues
from checkers.linearizability.compiled import core_for
from checkers.linearizability.decision import (
    Decision,
    Delivery,
    Engine,
    Explanation,
    Loss,
    Options,
    Witness,
    linear_time_decision,
    nonzero_counts,
)
from checkers.linearizability.encoding import encode_model
from checkers.linearizability.operations import NEVER, NULL, Code, HistoryError, Int, Operation, Operations
from checkers.results.verdict import Validity, kept_per_type
lazy from checkers.linearizability import specifications
lazy from checkers.linearizability.search import search_columns

DOUBTFUL: Final = "perhaps anomalies"
_OF_ONE_KEY: Final = ("order", "lost")
"""Anomalies that exist only among the operations of one key; the other classes are counted for all keys together."""


class QueueChecker:
    """Decides `fifo-queue` and `total-queue`."""

    def __init__(self, *, ordered: bool) -> None:
        self.ordered = ordered
        self.name = "fifo-queue" if ordered else "total-queue"

    def decide(self, operations: Operations | Sequence[Operation], options: Options) -> Decision:
        """Decide by counting events where values are unique, else by search."""
        delivery = options.delivery
        if delivery == delivery_contracts.PER_KEY and not self.ordered:
            raise HistoryError(f"{delivery_contracts.PER_KEY} is a contract about order, which only fifo-queue has")
        all_ops = encode_model(self.name, operations, options.init)
        ops = delivery_contracts.apply_contract(all_ops, delivery)
        counted = _count_anomalies(
            ops, delivery, ordered=self.ordered and delivery != delivery_contracts.PER_KEY, engine=options.engine
        )
        if counted is None and delivery != "exactly-once":
            return _undecided(self.name, ops, delivery)
        if counted is None:
            why = "some value was put in more than once, so dequeues cannot be told apart"
            step, initial = (specifications.fifo, ()) if self.ordered else specifications.bag_for(ops)
            return search_columns(self.name, ops, step, initial, options.budget, options.engine, why)
        counts, metrics = counted
        if delivery == "at-most-once":
            metrics["missing"] = int(
                np.count_nonzero(all_ops.f == Code.ENQUEUE) - np.count_nonzero(ops.f == Code.ENQUEUE)
            )
        if delivery == delivery_contracts.PER_KEY:
            return _decide_by_key(self.name, ops, counts, metrics, options.engine)

        def explain() -> Explanation:
            queue = _analyse(ops, delivery, ordered=self.ordered)
            return Explanation(queues.witnesses(queue), loss=_loss(queue))

        def order() -> tuple[int, ...]:
            return linearizations.queue_order(queues.sweep(ops, ordered=self.ordered))

        unknown_drain = not self.ordered and bool(((ops.f == Code.DRAIN) & (ops.ret == NEVER)).any())
        decision = linear_time_decision(
            self.name,
            ops,
            counts,
            method="counting over events (FIFO queue, linear time)" if self.ordered else "counting a value (bag)",
            why="every value was put in once" + _contract_text(delivery),
            engine=_engine(options.engine),
            explain=explain,
            order=None if unknown_drain else order,
            metrics=metrics,
        )
        decision = decision if self.ordered else _unknown_if_not_drained(decision, delivery)
        return _unknown_if_explainable(decision, metrics)


def _engine(engine: Engine) -> str:
    return "fallback" if core_for(engine) is None else "core"


def _contract_text(delivery: Delivery) -> str:
    """Return the part of a decision's reason that names the delivery contract."""
    return "" if delivery == "exactly-once" else f"; the contract is {delivery}"


def _count_anomalies(
    ops: Operations, delivery: Delivery, *, ordered: bool, engine: Engine
) -> tuple[dict[str, int], dict[str, int]] | None:
    """Return the number of anomalies of each class, and the metrics; None where values are not unique."""
    core = core_for(engine)
    may_repeat = delivery in ("at-least-once", delivery_contracts.PER_KEY)
    if core is None or (may_repeat and (((ops.f == Code.DEQUEUE) & (ops.a == NULL)) | (ops.f == Code.DRAIN)).any()):
        queue = queues.sweep(ops, ordered=ordered)
        doubtful = delivery_contracts.remove_explainable(queue) if may_repeat and not queue.ambiguous else 0
        return None if queue.ambiguous else (queue.counts, {**queue.metrics, DOUBTFUL: doubtful})
    numbers = core.queue(ops.call, ops.ret, ops.f, ops.a, ordered)
    if numbers is None:
        return None
    at = len(queues.CLASSES)
    return nonzero_counts(queues.CLASSES, numbers[:at]), dict(zip(queues.METRICS, numbers[at:], strict=True))


def _analyse(ops: Operations, delivery: Delivery, *, ordered: bool) -> queues.Queue:
    """Return the analysis of a queue with only those anomalies that its delivery contract forbids."""
    queue = queues.sweep(ops, ordered=ordered)
    if delivery in ("at-least-once", delivery_contracts.PER_KEY):
        delivery_contracts.remove_explainable(queue)
    return queue


def _loss(queue: queues.Queue) -> Loss | None:
    """Return the values that were in before the last drain began, or in a FIFO queue before one that came out was put
    in, and that nobody saw again; None unless there are more than unanswered calls can have taken."""
    ops = queue.ops
    assert ops.a is not None
    empties = np.flatnonzero((ops.f == Code.EMPTY) & (ops.ret != NEVER))
    later = np.concatenate([empties, queue.enqueue])
    last_look = int(ops.call[later].max()) if queue.ordered and len(later) else _last_drain(ops, empties)
    if last_look is None or ((ops.f == Code.DRAIN) & (ops.ret == NEVER)).any():
        return None
    gone = np.sort(queue.lost[ops.ret[queue.lost] < last_look])
    if len(gone) <= len(queue.takers):
        return None
    acknowledged = int(np.count_nonzero((ops.f == Code.ENQUEUE) & (ops.ret != NEVER)))
    return Loss(
        tuple(ops.value(number) for number in ops.a[gone].tolist()), len(gone) - len(queue.takers), acknowledged
    )


def _unknown_if_explainable(decision: Decision, metrics: dict[str, int]) -> Decision:
    """Return an unknown decision if there are anomalies that a pending dequeue may explain, and no certain one."""
    if decision.validity is not Validity.VALID or not metrics.get(DOUBTFUL):
        return decision
    reason = "a late value may have been delivered first to a dequeue of unknown outcome, and then have come out again"
    return replace(decision, validity=Validity.UNKNOWN, reasons=(reason,), decided=0.0, order=None)


def _undecided(name: str, ops: Operations, delivery: Delivery) -> Decision:
    """Return the unknown decision for a contract that needs unique values."""
    return Decision(
        model=name,
        validity=Validity.UNKNOWN,
        method="none",
        why="some value was put in more than once",
        engine="none",
        operations=ops,
        reasons=(f"the contract {delivery} can only be judged where every value was put in once",),
        decided=0.0,
    )


def _decide_by_key(
    name: str, ops: Operations, counts: dict[str, int], metrics: dict[str, int], engine: Engine
) -> Decision:
    """Decide the order of each key alone. `counts` are the anomalies of all keys together, whatever the order."""
    assert ops.a is not None
    parts = delivery_contracts.rows_by_key(ops)
    illegal_parts: list[Int] = []
    pending_dequeues = np.flatnonzero((ops.f == Code.DEQUEUE) & (ops.a == NULL))

    def counted_in(rows: Int) -> tuple[dict[str, int], dict[str, int]]:
        part = delivery_contracts.rows_of(ops, rows)
        counted = _count_anomalies(part, delivery_contracts.PER_KEY, ordered=True, engine=engine)
        assert counted is not None  # values are unique among all keys
        return counted

    for rows in parts:
        counted = counted_in(rows)
        if "order" in counted[0] and len(pending_dequeues):  # one of these may have been a first delivery of this key
            rows = np.union1d(rows, pending_dequeues)
            counted = counted_in(rows)
        metrics[DOUBTFUL] = metrics.get(DOUBTFUL, 0) + counted[1].get(DOUBTFUL, 0)
        order_counts = {kind: count for kind, count in counted[0].items() if kind in _OF_ONE_KEY}
        for kind, count in order_counts.items():
            counts[kind] = counts.get(kind, 0) + count
        if order_counts:
            illegal_parts.append(rows)

    def swept(rows: Int) -> queues.Queue:
        return _analyse(delivery_contracts.rows_of(ops, rows), delivery_contracts.PER_KEY, ordered=True)

    def explain() -> Explanation:
        whole = _analyse(ops, delivery_contracts.PER_KEY, ordered=False)
        witnesses = list(queues.witnesses(whole))
        for rows in illegal_parts:
            witnesses += [
                Witness(witness.anomaly, tuple(int(rows[row]) for row in witness.rows), witness.text)
                for witness in queues.witnesses(swept(rows))
                if witness.anomaly in _OF_ONE_KEY
            ]
        return Explanation(tuple(witnesses[: kept_per_type() * len(queues.CLASSES)]), loss=_loss(whole))

    def order() -> tuple[int, ...]:
        counted: list[tuple[int, int, int]] = []
        for rows in parts:
            latest = -NEVER
            for place, row in enumerate(linearizations.queue_order(swept(rows))):
                latest = max(latest, int(ops.call[rows[row]]))
                counted.append((latest, place, int(rows[row])))
        counted.sort(key=lambda witness: witness[0])
        return tuple(row for _, _, row in counted)

    has_order = not bool(((ops.f == Code.EMPTY) | ((ops.f == Code.DEQUEUE) & (ops.a == NULL))).any())
    decision = linear_time_decision(
        name,
        ops,
        counts,
        method="counting over events, key by key (a FIFO queue a key, linear time)",
        why=f"every value was put in once; order is promised only within each of {len(parts)} key(s)",
        engine=_engine(engine),
        explain=explain,
        order=order if has_order else None,
        metrics=metrics,
    )
    if decision.validity is Validity.VALID and len(parts) > 1 and metrics["missing"] and metrics["unknown dequeues"]:
        reason = "dequeues of unknown outcome may have taken the missing values, but of which key is not known"
        return replace(decision, validity=Validity.UNKNOWN, reasons=(reason,), decided=0.0, order=None)
    return _unknown_if_explainable(decision, metrics)


def _unknown_if_not_drained(decision: Decision, delivery: Delivery) -> Decision:
    """Return an unknown decision if acknowledged values were never seen again and no later drain looked for them."""
    ops = decision.operations
    if decision.validity is not Validity.VALID or not decision.metrics["missing"] or delivery == "at-most-once":
        return decision
    last_drain = _last_drain(ops, np.flatnonzero((ops.f == Code.EMPTY) & (ops.ret != NEVER)))
    missing_enqueues = queues.sweep(ops, ordered=False).lost
    undecided = (
        int(np.count_nonzero(ops.ret[missing_enqueues] >= last_drain))
        if last_drain is not None
        else len(missing_enqueues)
    )
    if undecided:
        decision.validity = Validity.UNKNOWN
        decision.decided = 1 - undecided / max(len(ops), 1)
        missing_text = f"{undecided} acknowledged values were never seen again"
        decision.reasons = (f"{missing_text}, and no drain was called after them: they may still be inside",)
    return decision


def _last_drain(ops: Operations, rows: Int) -> int | None:
    """Return the latest call of an answered drain; if there are only columns, of a dequeue that found nothing."""
    if ops.source is not None:
        rows = np.array(
            [row for row in rows.tolist() if (op := ops.operation(row)) and op.f == "drain"], dtype=np.int64
        )
    return int(ops.call[rows].max()) if len(rows) else None
