"""Generates short random sequences of faults ("episodes") while a run of `lab search` goes on. Pure and seeded.

The faults of an episode are meant to meet each other, such as "a follower falls behind, and when it returns the leader
is hit". It begins when the last one is healed. Each step says what happens and when; its nodes are chosen when it is
due (`lab.plan.schedules.target_choice`).
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from lab.plan.plan import Plan
from lab.plan.schedules.admin_operations import is_operation
from lab.plan.schedules.cuts import longest_cut_s, role_cuts, three_broker_cuts
from lab.plan.schedules.randomness import random_stream
from lab.plan.schedules.search_plans import DAMAGING, PACE_S, RESTARTING, ROLLS, log_uniform
from lab.plan.schedules.target_choice import Aim, FaultWord, Step
from lab.plan.schedules.timers import LONGEST_TIMER_S, consumer_timeout_s, follower_timeout_s, topics_copied_s
from lab.plan.schedules.tolerated_faults import SLOW_DISK, Envelope, Reach
from lab.plan.topology import topology_of
from nemesis.catalogue import effects_of
from nemesis.effects import Effect
from nemesis.targets import RESTARTED

SHORTEST_S: Final = 0.1
FAILOVER_SHARE: Final = 0.2
"""The share of faults of a leader that last until another node leads."""
TIMEOUT_SHARE: Final = 0.4
"""The share of episodes whose first fault outlasts the timer by which a follower or a consumer is dropped."""
HASTY_SHARE: Final = 0.6
"""The share of episodes that begin without waiting until the cluster acknowledges messages again."""
LONG_ABSENCE_BYTES: Final = 24_000_000
"""A replica that lacks so much usually gets a snapshot, and not the single records. If the load sends that much in
half a run, one absence may last so long."""
DAMAGE_SHARES: Final = (0.35, 0.5)  # the part of a run that passes before a bit is flipped
HOLD_TIMEOUTS: Final = (1.4, 3.0)
"""A hold lasts for so many of the clients' timeouts, since a shorter one tests nothing."""
RETURN_S: Final = 2.5  # how long a fault waits for a moment of a node that has returned
ROLL_S: Final = 6.0  # the shortest roll of three nodes lasts about so long
TO_RESTARTED: Final = FaultWord.parse(f"transfer:{RESTARTED}")
_FIRST_AIMS: Final = (Aim.LEADER, Aim.LEADER, Aim.FOLLOWER)
_WIDE_AIMS: Final = (Aim.LEADER, Aim.MAJORITY, Aim.MAJORITY, Aim.ALL, Aim.ALL)


@dataclass(frozen=True, slots=True)
class Episode:
    """Steps that refer to each other by their positions, and the state of the cluster in which the first may begin."""

    steps: tuple[Step, ...]
    rest_s: float = 0.0  # the pause before it, once the cluster is in that state
    needs_service: bool = True  # the cluster has acknowledged messages since the last episode
    needs_level: bool = False  # all replicas have caught up

    def preceded_by(self, first: Step, lead_s: float) -> Episode:
        """Return the episode with a further step, which begins so long before the others. It gets the last position."""
        steps = [
            replace(step, during=len(self.steps), delay_s=lead_s)
            if step.after is None and step.during is None
            else step
            for step in self.steps
        ]
        return replace(self, steps=(*steps, first))


