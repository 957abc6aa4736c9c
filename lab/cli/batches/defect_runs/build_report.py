"""The result of `lab defects` as rows of text, as JUnit XML and as an exit code."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from checkers.text.escaping import visible_line
from checkers.text.formatting import listed, many
from lab.batch.junit import Case, render_junit
from lab.cli.batches.defect_runs.endings import other_failures
from lab.cli.batches.defect_runs.results import DefectResult, Presence
from lab.errors import ExitCode
from lab.stages.results.expectation import State, exit_code_of
from lab.stages.results.footnotes import Footnotes, footnotes_of
from lab.stages.results.last_screen import render_summary
from lab.systems.interface.known_losses import KnownLoss, effect_sentence, versions_text

_JUNIT_CLASS_NAME = "brokerlab.defects"


@dataclass(frozen=True, slots=True)
class BuildReport:
    """The defects that were tried on a build, those that its release rules out, and those that the user accepts."""

    results: Sequence[DefectResult]
    ruled_out: Sequence[KnownLoss]
    accepted: Sequence[KnownLoss]

    @property
    def exit_code(self) -> ExitCode:
        """1 if a defect was reproduced and --accept does not explain its run; else 3 if a result is undecided, or a run
        has failed in another way; else 0."""
        return exit_code_of(map(self._state, self.results))

    def text(self, last_lines: Sequence[str]) -> str:
        """Return a row for each defect, with details below those that have shown or are undecided."""
        width = max(len(result.defect.id) for result in self.results)
        table = []
        for result in self.results:
            table.append(f"{result.defect.id:{width}}  {self._result_text(result)}")
            table += (f"  {visible_line(detail)}" for detail in self._all_details(result))
        if self.ruled_out:
            ids = listed([one.id for one in self.ruled_out])
            table.append(f"Not tried, since the release is outside their range: {ids}.")
        return render_summary(table, _footnotes(self.results), last_lines)

    def junit(self) -> bytes:
        """Return JUnit XML with a test case for each defect."""
        cases = []
        for result in self.results:
            details = "\n".join(self._all_details(result))
            output = "\n".join(_footnotes([result]).lines())
            state, message = self._state(result), self._result_text(result)
            cases.append(Case(_JUNIT_CLASS_NAME, result.defect.id, state, message, details, output=output))
        for defect in self.ruled_out:
            message = f"not tried, since the release is outside its range: {versions_text(defect)}"
            cases.append(Case(_JUNIT_CLASS_NAME, defect.id, State.NOT_TRIED, message))
        return render_junit(cases)

    def _is_accepted(self, defect: KnownLoss) -> bool:
        """Return whether --accept names this defect. Entries for the same bug are linked by `same_as`."""
        accepted_ids = {accepted.same_as or accepted.id for accepted in self.accepted}
        return (defect.same_as or defect.id) in accepted_ids

    def _other_failures(self, result: DefectResult) -> dict[str, str]:
        """Return what has failed in a defect's runs beside it and the accepted ones, each with the folder of a run."""
        accepted_ids = {name for defect in self.accepted for name in (defect.id, defect.same_as) if name}
        accepted_ids.update(other.defect.id for other in self.results if self._is_accepted(other.defect))
        return {
            failure: run.outcome.folder or ""
            for run in result.tries
            for failure in other_failures(result.defect, run.outcome, accepted_ids)
        }

    def _all_details(self, result: DefectResult) -> list[str]:
        """Return the lines below a defect's row, with the folders of the runs that have failed in another way."""
        folders = filter(None, self._other_failures(result).values())
        return list(dict.fromkeys([*_detail_lines(result), *folders]))

    def _state(self, result: DefectResult) -> State:
        """Return the result of a tried defect. It is expected not to show, unless it is accepted."""
        is_shown = result.presence is Presence.SHOWN
        if is_shown and not self._is_accepted(result.defect):
            return State.OTHERWISE
        if self._other_failures(result):  # only a defect's evidence proves that they are not its own
            return State.OTHERWISE if is_shown and result.defect.evidence else State.OPEN
        if is_shown:
            return State.DECIDED
        return State.OPEN if result.presence is Presence.UNDECIDED else State.EXPECTED

    def _result_text(self, result: DefectResult) -> str:
        """Return the row of a defect: whether it has shown, and what else has failed."""
        text = self._presence_text(result)
        is_row_enough = result.presence is Presence.SHOWN and not self._is_accepted(result.defect)
        if not is_row_enough and (failures := self._other_failures(result)):
            text += f"; unexplained: {listed(list(failures))}"
        return text

    def _presence_text(self, result: DefectResult) -> str:
        """Return in a few words whether the runs have reproduced ("shown") a defect."""
        if result.presence is Presence.SHOWN:
            return "shown (accepted)" if self._is_accepted(result.defect) else "shown"
        if result.presence is Presence.NOT_SHOWN:
            return f"not shown in {many(result.decided_tries, 'try', 'tries')}"
        return f"undecided: {result.decided_tries} of {many(result.defect.tries, 'try', 'tries')} counted"


def _footnotes(results: Sequence[DefectResult]) -> Footnotes:
    """Return only the warnings of the runs, since the rows say what has failed."""
    runs = ((result.defect.id, run.outcome) for result in results for run in result.tries)
    return Footnotes(remarks=footnotes_of(runs).remarks)


def _detail_lines(result: DefectResult) -> Iterator[str]:
    """Yield the report lines about the runs (`tries`) that were to reproduce a known defect.

    If one reproduced it (`SHOWN`), yield the defect's effect. If the result is undecided, yield how the last run ended.
    That run's folder follows. A defect that is `NOT_SHOWN` gets no lines.
    """
    if result.presence is Presence.NOT_SHOWN or not result.tries:
        return
    run = result.showing_try or result.tries[-1]
    yield effect_sentence(result.defect) if result.presence is Presence.SHOWN else f"The last run {run.text}"
    if run.outcome.folder:
        yield run.outcome.folder
