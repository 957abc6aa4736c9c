"""What a reader sees first, on the page and in the terminal: one sentence, its colour, and what it depends on."""

from collections.abc import Sequence
from typing import Final

from checkers.text.formatting import capitalized, listed, many, sentence
from lab.assessment.conclusions.programs import program_table
from lab.assessment.conclusions.risks import Level, findings_beyond_runs, level_of, risks_of
from lab.assessment.conclusions.table import Table
from lab.assessment.conclusions.verdict import Ground, headline_of
from lab.assessment.program_result import ProgramResult
from lab.assessment.rendering import summary
from lab.assessment.rendering.phrases import Tone
from lab.assessment.result import VALID, Assessment, Candidate, Row

WORDS_ABOVE_ADVICE: Final = 34
"""For the sentence and the cautions, so that the first change is still on the first screen of a page."""
_TONES: Final[dict[Level, Tone]] = {
    Level.FAILS: "invalid",
    Level.STOPS: "stopped",
    Level.UNKNOWN: "unknown",
    Level.UNPROMISED: "unpromised",
    Level.SAFE: "valid",
}


def headline_tone(assessment: Assessment) -> Tone:
    """Return the colour of the headline. It is green only if every event was tried, promised and served."""
    return _TONES[level_of(assessment)]


def candidate_tone(assessment: Assessment, candidate: Candidate) -> Tone:
    """Return the same for one of several candidates."""
    return _TONES[risks_of(candidate, assessment.omitted_events).level]


def one_sentence(assessment: Assessment) -> str:
    """Return the verdict. It names no event, since the table follows."""
    ground, table = headline_of(assessment).ground, Table(assessment.rows)
    if table.losing and ground is not Ground.LOSS_BY_PROGRAMS:
        excuse = "" if ground is Ground.LOSS else ", which the exit code ignores"
        return f"Messages were lost {_share_of_losses(assessment.candidates)}{excuse}."
    text = summary.headline(assessment) if len(assessment.candidates) == 1 else summary.reason_text(assessment)
    of_programs = (row for candidate in assessment.candidates for row in _lucky_programs(candidate))
    lucky = [*table.lucky, *(row for row in of_programs if row not in table.lucky)]
    if ground in (Ground.VALID, Ground.VALID_BUT_INAPPLICABLE) and lucky:
        text += f", but {many(len(lucky), 'result is', 'results are')} not guaranteed"
    if assessment.verdict == VALID and assessment.omitted_events:
        text += f"; {many(len(assessment.omitted_events), 'event was', 'events were')} not tried"
    return sentence(capitalized(text))


def _lucky_programs(candidate: Candidate) -> list[Row]:
    return program_table(candidate).having(ProgramResult.AT_RISK, ProgramResult.UNPROMISED)


def _share_of_losses(candidates: Sequence[Candidate]) -> str:
    tables = {candidate.name: Table(candidate.rows) for candidate in candidates}
    if len(candidates) > 1:
        return "by " + listed(f"“{name}”" for name, table in tables.items() if table.losing)
    (table,) = tables.values()
    tried = len(table.rows) - len(table.untried)
    share = len(table.losing) if len(table.losing) < tried else "each"
    return f"in {share} of the {tried} events tried" if tried > 1 else "in the one event tried"


def cautions(assessment: Assessment) -> list[str]:
    """Return the sentences without which the table could mislead, those about the cluster itself first."""
    return [*_cautions_of_candidates(assessment).values(), *filter(None, [summary.incompleteness(assessment)])]


def _cautions_of_candidates(assessment: Assessment) -> dict[str, str]:
    """Map each caution to its form on the screen, which names its candidates unless it applies to all."""
    owners: dict[str, list[str]] = {}
    for candidate in assessment.candidates:
        surprises = summary.against_forecasts(candidate)
        if repeated := [
            row.event for row in candidate.rows if any(run.verdict != row.verdict for run in row.other_runs)
        ]:
            surprises.append(f"Another run of {listed(repeated)} had a different verdict; see the row's details.")
        if resumed := sum(row.is_resumed for row in candidate.rows):
            surprises.append(f"{many(resumed, 'row is', 'rows are')} from an interrupted call; --fresh starts over.")
        beyond_runs = (f"{finding.where}: {finding.sentence}" for finding in findings_beyond_runs(candidate))
        first = (*candidate.configuration.topic_lines, *beyond_runs)
        for text in filter(None, dict.fromkeys((*first, *summary.conditions_of(candidate), *surprises))):
            owners.setdefault(text, []).append(candidate.name)
    everyone = len(assessment.candidates)
    return {text: text if len(names) >= everyone else f"{listed(names)}: {text}" for text, names in owners.items()}


def split_cautions(assessment: Assessment) -> tuple[list[str], list[str]]:
    """Return the `cautions` for which there is room above the advice, and those that go below the table."""
    room = WORDS_ABOVE_ADVICE - len(one_sentence(assessment).split())
    above, below = [], cautions(assessment)
    topic_lines = {line for candidate in assessment.candidates for line in candidate.configuration.topic_lines}
    of_topics = [shown for text, shown in _cautions_of_candidates(assessment).items() if text in topic_lines]
    below = [text for text in below if text not in of_topics]
    room -= len(" ".join(of_topics).split())
    while below and (room := room - len(below[0].split())) >= 0:
        above.append(below.pop(0))
    if not above:  # there is always room for the name of what the runs cannot show
        findings = [finding for candidate in assessment.candidates for finding in findings_beyond_runs(candidate)]
        above = [f"Audit: {finding.problem}." for finding in findings[:1]]
    return [*of_topics, *above], below


def audit_counts(assessment: Assessment) -> str:
    """Return how many findings of each level the audit has: "1 error, 2 notes"; empty without any."""
    levels = [finding.level for candidate in assessment.candidates for finding in candidate.findings]
    return ", ".join(many(levels.count(level), level) for level in ("error", "warning", "note") if level in levels)
