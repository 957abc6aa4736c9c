"""Decides which of several brokers that act as master of a group is the legitimate one, by their epochs. Pure.

The number of an epoch holds two counts: the promotion count in its high bits, and below it how often a master has
started since that promotion. A promotion takes a promotion count above every one that its store has heard of. A restart
as master keeps the promotion count that its store has, and raises the start count. So a promoted master supersedes the
one that it replaced, however often that one is restarted, and programs that compare the whole number only (name
servers, by their stateVersion) come to the same order. The epochs of a cluster in which nobody was ever promoted are
small numbers, with the promotion count 0.

Two nodes that were promoted without knowing of each other have the same promotion count. Then the larger start count
decides, and after that the random id, so that every observer names the same master.
"""

from dataclasses import dataclass

__all__ = [
    "NO_EPOCH",
    "MasterEpoch",
    "epoch_number_of",
    "is_superseded",
    "next_epoch_number",
    "promotion_count",
    "render_epoch",
    "start_count",
]

_START_BITS = 32


@dataclass(frozen=True, slots=True)
class MasterEpoch:
    """The epoch that a master serves in. `id` is empty where only the number is known, as of Apache's brokers."""

    number: int
    id: str = ""


NO_EPOCH = MasterEpoch(0)


def epoch_number_of(promotions: int, starts: int) -> int:
    """The epoch number that holds this promotion count and this start count."""
    return promotions << _START_BITS | starts


def promotion_count(number: int) -> int:
    """The promotion count of an epoch number: how many promotions came before, as far as the epoch's master knew."""
    return number >> _START_BITS


def start_count(number: int) -> int:
    """The start count of an epoch number: how often a master has started since the last promotion."""
    return number & ((1 << _START_BITS) - 1)


def render_epoch(number: int) -> str:
    """An epoch number as operators read it: `2.1` is the first start after the second promotion, `3` the third start in
    a cluster without any promotion."""
    return f"{promotion_count(number)}.{start_count(number)}" if promotion_count(number) else str(number)


def next_epoch_number(last: int, highest: int, *, promoted: bool) -> int:
    """The number of an epoch that begins now.

    `last` is the newest epoch in this store's own table, 0 if it has none; `highest` the largest number that the store
    has ever heard of. A restart must not supersede a promotion elsewhere, so it only passes numbers that have its own
    promotion count.
    """
    if promoted:
        return epoch_number_of(promotion_count(highest) + 1, 1)
    promotions = promotion_count(last)
    highest_start = start_count(highest) if promotion_count(highest) == promotions else 0
    return epoch_number_of(promotions, max(start_count(last), highest_start) + 1)


def is_superseded(mine: MasterEpoch, other: MasterEpoch, *, serving: bool) -> bool:
    """Whether a master in the epoch `mine` has to give way to the master of the epoch `other`.

    `serving` says that the other master serves now. If this node has only heard of it, a larger promotion count alone
    supersedes: a promotion stays in force while the promoted node is away, but a store that was made anew need not
    reach the start count of the old one.
    """
    if promotion_count(other.number) != promotion_count(mine.number):
        return promotion_count(other.number) > promotion_count(mine.number)
    if not serving or other.number != mine.number:
        return serving and other.number > mine.number
    if other.id and mine.id:
        return other.id > mine.id
    # One of them has no id: the master that serves already stays. If neither has one, the one that registered last
    # counts.
    return bool(other.id or mine.id)
