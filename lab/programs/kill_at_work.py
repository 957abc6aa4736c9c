"""Kills a consumer while it works off a backlog, and asks the brokers what it held then.

A fast consumer is done with a backlog in milliseconds, and a frozen one holds whatever a broker has sent to its socket.
So the fault itself lets the consumer go on, and times the kill by its lines with handled keys.
"""

import asyncio
import re
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Final

import msgspec

from checkers.programs.kills import KILLS_AFTER_COMMITS, hides_held
from lab.programs.commit_watch import Commit, CommitWatch
from lab.programs.consumer_steps import EARLY_PHASE, LONGEST_INTERVAL_S, PAUSE_S, FrozenConsumer
from lab.programs.fault_names import AT_KILL, AT_RESTART, COMMIT_WAIT, MET_TIMER
from lab.programs.handled_lines import HandledLines
from lab.programs.program_faults import ProgramFault
from lab.programs.timer_search import TimerSearch
from lab.run.cluster.testcluster import TestCluster
from nemesis.fault import Done
from nemesis.world import World

PHASES: Final = (0.5, 0.9, 0.75, 0.95, 0.6, 0.85, 0.3, 0.98, 0.8, 0.0)
"""For each attempt, the share of the time between two lines after which the kill comes. Most are late, since a key is
printed after the work."""
COMMIT_PAUSES: Final = 13
"""So many pauses outlast a commit interval of a minute."""


def work_steps(lines: int) -> Iterator[int]:
    """Divide so many lines of output into steps of at least two. They are short at first, since a timer fires when a
    pause ends, and the kill must follow its commit at once."""
    printed = 0
    while not printed or printed < lines:
        step = max(2, min(printed, lines - printed))
        yield step
        printed += step


class KillAtWorkFault(ProgramFault):
    """The kill of a consumer that an earlier fault has frozen. Its records have the state of the consumer groups.

    ``handled`` finds the keys in its output, and ``programs`` is the number of all producers and consumers.
    """

    def __init__(
        self,
        name: str,
        handled: re.Pattern[str],
        cluster: TestCluster,
        attempt: int,
        is_retired: Callable[[str], bool],
        programs: int,
    ) -> None:
        super().__init__("kill", [name], cluster.supervisor, is_graceful=False, is_retired=is_retired)
        self._name = name
        self._handled = handled
        self._cluster = cluster
        self._phase = PHASES[attempt % len(PHASES)]
        self._attempt = attempt
        self._programs = programs

    async def inject(self, world: World, fault_id: str) -> Done:
        """Let the frozen consumer work for a moment, and kill it. The evidence has what the brokers say that it holds.

        Where they cannot tell, a redelivery ends the kills. A consumer that commits by a timer gets one even if it
        commits too much. So the first kills wait for a backlog, and for a commit in it. The last of them needs no
        commit to count, since it is there for one in the middle of a message.
        """
        begun_ns = world.now_ns()
        consumer = self._consumer(world)
        evidence: dict[str, object] = {}
        since_ns = None
        if self._attempt >= KILLS_AFTER_COMMITS or not hides_held(await consumer.ask_groups()):
            await consumer.work(2, self._phase)
            if self._attempt > KILLS_AFTER_COMMITS and consumer.prints_rarely and hides_held(consumer.groups):
                await consumer.work(1, 0.0, LONGEST_INTERVAL_S)  # the kill precedes the commit of these keys
        elif not await consumer.await_backlog():
            await consumer.work(2, self._phase)
            evidence[COMMIT_WAIT] = 0
        elif self._attempt < KILLS_AFTER_COMMITS - 1:
            since_ns = await self._await_commit(consumer, world, begun_ns)
        else:
            follows_commit = await TimerSearch(consumer).meets_commit()
            # With rare lines the search pauses only once, which may not show the queues of all other consumers.
            may_be_of_another = consumer.prints_rarely and not consumer.is_alone
            evidence[MET_TIMER] = follows_commit and not may_be_of_another
            if not follows_commit:
                await self._await_commit(consumer, world, begun_ns)
        done = await super().inject(world, fault_id)
        evidence[AT_KILL] = msgspec.to_builtins(list(consumer.groups))
        if since_ns is not None:
            evidence[COMMIT_WAIT] = done.t_done_ns - since_ns
        return replace(done, t_begun_ns=consumer.frozen_ns, evidence=evidence)

    async def heal(self, world: World) -> Done:
        """Start the consumer again. The evidence has the state of the consumer groups just before that."""
        groups = await self._consumer(world).ask_groups()
        return replace(await super().heal(world), evidence={AT_RESTART: msgspec.to_builtins(list(groups))})

    def _consumer(self, world: World) -> FrozenConsumer:
        output = HandledLines(self._cluster.supervisor.spec(self._name).folder / "stderr", self._handled)
        return FrozenConsumer(self._name, output, self._cluster, world, self._programs)

    async def _await_commit(self, consumer: FrozenConsumer, world: World, begun_ns: int) -> int | None:
        """Keep the consumer in its backlog until the brokers show a commit, and leave it frozen.

        Pauses let its timer become due. After each it handles a part of the new messages, which ends a batch. A later
        attempt lets it handle a few more, so that its commit falls on another place in the batch.

        Returns None if the commit can only be this consumer's. Otherwise its keys must show one, and the result is the
        time from which they count. A commit before the first pause may have preceded the backlog. If the brokers show
        no commit, only the last keys before the last pause count: the messages of an earlier commit may be finished.
        """
        await consumer.work(2, self._phase)  # these lines may have preceded the fetch of the backlog
        step_ns = world.now_ns()
        await consumer.work(2 + self._attempt, self._phase)
        pauses = 1 if self._cluster.system.abilities.pending is None else COMMIT_PAUSES
        resumed_ns = []
        for pause in range(1, pauses + 1):
            sends = world.sends.watch(()) if world.sends and pause < pauses else None
            watch = CommitWatch(consumer.groups)
            await asyncio.sleep(PAUSE_S)
            watch.end_pause(await consumer.ask_groups())
            resumed_ns.append(world.now_ns())
            last_keys_ns = step_ns
            shift = 2 * self._attempt if pause == 1 else 0
            for lines in (1, *work_steps(sends().acknowledged // self._programs + shift)) if sends else (2,):
                step_ns = world.now_ns()
                has_printed = await consumer.work(lines, self._phase if lines > 1 else EARLY_PHASE)
                commit = watch.commit(consumer.groups)
                if commit is Commit.CERTAIN and consumer.is_alone:
                    return None
                if commit is not Commit.NONE:
                    return begun_ns if pause == 1 else resumed_ns[0]
                if not has_printed:
                    return last_keys_ns
        return last_keys_ns
