"""Turns maintenance work that `lab search` has chosen, such as replacing a node, into a sequence of actions and faults.

`lab.plan.schedules.admin_operations` chooses the work. An operation that has gone wrong seldom loses a message at once:
it leaves fewer copies than the system believes. So each is followed by the failure that makes clients depend on its
result.

Before a second failover, an emptied slave of Apache RocketMQ gets another 65 s to copy the topic. If the cluster never
looks safe, the remaining steps are left out. Pure and seeded.
"""

from typing import Final

from lab.plan.plan import COPIED, EMPTY, Plan
from lab.plan.schedules.admin_operations import ADD, IDLE, PROMOTE, REMOVE, WITH_STORE, is_operation
from lab.plan.schedules.episodes import Episode
from lab.plan.schedules.randomness import random_stream
from lab.plan.schedules.search_plans import log_uniform
from lab.plan.schedules.target_choice import Aim, FaultWord, Step
from lab.plan.schedules.tolerated_faults import Envelope
from lab.plan.schedules.topic_changes import TopicChangeEpisodes
from nemesis.injectors.topic_admin import ALTER

TAIL_TIMEOUTS: Final = 4
"""A leader is cut off for so many of the clients' timeouts, in each of which every client leaves it one more send."""
TAIL_S: Final = (4.0, 15.0)  # the limits of that time
OPERATOR_S: Final = (0.3, 1.5)  # from the end of a leader to the promotion
SERVING_S: Final = (1.5, 2.5)
"""For so long a changed group acknowledges sends before the next step."""
DOWN_S: Final = 1.0
LEAD_S: Final = (0.5, 6.0)  # by so much an operation precedes the faults that it accompanies
ACCOMPANIED_SHARE: Final = 0.25  # of the episodes, once each accompanying operation has had one
_KILL: Final = FaultWord.parse("kill,signal=KILL")
_KILL_AFTER_WINDOW: Final = FaultWord.parse("kill,signal=KILL,window=replication")
_DESTRUCTION: Final = FaultWord.parse("destroy,rejoin=yes,window=replication")
_CUT: Final = FaultWord.parse("partition:replication")
_TRANSFER: Final = FaultWord.parse("transfer")
_CLOSING_KINDS: Final = (PROMOTE, ADD, REMOVE)


