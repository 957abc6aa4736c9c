"""Chooses when a run of `lab search` reconfigures a topic that is in use (the action ``alter``). Pure and seeded.

A change makes servers rewrite their metadata and tell each other of it. So changes are put next to faults: just before
them, so that a node restarts or takes over with half of the news, and during them, so that a node misses the news.
"""

from dataclasses import replace
from typing import Final

from lab.plan.plan import Plan
from lab.plan.schedules.episodes import Episode
from lab.plan.schedules.randomness import random_stream
from lab.plan.schedules.search_plans import log_uniform
from lab.plan.schedules.target_choice import Aim, FaultWord, Step
from lab.plan.schedules.tolerated_faults import Envelope, Reach
from nemesis.catalogue import kind_of
from nemesis.injectors.topic_admin import ALTER, TopicChange

CHANGED_SHARE: Final = 0.35  # of the episodes, once the run has had each change
DURING_SHARE: Final = 0.25  # of the changes; the others precede their episode
AT_ONCE_SHARE: Final = 0.5  # of the changes that precede one
LEAD_S: Final = (0.05, 3.0)  # by so much the other ones do
DOWN_S: Final = 1.0
_CRASH: Final = FaultWord.parse("kill,signal=KILL")


class TopicChangeEpisodes:
    """The changes of one run, from the words that its plan names. The word alter alone means all of the envelope."""

    def __init__(self, plan: Plan, envelope: Envelope, seed: int) -> None:
        self._rng = random_stream(seed, "topic changes")
        self._may_crash = envelope.reach.get(_CRASH.family) is Reach.ANY
        self._envelope = envelope
        texts = [text for text in plan.nemesis.faults if kind_of(text) == ALTER and text != ALTER]
        if ALTER in plan.nemesis.faults:
            texts += [word for operation in envelope.operations if ALTER in operation.kinds for word in operation.words]
        words = [FaultWord.parse(text) for text in dict.fromkeys(texts)]
        self._untried = self._rng.sample(words, len(words))
        self._repeatable = [word for word in words if not _adds_replicas(word)]

    def accompanied(self, episode: Episode) -> Episode:
        """Return this group of faults, sometimes with a change of a topic added before or during its first fault.

        The changes that the run has not had come first.
        """
        if self._untried:
            word = self._untried.pop()
        elif self._repeatable and self._rng.random() < CHANGED_SHARE:
            word = self._rng.choice(self._repeatable)
        else:
            return episode
        first = episode.steps[0]
        change = Step(word, Aim.AS_WRITTEN, None)
        may_overlap = first.word.family not in self._envelope.alone and not _adds_replicas(word)
        if may_overlap and first.lasting_s is not None and self._rng.random() < DURING_SHARE:
            overlapping = replace(change, during=0, delay_s=self._rng.uniform(0, first.lasting_s))
            return replace(episode, steps=(*episode.steps, overlapping))
        lead_s = 0.0 if self._rng.random() < AT_ONCE_SHARE else log_uniform(self._rng, *LEAD_S)
        return episode.preceded_by(change, lead_s)

    def closing(self) -> list[Episode]:
        """Return the episodes that end a run: one for each change of a topic that it has not had, or else one repeated
        change.

        The last one is followed at once by a failover or by a crash of all replicas, if the system promises to survive
        that, since the run's own faults may restart no node.
        """
        words = self._untried or self._rng.sample(self._repeatable, min(1, len(self._repeatable)))
        changes = [Step(word, Aim.AS_WRITTEN, None) for word in words]
        episodes = [Episode((change,)) for change in changes]
        if changes and self._may_crash:
            aim = self._rng.choice((Aim.LEADER, Aim.ALL))
            crash = Step(_CRASH, aim, DOWN_S, outlasts_failover=aim is Aim.LEADER)
            episodes[-1] = Episode((crash,)).preceded_by(changes[-1], 0.0)
        return episodes


def _adds_replicas(word: FaultWord) -> bool:
    """Return whether a change adds replicas. That works only once in a run, and only while all brokers are there."""
    return word.target == TopicChange.REPLICAS
