"""The keywords of ``partition:``: its shapes, such as ``halves``, and the side that clients and name servers are on."""

from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final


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
    LINKS = "links"  # single links, each cut in one direction or both
    NAMED = "named"  # components written out


@dataclass(frozen=True, slots=True)
class ShapeWord:
    """One way of writing a partition's shape."""

    word: str
    shape: Shape
    says: str
    example: str
    takes: str = ""  # what stands behind it: a target, a group
    phrase: str = field(kw_only=True)  # the partition on screens, written as `Kind.phrase`

    @property
    def prefix(self) -> str:
        """The text with which every partition of this shape begins."""
        return "[[" if self.shape is Shape.NAMED else self.word.removesuffix("-")

    @property
    def written(self) -> str:
        """The partition shape's syntax for the manual, such as ``isolate-TARGET`` or ``replication[:GROUP]``.

        `word` is the shape's name, and `takes` the placeholder of its argument; empty if it has none.
        """
        if not self.takes:
            return self.word
        if self.takes == "GROUP":  # optional
            return f"{self.word}[:{self.takes}]"
        colon = "" if self.word.endswith("-") else ":"
        return f"{self.word}{colon}{self.takes}"


SHAPES: Final = (
    ShapeWord(
        "halves",
        Shape.HALVES,
        "two random halves, with brokers in both",
        "partition:halves",
        phrase="partition into halves",
    ),
    ShapeWord(
        "isolate-",
        Shape.ISOLATE,
        "the targets together, cut from the rest; a node's name follows a colon",
        "partition:isolate-leader",
        "TARGET",
        phrase="isolation of {}",
    ),
    ShapeWord(
        "one-way-in",
        Shape.ONE_WAY_IN,
        "nothing reaches the target; what it sends arrives",
        "partition:one-way-in:leader",
        "TARGET",
        phrase="cut of packets to {}",
    ),
    ShapeWord(
        "one-way-out",
        Shape.ONE_WAY_OUT,
        "nothing that the target sends arrives; it receives everything",
        "partition:one-way-out:leader",
        "TARGET",
        phrase="cut of packets from {}",
    ),
    ShapeWord(
        "ring",
        Shape.RING,
        "each hears a majority, and no two the same one; of three nodes each hears only the next, one way",
        "partition:ring",
        phrase="partition into a ring",
    ),
    ShapeWord(
        "bridge",
        Shape.BRIDGE,
        "two halves, and one host that reaches both",
        "partition:bridge",
        phrase="partition with a bridge",
    ),
    ShapeWord(
        "replication",
        Shape.REPLICATION,
        "the brokers of a group from each other; clients and name servers reach all",
        "partition:replication:broker-a",
        "GROUP",
        phrase="cut of replication",
    ),
    ShapeWord(
        "namesrvs",
        Shape.NAME_SERVERS,
        "every name server alone, the rest whole",
        "partition:namesrvs",
        phrase="isolation of the name servers",
    ),
    ShapeWord(
        "links",
        Shape.LINKS,
        "only these links: A>B loses the packets from A to B, and A<>B both ways; follower-a and follower-b are two "
        "different followers",
        "partition:links:leader>follower-a+follower-a<>follower-b",
        "A>B+C<>D",
        phrase="cut of single links",
    ),
    ShapeWord(
        "[[a,b],[c,d]]",
        Shape.NAMED,
        "components written out, in names or roles, or as follower-a and follower-b; a host in none of them is not "
        "cut off",
        "partition:[[client-1],[leader]]",
        phrase="partition of {}",
    ),
)
"""The shapes of partitions."""

STANDS: Final = {
    Stand.MEMBER: "like every other host: at random in a half, or opposite the target (the default)",
    Stand.FREE: "cut from nobody (the default of ring and bridge, and for the clients of a workload without messages)",
    Stand.WITH: "on the target's side",
    Stand.AGAINST: "opposite the target",
    Stand.SPLIT: "half of them, at random, on the target's side",
}
"""Where clients and name servers stand in a partition."""
