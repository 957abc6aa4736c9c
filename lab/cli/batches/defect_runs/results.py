"""Concludes from test runs and control runs whether a known broker bug still reproduces, and reports on all bugs."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum

from checkers.text.escaping import clipped
from checkers.text.formatting import listed, many
from lab.batch.bisection.release_runs import omission_of
from lab.batch.origin import Origin, render_origins
from lab.batch.same_failure import Ending
from lab.errors import ExitCode
from lab.stages.results.outcome import Outcome
from lab.systems.interface.known_losses import KnownLoss


class Standing(StrEnum):
    """Whether the lab still reproduces a defect."""

    HOLDS = "holds"
    NOT_SHOWN = "not shown"
    CONTROL_SHOWS = "shown by its control"
    UNDECIDED = "undecided"


class Presence(StrEnum):
    """Whether the runs of a defect's own plan have shown it."""

    SHOWN = "shown"
    NOT_SHOWN = "not shown"
    UNDECIDED = "undecided"


@dataclass(frozen=True, slots=True)
class JudgedRun:
    """A run of a defect's plan or of its control. It FAILS if it has shown the defect."""

    outcome: Outcome
    ending: Ending
    has_timer_slack: bool = False
    is_earlier: bool = False  # an earlier call has carried it out
    origin: Origin | None = None

    @property
    def text(self) -> str:
        """Its ending in a few words, with the reason if it does not count."""
        if self.ending is Ending.OTHERWISE:
            if omission := omission_of(self.outcome):
                return f"does not count, since {omission}"
            reason = clipped(self.outcome.reason.partition("\n")[0])
            return f"does not count, since it was {self.outcome.verdict}: {reason}"
        return "shows the defect" if self.ending is Ending.FAILS else "does not show the defect"


@dataclass(frozen=True, slots=True)
class DefectResult:
    """A defect with its runs so far."""

    defect: KnownLoss
    tries: Sequence[JudgedRun]
    controls: Sequence[JudgedRun]

    @property
    def showing_try(self) -> JudgedRun | None:
        """The first run that has shown the defect."""
        return next((run for run in self.tries if run.ending is Ending.FAILS), None)

    @property
    def decided_tries(self) -> int:
        """How many runs of the defect's plan count."""
        return len(self.tries) - _count(self.tries, Ending.OTHERWISE)

    @property
    def presence(self) -> Presence:
        """Whether a try has shown the defect. It is not shown only after all the tries that its entry asks for."""
        if self.showing_try is not None:
            return Presence.SHOWN
        return Presence.NOT_SHOWN if self.decided_tries >= self.defect.tries else Presence.UNDECIDED

    @property
    def standing(self) -> Standing:
        """Whether the runs so far confirm the defect: one has shown it, and its control, if it has one, has not.

        The control must pass as many runs as the defect has needed, since a rare defect misses most single runs.
        """
        if self.showing_try is None:
            return Standing.NOT_SHOWN if self.presence is Presence.NOT_SHOWN else Standing.UNDECIDED
        if _count(self.controls, Ending.FAILS):
            return Standing.CONTROL_SHOWS
        has_passed = not self.defect.control_run or _count(self.controls, Ending.PASSES) >= self.decided_tries
        return Standing.HOLDS if has_passed else Standing.UNDECIDED

    @property
    def open_series(self) -> Sequence[JudgedRun]:
        """The runs of the current stage: those of the defect's plan until one has shown it, and then those of its
        control."""
        return self.tries if self.showing_try is None else self.controls

    @property
    def needs_run(self) -> bool:
        """Whether the defect is undecided and should get another run now.

        After several runs that prove nothing, it is left to the next call, which may find a quieter machine.
        """
        in_vain = _count([run for run in self.open_series if not run.is_earlier], Ending.OTHERWISE)
        return self.standing is Standing.UNDECIDED and in_vain < max(2, self.defect.tries - 1)


def exit_code_of(results: Sequence[DefectResult]) -> ExitCode:
    """Return 1 if a defect has not shown or a control has shown it; else 3 if one is undecided; else 0."""
    standings = {result.standing for result in results}
    if standings & {Standing.NOT_SHOWN, Standing.CONTROL_SHOWS}:
        return ExitCode.INVALID
    return ExitCode.VALID if standings == {Standing.HOLDS} else ExitCode.UNKNOWN


def report_lines(results: Sequence[DefectResult]) -> Iterator[str]:
    """Yield a line for each defect, the last run of each one that does not hold, the origin, and the totals."""
    for result in results:
        yield f"{result.defect.id}: {result.standing} ({_runs_text(result)})"
        if result.standing is not Standing.HOLDS and result.open_series:
            last = result.open_series[-1]
            yield f"  the last run {last.text}"
            yield from [f"  {last.outcome.folder}"] if last.outcome.folder else []
    if origins := [run.origin for result in results for run in (*result.tries, *result.controls) if run.origin]:
        yield render_origins(origins)
    counts = Counter(result.standing for result in results)
    totals = [f"{counts[standing]} × {standing}" for standing in Standing if counts[standing]]
    yield f"{many(len(results), 'plan')}: {listed(totals)}"


def _runs_text(result: DefectResult) -> str:
    """Return the counts of a defect's runs, such as "shown in 1 of 2 runs; by the control in 0 of 2"."""
    text = f"shown in {_count(result.tries, Ending.FAILS)} of {many(result.decided_tries, 'run')}"
    if not result.defect.control_run:
        text += "; no control"
    elif result.controls:
        shown = _count(result.controls, Ending.FAILS)
        passed = _count(result.controls, Ending.PASSES)
        text += f"; by the control in {shown} of {shown + passed}"
    if in_vain := _count([*result.tries, *result.controls], Ending.OTHERWISE):
        text += f"; {many(in_vain, 'further run')} proved nothing"
    return text


def _count(runs: Sequence[JudgedRun], ending: Ending) -> int:
    return sum(run.ending is ending for run in runs)
