"""What one row and one table of rows have shown."""

from collections.abc import Iterable
from dataclasses import replace
from enum import Enum, auto

from lab.assessment.result import PRODUCERS, VALID, Row
from lab.assessment.result import Result as Result


class Harm(Enum):
    """What an invalid row meant for clients."""

    MISSED_BY_CONSUMERS = auto()  # no broker is known to lack any of the lost messages
    LOST = auto()
    NO_RECOVERY = auto()
    LOSS_UNDECIDED = auto()
    NO_LOSS_PROVEN = auto()
    NO_LOSS_AND_SERVED = auto()


def result_of(row: Row, *, with_limit: bool = True) -> Result:
    """Return the worst that a row has shown. The allowed downtime counts only `with_limit`."""
    return row.result if with_limit else replace(row, exceeds_downtime=False).result


def harm_of(row: Row) -> Harm:
    """Return the harm of an invalid row."""
    if row.lost:
        return Harm.MISSED_BY_CONSUMERS if row.lost == row.never_handled else Harm.LOST
    if row.never_recovered:
        return Harm.NO_RECOVERY
    if not row.is_decided:
        return Harm.LOSS_UNDECIDED
    has_resumed = all(down and down[1] is not None for down in (row.producers_down_s, row.consumers_down_s))
    return Harm.NO_LOSS_AND_SERVED if has_resumed else Harm.NO_LOSS_PROVEN


def excludes_loss(row: Row) -> bool:
    """Return whether a run has shown that no message is lost, which is more than to find no loss."""
    return row.verdict == VALID and row.lost == 0


def is_safe_and_serves(row: Row) -> bool:
    """Return whether the promise was kept, and sends resumed during the fault without an operator."""
    return result_of(row) is Result.PROMISED and PRODUCERS not in row.waited_for_healing and not row.operator


class Table:
    """The rows of one cluster, grouped by what they have shown. Each list keeps the order of the rows.

    An event that was not run again with the advice needs no result if it was survived before and is promised now.
    """

    def __init__(self, rows: Iterable[Row]) -> None:
        self.rows = list(rows)
        self.applicable = [row for row in self.rows if row.is_applicable and not (row.is_skipped and row.is_promised)]
        self.skipped = [row for row in self.rows if row.is_skipped]
        self.losing = self._with(Result.LOSS)
        self.unstarted = self._with(Result.NO_START)
        self.without_failover = self._with(Result.NO_FAILOVER)
        self.unrecovered = self._with(Result.NO_RECOVERY)
        self.failed_checks = self._with(Result.FAILED_CHECK)
        self.untried = self._with(Result.NOT_TRIED, Result.NOT_APPLICABLE)
        self.undecided = self._with(Result.UNDECIDED)
        self.valid = self._with(Result.PROMISED, Result.UNPROMISED, Result.AT_RISK, Result.ENDLESS_DOWNTIME)
        self.lucky = [row for row in self.valid if not row.is_promised]
        self.at_risk = [row for row in self.lucky if row.is_at_risk]
        self.stalling = [row for row in self.rows if row.stalls]
        self.too_slow = [row for row in self.rows if row.exceeds_downtime]

    @property
    def unaccepted(self) -> "Table":
        """The table without the rows of --accept."""
        return Table(row for row in self.rows if not row.is_accepted)

    @property
    def failures(self) -> list[Row]:
        """The invalid rows, the worst first."""
        rows = (*self.losing, *self.unstarted, *self.without_failover, *self.unrecovered, *self.failed_checks)
        return sorted(rows, key=lambda row: (row.is_accepted, not row.never_recovered, -(row.lost or 0)))

    @property
    def needing_operator(self) -> list[Row]:
        """The rows in which an operator had to act, without those in which a promotion did not bring sends back."""
        return [row for row in self.rows if row.operator and not (row.needs_promotion and row.stalls)]

    @property
    def unhelped(self) -> list[Row]:
        """The rows for which advice was sought, and none is confirmed."""
        return [row for row in self.rows if row.advice and not row.advice.is_confirmed]

    @property
    def has_survived(self) -> bool:
        """Whether there are events that the cluster can have, and each of them is valid, apart from those left out."""
        return bool(self.valid) and self.valid == [row for row in self.applicable if not row.is_left_out]

    @property
    def is_safe(self) -> bool:
        """Whether the cluster has survived all its events, as its settings promise."""
        return self.has_survived and not self.lucky

    @property
    def is_unsafe(self) -> bool:
        """Whether the cluster failed in an event, or survived one without promising it. Undecided is not unsafe."""
        return bool(self.failures or self.lucky)

    def _with(self, *results: Result) -> list[Row]:
        return [row for row in self.rows if result_of(row, with_limit=False) in results]
