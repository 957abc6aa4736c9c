"""Kills a consumer while it works off a backlog, and asks the brokers what it held then.

A fast consumer is done with a backlog in milliseconds, and a frozen one holds whatever a broker has sent to its socket.
So the fault itself lets the consumer go on, and times the kill by the lines that it prints.
"""

import asyncio
import contextlib
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from typing import Final

import msgspec

from checkers.programs.kills import KILLS_AFTER_COMMITS, hides_held
from checkers.programs.observations import GroupState
from lab.infrastructure import NodeSpec
from lab.programs.commit_watch import Commit, CommitWatch
from lab.programs.fault_names import AT_KILL, AT_RESTART, COMMIT_WAIT
from lab.programs.pending_messages import pending_answer
from lab.programs.program_faults import ProgramFault
from lab.run.cluster.testcluster import TestCluster
from nemesis.fault import Done
from nemesis.world import LeverError, NodeState, World

PHASES: Final = (0.5, 0.9, 0.75, 0.95, 0.6, 0.85, 0.3, 0.98, 0.8, 0.0)
"""For each attempt, the share of the time between two lines after which the kill comes. Most are late, since a key is
printed after the work."""
POLL_S: Final = 0.001
COUNT_POLL_S: Final = 0.05
LINE_S: Final = 10.0
"""So long the fault waits for a line."""
COMMIT_TIMER_S: Final = 5.0
"""The clients of Kafka and RocketMQ commit their offsets so often by default."""
COMMIT_PAUSES: Final = 13
"""So many pauses of that length outlast a commit interval of a minute."""
LAST_COMMIT_PAUSES: Final = 5
"""The third kill only meets short commit intervals, so it waits less: each pause lengthens the next batch."""
BACKLOG_KEYS: Final = 6
"""So many keys must join each consumer's backlog, so that some are still unfinished when the kill follows a commit."""
BACKLOG_S: Final = 8.0
"""The producer has so long to send them. A longer pause would end the session of many consumers."""
PRODUCER_AND_CONSUMER: Final = 2
EARLY_PHASE: Final = 0.4
"""After this share of its usual time a message has begun, and after twice the share it is not yet finished."""
TIMER_MARGIN_S: Final = 0.2
"""So long, at most, a consumer runs before and after the moment at which its timer may fire."""


