"""The result of `lab audit --baseline`: whether the new files guarantee less than the old, and all differences."""

from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final

from lab.advice.audit.baseline.rules import UNSAFE_RESTART
from lab.advice.findings.finding import Finding
from lab.errors import ExitCode


class Answer(StrEnum):
    """Whether a source promises less than its baseline."""

    NO_LESS = "no-less"
    LESS = "less"
    NOT_COMPARED = "not-compared"


_EXIT_CODES: Final = {
    Answer.NO_LESS: ExitCode.VALID,
    Answer.LESS: ExitCode.INVALID,
    Answer.NOT_COMPARED: ExitCode.UNKNOWN,
}


@dataclass(frozen=True, slots=True)
class BaselineComparison:
    """All that differs between a source and its baseline, including what is accepted."""

    baseline: str  # as the user has named it
    findings: tuple[Finding, ...]

    @property
    def regressions(self) -> list[Finding]:
        """The changes that promise less."""
        return [finding for finding in self.findings if finding.is_error]

    @property
    def not_compared(self) -> list[Finding]:
        """The changes that were not judged on both sides."""
        return [finding for finding in self.findings if finding.is_undecided]

    @property
    def removed(self) -> list[Finding]:
        """The topics, clients and clusters that are gone, and whose messages no operator deletes."""
        others = (finding for finding in self.findings if not (finding.is_error or finding.is_undecided))
        return [finding for finding in others if finding.rule != UNSAFE_RESTART.id]

    @property
    def warnings(self) -> list[Finding]:
        """The changes that promise no less, but lose messages if a restart deploys them."""
        return [finding for finding in self.findings if finding.rule == UNSAFE_RESTART.id]

    @property
    def answer(self) -> Answer:
        """The verdict: `LESS` if a change weakens a guarantee, else `NOT_COMPARED` if a change could not be judged,
        else `NO_LESS`. Findings that --accept excuses do not count."""
        for answer, findings in ((Answer.LESS, self.regressions), (Answer.NOT_COMPARED, self.not_compared)):
            if not all(finding.is_accepted for finding in findings):
                return answer
        return Answer.NO_LESS

    @property
    def exit_code(self) -> ExitCode:
        """The exit code of the command: 0 for *no less*, 1 for *less* and 3 for *not compared*."""
        return _EXIT_CODES[self.answer]

    def to_json(self) -> dict[str, Any]:
        """Return the comparison as plain JSON values."""
        parts = {
            "regressions": self.regressions,
            "not_compared": self.not_compared,
            "removed": self.removed,
            "warnings": self.warnings,
        }
        return {"answer": self.answer.value} | {key: [*map(Finding.to_json, part)] for key, part in parts.items()}
