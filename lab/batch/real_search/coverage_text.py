"""Renders the coverage of `lab search`: which fault scenarios and workloads it has tested, and which it has not."""

from collections.abc import Iterator
from typing import Final

from checkers.text.formatting import listed, many
from lab.batch.real_search.coverage import SituationCoverage, WorkloadCoverage
from lab.batch.real_search.result import RealSearchResult
from lab.batch.real_search.storage_coverage import USES
from lab.stages.results.known_defects import category_noun_of

UNDRAWN: Final = "not drawn yet, or only in runs without a verdict"
NO_CONSUMERS: Final = "Consumers, their offsets and their acknowledgements were not tested"


def coverage_rows(result: RealSearchResult) -> Iterator[tuple[str, str]]:
    """Yield the terminal's rows of a label and a text: which fault situations and workloads a search has tested, and
    which others it could have. Only the page lists what does not apply to the system."""
    situations = result.tried.situations
    workloads = result.tried.workloads
    absent = [situation for situation in situations if not situation.runs and not situation.left_out]
    undrawn = ", ".join(workload.name for workload in workloads if not workload.runs and not workload.left_out)
    texts_by_label = {
        "occurred": [f"{one.title} ({many(one.runs, 'run')})" for one in situations if one.runs],
        "never": [f"{one.title} ({render_absence(one)})" for one in absent],
        "workloads": [_render_workload_runs(one) for one in workloads if one.runs],
        "not run": [f"{undrawn}: {UNDRAWN}"] if undrawn else [],
        "limits": list(_limits_of_runs(result)),
    }
    for label, texts in texts_by_label.items():
        for text in texts:
            yield label, text


def render_absence(situation: SituationCoverage) -> str:
    """Return the report's remark on a fault scenario (situation) that never occurred in a search: how many runs tried
    to produce it, or else why none did."""
    if situation.aimed:
        return f"{many(situation.aimed, 'run')} aimed at it"
    return situation.left_out or "no finished run aimed at it"


def render_omission(workload: WorkloadCoverage) -> str:
    """Render why a workload has no run with a verdict."""
    return workload.left_out or UNDRAWN


def limit_sentences(result: RealSearchResult) -> Iterator[str]:
    """Yield for the page what else the search has not tested, including features that the system may lack."""
    tried = result.tried
    if result.subject.sends_messages and tried.why_no_consumers and not _had_consumers(result):
        yield f"{NO_CONSUMERS}: {tried.why_no_consumers}."
    if result.subject.sends_messages and (unseen := [USES[use] for use, runs in tried.uses.items() if not runs]):
        yield f"Never seen in a run with a verdict: {listed(unseen)}."
    if idle_checks := [name for name, runs in tried.checks.items() if not runs]:
        yield f"Checks that never ran or judged nothing: {', '.join(idle_checks)}. `lab show CHECK` describes each."
    yield from _limits_of_runs(result)


def _had_consumers(result: RealSearchResult) -> bool:
    return any(workload.with_consumers for workload in result.tried.workloads)


def _limits_of_runs(result: RealSearchResult) -> Iterator[str]:
    """Yield what the system has, and the runs have lacked: consumers, large messages, and faults that the search
    stopped drawing."""
    tried = result.tried
    if result.subject.sends_messages and not tried.why_no_consumers and not _had_consumers(result):
        yield f"{NO_CONSUMERS}."
    if tried.refused_message_bytes:
        yield f"{render_refused_size(tried.refused_message_bytes).capitalize()}, so the search drew smaller ones."
    for fault, defect in tried.dropped_faults.items():
        yield f"The search stopped drawing {fault}, which kept showing the known {category_noun_of([defect])} {defect}."


def render_refused_size(message_bytes: int) -> str:
    """Render that a run's messages were too large."""
    return f"the cluster acknowledged no message of {message_bytes:,} bytes (load.message_bytes)"


def _render_workload_runs(workload: WorkloadCoverage) -> str:
    """Return how often a search ran a workload, such as "log in 5 runs, 2 with consumers, 1 with retries"."""
    parts = [f"{workload.name} in {many(workload.runs, 'run')}"]
    if workload.with_consumers:
        parts.append(f"{workload.with_consumers} with consumers")
    if workload.with_retries:
        parts.append(f"{workload.with_retries} with retries")
    return ", ".join(parts)