def output_size(spec: NodeSpec) -> int:
    """Return how many bytes a program has printed."""
    return (spec.folder / "stderr").stat().st_size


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

    ``programs`` is the number of all producers and consumers.
    """

    def __init__(
        self, name: str, cluster: TestCluster, attempt: int, is_retired: Callable[[str], bool], programs: int
    ) -> None:
        super().__init__("kill", [name], cluster.supervisor, is_graceful=False, is_retired=is_retired)
        self._name = name
        self._cluster = cluster
        self._phase = PHASES[attempt % len(PHASES)]
        self._attempt = attempt
        self._aims_at_timer = attempt == KILLS_AFTER_COMMITS - 1
        self._programs = programs
        self._frozen_ns = 0  # when the consumer was last frozen
        self._groups: Sequence[GroupState] = ()  # their state since then
        self._message_s = 0.0  # how long a message has taken it

    async def inject(self, world: World, fault_id: str) -> Done:
        """Let the frozen consumer work for a moment, and kill it. The evidence has what the brokers say that it holds.

        They are asked while the consumer is frozen again, since some take its messages back as soon as it is dead.

        Where they cannot tell, a redelivery ends the kills. A consumer that commits by a timer gets one even if it
        commits too much. So the first kills wait for a backlog, and for a commit in it.
        """
        begun_ns = world.now_ns()
        needs_commit = self._attempt < KILLS_AFTER_COMMITS and hides_held(await self._ask_group_states())
        has_backlog = needs_commit and await self._await_backlog(world)
        await self._work(world)
        since_ns = await self._await_commit(world, begun_ns) if has_backlog else None
        done = await super().inject(world, fault_id)
        evidence = {AT_KILL: msgspec.to_builtins(list(self._groups))}
        if since_ns is not None and not self._aims_at_timer:  # without a commit, it has no short timer
            evidence[COMMIT_WAIT] = done.t_done_ns - since_ns
        elif needs_commit and not has_backlog:
            evidence[COMMIT_WAIT] = 0
        return replace(done, t_begun_ns=self._frozen_ns, evidence=evidence)

    async def heal(self, world: World) -> Done:
        """Start the consumer again. The evidence has the state of the consumer groups just before that."""
        groups = msgspec.to_builtins(list(await self._ask_group_states()))
        return replace(await super().heal(world), evidence={AT_RESTART: groups})

    async def _await_backlog(self, world: World) -> bool:
        """Keep the consumer frozen until `BACKLOG_KEYS` more wait for it, and return whether they do. It then fetches
        them as one batch."""
        sends = world.sends.watch(()) if world.sends else None
        deadline_ns = world.now_ns() + round(BACKLOG_S * 1e9)
        while sends and sends().messages < max(1, self._programs - 1) * BACKLOG_KEYS:
            if world.now_ns() >= deadline_ns:
                return False
            await asyncio.sleep(COUNT_POLL_S)
        return True

    async def _await_commit(self, world: World, begun_ns: int) -> int | None:
        """Keep the consumer in its backlog until the brokers show a commit, and leave it frozen.

        Pauses let its timer become due. After each it handles a part of the new messages, which ends a batch. A later
        attempt lets it handle a few more, so that its commit falls on another place in the batch.

        Returns None if the commit can only be this consumer's. Otherwise its keys must show one, and the result is the
        time from which they count. A commit before the first pause may have preceded the backlog. If the brokers show
        no commit, only the last keys before the last pause count: the messages of an earlier commit may be finished.
        """
        step_ns = world.now_ns()
        await self._work(world, 2 + self._attempt)  # its first lines may have preceded the fetch of the backlog
        most_pauses = LAST_COMMIT_PAUSES if self._aims_at_timer else COMMIT_PAUSES
        pauses = 1 if self._cluster.system.abilities.pending is None else most_pauses
        resumed_ns = []
        for pause in range(1, pauses + 1):
            sends = world.sends.watch(()) if world.sends and pause < pauses else None
            await asyncio.sleep(COMMIT_TIMER_S)
            watch = CommitWatch(self._groups, await self._ask_group_states())
            resumed_ns.append(world.now_ns())
            last_keys_ns = step_ns
            shift = 2 * self._attempt if pause == 1 else 0
            for lines in (1, *work_steps(sends().acknowledged // self._programs + shift)) if sends else (2,):
                step_ns = world.now_ns()
                has_printed = await self._work(world, lines)
                commit = watch.commit(self._groups)
                if commit is not Commit.NONE and self._aims_at_timer:
                    await self._await_commit_within_message(world, resumed_ns[-1], (pause + 1) * COMMIT_TIMER_S)
                if commit is Commit.CERTAIN and self._programs <= PRODUCER_AND_CONSUMER:
                    return None
                if commit is not Commit.NONE:
                    return begun_ns if pause == 1 else resumed_ns[0]
                if not has_printed:
                    return last_keys_ns
        return last_keys_ns

    async def _await_commit_within_message(self, world: World, commit_ns: int, longest_s: float) -> None:
        """Let the consumer work on one message at each whole second after a commit, until the brokers show the next
        commit or ``longest_s`` have passed, and leave it frozen in that message.

        librdkafka's timer commits the message that is in work. A pause cannot show that: when it ends, the timer
        fires, but what the work has waited for has happened, too. The timer then fires again after its interval.
        """
        margin_s = min(EARLY_PHASE * self._message_s, TIMER_MARGIN_S)
        for second in range(1, round(longest_s) + 1):
            if (wait_s := second - margin_s - (world.now_ns() - commit_ns) / 1e9) < 0:
                continue
            watch = CommitWatch(self._groups, self._groups)
            await asyncio.sleep(wait_s)
            with contextlib.suppress(LeverError):
                await self._supervisor.resume(self._name)
            await asyncio.sleep(max(0.0, second + margin_s - (world.now_ns() - commit_ns) / 1e9))
            await self._freeze(world)
            if watch.commit(self._groups) is not Commit.NONE:
                return

    async def _work(self, world: World, lines: int = 2) -> bool:
        """Let the frozen consumer print so many ``lines``, freeze it at work, and ask for the groups' state.
        Return whether it has printed them."""
        has_printed = False
        with contextlib.suppress(LeverError):  # the program has ended, which the kill reports
            has_printed = await self._await_work(world, lines)
        await self._freeze(world)
        return has_printed

    async def _freeze(self, world: World) -> None:
        self._frozen_ns = world.now_ns()
        with contextlib.suppress(LeverError):
            await self._supervisor.pause(self._name)
        self._groups = await self._ask_group_states()

    async def _await_work(self, world: World, lines: int) -> bool:
        """Resume the frozen consumer, and return True at a moment when it is probably working on a message, or False if
        it is silent.

        The time that it needs for the last of its next ``lines`` shows how long one message takes. A share of that time
        (`PHASES`) is then waited. The first line after a pause comes early, and does not show it.
        """
        size = output_size(self._supervisor.spec(self._name))
        if self._supervisor.state(self._name) is NodeState.PAUSED:
            await self._supervisor.resume(self._name)
        for _ in range(lines):
            previous_ns = world.now_ns()
            if (grown := await self._await_line(world, size)) == size:
                return False
            size = grown
        if lines > 1:
            self._message_s = (world.now_ns() - previous_ns) / 1e9
        await asyncio.sleep((self._phase if lines > 1 else EARLY_PHASE) * self._message_s)
        return True

    async def _await_line(self, world: World, size: int) -> int:
        """Wait until the consumer's output has more than ``size`` bytes, for `LINE_S` at most, and return its size
        then."""
        spec = self._supervisor.spec(self._name)
        deadline_ns = world.now_ns() + round(LINE_S * 1e9)
        while True:
            if (grown := output_size(spec)) != size or world.now_ns() >= deadline_ns:
                return grown
            await asyncio.sleep(POLL_S)

    async def _ask_group_states(self) -> Sequence[GroupState]:
        """Ask the brokers for the state of the topic's consumer groups; none if they cannot tell."""
        answer = await pending_answer(self._cluster, self._cluster.roles.topic)
        return answer.groups or ()