class Episodes:
    """The episodes of one run, from the faults that its plan names and within the envelope of its system."""

    def __init__(self, plan: Plan, envelope: Envelope, seed: int) -> None:
        self._rng = rng = random_stream(seed, "episodes")
        self._plan = plan
        self._envelope = envelope
        self._pace_s = log_uniform(rng, *PACE_S) if plan.nemesis.lasting is None else plan.nemesis.lasting.s
        words = [FaultWord.parse(text) for text in plan.nemesis.faults if not is_operation(text)]
        self._words = [word for word in words if word.kind not in ROLLS] or words
        self._last_rolls = [word for word in words if word not in self._words]
        self._has_helpers = envelope.has_name_servers or any(plan.cluster.roles.values())
        self._timeout_s = plan.load.operation_timeout.s
        self._restarted_leads = plan.nemesis.restarted_leads and TO_RESTARTED.family in envelope.reach
        self._longest_timeout_s = plan.time_limit.s / 4
        self._is_damaged = False
        self._least_rest_s = 0.0  # before the next episode
        self._damage_s = rng.uniform(*DAMAGE_SHARES) * plan.time_limit.s
        absence_s = LONG_ABSENCE_BYTES / (plan.load.rate * plan.load.message_bytes)
        self._long_absence_s = absence_s if absence_s <= plan.time_limit.s / 2 else None

    def next(self, elapsed_s: float, log_lines: Mapping[str, Sequence[str]]) -> Episode | None:
        """Return the next episode, so long after the load began; None if there is no other.

        ``log_lines`` has patterns of the lines that nodes have logged when they returned, by the kind of their fault.
        After a node was emptied, the next episode waits until that has the topics, since it might be elected.
        """
        episode = self._drawn(elapsed_s, log_lines)
        if episode is None:
            return None
        rest_s = max(episode.rest_s, self._least_rest_s)
        empties_node = any(effects_of(step.word.kind).has(Effect.LOSES_STORE) for step in episode.steps)
        self._least_rest_s = topics_copied_s(self._envelope.claims) if empties_node else 0.0
        return replace(episode, rest_s=rest_s)

    def _drawn(self, elapsed_s: float, log_lines: Mapping[str, Sequence[str]]) -> Episode | None:
        rng = self._rng
        words = self._usable_words()
        if not words:
            return None
        damage = next((word for word in words if word.kind == "corrupt" and not self._is_alone(word)), None)
        if damage is not None:
            return self._before_or_at_damage(damage, elapsed_s)
        word = rng.choices(words, [3 if self._is_free(word) else 1 for word in words])[0]
        rest_s = self._short()
        if word.kind in ROLLS:
            return self._roll(word, rest_s)
        if word.hits_only_clients:
            step = Step(word, Aim.AS_WRITTEN, self._lasting_of(word))
            return Episode((self._sometimes_lasting(step, consumer_timeout_s(self._envelope.claims)),), rest_s)
        if self._is_alone(word):
            step = Step(word, Aim.VICTIM, self._lasting_of(word), outlasts_failover=word.kind != "corrupt")
            return Episode((step,), rest_s, needs_level=True)
        if word.kind == "transfer":
            aim = Aim.VICTIM if self._is_damaged else Aim.FOLLOWER
            return Episode((Step(word, aim, None),), rest_s, needs_level=True)
        if word.target and self._envelope.reach[word.family] is Reach.ANY:
            return Episode((Step(word, Aim.AS_WRITTEN, self._lasting_of(word)),), rest_s)
        if not self._is_free(word):
            return Episode(self._beside(word), rest_s)
        shapes: list[tuple[Callable[[], Sequence[Step]], int]] = [
            (self._single, 1),
            (self._pile, 4),
            (self._relay, 2),
            (self._repetition, 2),
            (self._separate_repetitions, 6),
            (self._rolling, 2),
            (self._at_election, 1 if self._envelope.fails_over else 0),
            (lambda: self._at_return(log_lines), 2),
        ]
        (shape,) = rng.choices([shape for shape, _ in shapes], [weight for _, weight in shapes])
        steps = tuple(shape())
        if not any(step.moment for step in steps):  # the wait for a moment is timed by the first step's length
            steps = (self._sometimes_lasting(steps[0], follower_timeout_s(self._envelope.claims)), *steps[1:])
        needs_leader = any(step.moment for step in steps) or shape == self._rolling
        return Episode(steps, rest_s, needs_service=needs_leader or rng.random() >= HASTY_SHARE)

    def last(self) -> list[Episode]:
        """Return the episodes that follow the time limit. A node with a flipped bit is made the leader, so that clients
        read what it has kept. Otherwise a long cut and a roll come, which take too long to be episodes among others,
        and then the node that was restarted last may be made the leader."""
        transfer = next((word for word in self._words if word.kind == "transfer"), None)
        if transfer is not None and self._is_damaged:
            return [Episode((Step(transfer, Aim.VICTIM, None),), needs_level=True)]
        has_partitions = any(word.kind == "partition" and not word.options for word in self._free_words())
        episodes = [self._long_cut()] if has_partitions else []
        if self._last_rolls:
            episodes.append(self._roll(self._rng.choice(self._last_rolls), 0.0))
        if self._restarted_leads:
            episodes.append(Episode((Step(TO_RESTARTED, Aim.AS_WRITTEN, None),), needs_level=True))
        return episodes

    # --- shapes

    def _before_or_at_damage(self, damage: FaultWord, elapsed_s: float) -> Episode:
        """A bit flips for the rest of the run, and its node restarts and reads its files.

        Until then only followers are hit, so that much is stored: a system repairs new messages from its replication
        log, and must fetch older ones from another node.
        """
        free = self._free_words()
        if free and elapsed_s < self._damage_s:
            return Episode((self._step(Aim.FOLLOWER),), self._short())
        self._is_damaged = True
        steps = [Step(damage, Aim.VICTIM, None)]
        if restarting := [word for word in free if word.kind in RESTARTING]:
            steps.append(Step(self._rng.choice(restarting), Aim.SAME, self._lasting(), during=0, delay_s=self._short()))
        return Episode(tuple(steps), 0 if free else self._damage_s, needs_level=True)

    def _roll(self, word: FaultWord, rest_s: float) -> Episode:
        """All nodes restart in turn, and another fault comes meanwhile; or only the one that may be hit does."""
        if self._envelope.reach[word.family] is not Reach.ANY:
            return Episode((Step(word, Aim.VICTIM, None),), rest_s, needs_level=True)
        steps = [Step(word, Aim.AS_WRITTEN, None)]
        if self._free_words():
            steps.append(replace(self._step(Aim.LEADER), during=0, delay_s=self._rng.uniform(0, ROLL_S)))
        return Episode(tuple(steps), rest_s, needs_level=True)

    def _long_cut(self) -> Episode:
        """One of the partial or one-way cuts of the partition matrix lasts until the system's timers have run out."""
        claims = self._envelope.claims
        topology = topology_of(self._plan)
        has_leader = claims.successor != "leaderless"
        cuts = [cut for cut in role_cuts(topology, has_leader=has_leader) if cut.is_partial]
        group = topology.preferred_groups[0]
        if has_leader and len(group.nodes) == 3 and self._rng.random() < 0.5:
            cuts = three_broker_cuts(f"{group.name}/" if len(topology.aimed_groups) > 1 else "")
        lasting_s = min(longest_cut_s(claims, self._plan.load.route_poll.s, may_expire_routes=False), LONGEST_TIMER_S)
        step = Step(FaultWord.parse(self._rng.choice(cuts).fault), Aim.AS_WRITTEN, lasting_s)
        return Episode((step,), needs_level=True)

    def _single(self) -> list[Step]:
        return [self._step(self._rng.choice((*_WIDE_AIMS, *[Aim.HELPER] * 2 * self._has_helpers)))]

    def _pile(self) -> list[Step]:
        """Nodes fail one after the other, and return in any order."""
        first = self._step(self._first_aim(), scale=1.5)
        assert first.lasting_s is not None
        steps = [first, replace(self._step(Aim.LEADER), during=0, delay_s=self._rng.uniform(0, first.lasting_s))]
        if self._rng.random() < 0.7:
            aim = self._rng.choice((Aim.ANYONE, Aim.ANYONE, *[Aim.HELPER] * self._has_helpers))
            steps.append(replace(self._step(aim), during=1, delay_s=self._short()))
        return steps

    def _relay(self) -> list[Step]:
        """A node falls behind. As it returns, the nodes that have what it lacks are hit."""
        second = self._step(self._rng.choice((Aim.LEADER, Aim.LEADER, Aim.OTHERS, Aim.ALL)))
        steps = [self._step(self._first_aim(), scale=1.5), replace(second, after=0, delay_s=self._short())]
        if second.aim is Aim.LEADER:
            steps.append(replace(self._step(Aim.ANYONE), during=1, delay_s=self._short()))
        return steps

    def _repetition(self) -> list[Step]:
        """The same nodes are hit again and again while they recover."""
        steps = [self._step(self._rng.choice((self._first_aim(), *_WIDE_AIMS[1:4])), scale=0.5)]
        return steps + [
            replace(self._step(Aim.SAME, scale=0.4), after=before, delay_s=self._short())
            for before in range(self._rng.randint(2, 3))
        ]

    def _separate_repetitions(self) -> list[Step]:
        """Several nodes fail at once. Each returns and fails again at its own times."""
        steps: list[Step] = []
        for aim in (self._first_aim(), *[Aim.ANYONE] * self._rng.choice((1, 2, 2))):
            steps.append(replace(self._step(aim), outlasts_failover=False))
            for _ in range(self._rng.randint(0, 2)):
                again = replace(self._step(Aim.SAME, scale=0.6), after=len(steps) - 1, delay_s=self._short())
                steps.append(again)
        return steps

    def _rolling(self) -> list[Step]:
        """Followers fail in turn, so that each lacks other messages for a time. Then the leader fails."""
        steps = [self._step(Aim.FOLLOWER, scale=0.6)]
        aims = [*[Aim.FOLLOWER] * self._rng.randint(1, 3), Aim.LEADER]
        return steps + [
            replace(self._step(aim, scale=0.6), after=before, delay_s=self._short()) for before, aim in enumerate(aims)
        ]

    def _at_election(self) -> list[Step]:
        """The leader is hit, and its successor as soon as it is elected."""
        first = replace(self._step(Aim.LEADER, scale=0.5), outlasts_failover=True)
        second = replace(self._step(Aim.MOMENT), during=0, moment="elected", within_s=self._envelope.election_s)
        return [first, second]

    def _at_return(self, log_lines: Mapping[str, Sequence[str]]) -> list[Step]:
        """A follower falls behind. It or the leader is hit while it catches up, or when it logs a line that nodes have
        logged on their return. A slow disk makes that moment last."""
        rng = self._rng
        absence = self._step(Aim.FOLLOWER, scale=1.5)
        if self._long_absence_s is not None and rng.random() < 0.7:
            absence = replace(absence, lasting_s=self._long_absence_s)
            self._long_absence_s = None
        assert absence.lasting_s is not None
        absence_s = absence.lasting_s
        steps = [absence]
        slow = next((word for word in self._words if word.family == SLOW_DISK), None)
        if slow is not None:
            steps = [Step(slow, Aim.FOLLOWER, absence_s + 3 * RETURN_S), replace(absence, aim=Aim.SAME, during=0)]
        lines = log_lines.get(absence.word.kind)
        moment = f"log:{rng.choice(lines)}" if lines and rng.random() < 0.6 else "catching-up"
        hit = self._step(rng.choice((Aim.MOMENT, Aim.MOMENT, Aim.LEADER)))
        within_s = RETURN_S * (3 if slow else 1)
        return [
            *steps,
            replace(hit, during=len(steps) - 1, delay_s=max(0.0, absence_s - 0.1), moment=moment, within_s=within_s),
        ]

    def _beside(self, word: FaultWord) -> tuple[Step, ...]:
        """One node's disk or link works badly or fails, and other faults may come meanwhile."""
        aim = self._first_aim() if self._envelope.reach[word.family] is Reach.ANY else Aim.VICTIM
        lasting_s = self._lasting_of(word, 2.0)
        steps = [Step(word, aim, lasting_s)]
        if self._free_words():
            steps.append(replace(self._step(Aim.LEADER), during=0, delay_s=self._rng.uniform(0, lasting_s)))
        return tuple(steps)

    # --- parts

    def _usable_words(self) -> list[FaultWord]:
        """A node with a flipped bit gets no other damage: the healing of one would have to wait for the other."""
        damaging = DAMAGING if self._is_damaged else ()
        return [word for word in self._words if word.family not in damaging]

    def _is_alone(self, word: FaultWord) -> bool:
        return word.family in self._envelope.alone

    def _is_free(self, word: FaultWord) -> bool:
        """Return whether the fault stops nodes, and may hit whichever a step aims at."""
        return word.stops_nodes and not word.target and self._envelope.reach[word.family] is Reach.ANY

    def _free_words(self) -> list[FaultWord]:
        return [word for word in self._words if self._is_free(word)]

    def _step(self, aim: Aim, scale: float = 1.0) -> Step:
        outlasts_failover = aim is Aim.LEADER and self._rng.random() < FAILOVER_SHARE
        word = self._rng.choice(self._free_words())
        return Step(word, aim, self._lasting(scale), outlasts_failover=outlasts_failover)

    def _sometimes_lasting(self, step: Step, timeout_s: float) -> Step:
        """Return the step, now and then extended to a timeout, provided that it stops its target and the run has time
        for that. The steps after it then meet a member that is rejoining."""
        if step.word.stops_nodes and 0 < timeout_s <= self._longest_timeout_s and self._rng.random() < TIMEOUT_SHARE:
            return replace(step, lasting_s=max(step.lasting_s or 0.0, timeout_s))
        return step

    def _first_aim(self) -> Aim:
        return self._rng.choice((*_FIRST_AIMS, *[Aim.VICTIM] * 3 * self._is_damaged))

    def _lasting(self, scale: float = 1.0) -> float:
        return max(SHORTEST_S, scale * self._pace_s * log_uniform(self._rng, 0.4, 1.8))

    def _lasting_of(self, word: FaultWord, scale: float = 1.0) -> float:
        return self._timeout_s * self._rng.uniform(*HOLD_TIMEOUTS) if word.kind == "hold" else self._lasting(scale)

    def _short(self) -> float:
        return log_uniform(self._rng, 0.02, 1.0) * min(1.0, self._pace_s)
