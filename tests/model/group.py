"""The consumer group of the model broker. No fault damages its progress, which is kept for each message."""

from tests.model.record import HELD, LATE_START, ON_THE_WAY, Fate
from tests.model.scenario import SKIP, STANDSTILL


class Group:
    def __init__(self, broker):
        self._broker = broker
        self._scenario = broker.scenario
        self._has_started = False
        self.exists = False
        self._held = {}  # by member: the entries on their way to it or in its hands

    def join(self):
        """Let a member join, and return whether it had to create the group. The first one of a group that starts at the
        end passes all that is there."""
        if not self._has_started and self._scenario.settings["start"] == "latest":
            for partition in self._broker.partitions:
                for entry in partition.readable(partition.leader):
                    entry.is_consumed, entry.message.passed = True, Fate(frozenset([LATE_START]), self._broker.now)
        self._has_started, existed, self.exists = True, self.exists, True
        return not existed

    def reachable(self, host):
        """Return the partitions whose leader serves consumers on this host."""
        return [partition for partition in self._broker.partitions if partition.server(host) == partition.leader]

    def lend(self, member, partition):
        """Return the next entries for a member. With early acknowledgements they count as consumed from now on."""
        broker = self._broker
        behaviour = self._scenario.behaviour
        lent = []
        if broker.acts(STANDSTILL, partition.number):
            return lent
        for entry in partition.readable(partition.leader):
            if entry.is_consumed or entry.lent_until_s > broker.now:
                continue
            if not entry.lent_until_s and broker.acts(SKIP, partition.number):
                entry.is_consumed, entry.message.passed = True, Fate(frozenset([SKIP]), broker.now)
                entry.message.alibi = entry.message.alibi or entry.alibi
                continue
            broker.record.taken_over += self._is_held_by_frozen_member(entry)
            entry.lent_until_s = broker.now + behaviour.redelivery_s
            entry.is_consumed = self._scenario.acknowledges_early
            lent.append(entry)
            if len(lent) == behaviour.batch:
                break
        if lent:
            self._held[member] = lent
        return lent

    def _is_held_by_frozen_member(self, entry):
        frozen = (held for member, held in self._held.items() if self._broker.is_paused(member.host))
        return any(entry is other for held in frozen for other in held)

    def arrive(self, partition, entries):
        """Note that a consumer has these entries now."""
        now = self._broker.now
        for entry in entries:
            entry.message.received_s = entry.message.received_s or now
            entry.message.was_read = True
        for entry in partition.entries:
            if entry is entries[-1]:
                break
            if entry.message.received_s is None and entry.message.overtaken_s > now:
                entry.message.overtaken_s = now

    def lose(self, member, hits):
        """Note that these faults have cost a member what it held, or what was on the way to it."""
        for entry in self._held.pop(member, ()):
            entry.message.was_held |= entry.message.received_s is not None and entry.message.handled_s is None
            if entry.is_consumed and entry.message.handled_s is None:
                cause = ON_THE_WAY if entry.message.received_s is None else HELD
                entry.message.passed = Fate(frozenset([cause]), self._broker.now, frozenset(hits))

    def lose_host(self, host, hit):
        for member in [member for member in self._held if member.host == host]:
            self.lose(member, [hit])
