"""The type for a mistake in a user's node ids, passwords, mounts and the like, which `lab audit` reports.

A test cluster replaces these values or leaves them out.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, StrEnum, auto

from lab.plan.settings.deployment import BROKER
from lab.plan.settings.formats.text_files import Place


class MistakeKind(StrEnum):
    """The values are the ids of the findings."""

    SAME_IDENTITY = "same-identity"
    SHARED_STORE = "shared-store"
    NOT_ADMITTED = "not-admitted"
    RENAMED_COMMAND = "renamed-command"
    READ_ONLY_FILE = "read-only-file"
    FORCED_BOOT = "forced-boot"
    DELAYED_EXCHANGE = "delayed-exchange"
    TOO_FEW_NODES = "too-few-nodes"


class Damage(Enum):
    """What a mistake does to the cluster."""

    NO_CLUSTER = auto()  # too few nodes join for one of them to fail
    NO_SERVICE = auto()  # no node starts, or clients reach none
    FEWER_NODES = auto()  # some nodes are of no use, and enough others remain
    MISSING_REPLICAS = auto()  # a topic asks for more replicas than there are nodes
    NO_FAILOVER = auto()
    NO_RETURN = auto()  # a replaced leader cannot follow the new one
    ONE_STORE = auto()
    ONE_STORE_OF_FOLLOWERS = auto()  # their leader has its own
    OUTDATED_START = auto()  # after a stop of all nodes, one with old data may lead
    UNREPLICATED = auto()  # some messages wait on one node, whatever the topic's replicas

    @property
    def breaks_cluster(self) -> bool:
        """Whether a cluster without the mistake would start or fail over in another way, so that its runs mislead."""
        return self not in (Damage.NO_RETURN, Damage.OUTDATED_START, Damage.UNREPLICATED)


@dataclass(frozen=True, slots=True)
class SetupMistake:
    """The texts are clauses, and quote no value that may be a secret."""

    kind: MistakeKind
    damage: Damage
    problem: str
    places: tuple[Place, ...]
    change: str = ""  # if that of its rule does not fit
    role: str = BROKER
    node_values: Mapping[str, tuple[int, ...]] = field(default_factory=dict, hash=False)
    """The entries of a plan's cluster.node_values that build it. Empty if the lab cannot."""
    assumption: str = ""
    """For something that is only missing from the files: the sentence with which an assessment goes on without it."""


def damage_of_missing(missing: int, nodes: int) -> Damage:
    """Return the damage if so many of the nodes cannot join a cluster that needs a majority."""
    return Damage.FEWER_NODES if nodes - missing - 1 > nodes // 2 else Damage.NO_CLUSTER
