"""The right answer about a run, which follows from the model's record alone.

Some messages have two right answers, because no history could tell them apart: a message that the broker dropped just
as a fault cost a consumer its deliveries looks like one of these. Each such case is a rule here, with its reason.
"""

from dataclasses import dataclass
from functools import cached_property
from math import inf

from tests.model.record import ON_THE_WAY, Record
from tests.model.scenario import (
    COPY,
    DROP,
    FORGET_GROUP,
    HANG,
    HIDE_GROUP,
    HIDE_TOPIC,
    NO_START,
    SILENCE,
    SKIP,
    STALL,
    STALL_S,
    STANDSTILL,
    TIMEOUT_S,
    UNREADABLE,
    Scenario,
)

KEPT = "kept"
LOST = "lost"
UNHANDLED = "never handled"
EXPIRED = "expired unhandled"
NO_RISK = "every fault of a broker met an empty queue"
FINDINGS_AFTER_CRASHES = {
    NO_START: "failed-start",
    HIDE_TOPIC: "vanished-topic",
    HIDE_GROUP: "vanished-group",
    FORGET_GROUP: "vanished-group",
}

GRACE_S = STALL_S + 3 + TIMEOUT_S
"""After its start and each fault a system gets its claimed timers, 3 s for clients to reconnect, and a timeout."""
SURE_STALL_S = 3 + 1.5
"""A later stall must be found if it outlasts the lab's window of 3 s and the time between two sends to a partition."""
UNDER_WAY_S = 1.0
"""So long a delivery may take, as far as the lab knows."""
HEALING_S = 1.0
"""The lab has proven a healing at most so long after the model has felt it."""
INJECTOR_S = 0.25
"""The lab knows only to this precision when an injector has taken effect, since it takes time to pull and to prove
it."""
SILENT_SHARE = 0.1
"""Twice the share of unanswered sends that makes a run unknown."""


