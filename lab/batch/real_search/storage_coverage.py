"""Tells which everyday uses of the broker's storage a run has exercised, so that `lab search` can list the others."""

from typing import Final

from checkers.facts.aging import aged_stores, aging_end
from checkers.facts.faults.crashes import recorded_crashes
from checkers.history.columns import OK, History
from lab.load.workloads.values import is_poison
from lab.plan.aging_table import ROLLED_FILE
from lab.plan.plan import Load

USES: Final = {
    "recovery-of-several-files": "a crash recovery of a log with several files",
    "batches": "batches",
    "compression": "compressed bodies",
    "bursts": "bursts",
    "poison-messages": "a message that is always rejected",
}
"""The words for each by its id."""


def uses_of(history: History, load: Load) -> tuple[str, ...]:
    """Return the ids of the `USES` that a run is known to have had."""
    sends = history.sends
    is_stored = sends.is_from_workload & (sends.type == OK)
    values = (history.values[value] for value in sends.value[is_stored].tolist())
    has_occurred = {
        "recovery-of-several-files": _has_crashed_with_rolled_log(history),
        "batches": sends.batch[is_stored].any(),
        "compression": load.compress,
        "bursts": load.burst_every is not None,
        "poison-messages": load.poison_share and any(is_poison(value, load.poison_share) for value in values),
    }
    return tuple(use for use in USES if has_occurred[use])


def _has_crashed_with_rolled_log(history: History) -> bool:
    """Only the aging of a run records that a node's log has rolled. A node that has lost its disk has left no files."""
    aged = aged_stores(history)
    if aged is None or aged.until != ROLLED_FILE:
        return False
    later_crashes = (crash for crash in recorded_crashes(history) if crash.time > aging_end(history))
    return any(crash.files and aged.files.get(crash.node) for crash in later_crashes)
