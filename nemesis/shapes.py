"""The shapes of partitions, and the sides on which clients and name servers may stand. Pure."""

from enum import StrEnum


class Stand(StrEnum):
    """Where the clients, or the name servers, stand in a partition."""

    MEMBER = "member"  # like every other host: at random in a half, or opposite the targets
    FREE = "free"  # not cut off
    WITH = "with"  # on the targets' side
    AGAINST = "against"  # opposite the targets
    SPLIT = "split"  # half of them, at random, on the targets' side


class Shape(StrEnum):
    """What the partition looks like."""

    HALVES = "halves"
    ISOLATE = "isolate"  # the targets together, cut from the rest
    RING = "ring"  # majorities ring
    BRIDGE = "bridge"
    ONE_WAY_IN = "one-way-in"  # nothing reaches the targets
    ONE_WAY_OUT = "one-way-out"  # nothing that the targets send arrives
    NAME_SERVERS = "namesrvs"  # each name server is isolated; other hosts stay connected
    REPLICATION = "replication"  # brokers of one group from each other; clients and name servers reach both
    NAMED = "named"  # components written out
