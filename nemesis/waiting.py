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
    """Look again and again until it shows, or ``timeout_s`` is over; always look at least once."""
    loop = asyncio.get_running_loop()
    deadline = loop.time() + timeout_s
    while not await shows():
        if loop.time() >= deadline:
            return False
        await asyncio.sleep(world.patience.poll_s)
    return True


async def roles_for(word: str, world: World) -> Mapping[str, RoleReport]:
    """Who plays which part now. Where groups elect, a word that means a leader waits until an election is over."""
    seen = [await world.roles.roles()]
    if world.members is None or not needs_leader(word) or has_leader(word, seen[0]):
        return seen[0]

    async def leader_known() -> bool:
        seen[0] = await world.roles.roles()
        return has_leader(word, seen[0])

    await poll(world, leader_known, world.patience.elect_s)
    return seen[0]


async def resolve_moments(word: str, world: World, after_s: float = 0.0) -> tuple[str, dict[str, object]]:
    """The word with ``elected`` and ``voter`` replaced by the node that next wins or votes, and the evidence.

    ``after_s`` seconds later it returns. Raises FaultError if nothing happens, UnsupportedError where nobody elects.
    """
    parts = [part.strip().rpartition("/") for part in word.split("+")]
    waits = {last: (Moment(last), group) for group, _, last in parts if last in MOMENT_WORDS}
    if not waits:
        return word, {}
    elections_seen = await asyncio.gather(*(moment_of(world, *wait) for wait in waits.values()))
    seen = dict(zip(waits, elections_seen, strict=True))
    await asyncio.sleep(after_s)
    names = [seen[last].node if last in seen else f"{group}{slash}{last}" for group, slash, last in parts]
    return "+".join(names), election_evidence(*elections_seen)


async def moment_of(
    world: World, moment: Moment, group: str = "", nodes: Collection[str] = (), within_s: float | None = None
) -> Election:
    """Wait for this moment of an election, at one of ``nodes`` if there are any. The nodes' election logs tell it
    sooner than their answers. Raises MomentMissedError, and UnsupportedError where nothing shows it."""

    async def logged(elections: Elections) -> Election:
        while True:
            election = await elections.next(moment, group)
            if not nodes or election.node in nodes:
                return election

    if world.elections is not None:
        coming = logged(world.elections)
    elif world.watch is not None and moment is Moment.ELECTED:
        coming = world.watch.elected(group, nodes)
    else:
        raise UnsupportedError(f"{moment.value}: nobody elects here")
    what = "won an election" if moment is Moment.ELECTED else "gave its vote to another"
    return await in_time(world, coming, what, nodes, within_s)


async def in_time(
    world: World, coming: Awaitable[Seen], what: str, nodes: Collection[str], within_s: float | None
) -> Seen:
    """Return what a wait for a moment has seen. Raises MomentMissedError, which says that no node did ``what``, when
    the time is over or the load has ended."""
    within_s = world.patience.moment_s if within_s is None else within_s
    waiting = asyncio.ensure_future(coming)
    ended = asyncio.ensure_future(world.ledger.waiting_ended.wait())
    world.ledger.note_wait()  # its listeners run after the first step of `waiting`, which marks the logs
    try:
        await asyncio.wait((waiting, ended), timeout=within_s, return_when=asyncio.FIRST_COMPLETED)
        if waiting.done() and not ended.done():
            return waiting.result()
        limit = "before the load ended" if ended.done() else f"within {within_s:g} s"
        among = f" (watched: {', '.join(nodes)})" if nodes else ""
        raise MomentMissedError(f"nobody {what} {limit}{among}")
    finally:
        waiting.cancel()
        ended.cancel()


def election_evidence(*elections: Election) -> dict[str, object]:
    """What a fault waited for, for its record."""
    return {"elections": [{"node": election.node, "term": election.term} for election in elections]}
