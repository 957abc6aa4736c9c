"""Generates overlapping faults for `lab search` on the simulation of brokerlab's own broker. Pure and seeded.

Each combination leads a group into a state that single faults seldom reach, such as a candidate with an outdated log,
or a power cut right after a vote. None of them may cost an acknowledged message.
"""

import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Final

from nemesis.catalogue import parse

FIRST_MS: Final = 2000
CALM_MS: Final = 1500
"""The time between two combinations, and after the last one."""
SWITCH_MS: Final = 500
"""By then a master has handed over to its slave."""
WAIT: Final = "within=3s"


@dataclass(frozen=True, slots=True)
class Draw:
    """What a combination is drawn from. `crashes` are the kinds of fault that may end a node; `lasting_ms` is how long
    each fault lasts."""

    rng: random.Random
    crashes: Sequence[str]
    lasting_ms: int

    def crash(self, target: str) -> str:
        """Return a fault that ends the target."""
        return f"{self.rng.choice(self.crashes)}:{target}"

    def leader_loss(self) -> str:
        """Return a fault after which the others elect a new leader."""
        return self.rng.choice((self.crash("leader"), "pause:leader", "partition:isolate-leader,clients=split"))

    def soon_ms(self) -> int:
        """Return a delay of about a sync, a heartbeat or an election."""
        return self.rng.choice((0, 2, 10, 50, 200, 600))


Combination = list[tuple[int, str]]
"""Faults, each with its start in milliseconds after that of the first."""


def _crash_at_acknowledgements(draw: Draw) -> Combination:
    slow = f"disk:{draw.rng.choice(('leader', 'follower'))},how=slow,delay={draw.rng.choice((30, 200))}ms"
    return [(0, slow), (draw.rng.randrange(400, 900), draw.crash(draw.rng.choice(("all", "leader"))))]


def _crash_after_restart(draw: Draw) -> Combination:
    """A kill leaves unsynced bytes, which the next process must not take for synced."""
    return [(0, "kill:all"), (draw.lasting_ms + draw.soon_ms(), draw.crash("all"))]


def _crash_beside_a_lagging_follower(draw: Draw) -> Combination:
    away = draw.rng.choice(("partition:isolate-follower", "pause:follower", draw.crash("follower")))
    return [(0, away), (draw.lasting_ms - draw.rng.choice((100, 700)), draw.crash("leader"))]


def _crash_at_a_vote(draw: Draw) -> Combination:
    return [(0, f"{draw.crash('that-node')},when=voter,{WAIT}"), (20, draw.leader_loss())]


def _loss_of_a_new_leader(draw: Draw) -> Combination:
    fault = draw.rng.choice((draw.crash("that-node"), "partition:isolate-that-node,clients=split", "pause:that-node"))
    return [(0, f"{fault},when=elected,after={draw.soon_ms()}ms,{WAIT}"), (20, draw.leader_loss())]


def _split_vote(draw: Draw) -> Combination:
    """All members campaign, and while one syncs its own vote, another becomes a candidate in the same term."""
    slow = f"disk:all,how=slow,delay={draw.rng.choice((100, 300))}ms"
    return [(0, "partition:replication"), (draw.lasting_ms - 300, slow)]


def _return_of_a_deposed_leader(draw: Draw) -> Combination:
    """The deposed leader and its minority have records that nobody else has, and campaign as soon as they are back."""
    isolation = f"partition:isolate-leader-minority,clients={draw.rng.choice(('split', 'with', 'free'))}"
    return [(0, isolation), (draw.lasting_ms - draw.rng.choice((50, 400)), draw.crash("leader"))]


def _crash_after_a_truncation(draw: Draw) -> Combination:
    crash = f"{draw.crash('that-node')},when=log:store-truncated,{WAIT}"
    return [(0, "partition:isolate-leader-minority,clients=split"), (draw.lasting_ms - 100, crash)]


def _change_of_members_in_an_election(draw: Draw) -> Combination:
    return [(0, "remove:follower,by=elected,back=yes"), (20, "partition:isolate-leader,clients=split")]


