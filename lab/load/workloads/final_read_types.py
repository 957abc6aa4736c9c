"""The types that describe the final reads of a workload such as a register or a lock, and those left unanswered."""

from dataclasses import dataclass

from lab.load.workloads.api import Operation


@dataclass(frozen=True, slots=True)
class QueueDrain:
    """Repeat the ``operation`` until its queue is empty. A correct queue has so many items at least and at most."""

    operation: Operation
    at_least: int
    at_most: int
    may_have_expired: bool = False  # it is a kept key, and the checks judge a rejection


@dataclass(frozen=True, slots=True)
class FinalReads:
    """Rule D6 without messages: read the final state through the brokers but the ``excluded``; answer `Unread`."""

    operations: tuple[Operation, ...]  # they change nothing
    round: int = 0
    deadline_ns: int = 0
    excluded: tuple[str, ...] = ()
    queues: tuple[QueueDrain, ...] = ()
    own_keys: tuple[str | int | None, ...] = ()  # for the workload's final_operations()
    process_keys: tuple[str, ...] = ()  # for the first steps of its operations()
    first_node: str = ""  # the one that has served the last change
    kept_reads: tuple[Operation, ...] = ()  # of kept keys that may expire; the checks judge their failures
    control_calls: tuple[Operation, ...] = ()  # each is made once; see `lab.load.workloads.control_key`

    @property
    def count(self) -> int:
        """How many keys are read."""
        return sum(map(len, (self.operations, self.kept_reads, self.queues, self.own_keys, self.process_keys)))


@dataclass(frozen=True, slots=True)
class Unread:
    """How many of the final reads no broker has answered, and the last error."""

    count: int = 0
    error: str = ""
