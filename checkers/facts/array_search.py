"""Vectorised searches for the least or greatest of the later elements of an array."""

import numpy as np

from checkers.history.columns import NEVER, Int


def suffix_minima(numbers: Int) -> Int:
    """Return the minimum of each `numbers[i:]`, with NEVER for the empty one: [3, 1, 2] gives [1, 1, 2, NEVER]."""
    minima: Int = np.append(np.minimum.accumulate(numbers[::-1])[::-1], NEVER)
    return minima


def suffix_maxima(numbers: Int) -> Int:
    """Return the maximum of each `numbers[i:]`, with 0 for the empty one: [1, 3, 2] gives [3, 3, 2, 0]."""
    maxima: Int = np.append(np.maximum.accumulate(numbers[::-1])[::-1], 0)
    return maxima


def least_above(keys: Int, values: Int, bounds: Int) -> Int:
    """Return for each bound the least of the values whose key is greater; NEVER if there is none.

    With the keys [1, 2, 3] and the values [10, 30, 20], the bound 1 gives 20.
    """
    by_key = np.argsort(keys, kind="stable")
    first_above = np.searchsorted(keys[by_key], bounds, side="right")
    return suffix_minima(values[by_key].astype(np.int64))[first_above]
