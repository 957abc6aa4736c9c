"""The transactions of the model broker: their record, their coordinator, and what readers get of them.

A message is appended when it is sent, and readers get nothing from the first message of an open transaction on. The
coordinator keeps the inputs and the progress of a pipeline, and no fault damages them. Without the setting `fencing`,
a commit or an abort that arrives late ends whichever transaction of its transactor is open.
"""

from collections import Counter
from dataclasses import dataclass, field

from brokerlab.system import NotStored
from tests.model.broker import Broker
from tests.model.partition import Partition
from tests.model.record import Fate, Message, Period, Record
from tests.model.scenario import DIRTY, DROP, FORGET, LOSE, SHOW, TEAR, WITHHOLD


@dataclass(eq=False)
class Transaction:
    """What a transactor has sent between a beginning and an end. It `may_be_committed` if a commit was asked for, and
    not refused for certain. In a pipeline, `inputs` has the position from which each message was made, and `progress`
    the position that the transactor has added."""

    name: str
    messages: list[Message] = field(default_factory=list)
    inputs: dict[Message, int] = field(default_factory=dict)
    progress: int | None = None
    may_be_committed: bool = False
    is_shown: bool = False  # the coordinator has committed a message of it

    @property
    def is_acknowledged(self):
        return any(message.acknowledged_s is not None for message in self.messages)


@dataclass
class TransactionRecord(Record):
    transactions: list[Transaction] = field(default_factory=list)
    unanswered: list[Period] = field(default_factory=list)  # the transactions whose commit the model did not answer
    progress: dict[str, list[int]] = field(default_factory=dict)  # the inputs that each transactor has committed


class TransactionalBroker(Broker):
    def __init__(self, scenario, nodes, client_hosts, machine):
        super().__init__(scenario, nodes, client_hosts, machine)
        self.record, self.coordinator = TransactionRecord(brokers=frozenset(nodes)), Coordinator(self)
        self.partitions = [TransactionalPartition(self, number) for number in range(scenario.shape.partitions)]

    def finish(self):
        for periods in self.record.impaired.values():
            periods += self.record.unanswered
        return super().finish()


class TransactionalPartition(Partition):
    """An entry counts as dropped until its transaction is committed."""

    def readable(self, node):
        undecided = self.broker.coordinator.undecided()
        if self.broker.acts(DIRTY, self.number):
            return [entry for entry in self.replicas[node].log if entry in undecided or not entry.is_dropped]
        end = next((entry.position for entry in self.replicas[node].log if entry in undecided), self.end(node))
        return [entry for entry in super().readable(node) if entry.position < end]


class Coordinator:
    def __init__(self, broker):
        self._broker = broker
        self._scenario = broker.scenario
        self.inputs = []  # the positions and bodies of a pipeline's inputs
        self.progress = Counter()  # by name: the position below which all inputs are processed
        self.epochs = Counter()  # by name: the number of its newest transactor
        self._open = {}  # by name: its transaction, and the entries of that
        self._rng = broker.random("coordinator")

    def add_input(self, body):
        self.inputs.append((len(self.inputs) * self._scenario.behaviour.gap, body))
        return self.inputs[-1][0]

    def undecided(self):
        """Return the entries of all open transactions."""
        return {entry for _, entries in self._open.values() for entry in entries}

    def fence(self, name):
        """Abort what the last transactor of a name has left open; return the number of the new one."""
        if name in self._open:
            self._close(name, shown=[])
        self.epochs[name] += 1
        return self.epochs[name]

    def add(self, transaction, entry=None):
        """Add a stored message to the open transaction of the transactor, which begins if there is none."""
        entries = self._open.setdefault(transaction.name, (transaction, []))[1]
        if entry is not None:
            entry.is_dropped = True
            entries.append(entry)

    def end(self, transaction, commits):
        """Commit or abort; return whether the request is answered. Raises NotStored if a commit has become an abort,
        and ConnectionResetError if a late request has ended the transaction already."""
        name = transaction.name
        broker = self._broker
        if name not in self._open:
            raise ConnectionResetError
        entries = self._open[name][1]
        if not commits:
            self._close(name, shown=entries if broker.acts(SHOW, None) else [])
            return True
        if not all(map(self._is_stored, entries)):
            self._close(name, shown=[])
            if transaction.is_shown:
                raise ConnectionResetError
            raise NotStored("a message of the transaction is gone")
        if broker.acts(LOSE, None):
            self._commit(name, shown=[], progresses=False)
        elif broker.acts(WITHHOLD, None):
            self._commit(name, shown=[])
            return False
        elif broker.acts(TEAR, None):
            self._commit(name, shown=entries[:1], progresses=self._rng.random() < 0.5)
            return self._rng.random() < 0.5
        elif broker.acts(FORGET, None):
            self._commit(name, shown=entries, progresses=False)
            return False
        elif not self._scenario.transactions.is_atomic and self._rng.random() < 0.1:
            self._commit(name, shown=entries[:1], progresses=False)
            return False
        else:
            self._commit(name, shown=entries)
        return True

    def end_late(self, transaction, epoch, commits):
        """Carry out a commit or an abort that its transactor has given up."""
        name = transaction.name
        if name not in self._open or epoch != self.epochs[name]:
            return
        present, entries = self._open[name]
        if present is not transaction and self._scenario.settings["fencing"] == "true":
            return
        if commits and all(map(self._is_stored, entries)):
            self._commit(name, shown=entries)
        else:
            self._close(name, shown=[])

    def _is_stored(self, entry):
        partition = self._broker.partitions[entry.message.partition]
        return entry in partition.replicas[partition.leader].log

    def _commit(self, name, shown, progresses=True):
        transaction = self._open[name][0]
        if progresses and transaction.progress is not None:
            self.progress[name] = transaction.progress
            self._broker.record.progress[name] = [at for at, _ in self.inputs if at < transaction.progress]
        self._close(name, shown)

    def _close(self, name, shown):
        transaction, entries = self._open.pop(name)
        transaction.is_shown |= bool(shown)
        for entry in entries:
            entry.is_dropped = entry not in shown
            entry.message.taken = Fate(frozenset([DROP]), self._broker.now) if entry.is_dropped else None
