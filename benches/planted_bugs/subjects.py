"""Lists the buggy servers of `make bench-search`, each with its settings and the violation that a search must find."""

from dataclasses import dataclass
from enum import Enum
from pathlib import Path
from typing import Final

from benches.planted_bugs.harms import (
    ABORTED_READS,
    DUPLICATES,
    FORGOTTEN_PROGRESS,
    LOSS,
    LOSS_BY_POWER_CUT,
    NEVER_HANDLED,
    UNCOMMITTED_READS,
    WRONG_INDEX,
    WRONG_PROGRESS,
    Harm,
)
from lab.plan.shipped_plans import SHIPPED
from lab.systems.registry import known_losses_of

PLANS: Final = Path(__file__).with_name("plans")


class Kind(Enum):
    """A group of subjects with its word for `--only`, and the usual length and number of its searches.

    With `runs`, a search also ends after so many, which does not depend on the machine's speed.
    """

    MUTANT = "mutants", 10, 2
    WEAKENED = "weakened", 15, 1
    KNOWN_DEFECT = "defects", 20, 1
    CONTROL = "controls", 15, 1
    STORE_MUTANT = "stores", 60, 1, 12
    KAFKA_MUTANT = "kafka-mutants", 60, 1, 12
    COVERAGE = "coverage", 60, 1, 12
    FAILOVER_CONTROL = "failover-controls", 60, 1, 12

    def __init__(self, word: str, minutes: int, searches: int, runs: int | None = None) -> None:
        self.word = word
        self.within_s = 60 * minutes
        self.searches = searches
        self.runs = runs

    @property
    def is_control(self) -> bool:
        """Whether its servers have no bug to find."""
        return self in (Kind.CONTROL, Kind.COVERAGE, Kind.FAILOVER_CONTROL)


@dataclass(frozen=True, slots=True)
class Cluster:
    """The system, release and settings that are passed to `lab search`."""

    system: str
    release: str
    replicas: int
    settings: tuple[str, ...] = ()
    plan: Path | None = None  # has the roles, for which `lab search` has no option

    def has_release_of(self, other: Cluster) -> bool:
        """Return whether both clusters run the same release of the same system."""
        return (self.system, self.release) == (other.system, other.release)

    def options(self, version: str) -> list[str]:
        """Return the options of `lab search` and `lab run` for this cluster. `version` is a release or a path."""
        settings = [f"--set={setting}" for setting in self.settings]
        return [f"--system={self.system}", f"--version={version}", f"--replicas={self.replicas}", *settings]


@dataclass(frozen=True, slots=True)
class Subject:
    """A server to search for a bug. A control has no bug to find, so its search takes the whole time."""

    name: str
    kind: Kind
    cluster: Cluster
    harm: Harm

    @property
    def has_planted_bug(self) -> bool:
        """Whether the benchmark has added a bug to the vendor's release of this server."""
        return self.kind in (Kind.MUTANT, Kind.WEAKENED, Kind.STORE_MUTANT, Kind.KAFKA_MUTANT)

    @property
    def accepted(self) -> list[str]:
        """The ids of the release's known defects that a search tolerates: all but those that it looks for."""
        searched_for = self.harm.defects
        return [defect for defect in _recognizable_defects(self.cluster) if defect not in searched_for]


def _recognizable_defects(cluster: Cluster) -> list[str]:
    """Return the ids of a release's known defects for which the lab knows what evidence they leave in a run."""
    defects = known_losses_of(cluster.system)
    return [defect.id for defect in defects if defect.evidence is not None and cluster.release in defect.affects]


NATS: Final = Cluster("nats", "2.14.10", 3, ("sync_interval=always",))
VALKEY: Final = Cluster("valkey", "9.1.0", 1, ("appendonly=yes", "appendfsync=always"))
KAFKA: Final = Cluster("kafka", "4.1.0", 3, ("acks=all", "min.insync.replicas=2"), PLANS / "kafka-topology.toml")
COMBINED_KAFKA: Final = Cluster("kafka", "4.1.0", 3, ("min.insync.replicas=2",))
RECOMMENDED_KAFKA: Final = Cluster("kafka", "4.4.0", 3, plan=SHIPPED / "search-kafka.toml")
RABBITMQ: Final = Cluster("rabbitmq", "3.10.8", 3)
ROCKETMQ: Final = Cluster(
    "rocketmq", "5.5.1", 2, ("brokerRole=SYNC_MASTER", "inSyncReplicas=2", "flushDiskType=SYNC_FLUSH")
)
ROCKETMQ_4: Final = Cluster("rocketmq", "4.9.7", 2, ("brokerRole=SYNC_MASTER", "flushDiskType=SYNC_FLUSH"))
RECOMMENDED_DLEDGER: Final = Cluster("rocketmq", "4.9.7", 3, plan=SHIPPED / "search-rocketmq-dledger.toml")
RECOMMENDED_CONTROLLER: Final = Cluster("rocketmq", "5.5.1", 3, plan=SHIPPED / "search-rocketmq-controller.toml")
SINGLE_NATS: Final = Cluster("nats", "2.12.1", 1, ("sync_interval=always",))
SINGLE_ROCKETMQ: Final = Cluster("rocketmq", "4.9.7", 1)
LOSSES_OF_A_RETURN: Final = ("returning-slave-ahead", "emptied-slave-lacks-files")
LOSSES_AFTER_LAG: Final = ("delays-after-lag", "transactions-after-lag")