class OperationEpisodes:
    """The operations of one run, from the words that its plan names."""

    def __init__(self, plan: Plan, envelope: Envelope, seed: int) -> None:
        self._rng = random_stream(seed, "operations")
        self._envelope = envelope
        self._returns = plan.cluster.returns
        self._tail_s = min(max(TAIL_S[0], TAIL_TIMEOUTS * plan.load.operation_timeout.s), TAIL_S[1])
        words = [FaultWord.parse(text) for text in plan.nemesis.faults if is_operation(text)]
        self._kinds = {word.kind for word in words}
        self._accompanying = [word for word in words if word.kind not in (*_CLOSING_KINDS, ALTER)]
        self._untried = self._rng.sample(self._accompanying, len(self._accompanying))
        self._topic_changes = TopicChangeEpisodes(plan, envelope, seed)

    def accompanied(self, episode: Episode) -> Episode:
        """Return this group of faults, sometimes with an operator action added: a change of a topic, or a pause of the
        producers that begins before the faults and outlasts them.

        Actions that the run has not had yet come first. No pause is added to faults that need sends.
        """
        episode = self._topic_changes.accompanied(episode)
        needs_sends = any(step.moment or step.word.needs_sends for step in episode.steps)
        if needs_sends or not self._accompanying:
            return episode
        if not self._untried and self._rng.random() >= ACCOMPANIED_SHARE:
            return episode
        word = self._untried.pop() if self._untried else self._rng.choice(self._accompanying)
        lead_s = log_uniform(self._rng, *LEAD_S)
        operation = Step(word, Aim.AS_WRITTEN, lead_s, outlasts=tuple(range(len(episode.steps))))
        return episode.preceded_by(operation, lead_s)

    def closing(self) -> list[Episode]:
        """Return the groups of steps that end a run: the operator actions that it has not had yet, then promotions and
        changes of members.

        Each may begin only when the cluster has acknowledged sends since the one before and all replicas have caught
        up, since an operator would then consider it safe.
        """
        episodes = [Episode((Step(word, Aim.AS_WRITTEN, log_uniform(self._rng, *LEAD_S)),)) for word in self._untried]
        episodes += self._topic_changes.closing()
        if PROMOTE in self._kinds:
            episodes += self._failover_and_failback()
        if not self._kinds.isdisjoint((ADD, REMOVE)):
            episodes += self._member_change()
        return episodes

    def _failover_and_failback(self) -> list[Episode]:
        """Return two groups of steps, in each of which the leader fails and a follower is promoted.

        The second failover tests the former leader's return: only what it has copied since then survives.
        """
        has_tail = self._returns == WITH_STORE and _CUT.family in self._envelope.reach
        first = self._failover_with_tail() if has_tail else self._failover(_KILL_AFTER_WINDOW)
        may_lose_disk = self._returns != COPIED and _DESTRUCTION.family in self._envelope.reach
        second = self._failover(_DESTRUCTION if may_lose_disk else _KILL_AFTER_WINDOW)
        copying_s = self._envelope.topic_copy_s if self._returns == EMPTY else 0.0
        return [Episode(first), Episode(second, max(copying_s, self._serving_s()))]

    def _failover(self, failure: FaultWord) -> tuple[Step, ...]:
        """Return the steps of one failover: this fault of the leader, and the promotion of a follower while it lasts.

        The leader's last sends reach no follower, so it must not have acknowledged them.
        """
        return Step(failure, Aim.LEADER, DOWN_S, outlasts=(1,)), self._promotion(during=0)

    def _failover_with_tail(self) -> tuple[Step, ...]:
        """Return the steps of a failover after which the former leader returns with a longer log than its successor's.

        The leader stores sends that no follower gets, and ends. The producers pause until it follows its successor, so
        that its log is still the longer one then.
        """
        return (
            Step(_CUT, Aim.AS_WRITTEN, self._tail_s, outlasts=(3,)),
            Step(_KILL, Aim.LEADER, DOWN_S, during=0, delay_s=self._tail_s, outlasts=(0, 3)),
            Step(FaultWord.parse(IDLE), Aim.AS_WRITTEN, DOWN_S, during=1, outlasts=(1,), awaits_followers=True),
            self._promotion(during=1),
        )

    def _promotion(self, during: int) -> Step:
        """Return the step that promotes a follower a short random time into the episode's step number ``during``."""
        return Step(FaultWord.parse(PROMOTE), Aim.FOLLOWER, None, during=during, delay_s=self._rng.uniform(*OPERATOR_S))

    def _member_change(self) -> list[Episode]:
        """Return the episodes that add a member, kill the leader, and then may remove a member and transfer the
        leadership.

        A member joins, and the larger group has to elect a leader. After a removal the newest member is made the
        leader, so that clients read what it has copied. No fault follows the removal, since the removed node may still
        count in another quorum.
        """
        steps = [
            Step(FaultWord.parse(ADD), Aim.AS_WRITTEN, None),
            Step(_KILL, Aim.LEADER, DOWN_S, outlasts_failover=True),
        ]
        if REMOVE in self._kinds:
            steps.append(Step(FaultWord.parse(REMOVE), Aim.OLDER_MEMBER, None))
        if _TRANSFER.family in self._envelope.reach:
            steps.append(Step(_TRANSFER, Aim.NEWEST, None))
        return [Episode((step,), self._serving_s()) for step in steps]

    def _serving_s(self) -> float:
        """Draw for how long a changed group must acknowledge sends before the next step."""
        return self._rng.uniform(*SERVING_S)
