"""Looks up columns of the queues' logs for arrays of rows in which -1 stands for "no row"."""

import numpy as np

from checkers.facts.facts import Facts
from checkers.history.columns import Int, Mask


def keeps_offset(facts: Facts, log_rows: Int) -> Mask:
    """Mark the log rows whose message was not discarded by a legal truncation in a failover. False for -1 (no row)."""
    has_row = log_rows >= 0
    is_kept = np.zeros(len(log_rows), dtype=bool)
    is_kept[has_row] = facts.logs.keeps_offset_by_row[log_rows[has_row]]
    return is_kept
