"""Ends a test of a user's applications: lets the consumers catch up, stops all, and records what the topics hold."""

import contextlib
import time
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

from checkers.programs.groups import Share, keys_lacking_in_unknown_groups, shares_of
from checkers.programs.handling import handled_counts, skipped_at_start, unhandled_keys
from checkers.programs.keys import keys_text, possible_keys, printing_times_by_key
from checkers.programs.observations import Awaited, Flow, LastKey, Membership, Obstacle, Pending, UnprovenStore
from checkers.programs.standstill import RESUME_MIN_S
from checkers.text.formatting import many
from lab.apps.programs.dead_letters import note_dead_letters
from lab.apps.programs.handling import await_handling, await_shared_keys, await_unknown_groups, ended_wait, waiting_text
from lab.apps.programs.program import GRACE_S, Program
from lab.apps.programs.program_cluster import ProgramCluster
from lab.apps.programs.program_output import Acknowledged, compiled
from lab.apps.programs.progress import TOLD_AFTER_S, Progress
from lab.apps.programs.topic_copy import TopicCopy
from lab.errors import UnprovenError
from lab.show import Show

HANDLE_MIN_S: Final = 90.0
"""Consumers get at least so long to go on. Common libraries take over a dead one's messages after up to a minute."""
REDELIVERY_SLACK_S: Final = 10.0
PENDING_ATTEMPTS: Final = 5
PENDING_PAUSE_S: Final = 1.0
NO_PENDING: Final = "their system file has no method `pending`"
HURRIED_S: Final = 1.5
"""After an interruption, programs get so long to print their last keys, and again to end."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RunningFlow:
    """A flow with its programs. ``key`` is the pattern that finds a key in a message's body. The consumers have only
    ``return_s`` to come back for messages that they have passed, since the cluster already serves them."""

    flow: Flow
    producers: Sequence[Program]
    consumers: Sequence[Program]
    key: str | None
    return_s: float
    have_consumers_hung: bool = False  # then nobody waits for them again
    seemed_lost: Collection[str] = ()  # nor for these keys


def usual_return_s(redelivery_s: float) -> float:
    """Return how long consumers get by default to come back for messages that they have passed, given the cluster's
    timer for redeliveries."""
    return max(HANDLE_MIN_S, redelivery_s + RESUME_MIN_S)


def finish_programs(cluster: ProgramCluster, flows: Sequence[RunningFlow], show: Show) -> None:
    """Stop the user's producers, wait for the consumers to catch up, stop these too, and record what each topic
    contains.

    Each of ``flows`` is a topic with its programs. Raises ProgramError if a program does not end, and UnprovenError
    if the query of its database proves nothing.
    """
    consumers = list(dict.fromkeys(consumer for flow in flows for consumer in flow.consumers))
    _stop_producers([producer for flow in flows for producer in flow.producers], consumers)
    endings = []
    for flow in flows:
        endings.append(_Ending(cluster, flow, show))
        endings[-1].await_consumers()
    _stop_programs(consumers)
    for ending in endings:
        ending.record_topic()


def finish_programs_at_once(cluster: ProgramCluster, running: RunningFlow, show: Show) -> None:
    """Do what `finish_programs` does for one flow, without waiting for its consumers to catch up.

    The brokers are asked for their pending messages some time before the consumers end. So a consumer that prints a
    key just after its commit has done so for every message that is not pending.
    """
    consumers = running.consumers
    _stop_producers(running.producers, consumers, HURRIED_S)
    ending = _Ending(cluster, running, show, is_hurried=True)
    if consumers:
        ending.record_groups()
        ending.record_pending()
        await_handling([key for producer in running.producers for key in producer.acknowledged], consumers, HURRIED_S)
        _stop_programs(consumers, HURRIED_S)
    ending.record_topic(asks_pending=False)


def record_stores(cluster: ProgramCluster) -> None:
    """Record each disk fault that may have missed the messages because the system keeps them elsewhere. Such a run
    proves nothing about that fault. The inspection may stop all nodes."""
    for text in cluster.store_doubts():
        cluster.note(UnprovenStore(t_ns=time.monotonic_ns(), text=text))


def _stop_producers(producers: Sequence[Program], consumers: Sequence[Program], grace_s: float = GRACE_S) -> None:
    """End all requests, and stop the producers that are not needed as consumers."""
    for producer in producers:
        producer.end_requests()
    _stop_programs([producer for producer in producers if producer not in consumers], grace_s)


def _stop_programs(programs: Sequence[Program], grace_s: float = GRACE_S) -> None:
    """Stop the programs that still run, and collect the exits of those that have ended."""
    for program in programs:
        if program.ended:
            program.wait()  # the verdict tells if it has failed
        else:
            program.stop(grace_s)


class _Ending:
    """The end of one flow, whose keys are those that its producers have printed by now."""

    def __init__(self, cluster: ProgramCluster, running: RunningFlow, show: Show, *, is_hurried: bool = False) -> None:
        """Record how many lines with keys the topic's producers have printed by now. Only these keys are judged.

        A hurried end leaves out the last lines whose keys are not stored, since they may still wait in an outbox.
        """
        self._cluster = cluster
        self._running = running
        self._flow = running.flow
        self._consumers = running.consumers
        self._show = show
        self._messages = cluster.messages(self._flow.topic, key=running.key)
        self._progress = Progress(cluster, self._flow.topic, running.key, running.producers, running.consumers)
        cluster.recording.confirm_databases("acknowledged", running.producers)
        self._lines = cluster.recording.so_far().judged_producer(self._flow.producers).acknowledged
        outputs = [producer.acknowledged for producer in running.producers]
        matched = set(possible_keys(text for output in outputs for text in output))  # also those that are not judged
        other_words = (word for output in outputs for word in output.other_words if word not in matched)
        lines = self._lines_until_last_stored() if is_hurried else len(self._lines.lines)
        self._printed = Acknowledged(
            self._lines.counts_in_first(lines), other_words, no_keys_text=outputs[0].no_keys_text
        )
        self._lost: set[str] = set()
        self._shares: list[Share[Program]] = []  # those that were waited for
        cluster.note(LastKey(t_ns=time.monotonic_ns(), topic=self._flow.topic, lines=lines))

    def _lines_until_last_stored(self) -> int:
        lines = list(self._lines.lines)
        copy = TopicCopy(self._flow.topic)
        is_read = self._messages.read_into(copy, HURRIED_S, has_consumers=bool(self._consumers))
        missing = set(copy.by_key(compiled("key", self._running.key)).missing(self._lines.counts) if is_read else ())
        while lines and not missing.isdisjoint(possible_keys(lines[-1])):
            lines.pop()
        return len(lines)

    def await_consumers(self) -> None:
        """Wait until the consumers have handled all keys, or stall. Nobody waits for keys that turn out to be lost."""
        consumers = self._consumers
        printed = self._printed
        handle_s = self._flow.handle_s
        if not consumers:
            return
        memberships = self.record_groups()
        first_wait_s = min(TOLD_AFTER_S, handle_s)
        is_behind = await_handling(printed, consumers, first_wait_s)
        self._note_dead_letters()
        if is_behind or await_shared_keys(printed.counts, consumers, first_wait_s) or len(consumers) > 1:
            with contextlib.suppress(UnprovenError):  # the read after the wait tells it
                self._find_lost_keys()
        if self._running.have_consumers_hung:
            return
        stored = self._messages.last_stored
        keys = stored.single_keys(printed.counts, consumers)
        given_up = {*self._lost, *self._running.seemed_lost, *self._committed_beside_loss()}
        awaited = self._keys_to_handle(key for key in keys if key not in given_up)
        repeated = {} if self._lost else stored.repeated(keys, removes=self._messages.is_never_complete)
        for share in shares_of(awaited, consumers, memberships, stored):
            self._await_share(share, {key: repeated[key] for key in share.keys if key in repeated})
        compete = self._messages.is_never_complete
        lacking = partial(keys_lacking_in_unknown_groups, awaited, consumers, memberships, stored, compete=compete)
        await_unknown_groups(lacking, consumers, min(self._running.return_s, handle_s))

    def _committed_beside_loss(self) -> set[str]:
        """Return the unhandled keys that the consumers have committed, if they have lost one of those already."""
        if not (seemed_lost := self._running.seemed_lost):
            return set()
        committed = {key for standing in self._progress.standings() for key in standing.given_up()}
        return set() if committed.isdisjoint(seemed_lost) else committed

    def _note_dead_letters(self) -> None:
        """Look for the keys that any of the consumers lacks, since each may be a group of its own."""
        keys = list(possible_keys(self._printed))
        missing = {key for consumer in self._consumers for key in unhandled_keys(keys, [consumer])}
        note_dead_letters(self._cluster, self._flow.topic, self._running.key, missing)

    def _keys_to_handle(self, keys: Iterable[str]) -> list[str]:
        so_far = self._cluster.recording.so_far()
        return so_far.keys_to_handle(keys, so_far.program(*self._flow.producers))

    def record_groups(self) -> Sequence[Membership]:
        """Record and return the consumer groups, if there are several consumers."""
        if len(self._consumers) < 2:
            return ()
        groups = self._cluster.recording.ask_groups(self._flow.topic, self._consumers)
        self._cluster.note(groups)
        return groups.memberships

    def _await_share(self, share: Share[Program], repeated: Mapping[str, int]) -> None:
        """Wait until some consumers have handled their keys, and the ``repeated`` ones so often, or stall."""
        consumers = share.consumers
        handle_s = self._flow.handle_s
        if share.groups:
            await_handling(share.keys, consumers, min(TOLD_AFTER_S, handle_s))
        # Consumers that have handled all later keys do not come back for those from before their start.
        times_ns = share.printing_times(printing_times_by_key(self._lines.first_ns))
        skipped = set(skipped_at_start(unhandled_keys(share.keys, consumers), times_ns, consumers))
        awaited = [key for key in share.keys if key not in skipped]
        if behind := {*unhandled_keys(awaited, consumers), *await_shared_keys(repeated, consumers, 0)}:
            self._show.line(waiting_text(many(len(behind), "key"), handle_s))
            if self._await_remaining_keys(awaited, consumers) or await_shared_keys(repeated, consumers, handle_s):
                self._cluster.note(ended_wait(Awaited.ALL_KEYS, consumers, handle_s))
        await_handling(skipped, consumers, self._until_first_redelivery_s())
        self._shares.append(share)

    def record_topic(self, *, asks_pending: bool = True) -> None:
        """Read the topic after all programs have ended, and record which of the printed message keys it contains.

        If there are consumers, also record how they used the broker and, with ``asks_pending`` and unhandled keys, what
        the brokers may still deliver.
        """
        cluster = self._cluster
        messages = self._messages
        cluster.recording.confirm_databases("handled", self._consumers)
        self._note_dead_letters()
        for text in self._doubts_about_keys():
            cluster.note(Obstacle(t_ns=time.monotonic_ns(), text=text))
        doubt = ""
        try:
            if not self._lost:
                self._find_lost_keys()
        except UnprovenError as error:
            doubt = str(error)
        acknowledged = (text for producer in self._running.producers for text in producer.acknowledged)
        keys = possible_keys([*acknowledged, *(text for consumer in self._consumers for text in consumer.handled)])
        cluster.note(messages.last_reading(keys, doubt))
        if "stored" in self._flow.once:
            cluster.note(messages.counting_reading(keys))
        if self._consumers:
            behaviours = cluster.habits(programs=self._consumers)
            cluster.note(cluster.recording.behaviours_observation(behaviours, self._flow.topic))
            checked = messages.last_stored.single_keys(self._printed.counts, self._consumers)
            shares = [Share(self._consumers, self._keys_to_handle(checked)), *self._shares]
            unhandled = (key for share in shares for key in unhandled_keys(share.keys, share.consumers))
            if asks_pending and not self._lost.issuperset(unhandled):
                self.record_pending()

    def _doubts_about_keys(self) -> Iterator[str]:
        """Yield a sentence for each ambiguous pattern, and one if nothing has arrived of what the producer has reported
        after its last crash. Those keys are not judged one by one."""
        producers = self._running.producers
        for program in dict.fromkeys([*producers, *self._consumers]):
            yield from program.pattern_doubts()
        if len(producers) == 1 and (keys := self._progress.await_new_key(0)):
            yield (
                f"none of the keys that {producers[0].name} has reported since its restart has arrived "
                f"({keys_text(keys)}): if ids for deduplication come from a counter that starts again, the new "
                "messages are dropped as duplicates"
            )

    def _find_lost_keys(self) -> None:
        """Read the topic, and remember which acknowledged keys it lacks. Raises UnprovenError if the read does not
        tell."""
        self._lost = set(self._messages.missing_and_checked(self._printed)[0])

    def record_pending(self) -> None:
        """Ask the brokers which messages of the topic are unacknowledged, and record the answer.

        Brokers that are still recovering get some further chances to answer.
        """
        pending = self._cluster.recording.ask_pending(self._flow.topic)
        for _ in range(PENDING_ATTEMPTS - 1):
            if pending is None or not pending.error:
                break
            time.sleep(PENDING_PAUSE_S)
            pending = self._cluster.recording.ask_pending(self._flow.topic)
        unseen = Pending(t_ns=time.monotonic_ns(), topic=self._flow.topic, error=NO_PENDING)
        self._cluster.note(pending or unseen)

    def _await_remaining_keys(self, keys: Sequence[str], consumers: Sequence[Program]) -> list[str]:
        """Wait for these keys as long as the consumers may need, and return those that they have not handled.

        They get `return_s` first. The longer `handle_s` applies only if they have not gone past the missing messages,
        and so may be stalled.
        """
        handle_s = self._flow.handle_s
        return_s = min(self._running.return_s, handle_s)
        missing = await_handling(keys, consumers, return_s, renews=True, show=self._show)
        if not missing or self._messages.last_stored.were_passed(missing, handled_counts(consumers, set(keys))):
            return missing
        if await_handling(keys, consumers, handle_s - return_s, show=self._show) == missing:
            return missing
        return await_handling(keys, consumers, handle_s, renews=True, show=self._show)

    def _until_first_redelivery_s(self) -> float:
        """Return how many more seconds to wait for the brokers to redeliver the earliest messages; 0 or less if no wait
        is needed.

        Until the redelivery timer has run out, those messages look as if the consumers had skipped them.
        """
        redelivery_s = self._cluster.recording.redelivery_s
        times_ns = self._lines.lines_ns
        if not (redelivery_s and times_ns):
            return 0.0
        return min(self._flow.handle_s, redelivery_s + REDELIVERY_SLACK_S - (times_ns[-1] - times_ns[0]) / 1e9)
