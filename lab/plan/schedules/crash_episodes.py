"""Chooses the next crash in a run of `lab search` that crashes nodes at file operations, such as a rename or an fsync.

Each crash waits for any kind of operation that has not been tried yet, so a run needs no list of them and crashes at
many. A kind is a role, a call, and a path without its numbers and generated names.

One node crashes after the other, at times again during the recovery. A crash in a run without a verdict does not count,
and its kind is tried once more. Pure and seeded.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from lab.plan.plan import Plan
from lab.plan.schedules.admin_operations import is_operation
from lab.plan.schedules.episodes import Episode
from lab.plan.schedules.randomness import random_stream
from lab.plan.schedules.target_choice import Aim, FaultWord, Step
from lab.plan.schedules.tolerated_faults import Envelope, Reach
from nemesis.catalogue import effects_of
from nemesis.effects import Effect, Need
from nemesis.injectors.topic_admin import TopicChange
from nemesis.timing.file_moments import FILE, NEW, ON_EMPTY_FILE, FileCall, FileMoment

PREFERRED_CALLS: Final = (
    frozenset(ON_EMPTY_FILE.values()),
    frozenset(FileCall) - {FileCall.SYNC, FileCall.WRITE},
    frozenset(FileCall),
)
"""A run waits for the next of these when no new kind of the one before comes. Recoveries stumble most often over empty
files, and then over names that are missing or left over."""
WAIT_S: Final = 8.0
DOWN_S: Final = 0.3
FIRST_CHANGE_S: Final = 0.3
CHANGE_PAUSE_S: Final = 1.0
"""The topic is changed so long after a wait has begun, and then in such steps until a node has crashed."""
SECOND_CRASH_SHARE: Final = 0.5


def has_only_crashes(plan: Plan) -> bool:
    """Return whether every fault that the plan lets the lab draw is a crash timed by a file operation, such as a
    rename.

    Operator actions in the list, such as changes of topics, are ignored. It is False if there is no fault.
    """
    faults = [word for word in plan.nemesis.faults if not is_operation(word)]
    return bool(faults) and all(effects_of(word).has(Need.WATCHED_FILES) for word in faults)


def topic_changes(words: Sequence[str]) -> list[str]:
    """Return those of these fault names that change a topic and can be repeated while nodes crash. Adding replicas is
    left out, since it works only once in a run."""
    return [word for word in words if effects_of(word).has(Effect.ALTERS_TOPIC) and word != TopicChange.REPLICAS.step]


class CrashEpisodes:
    """The episodes of one run. After each, `note` must be told what has happened."""

    def __init__(self, plan: Plan, envelope: Envelope, seed: int) -> None:
        self._rng = random_stream(seed, "crashes")
        self._envelope = envelope
        self._words = [FaultWord.parse(word) for word in plan.nemesis.faults if not is_operation(word)]
        self._changes = [FaultWord.parse(word) for word in topic_changes(plan.nemesis.faults)]
        self._rank = 0  # in `PREFERRED_CALLS`; beyond them, a kind is hit again
        self._recovery_s: float | None = None  # None: no crash is to be aimed at a recovery

    def next(self) -> Episode:
        """Return the next group of steps: a node's crash at a file operation, sometimes a second crash during its
        recovery, and changes of the topic that cause such file operations."""
        word = self._rng.choice(self._words)
        # The system tolerates some faults only if nothing else happens at the same time.
        is_alone = word.family in self._envelope.alone
        crash = self._crash_step(word)
        steps = [crash]
        if self._recovery_s is not None and not is_alone and self._rng.random() < SECOND_CRASH_SHARE:
            steps.append(replace(crash, aim=Aim.MOMENT, during=0, within_s=self._recovery_s))
        if not is_alone:
            for number, change in enumerate(self._changes):
                delay_s = FIRST_CHANGE_S + number * CHANGE_PAUSE_S
                steps.append(Step(change, Aim.AS_WRITTEN, None, delay_s=delay_s, provokes=0))
        return Episode(tuple(steps), needs_level=is_alone)

    def note(self, recovery_s: float | None) -> None:
        """Record how the last crash went, to adapt the next one.

        ``recovery_s`` is how long the crashed node took to answer again; a second crash is aimed at that period. None
        means that the awaited file operation never came, so the next crash waits for a wider set of system calls.
        """
        self._recovery_s = recovery_s
        # After one crash at a kind that was hit before, look for new kinds again.
        if self._rank == len(PREFERRED_CALLS):
            self._rank -= 1
        elif recovery_s is None:
            self._rank += 1

    def _crash_step(self, word: FaultWord) -> Step:
        """Return the step that crashes a node at a file operation, from a fault as the plan writes it.

        A fault that waits for a new kind of operation is narrowed to the calls that are preferred now. If none is left,
        it waits for the next call of a random kind.
        """
        options = dict(word.options)
        moment = FileMoment.parse(options.pop("when").removeprefix(f"{FILE}:"))
        if options.get("nth") == NEW:
            if fitting := [calls & moment.calls for calls in PREFERRED_CALLS[self._rank :] if calls & moment.calls]:
                moment = replace(moment, calls=fitting[0])
            else:
                moment = replace(moment, calls=frozenset({self._rng.choice(sorted(moment.calls))}))
                options["nth"] = "1"
        aim = Aim.MOMENT
        word = replace(word, options=tuple(options.items()))
        if self._envelope.reach[word.family] is not Reach.ANY:  # a leader would have to stay down until another leads
            aim = Aim.VICTIM
            word = replace(word, target="follower")
        return Step(word, aim, DOWN_S, moment=f"{FILE}:{moment.text}", within_s=WAIT_S)