@dataclass(frozen=True)
class Truth:
    scenario: Scenario
    record: Record

    @cached_property
    def outcomes(self):
        """Return the right answers about each acknowledged message."""
        return {message: self._outcomes(message) for message in self.record.acknowledged}

    def _outcomes(self, message):
        shape = self.scenario.shape
        is_done = message.handled_s is not None or not shape.consumers
        if message.copies and message.removal and not message.is_readable:
            return self._outcomes_of_removed(message)
        if message.is_readable or (shape.is_work_queue and message.received_s is not None):
            has_expired = not is_done and message.expired_s is not None  # while it waited for its redelivery
            return {UNHANDLED, EXPIRED} if has_expired else {KEPT if is_done else UNHANDLED}
        if message.copies and message.expired_s is not None:
            if is_done:
                return {KEPT}
            return (
                {UNHANDLED, EXPIRED} if self._looks_like_both(message) else {UNHANDLED if message.passed else EXPIRED}
            )
        outcomes = {LOST}
        if shape.is_work_queue and self.faults_on_the_way(message):
            is_known = message.passed and ON_THE_WAY in message.passed.causes and not self.has_broker_faults()
            outcomes = {UNHANDLED} if is_known else {LOST, UNHANDLED}
        if self.looks_removed(message):
            outcomes |= {KEPT, UNHANDLED}
        return outcomes | self._outcomes_by_limit(message)

    def looks_removed(self, message):
        """Tell whether a defect has taken a message that a command was allowed to remove. Without a fault as the cause,
        may_remove is evidence enough, unless a count before the command would have lacked the message."""
        fate = message.taken or message.passed
        commands = [command for command in self.record.commands if command.is_allowed_for(message)]
        if not commands or fate is None or not fate.causes & {DROP, SKIP}:
            return False
        return not self.scenario.can_count or fate.at_s >= commands[0].begun_s - INJECTOR_S

    def _outcomes_of_removed(self, message):
        """Return the right answers about a message that a command has removed."""
        if self.scenario.shape.is_work_queue and message.handled_s is not None:  # a consumer had it already
            return {KEPT}
        if message.removal.is_allowed_for(message):
            return {KEPT, UNHANDLED} if message.passed else {KEPT}
        if self.scenario.shape.is_work_queue and message.received_s is not None:
            return {LOST, UNHANDLED}
        return {LOST} | self._outcomes_by_limit(message)

    def _outcomes_by_limit(self, message):
        """Return the further answer about a lost message that a limit would have removed by now in any case. The lab
        need not count it, but `lost_before_limit` may still rule out a valid run."""
        if not self._has_reached_limit(message):
            return set()
        return {KEPT if message.handled_s is not None or not self.scenario.shape.consumers else EXPIRED}

    def lost_before_limit(self):
        """Return the lost messages that were gone before their partition could have reached a limit."""
        lost = (message for message in self.having(LOST) if UNHANDLED not in self.outcomes[message])
        return [
            message
            for message in lost
            if self._has_reached_limit(message)
            and (message.taken or message.removal or message.passed).at_s < self._limit_reached_s(message.partition)
        ]

    def _limit_reached_s(self, partition):
        """Return when a partition would have reached a limit if it had stored and kept all that was sent to it."""
        shape = self.scenario.shape
        sent = sorted(message.sent_s for message in self.record.messages.values() if message.partition == partition)
        by_length_s = sent[shape.retention] if shape.retention and len(sent) > shape.retention else inf
        return min(by_length_s, sent[0] + (shape.max_age_s or inf))

    def _looks_like_both(self, message):
        """Tell whether no history shows if the limit has removed an unhandled message before or after the group went
        past it. Either the send that pushed it out had begun before a consumer got a later message, or a second copy of
        another message, which no client need have seen, has helped to push it out."""
        others = [other for other in self.record.messages.values() if other.partition == message.partition]
        if message.passed is None:
            return any(other.copies > 1 and message.sent_s <= other.sent_s <= message.expired_s for other in others)
        return message.received_s is None and any(
            other.sent_s <= message.overtaken_s
            and message.expired_s <= (other.acknowledged_s or other.sent_s + TIMEOUT_S)
            for other in others
        )

    def has_broker_faults(self):
        return any(hit.hosts & self.record.brokers for hit in self.record.hits)

    def _has_reached_limit(self, message):
        if message.sent_s + (self.scenario.shape.max_age_s or inf) <= self.record.ended_s:
            return True
        limit = self.scenario.shape.retention
        others = self.record.messages.values()
        since_s = message.sent_s - TIMEOUT_S
        return limit and sum(m.partition == message.partition and m.sent_s > since_s for m in others) > limit

    def removable(self):
        """Return the acknowledged messages that the limit has removed, or would have by now."""
        gone = (message for message in self.record.acknowledged if not message.is_readable)
        return [message for message in gone if message.expired_s is not None or self._has_reached_limit(message)]

    def faults_on_the_way(self, message):
        """Return the faults that can have cost a message on its way to a consumer: a delivery is its acknowledgement,
        and they hit a consumer or a broker after it was sent and before the group had gone past it. Of
        several members one may go past it while it is still under way to another."""
        if not self.scenario.acknowledges_early or message.received_s is not None:
            return []
        hosts = self.record.consumer_hosts | self.record.brokers
        hits = [hit for hit in self.record.hits if hit.hosts & hosts]
        under_way_s = UNDER_WAY_S + self.scenario.handling_s if self.scenario.shape.consumers > 1 else 0
        until_s = message.overtaken_s + under_way_s + INJECTOR_S
        return [hit for hit in hits if hit.overlaps(message.sent_s - INJECTOR_S, until_s)]

    def may_be_passed_at_start(self, message):
        """Tell whether a group that starts at the end can have passed a message as it joined: for the first time, or
        after a fault, and before it got an older message that was sent since."""
        if self.scenario.settings["start"] != "latest":
            return False
        others = (m for m in self.record.acknowledged if m.partition == message.partition and m.received_s)
        since_s = max((m.sent_s for m in others if m.acknowledged_s <= message.sent_s), default=None)
        return since_s is None or any(
            hit.overlaps(since_s - HEALING_S, message.overtaken_s) for hit in self.record.hits
        )

    def having(self, *outcomes):
        """Return the messages of which one of these outcomes is right."""
        return [message for message, right in self.outcomes.items() if right.intersection(outcomes)]

    def having_only(self, *outcomes):
        return [message for message, right in self.outcomes.items() if right.issubset(outcomes)]

    @cached_property
    def findings_after_crashes(self):
        """Return the name and the node of each damage by a crash that the settings do not allow."""
        is_synced = self.scenario.settings["sync"] == "true"
        is_written = is_synced or self.scenario.behaviour.is_written
        is_copied = self.scenario.shape.replicas == 1 or self.scenario.copies > 1
        return {
            (FINDINGS_AFTER_CRASHES[kind], node)
            for (kind, node), crash in self.record.damaged.items()
            if is_synced or crash.kind != "power"
            if kind == NO_START or (is_written and is_copied)
        }

    def why_not_valid(self):
        """Return the reasons for which the run must not be called valid."""
        record = self.record
        scenario = self.scenario
        reasons = {
            "messages are lost": self.having_only(LOST),
            **self._broken_promises_of_copies(),
            "messages were lost before the limit was reached": self.lost_before_limit(),
            "messages were not handled": len(self.having_only(LOST, UNHANDLED, EXPIRED)) > scenario.never_handled_bound,
            "the limit removed messages that nobody has checked": not scenario.shape.consumers
            and any(message.expired_s for message in record.acknowledged),
            "messages are stored twice": COPY in record.defects
            and any(m.copies > 1 and m.is_readable and m.expired_s is None for m in record.messages.values()),
            "the broker never served again": HANG in record.defects,
            "the broker stalled": self._owed_s(STALL) > SURE_STALL_S,
            "the broker stalled while it could have served": self.needless_stall_s() > SURE_STALL_S,
            "the group stood still": self._owed_s(STANDSTILL, scenario.behaviour.redelivery_s) > SURE_STALL_S,
            "many sends got no answer without a fault": SILENCE in record.defects
            and self._silent_share() > SILENT_SHARE,
            "the messages could not be read back": UNREADABLE in record.defects,
            "a node does not start": NO_START in record.defects,
            NO_RISK: self.met_only_empty_queues(),
        }
        return [reason for reason, holds in reasons.items() if holds]

    def why_invalid(self):
        """Return the reasons that the history proves, so that the run must not be called unknown either."""
        reasons = {
            "messages are lost": self.having_only(LOST) and self.can_be_read_back,
            **self._broken_promises_of_copies(),
            "the broker stalled": self._owed_s(STALL) > SURE_STALL_S,
            "the group stood still": self._owed_s(STANDSTILL, self.scenario.behaviour.redelivery_s) > SURE_STALL_S,
        }
        return [reason for reason, holds in reasons.items() if holds]

    def _broken_promises_of_copies(self):
        """Return by reason the messages that were acknowledged or read while no node had a majority since their send.
        With a majority elsewhere, no history need show which node has answered."""
        alone = [message for message in self.record.messages.values() if message.was_stored_alone]

        def lacked_majority(message, until_s):
            periods = self.record.without_majority
            return any(p.begin_s + INJECTOR_S <= message.sent_s and until_s + HEALING_S < p.end_s for p in periods)

        read = alone if self.scenario.behaviour.claims_committed_reads else []
        return {
            "acknowledged without a majority": [m for m in alone if lacked_majority(m, m.acknowledged_s or inf)],
            "read without a majority": [m for m in read if lacked_majority(m, m.first_read_s)],
        }

    @property
    def can_be_read_back(self):
        return not self.record.defects.keys() & {HANG, UNREADABLE, NO_START}

    def loaded_s(self, begin_s, end_s):
        """Return how much of a time of the run was not idle; negative if it ends before it begins."""
        zero_s = self.record.load.begin_s
        return self.scenario.loaded_s(begin_s - zero_s, end_s - zero_s)

    @cached_property
    def first_load_s(self):
        """When the first message was due."""
        return self.record.load.begin_s + sum(step.lasting_s for step in self.scenario.idle if not step.at_s)

    def met_only_empty_queues(self):
        """Tell whether brokers of a work queue had faults, and none of them while a message was sent or waited. A fault
        before the first message puts all later ones at risk."""
        hits = [hit for hit in self.record.hits if hit.hosts & self.record.brokers]
        if not hits or not self.scenario.shape.is_work_queue or hits[0].at_s < self.first_load_s:
            return False
        return not any(self._was_exposed(message, hit) for hit in hits for message in self.record.messages.values())

    def _was_exposed(self, message, hit):
        last_s = hit.at_s if hit.kind in ("kill", "power") else hit.until_s  # a dead node takes no further message
        done_s = (message.handled_s or inf) if message.acknowledged_s else message.sent_s + TIMEOUT_S
        return message.sent_s <= last_s and hit.at_s <= done_s

    def _owed_s(self, kind, after_faults_s=0.0):
        """Return the longest part of a defect's time in which a message waited, and no fault or grace period lasted.
        Producers notice nothing in idle time, and consumers go on."""
        if (period := self.record.defects.get(kind)) is None:
            return 0.0

        def clock_s(at_s):
            return self.loaded_s(0, at_s) if kind == STALL else at_s

        begin_s = max(clock_s(self._first_wait_s(kind, period)), clock_s(self.first_load_s) + GRACE_S)
        longest_s = 0.0
        load_end_s = self.record.load.begin_s + self.scenario.time_limit_s
        excused = [(clock_s(hit.at_s), clock_s(hit.until_s) + GRACE_S + after_faults_s) for hit in self.record.hits]
        if (stall := self.record.machine_stall).begin_s < load_end_s:  # it prolongs the load, and has no grace period
            load_end_s += stall.length_s
            excused.append((clock_s(stall.begin_s), clock_s(stall.end_s)))
        end_s = clock_s(min(period.end_s, load_end_s))
        for since_s, until_s in sorted(excused):
            longest_s = max(longest_s, min(since_s, end_s) - begin_s)
            begin_s = max(begin_s, until_s)
        return max(longest_s, end_s - begin_s)

    def needless_stall_s(self):
        """Return the longest time for which a defect refused sends that the model could have served, less the time for
        its recoveries: one at first, one for each other broker that had faults, and one for each added step."""
        if (stall := self.record.defects.get(STALL)) is None:
            return 0.0
        (number,) = (defect.partition for defect in self.scenario.defects if defect.kind == STALL)
        since_s = self._first_wait_s(STALL, stall)
        until_s = min(stall.end_s, self.record.load.begin_s + self.scenario.time_limit_s)
        steps_s = sum(step.lasting_s + GRACE_S for step in self.scenario.steps)
        if self.record.machine_stall.begin_s < inf:
            steps_s += self.record.machine_stall.length_s + GRACE_S
        lengths = [0.0]
        for able in (one for key, periods in self.record.able.items() if number in (None, key) for one in periods):
            begin_s, end_s = max(able.begin_s + HEALING_S, since_s), min(able.end_s, until_s)
            hits = (hit for hit in self.record.hits if hit.overlaps(begin_s, end_s))
            recoveries = 1 + len({host for hit in hits for host in hit.hosts & self.record.brokers})
            lengths.append(self.loaded_s(begin_s, end_s) - recoveries * GRACE_S - steps_s if begin_s < end_s else 0.0)
        return max(lengths)

    def _first_wait_s(self, kind, period):
        (partition,) = (defect.partition for defect in self.scenario.defects if defect.kind == kind)
        waiting = (
            message.sent_s
            for message in self.record.messages.values()
            if partition in (None, message.partition) and message.sent_s >= period.begin_s
            if kind == STALL or (message.acknowledged_s and not message.taken and not message.expired_s)
        )
        return min(waiting, default=inf)

    def _silent_share(self):
        """Return the share of unanswered sends among those that no fault and no recovery from one can have met."""
        hits = self.record.hits
        calm = [
            message
            for message in self.record.messages.values()
            if not any(
                hit.at_s <= message.sent_s + TIMEOUT_S and self.loaded_s(hit.until_s, message.sent_s) <= GRACE_S
                for hit in hits
            )
        ]
        return sum(not message.is_answered for message in calm) / max(len(calm), 20)
