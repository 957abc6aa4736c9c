"""Renders the top of the result of `lab assess`: the verdict in one sentence, its colour, and its caveats."""

from collections.abc import Sequence
from typing import Final

from checkers.document.blocks import Tone
from checkers.text.formatting import capitalized, listed, many, sentence
from lab.advice.assessment.conclusions.programs import program_table
from lab.advice.assessment.conclusions.risks import RiskLevel, candidate_risks, findings_beyond_runs, worst_risk_level
from lab.advice.assessment.conclusions.table import Table
from lab.advice.assessment.conclusions.verdict import VerdictReason, headline_facts
from lab.advice.assessment.event_result import VALID, Row
from lab.advice.assessment.program_result import ProgramResult
from lab.advice.assessment.rendering import summary
from lab.advice.assessment.result import Assessment, Candidate

_TONES: Final[dict[RiskLevel, Tone]] = {
    RiskLevel.FAILS: "invalid",
    RiskLevel.STOPS: "stopped",
    RiskLevel.UNKNOWN: "unknown",
    RiskLevel.UNPROMISED: "unpromised",
    RiskLevel.SAFE: "valid",
}


def headline_tone(assessment: Assessment) -> Tone:
    """Return the colour of the verdict at the top of the page. It is green only if every event was tried, lost nothing
    as the settings guarantee, and let the service resume by itself."""
    return _TONES[worst_risk_level(assessment)]


def candidate_tone(assessment: Assessment, candidate: Candidate) -> Tone:
    """Return the colour of one cluster's summary. It is green only if every event was tried, lost nothing as the
    settings guarantee, and let the service resume by itself."""
    return _TONES[candidate_risks(candidate, assessment.omitted_events).level]


def verdict_sentence(assessment: Assessment) -> str:
    """Return the verdict of an assessment as the one sentence at the top of its page. It names no event, since the
    table follows, but it counts the results that are not guaranteed and the events that were not tried."""
    reason = headline_facts(assessment).reason
    table = Table(assessment.rows)
    if table.losing and reason is not VerdictReason.LOSS_BY_PROGRAMS:
        exemption = "" if reason is VerdictReason.LOSS else ", which the exit code ignores"
        return f"Messages were lost {_loss_extent_phrase(assessment.candidates)}{exemption}."
    text = summary.headline(assessment) if len(assessment.candidates) == 1 else summary.reason_text(assessment)
    program_rows = [row for candidate in assessment.candidates for row in _unpromised_program_rows(candidate)]
    unpromised = [*table.lucky, *(row for row in program_rows if row not in table.lucky)]
    if reason in (VerdictReason.VALID, VerdictReason.VALID_BUT_INAPPLICABLE) and unpromised:
        text += f", but {many(len(unpromised), 'result is', 'results are')} not guaranteed"
    if assessment.verdict == VALID and assessment.omitted_events:
        text += f"; {many(len(assessment.omitted_events), 'event was', 'events were')} not tried"
    return sentence(capitalized(text))


def _unpromised_program_rows(candidate: Candidate) -> list[Row]:
    """Return the events in which the user's programs lost nothing, but without a guarantee."""
    return program_table(candidate).rows_with_result(ProgramResult.AT_RISK, ProgramResult.UNPROMISED)


def _loss_extent_phrase(candidates: Sequence[Candidate]) -> str:
    """Return the end of "Messages were lost ...": by which of several clusters, or in how many events of a single
    one."""
    tables = {candidate.name: Table(candidate.rows) for candidate in candidates}
    if len(candidates) > 1:
        return "by " + listed(f"“{name}”" for name, table in tables.items() if table.losing)
    (table,) = tables.values()
    tried = len(table.rows) - len(table.untried)
    share = len(table.losing) if len(table.losing) < tried else "each"
    return f"in {share} of the {tried} events tried" if tried > 1 else "in the one event tried"


def cautions(assessment: Assessment) -> list[str]:
    """Return the notes that a reader needs beside the table of events: those about each cluster, a special workload,
    and an interruption."""
    workload = summary.workload_text(assessment) if summary.has_special_workload(assessment) else ""
    interruption = "The assessment was interrupted; the same command continues it." * assessment.is_interrupted
    return [*_labelled_cautions(assessment).values(), *filter(None, (workload, interruption))]


def _labelled_cautions(assessment: Assessment) -> dict[str, str]:
    """Return the notes without which the results could mislead, each mapped to the text that is shown for it.

    That text is "NAMES: NOTE" if the note applies to only some of the clusters, and else the note itself.
    """
    names_by_text: dict[str, list[str]] = {}
    for candidate in assessment.candidates:
        for text in _candidate_cautions(candidate):
            names_by_text.setdefault(text, []).append(candidate.name)
    total = len(assessment.candidates)
    return {text: text if len(names) >= total else f"{listed(names)}: {text}" for text, names in names_by_text.items()}


def _candidate_cautions(candidate: Candidate) -> list[str]:
    """Return the sentences without which the results of one cluster could mislead, each once: what was tested, what the
    runs cannot show, which runs were surprising or resumed, and which advice a restart must not deploy."""
    beyond_runs = [finding for finding in findings_beyond_runs(candidate) if finding not in candidate.untested_code]
    texts = [
        *candidate.configuration.topic_lines,
        *map(summary.untested_code_text, candidate.untested_code),
        *(f"{finding.where}: {finding.sentence}" for finding in beyond_runs),
        *summary.condition_texts(candidate),
        *summary.contradicted_forecast_texts(candidate),
        *(change.restart_warning for change in candidate.changes),
    ]
    if disputed := [row.event for row in candidate.rows if any(run.verdict != row.verdict for run in row.other_runs)]:
        texts.append(f"Another run of {listed(disputed)} had a different verdict; see the row's details.")
    if resumed := sum(row.is_resumed for row in candidate.rows):
        texts.append(f"{many(resumed, 'row is', 'rows are')} from an interrupted call; --fresh starts over.")
    return [text for text in dict.fromkeys(texts) if text]


def split_cautions(assessment: Assessment) -> tuple[list[str], list[str]]:
    """Return the notes without which the results could mislead, in two lists. The top of the page says which topic was
    tested, and names the first problem that the runs cannot show. The others go below the table."""
    topic_lines = {line for candidate in assessment.candidates for line in candidate.configuration.topic_lines}
    about_topics = [shown for text, shown in _labelled_cautions(assessment).items() if text in topic_lines]
    findings = [finding for candidate in assessment.candidates for finding in findings_beyond_runs(candidate)]
    above = [*about_topics, *(f"Audit: {finding.problem}." for finding in findings[:1])]
    return above, [text for text in cautions(assessment) if text not in about_topics]


def audit_counts(assessment: Assessment) -> str:
    """Return how many findings of each level the audit has: "1 error, 2 notes"; empty without any."""
    levels = [finding.level for candidate in assessment.candidates for finding in candidate.findings]
    return ", ".join(many(levels.count(level), level) for level in ("error", "warning", "note") if level in levels)