def _change_of_members_without_a_majority(draw: Draw) -> Combination:
    """The changes wait in the leader's log, and are cut off if another member is elected."""
    cut = draw.rng.choice(("partition:isolate-leader", "disk:followers,how=slow,delay=400ms"))
    return [(0, cut), (80, draw.rng.choice(("add,back=yes", "remove:follower,back=yes"))), (120, "add,back=yes")]


def _loss_of_the_leader_after_a_change(draw: Draw) -> Combination:
    """The group has an even number of voters meanwhile."""
    return [(0, "add,back=yes"), (300 + draw.soon_ms(), draw.leader_loss())]


def _new_disk(draw: Draw) -> Combination:
    return [(0, "destroy:follower,rejoin=yes"), (draw.lasting_ms + 300 + draw.soon_ms(), draw.leader_loss())]


def _kill_of_a_consumer_in_a_failover(draw: Draw) -> Combination:
    """The consumer dies with unacknowledged messages, and the broker with unsaved offsets."""
    first, second = draw.rng.sample(("kill:consumer", draw.crash("leader")), 2)
    return [(0, first), (draw.soon_ms(), second)]


def _crash_after_a_switch(draw: Draw) -> Combination:
    """The brokers have just written their new roles."""
    return [(0, "promote:slave"), (SWITCH_MS + draw.soon_ms(), draw.crash(draw.rng.choice(("all", "one"))))]


def _promotion_after_a_crash(draw: Draw) -> Combination:
    """The former master returns with records that the slave has never got."""
    return [(0, "partition:replication"), (400, draw.crash("master")), (500 + draw.soon_ms(), "promote:slave")]


def _promotion_behind_a_partition(draw: Draw) -> Combination:
    """For a time there are two masters, each with clients."""
    return [(0, "partition:isolate-master,clients=split,namesrvs=split"), (300 + draw.soon_ms(), "promote:slave")]


Maker = Callable[[Draw], Combination]
FOR_COPIES: Final[tuple[Maker, ...]] = (
    _crash_at_acknowledgements,
    _crash_after_restart,
    _crash_beside_a_lagging_follower,
)
"""The combinations for every group with more than one node."""
FOR_ELECTIONS: Final[tuple[Maker, ...]] = (
    *2 * (_crash_at_a_vote, _loss_of_a_new_leader, _split_vote, _return_of_a_deposed_leader),
    _crash_after_a_truncation,
    _change_of_members_in_an_election,
    _change_of_members_without_a_majority,
    _loss_of_the_leader_after_a_change,
    _new_disk,
)
"""Further ones for groups that elect their leader."""
FOR_CONSUMERS: Final[tuple[Maker, ...]] = (_kill_of_a_consumer_in_a_failover,)
"""Further ones for a load with a consumer group."""
FOR_SWITCHES: Final[tuple[Maker, ...]] = 2 * (_crash_after_a_switch,)
"""Further ones for a master that hands over to its slave."""
FOR_PROMOTIONS: Final[tuple[Maker, ...]] = (_promotion_after_a_crash, _promotion_behind_a_partition)
"""Further ones for a slave that has every acknowledged message, and can therefore be promoted at any time."""


def combined_faults(draw: Draw, makers: Sequence[Maker], limit_ms: int) -> list[dict[str, Any]]:
    """Return the tables [[fault]] of as many combinations as begin within the time limit, one after the other."""
    steps: list[dict[str, Any]] = []
    begin_ms = FIRST_MS
    start = {"at": f"{FIRST_MS}ms"}
    remaining: list[Maker] = []
    while True:
        remaining = remaining or draw.rng.sample(makers, len(makers))
        maker = remaining.pop()
        combination = maker(draw)
        last_ms = combination[-1][0]
        if begin_ms + last_ms + draw.lasting_ms >= limit_ms:
            return steps
        if maker is _new_disk:  # a group survives the loss of one disk
            makers = [other for other in makers if other is not maker]
        for at_ms, fault in combination:
            at = {**start, "at": f"{(CALM_MS if 'after' in start else FIRST_MS) + at_ms}ms"}
            lasting = {} if parse(fault).permanent else {"for": f"{draw.lasting_ms}ms"}
            steps.append({"id": f"f{len(steps) + 1}", "kind": fault, **lasting, **at})
        begin_ms += last_ms + draw.lasting_ms + CALM_MS
        start = {"after": next(step["id"] for step in reversed(steps) if "for" in step)}
