"""For `lab assess`: classifies the result of each failure scenario, such as a loss or no recovery, and sums them up."""

from collections.abc import Iterable
from dataclasses import replace
from enum import Enum, auto

from lab.advice.assessment.event_result import PRODUCERS, VALID, Row
from lab.advice.assessment.event_result import Result as Result


class Harm(Enum):
    """What an invalid row meant for clients."""

    MISSED_BY_CONSUMERS = auto()  # no broker is known to lack any of the lost messages
    LOST = auto()
    NO_RECOVERY = auto()
    LOSS_UNDECIDED = auto()
    NO_LOSS_PROVEN = auto()
    NO_LOSS_AND_SERVED = auto()


def row_result(row: Row, *, with_limit: bool = True) -> Result:
    """Return the kind of an event's result, such as a loss or a failed check; the worst if several apply. With
    `with_limit` false, a downtime above --downtime is ignored."""
    return row.result if with_limit else replace(row, judgement=replace(row.judgement, exceeds_downtime=False)).result


def classify_harm(row: Row) -> Harm:
    """Return what an invalid event meant for clients: a loss, no recovery, or only a failed check."""
    if row.measured.lost:
        return Harm.MISSED_BY_CONSUMERS if row.measured.lost == row.measured.never_handled else Harm.LOST
    if row.measured.never_recovered:
        return Harm.NO_RECOVERY
    if not row.judgement.is_decided:
        return Harm.LOSS_UNDECIDED
    has_resumed = all(
        down and down[1] is not None for down in (row.measured.producers_down_s, row.measured.consumers_down_s)
    )
    return Harm.NO_LOSS_AND_SERVED if has_resumed else Harm.NO_LOSS_PROVEN


def excludes_loss(row: Row) -> bool:
    """Return whether a run proves that no message was lost: it is valid, and its losses were counted and are 0."""
    return row.verdict == VALID and row.measured.lost == 0


def is_safe_and_serves(row: Row) -> bool:
    """Return whether an event lost nothing, as promised, and sends resumed during the fault without an operator."""
    return (
        row_result(row) is Result.PROMISED
        and PRODUCERS not in row.measured.waited_for_healing
        and not row.measured.operator
    )


class Table:
    """The rows of one cluster, grouped by what they have shown. Each list keeps the order of the rows.

    An event that was not run again with the advice needs no result if it was survived before and is promised now.
    """

    def __init__(self, rows: Iterable[Row]) -> None:
        """Sort the results of a cluster's events into lists by what each has shown. `lucky` are the valid ones that the
        settings do not guarantee, and `at_risk` those of them in which sends were acknowledged too early."""
        self.rows = list(rows)
        self.applicable = [
            row
            for row in self.rows
            if row.policy.is_applicable and not (row.policy.is_skipped and row.judgement.is_promised)
        ]
        self.skipped = [row for row in self.rows if row.policy.is_skipped]
        self.losing = self._rows_with_result(Result.LOSS)
        self.unstarted = self._rows_with_result(Result.NO_START)
        self.without_failover = self._rows_with_result(Result.NO_FAILOVER)
        self.unrecovered = self._rows_with_result(Result.NO_RECOVERY)
        self.failed_checks = self._rows_with_result(Result.FAILED_CHECK)
        self.untried = self._rows_with_result(Result.NOT_TRIED, Result.NOT_APPLICABLE)
        self.undecided = self._rows_with_result(Result.UNDECIDED)
        self.valid = self._rows_with_result(Result.PROMISED, Result.UNPROMISED, Result.AT_RISK, Result.ENDLESS_DOWNTIME)
        self.lucky = [row for row in self.valid if not row.judgement.is_promised]
        self.at_risk = [row for row in self.lucky if row.measured.is_at_risk]
        self.stalling = [row for row in self.rows if row.measured.stalls]
        self.too_slow = [row for row in self.rows if row.judgement.exceeds_downtime]

    @property
    def unaccepted(self) -> Table:
        """The same table without the events that --accept excuses."""
        return Table(row for row in self.rows if not row.policy.is_accepted)

    @property
    def failures(self) -> list[Row]:
        """The invalid rows, the worst first: unaccepted before accepted ones, then those without a recovery, then by
        the number of lost messages."""
        rows = (*self.losing, *self.unstarted, *self.without_failover, *self.unrecovered, *self.failed_checks)
        return sorted(
            rows, key=lambda row: (row.policy.is_accepted, not row.measured.never_recovered, -(row.measured.lost or 0))
        )

    @property
    def needing_operator(self) -> list[Row]:
        """The events in which an operator had to act. Those in which sends stayed down even after the promotion of a
        follower are left out, since the operator did not help there."""
        return [
            row
            for row in self.rows
            if row.measured.operator and not (row.measured.needs_promotion and row.measured.stalls)
        ]

    @property
    def unhelped(self) -> list[Row]:
        """The rows for which advice was sought, but no run has confirmed any."""
        return [row for row in self.rows if row.advice and not row.advice.is_confirmed]

    @property
    def has_survived(self) -> bool:
        """Whether every event that the cluster can have is valid, and there is at least one. Events that were not run
        because they would take too long do not count."""
        return bool(self.valid) and self.valid == [row for row in self.applicable if not row.policy.is_left_out]

    @property
    def is_safe(self) -> bool:
        """Whether the cluster has survived all its events, as its settings promise."""
        return self.has_survived and not self.lucky

    @property
    def is_unsafe(self) -> bool:
        """Whether the cluster failed in an event, or survived one that its settings do not guarantee to survive. An
        undecided event does not make it unsafe."""
        return bool(self.failures or self.lucky)

    def _rows_with_result(self, *results: Result) -> list[Row]:
        """Return the rows that have one of these results, if the limit of --downtime is ignored."""
        return [row for row in self.rows if row_result(row, with_limit=False) in results]
