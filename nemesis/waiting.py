"""Waiting for the world to show something."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping
from typing import TypeVar

from nemesis.fault import MomentMissedError, UnsupportedError
from nemesis.targets import MOMENT_WORDS, has_leader, needs_leader
from nemesis.world import Election, Elections, Moment, RoleReport, World

Seen = TypeVar("Seen")


async def poll(world: World, shows: Callable[[], Awaitable[bool]], timeout_s: float) -> bool:
    """Call the condition `shows` until it is true, at least once. Return False if `timeout_s` passes first."""
    loop = asyncio.get_running_loop()
    deadline = loop.time() + timeout_s
    while not await shows():
        if loop.time() >= deadline:
            return False
        await asyncio.sleep(world.patience.poll_s)
    return True


async def roles_for(word: str, world: World) -> Mapping[str, RoleReport]:
    """Return the current role of each node, for resolving the fault target `word`.

    If the target is a leader and an election is under way, wait a limited time for its result first.
    """
    roles = await world.roles.roles()
    has_elections = world.members is not None
    if not has_elections or not needs_leader(word) or has_leader(word, roles):
        return roles

    async def leader_known() -> bool:
        nonlocal roles
        roles = await world.roles.roles()
        return has_leader(word, roles)

    await poll(world, leader_known, world.patience.elect_s)
    return roles


async def resolve_moments(word: str, world: World, after_s: float = 0.0) -> tuple[str, dict[str, object]]:
    """Wait for the election that a target such as ``broker-a/elected+client`` depends on, and `after_s` longer.

    Return the target with node names in place of ``elected`` and ``voter``, and the evidence. Raises FaultError if no
    election comes, and UnsupportedError if the system has none.
    """
    parts = [part.strip().rpartition("/") for part in word.split("+")]
    awaited = dict.fromkeys((group, name) for group, _, name in parts if name in MOMENT_WORDS)
    if not awaited:
        return word, {}
    waits = [moment_of(world, Moment(event), group) for group, event in awaited]
    elections = await asyncio.gather(*waits)
    await asyncio.sleep(after_s)
    nodes = {part: election.node for part, election in zip(awaited, elections, strict=True)}
    resolved_parts = [nodes.get((group, name), f"{group}{slash}{name}") for group, slash, name in parts]
    return "+".join(resolved_parts), election_evidence(*elections)


async def moment_of(
    world: World, moment: Moment, group: str = "", nodes: Collection[str] = (), within_s: float | None = None
) -> Election:
    """Wait until a node wins an election or votes, as `moment` says, and return that event.

    `group` and `nodes` restrict the nodes, unless they are empty. Election logs are preferred, since they show it
    sooner than polling. Raises MomentMissedError after a timeout, and UnsupportedError if the event cannot be observed.
    """

    async def next_in_logs(elections: Elections) -> Election:
        while True:
            election = await elections.next(moment, group)
            if not nodes or election.node in nodes:
                return election

    if world.elections is not None:
        next_event = next_in_logs(world.elections)
    elif world.watch is not None and moment is Moment.ELECTED:
        next_event = world.watch.elected(group, nodes)
    else:
        raise UnsupportedError(f"{moment.value}: nobody elects here")
    description = "won an election" if moment is Moment.ELECTED else "gave its vote to another"
    return await in_time(world, next_event, description, nodes, within_s)


async def in_time(
    world: World, coming: Awaitable[Seen], what: str, nodes: Collection[str], within_s: float | None
) -> Seen:
    """Await the event `coming`, which triggers a fault, and return its result.

    Raises MomentMissedError if `within_s` passes or the load ends first. `what` (such as "won an election") and the
    watched `nodes` are only for its message.
    """
    within_s = world.patience.moment_s if within_s is None else within_s
    event = asyncio.ensure_future(coming)
    load_end = asyncio.ensure_future(world.ledger.waiting_ended.wait())
    world.ledger.note_wait()  # its listeners run only after `event` has begun to watch the logs
    try:
        await asyncio.wait((event, load_end), timeout=within_s, return_when=asyncio.FIRST_COMPLETED)
        if event.done() and not load_end.done():
            return event.result()
        limit = "before the load ended" if load_end.done() else f"within {within_s:g} s"
        among = f" (watched: {', '.join(nodes)})" if nodes else ""
        raise MomentMissedError(f"nobody {what} {limit}{among}")
    finally:
        event.cancel()
        load_end.cancel()


def election_evidence(*elections: Election) -> dict[str, object]:
    """Return the node and term of each election that a fault has waited for, as evidence for the history."""
    return {"elections": [{"node": election.node, "term": election.term} for election in elections]}
