"""Polling helpers for faults: wait, with a timeout, until the network, the roles or an election are as expected."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from typing import NamedTuple

from nemesis.fault import MomentMissedError, UnsupportedError
from nemesis.targets import MOMENT_WORDS, has_leader, needs_leader
from nemesis.world import Election, Elections, Moment, RoleReport, World


async def poll(world: World, shows: Callable[[], Awaitable[bool]], timeout_s: float) -> bool:
    """Call the condition `shows` until it is true, at least once. Return False if `timeout_s` passes first."""
    async for _ in RepeatUntilTimeout(world, timeout_s):
        if await shows():
            return True
    return False


class RepeatUntilTimeout:
    """Polling as a loop: the body of ``async for _ in RepeatUntilTimeout(world, 5.0)`` runs at least once, and again
    after each short pause until the time is over. Stalls of the machine do not count."""

    def __init__(self, world: World, timeout_s: float) -> None:
        self._stalled_s = world.stalled_s
        self._timeout_s = timeout_s
        self._deadline = self._now() + timeout_s
        self._pause_s = world.patience.poll_s
        self._is_first_iteration = True

    def _now(self) -> float:
        return asyncio.get_running_loop().time() - self._stalled_s()

    def restart(self) -> None:
        """Count the timeout from now."""
        self._deadline = self._now() + self._timeout_s

    def __aiter__(self) -> RepeatUntilTimeout:
        return self

    async def __anext__(self) -> None:
        """Allow the first iteration at once, and each further one after a pause, unless the deadline has passed."""
        if self._is_first_iteration:
            self._is_first_iteration = False
        elif self._now() >= self._deadline:
            raise StopAsyncIteration
        else:
            await asyncio.sleep(self._pause_s)


async def network_measurements[Seen](
    world: World,
    measure: Callable[[], Awaitable[Seen]],
    is_as_intended: Callable[[Seen], bool],
    timeout_s: float,
) -> list[Seen]:
    """Measure the network until it is as intended, or until a timeout. Return the measurements, at least one.

    A measurement is discarded if a network fault began or ended during it. If the time runs out after such changes, the
    other faults must wait for one last measurement.
    """
    active_faults = world.ledger
    first_generation = active_faults.generation  # grows when a network fault begins or ends
    measurements = []
    async for _ in RepeatUntilTimeout(world, timeout_s):
        generation_before = active_faults.generation
        measurement = await measure()
        if active_faults.generation != generation_before:
            continue
        measurements.append(measurement)
        if is_as_intended(measurement):
            return measurements
    if active_faults.generation != first_generation:
        async with active_faults.network_lock:
            measurements.append(await measure())
    return measurements


async def roles_for(word: str, world: World) -> Mapping[str, RoleReport]:
    """Return the current role of each node, for resolving the fault target `word`.

    If the target is a leader and an election is under way, wait a limited time for its result first.
    """
    roles = await world.roles.roles()
    has_elections = world.members is not None
    if not has_elections or not needs_leader(word) or has_leader(word, roles):
        return roles

    async for _ in RepeatUntilTimeout(world, world.patience.elect_s):
        roles = await world.roles.roles()
        if has_leader(word, roles):
            break
    return roles


class _ElectionTarget(NamedTuple):
    """A target such as ``broker-a/elected``, whose node the next election decides."""

    group: str  # empty for any
    event: Moment


def _election_target(target: str) -> _ElectionTarget | None:
    """Return the group and event of a target such as ``broker-a/elected`` or ``voter``; None for any other target."""
    group, _, name = target.rpartition("/")
    return _ElectionTarget(group, Moment(name)) if name in MOMENT_WORDS else None


def _with_node_names(targets: Sequence[str], elections: Mapping[_ElectionTarget, Election]) -> list[str]:
    """Return the targets with each ``elected`` or ``voter`` replaced by the node that has won or voted."""
    resolved = []
    for target in targets:
        awaited = _election_target(target)
        resolved.append(target if awaited is None else elections[awaited].node)
    return resolved


async def await_election_target(word: str, world: World, after_s: float = 0.0) -> tuple[str, dict[str, object]]:
    """If the target `word` contains "elected" or "voter", wait for the next election, and then for `after_s`.

    Return (target with node names, election details): "elected+client" may become "broker-1+client". Any other target
    is returned at once, with {}. Raises FaultError if no election comes, and UnsupportedError if the system has none.
    """
    targets = [target.strip() for target in word.split("+")]
    parsed_targets = [_election_target(target) for target in targets]  # None for an ordinary target
    awaited = dict.fromkeys(target for target in parsed_targets if target is not None)  # an ordered set
    if not awaited:
        return word, {}
    # `moment_of` waits for the next win or vote in a group.
    elections = await asyncio.gather(*(moment_of(world, target.event, target.group) for target in awaited))
    await asyncio.sleep(after_s)
    election_by_target = dict(zip(awaited, elections, strict=True))
    return "+".join(_with_node_names(targets, election_by_target)), election_evidence(*elections)


async def moment_of(
    world: World, moment: Moment, group: str = "", nodes: Collection[str] = (), within_s: float | None = None
) -> Election:
    """Wait until a node wins an election or votes, as `moment` says, and return that event.

    `group` and `nodes` restrict the nodes, unless they are empty. Election logs are preferred, since they show it
    sooner than polling. Raises MomentMissedError after a timeout, and UnsupportedError if the event cannot be observed.
    """
    if world.elections is not None:  # the nodes log their elections
        next_event = _next_logged_election(world.elections, moment, group, nodes)
    elif world.watch is not None and moment is Moment.ELECTED:  # polling the roles shows winners, but no votes
        next_event = world.watch.elected(group, nodes)
    else:
        raise UnsupportedError(f"{moment.value}: nobody elects here")
    description = "won an election" if moment is Moment.ELECTED else "gave its vote to another"
    return await in_time(world, next_event, description, nodes, within_s)


async def _next_logged_election(logs: Elections, event: Moment, group: str, nodes: Collection[str]) -> Election:
    """Wait until one of `nodes`, or any node if that is empty, logs a win or a vote (`event`) in the group."""
    while True:
        election = await logs.next(event, group)
        if not nodes or election.node in nodes:
            return election


async def in_time[Seen](
    world: World, coming: Awaitable[Seen], what: str, nodes: Collection[str], within_s: float | None
) -> Seen:
    """Await a fault's trigger event (`coming`) for at most `within_s` (None for the default), and return its result.

    Raises MomentMissedError at the timeout, or if the test load ends first. `what` (such as "won an election") and the
    watched `nodes` are only for its message.
    """
    within_s = world.patience.moment_s if within_s is None else within_s
    trigger = asyncio.ensure_future(coming)
    load_end = asyncio.ensure_future(world.ledger.waiting_ended.wait())
    # Wake those who wait for this fault to be armed. `trigger` was scheduled first, so it starts before they do.
    world.ledger.note_wait()
    try:
        await asyncio.wait((trigger, load_end), timeout=within_s, return_when=asyncio.FIRST_COMPLETED)
        if trigger.done() and not load_end.done():
            return trigger.result()
        limit = "before the load ended" if load_end.done() else f"within {within_s:g} s"
        among = f" (watched: {', '.join(nodes)})" if nodes else ""
        raise MomentMissedError(f"nobody {what} {limit}{among}")
    finally:
        trigger.cancel()
        load_end.cancel()


def election_evidence(*elections: Election) -> dict[str, object]:
    """Return the node and term of each election that a fault has waited for, as evidence for the history."""
    return {"elections": [{"node": election.node, "term": election.term} for election in elections]}
