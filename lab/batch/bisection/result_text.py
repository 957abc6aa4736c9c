"""Renders the result of `lab bisect`, the first failing release, for the terminal and as JSON."""

import json
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass

from checkers.text.escaping import visible
from checkers.text.formatting import joined, many
from lab.batch.bisection.inference import Answer, Conclusion, Tally
from lab.batch.same_failure import Failure


@dataclass(frozen=True, slots=True)
class BisectionResult:
    """All that `lab bisect` reports."""

    title: str  # of the system
    failure: Failure
    conclusion: Conclusion
    tallies: Sequence[Tally]
    are_named: bool  # the user has listed the releases, so there may be others between them
    is_cut_short: bool  # by an interrupt or the time limit
    failed_report: str | None  # of a run of the oldest release that fails
    passed_report: str | None  # of a run of the last good release


def render_state(conclusion: Conclusion) -> str:
    """Render which releases are left, for the progress; nothing as long as none is ruled out."""
    if conclusion.confidence is None:
        return ""
    return f"left: {joined(conclusion.candidates)}"


def render_text(result: BisectionResult) -> str:
    """Render the answer and the runs of each release."""
    lines = [*_answer_lines(result), "", *_release_lines(result.tallies), "", f"failure: {result.failure.text}"]
    if result.conclusion.confidence is not None:
        lines.append("assumed: all releases after the first failing one fail, too, and about as often")
    if result.are_named:
        lines.append("tried:   only the releases that you have named")
    reports = {"fails": result.failed_report, "passes": result.passed_report}
    lines += [f"{f'{word}:':8} {report}" for word, report in reports.items() if report]
    return visible("\n".join(lines))


def render_json(result: BisectionResult) -> str:
    """Render the same as JSON."""
    conclusion = result.conclusion
    return json.dumps(
        {
            **asdict(conclusion),
            "first_failing": conclusion.first_failing,
            "failure": {name: sorted(values) for name, values in asdict(result.failure).items()},
            "releases": [asdict(tally) for tally in result.tallies],
            "releases_are_named": result.are_named,
            "cut_short": result.is_cut_short,
            "failed_report": result.failed_report,
            "passed_report": result.passed_report,
        }
    )


def _answer_lines(result: BisectionResult) -> Iterator[str]:
    conclusion = result.conclusion
    title = result.title
    candidates = conclusion.candidates
    if conclusion.answer is Answer.NOT_REPRODUCED:
        yield f"no answer: the failure has not occurred again on {title} {result.tallies[-1].release}"
    elif conclusion.answer is Answer.GOOD_FAILS:
        yield f"no answer: {title} {candidates[0]} fails in the same way; name an older release with --good"
    elif conclusion.first_failing is not None:
        yield f"{title} {conclusion.first_failing} is the first release that fails in this way"
    elif conclusion.last_good is None:
        yield f"{title} {candidates[-1]} fails in this way, and no earlier release is known to be good"
    else:
        yield f"the first release of {title} that fails in this way is one of {joined(candidates)}"
    if conclusion.answer is Answer.FOUND_AMONG_RUNNABLE:
        yield f"The failure may have begun with {joined(candidates[:-1])}, which cannot run here."
    elif conclusion.answer is Answer.RANGE:
        yield f"The search had to skip {joined(candidates[:-1])}. The same command tries again."
    if result.is_cut_short:
        yield "The search was cut short. The same command continues it."
    elif conclusion.answer is Answer.UNSURE:
        yield "The plan fails too rarely to say more. A higher --tries continues the search."


def _release_lines(tallies: Sequence[Tally]) -> Iterator[str]:
    """Yield a line for each release that was tried, and the number of the others."""
    tried = [tally for tally in tallies if tally.decided or tally.undecided or tally.skipped]
    width = max((len(tally.release) for tally in tried), default=0)
    for tally in tried:
        parts = []
        if tally.decided:
            counted = f"fails {tally.fails}" if tally.fails else f"passes {tally.passes}"
            parts.append(f"{counted} of {many(tally.decided, 'run')}")
        if tally.undecided:
            parts.append(f"{many(tally.undecided, 'run')} without a decision")
        if tally.skipped:
            parts.append(f"skipped: {tally.skipped}")
        yield f"{tally.release:{width}}  {'; '.join(parts)}"
    if others := [tally.release for tally in tallies if tally not in tried]:
        yield f"not run: {joined(others)}"
