"""Types that describe how to reproduce a broker's known bug: its symptom, how often it shows, and a control run."""

from dataclasses import dataclass
from enum import StrEnum
from typing import Literal


class Harm(StrEnum):
    """The shape of what a defect does to its users."""

    LOSS = "loss"  # of some acknowledged messages
    LOSS_OF_ALL = "loss of all"  # the topic is gone, or comes back empty
    DIVERGENCE = "divergence"  # replicas or readers have different messages, and not just as the effect of a loss
    REPETITION = "repetition"  # messages are delivered or processed again
    FAILED_START = "failed start"
    TWO_LEADERS = "two leaders"
    WRONG_ROUTE = "wrong route"
    SEND_OUTAGE = "send outage"
    CONSUMER_OUTAGE = "consumer outage"


@dataclass(frozen=True, slots=True)
class Symptom:
    """What a run has if it shows a defect: by default an invalid check, and every further part that is given.

    `Symptom(CheckCode.ACKNOWLEDGED_SURVIVE, cause="taken-over")`. Give enough parts to tell the defect from the other
    ways in which its plan may fail.
    """

    check: str
    """The `CheckCode` of the check that is invalid."""
    figure: str = ""
    """The name of a count or a metric of that check that is `above` a limit, as in `records` of verdict.json."""
    cause: str = ""
    """The name of one of the verdict's `causes`."""
    after_crash: str = ""
    """The `finding` of one of the verdict's `crashes`, such as "failed-start"."""
    logged: str = ""
    """A regular expression that a line in the log of some node contains."""
    above: float = 0.0
    """The limit of the `figure`. Of an interval, the lower end counts."""
    fails_check: bool = True
    """False if the defect breaks no promise, so that the check stays valid, and only `figure` or `logged` shows it."""
    fault: str = ""
    """The id of the plan's fault in the name of the `figure`. In a run of another plan, any fault counts."""

    def __post_init__(self) -> None:
        """Raise ValueError for a symptom that no run could show."""
        if not (self.fails_check or self.figure or self.logged):
            raise ValueError("a symptom that fails no check needs a `figure` or `logged`")


@dataclass(frozen=True, slots=True)
class Precondition:
    """What must have happened in a run for a defect to show: one fault with every part that is given.

    `Precondition((Effect.CUTS_NETWORK,), hits="name server")`
    """

    effects: tuple[str, ...]
    """The fault has at least one of these `Effect`s."""
    hits: Literal["name server", "broker", ""] = ""
    turns_on: str = ""
    """The fault restarts nodes with this setting as true, and the run did not begin with that value."""
    consume: str = ""
    """The plan's `load.consume`."""


@dataclass(frozen=True, slots=True)
class Frequency:
    """In how many of some real runs a plan has shown its defect. Count only runs of the plan as it is shipped."""

    shown: int
    runs: int


@dataclass(frozen=True, slots=True)
class LostMessages:
    """How many acknowledged messages one real run has lost."""

    lost: int
    acknowledged: int


@dataclass(frozen=True, slots=True)
class Fix:
    """A small change of a release against a defect, with one run of the defect's plan before it and one after.

    benches/planted_bugs has the change under the defect's id, and `make bench-search ARGS=--fixes` repeats both runs.
    """

    release: str
    """That of the defect's plan."""
    place: str
    """The file and the lines of that release's source, such as "Log.java:11-12"."""
    change: str
    """A sentence about what the changed server does."""
    before: LostMessages
    after: LostMessages
    leaves_open: str
    """Sentences about the harm that remains, or that the change adds."""

    @property
    def is_proven(self) -> bool:
        """Whether the change has ended a loss, which also proves the diagnosis."""
        return self.before.lost > 0 and self.after.lost == 0


class ControlKind(StrEnum):
    """Why the run of a control does not show the defect."""

    RELEASE = "release"  # one with the fix, or one from before a regression
    REMEDY = "remedy"  # other settings, or another client
    PROCEDURE = "safe procedure"
    NONE = "none"


@dataclass(frozen=True, slots=True)
class Control:
    """The run that must not show a defect. It proves that the plan fails for the defect, and not for every cluster.

    `Control(ControlKind.RELEASE, "--version 2.12.1")`
    `Control(ControlKind.PROCEDURE, run="rocketmq/failover-by-hand")`
    `Control(ControlKind.NONE, reason="No release has a fix, and no setting avoids it.")`

    A control passes if its faults happened and the check of the defect's `Symptom` is valid. For a defect without a
    symptom, its whole verdict must be valid.
    """

    kind: ControlKind
    options: str = ""
    """Options of `lab run` that follow the defect's own arguments, and so override them."""
    run: str = ""
    """The arguments of `lab run` in place of the defect's own, if the control needs another plan."""
    reason: str = ""
    """A sentence that says why there is no control. Beside a control, it may say what that one does differently."""
    tolerates: tuple[str, ...] = ()
    """Names of causes and ids of other known defects. The control also passes if these explain all that it loses,
    such as the unreplicated tail that a fixed release still loses."""

    def __post_init__(self) -> None:
        """Raise ValueError unless the control either says what to run, or is of the kind NONE and says why."""
        if (self.kind is ControlKind.NONE) == bool(self.options or self.run):
            raise ValueError("a control has `options` or `run`, unless its kind is NONE")
        if self.kind is ControlKind.NONE and not self.reason:
            raise ValueError("a control of the kind NONE needs a `reason`")