SUBJECTS: Final = (
    Subject("nats-no-quorum", Kind.MUTANT, NATS, LOSS),
    Subject("nats-blind-vote", Kind.MUTANT, NATS, LOSS),
    Subject("nats-keep-tail", Kind.MUTANT, NATS, LOSS),
    Subject("nats-early-ack", Kind.MUTANT, NATS, LOSS),
    Subject("nats-stream-no-fsync", Kind.MUTANT, NATS, LOSS_BY_POWER_CUT),
    Subject("nats-catch-up-skip", Kind.MUTANT, NATS, LOSS),
    Subject("nats-forget-ids", Kind.MUTANT, NATS, DUPLICATES),
    Subject("nats-ack-floor", Kind.MUTANT, NATS, NEVER_HANDLED),
    Subject("valkey-everysec", Kind.WEAKENED, VALKEY, LOSS_BY_POWER_CUT),
    Subject("valkey-no-fsync-on-rewrite", Kind.WEAKENED, VALKEY, LOSS_BY_POWER_CUT),
    Subject("kafka-acks-1", Kind.WEAKENED, KAFKA, LOSS),
    Subject("kafka-unclean-election", Kind.WEAKENED, KAFKA, LOSS),
    Subject("rabbitmq-no-fsync", Kind.WEAKENED, RABBITMQ, LOSS_BY_POWER_CUT),
    Subject("rabbitmq-async-replication", Kind.WEAKENED, RABBITMQ, LOSS),
    Subject("rocketmq-async-flush", Kind.WEAKENED, ROCKETMQ, LOSS_BY_POWER_CUT),
    Subject("rocketmq-async-master", Kind.WEAKENED, ROCKETMQ, LOSS),
    Subject("nats-hidden-stream", Kind.KNOWN_DEFECT, SINGLE_NATS, Harm(defects=("nats-hidden-stream",))),
    Subject("rocketmq-empty-log-file", Kind.KNOWN_DEFECT, SINGLE_ROCKETMQ, Harm(defects=("empty-log-file",))),
    Subject("rocketmq-old-master-returns", Kind.KNOWN_DEFECT, ROCKETMQ, Harm(defects=LOSSES_OF_A_RETURN)),
    Subject("rocketmq-pending-after-lag", Kind.KNOWN_DEFECT, ROCKETMQ, Harm(defects=LOSSES_AFTER_LAG)),
    Subject("nats-control", Kind.CONTROL, NATS, Harm()),
    Subject("valkey-control", Kind.CONTROL, VALKEY, Harm()),
    Subject("kafka-control", Kind.CONTROL, KAFKA, Harm()),
    Subject("rabbitmq-control", Kind.CONTROL, RABBITMQ, Harm()),
    Subject("rocketmq-control", Kind.CONTROL, ROCKETMQ, Harm()),
    Subject("rocketmq-split-message", Kind.STORE_MUTANT, ROCKETMQ_4, WRONG_INDEX),
    Subject("rocketmq-pulled-offset", Kind.STORE_MUTANT, ROCKETMQ_4, WRONG_PROGRESS),
    Subject("rocketmq-last-force", Kind.STORE_MUTANT, ROCKETMQ_4, LOSS_BY_POWER_CUT),
    Subject("rocketmq-batch-at-file-end", Kind.STORE_MUTANT, ROCKETMQ_4, LOSS),
    Subject("rocketmq-coverage", Kind.COVERAGE, ROCKETMQ_4, Harm()),
    Subject("kafka-offsets-load-stale", Kind.KAFKA_MUTANT, COMBINED_KAFKA, FORGOTTEN_PROGRESS),
    Subject("kafka-shrink-before-commit", Kind.KAFKA_MUTANT, COMBINED_KAFKA, UNCOMMITTED_READS),
    Subject("kafka-divergent-tail-kept", Kind.KAFKA_MUTANT, COMBINED_KAFKA, LOSS),
    Subject("kafka-aborts-of-one-segment", Kind.KAFKA_MUTANT, COMBINED_KAFKA, ABORTED_READS),
    Subject("kafka-coverage", Kind.COVERAGE, RECOMMENDED_KAFKA, Harm()),
    Subject("rocketmq-dledger-control", Kind.FAILOVER_CONTROL, RECOMMENDED_DLEDGER, Harm()),
    Subject("rocketmq-controller-control", Kind.FAILOVER_CONTROL, RECOMMENDED_CONTROLLER, Harm()),
)


def subjects_named(word: str) -> list[Subject]:
    """Return the servers to test with this name ("nats-no-quorum"), system ("nats") or kind ("mutants")."""
    return [subject for subject in SUBJECTS if word in (subject.name, subject.cluster.system, subject.kind.word)]
