"""The data types for the progress of a running `lab assess`: the state of each failure scenario on each cluster."""

from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass
from enum import Enum, auto

from lab.advice.assessment.event_result import Row
from lab.advice.assessment.result import Goal


class Stage(Enum):
    """The state of one row."""

    WAITING = auto()
    RUNNING = auto()
    DONE = auto()


@dataclass(frozen=True, slots=True)
class RowProgress:
    """One event of one candidate, with the user's settings or with advice."""

    candidate: str  # as `Candidate.name`
    event: str
    title: str
    with_advice: bool
    stage: Stage
    _: KW_ONLY
    row: Row | None = None  # of every row that is done; of one that is repeated, the result so far
    step: Goal | None = None  # of the advice


@dataclass(frozen=True, slots=True)
class Progress:
    """All rows in the order of the table. A row with advice appears once it is known to be needed."""

    rows: tuple[RowProgress, ...]
    left_s: float  # an estimate for the whole assessment, with the runs that the advice will probably need
    expected_rows: int = 0  # with advice: not yet among `rows`, but probably needed
    is_measured: bool = True  # False: `left_s` still assumes an idle machine


OnProgress = Callable[[Progress], None]
"""Is called in the caller's thread before the first run, at every change of a row, and about once a second."""
