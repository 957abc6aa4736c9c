"""Renders the results of `make bench-search` as Markdown: which bugs were found, and how soon."""

import math
import statistics
from collections.abc import Mapping, Sequence

from benches.java_coverage.reports import render_branches
from benches.planted_bugs.searches import FailedRun, Score, Search
from benches.planted_bugs.subjects import SUBJECTS, Kind
from checkers.text.formatting import many
from lab.batch.origin import render_origins
from lab.batch.real_search.result_text import render_span


def seconds_to_find(search: Search, score: Score) -> float:
    """Return when the bug was found; infinity if that was not within the limit, so that a miss raises the median."""
    if score.found is None or score.found.after_s > search.within_s:
        return math.inf
    return score.found.after_s


def render_result(search: Search, score: Score) -> str:
    """Render a search's result, such as "found after …", "too late, after …" or "missed in …".

    A server without a planted bug (`CONTROL`) gets its number of findings instead.
    """
    limit = many(score.runs, "run") if search.subject.kind.runs else render_span(search.within_s)
    if search.subject.kind.is_control:
        return f"{many(len(score.other_findings), 'finding')} in {limit}"
    if score.found is None:
        return f"missed in {limit}"
    word = "found" if math.isfinite(seconds_to_find(search, score)) else "too late,"  # infinite beyond the limit
    return f"{word} after {render_span(score.found.after_s)}"


def render_scores(searches: Sequence[Search]) -> str:
    """Render a Markdown table of the searches for bugs, a summary by kind of server, and a list of failed runs."""
    lines = [
        "| server | first seed | result | runs | unknown | known defects | stalls | other findings |",
        "|---|---|---|---|---|---|---|---|",
    ]
    scores: dict[Search, Score] = {}
    for search in sorted(searches, key=lambda search: SUBJECTS.index(search.subject)):
        cells = ["not finished", *[""] * 5]
        if (score := search.stored_score()) is not None:
            scores[search] = score
            cells = _cells(search, score)
        lines.append(f"| {search.subject.name} | {search.first_seed} | {' | '.join(cells)} |")
    lines += ["", *_summary_lines(scores), ""]
    for search, score in scores.items():
        if score.branches:
            lines += [f"{search.subject.name}:", ""]
            lines += [render_branches(score.branches), "", f"each method: {search.folder}/build/html/index.html", ""]
    return "\n".join([*lines, *_failed_run_lines(scores)]).rstrip()


def _summary_lines(scores: Mapping[Search, Score]) -> list[str]:
    """Return a bullet for each kind, a warning if the lab's code differs between the scores, and their origin."""
    lines = []
    for kind in Kind:
        of_kind = {search: score for search, score in scores.items() if search.subject.kind is kind}
        if of_kind:
            summary = _summary_of_controls(of_kind) if kind.is_control else _summary_of_bugs(of_kind)
            lines.append(f"* {kind.word}: {summary}")
    if len({score.code for score in scores.values()}) > 1:
        lines.append("* The lab's code has changed between these searches.")
    if scores:
        lines += ["", render_origins(score.origin for score in scores.values())]
    return lines


def _failed_run_lines(scores: Mapping[Search, Score]) -> list[str]:
    """Return a line for each run that found its bug, and for each that stalled or failed in an unexpected way."""
    lines = []
    for search, score in scores.items():
        if score.found is not None:
            lines.append(_render_run("counted", search, score.found))
        lines += [_render_run("to examine", search, run) for run in (*score.other_findings, *score.stalls)]
    return lines


def _cells(search: Search, score: Score) -> list[str]:
    """Return a finished search's table cells: result, runs, unknown, known defects, stalls and other findings."""
    uncounted = [str(len(runs)) for runs in (score.known_defects, score.stalls, score.other_findings)]
    unknown = f"{score.unknown} ({score.unknown / score.runs:.0%})"
    return [render_result(search, score), str(score.runs), unknown, *uncounted]


def _summary_of_bugs(scores: Mapping[Search, Score]) -> str:
    """Summarize how many searches found their bug, and the median time. A miss counts as an infinite time."""
    times_s = [seconds_to_find(search, score) for search, score in scores.items()]
    median_s = statistics.median(times_s)
    median = render_span(median_s) if math.isfinite(median_s) else "beyond the limit"
    return f"found in {sum(map(math.isfinite, times_s))} of {len(times_s)} finished searches; the median is {median}"


def _summary_of_controls(scores: Mapping[Search, Score]) -> str:
    """Summarize the searches of servers without a planted bug: their findings, stalls and runs without a verdict."""
    findings = sum(len(score.other_findings) for score in scores.values())
    stalls = sum(len(score.stalls) for score in scores.values())
    runs = sum(score.runs for score in scores.values())
    unknown = sum(score.unknown for score in scores.values())
    failures = f"{many(findings, 'finding')} and {many(stalls, 'stall')}"
    return f"{failures}; {unknown} of {many(runs, 'run')} unknown ({unknown / runs:.0%})"


def _render_run(label: str, search: Search, run: FailedRun) -> str:
    """Render a failed run as one line: the server, the seed, the violations or defects, and the folder."""
    place = run.folder or "a run whose folder was not kept"
    return f"{label}: {search.subject.name}, seed {run.seed}: {', '.join(run.shows)} in {place}"
