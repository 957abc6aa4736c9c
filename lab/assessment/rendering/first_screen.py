"""What a reader sees first, on the page and in the terminal: one sentence, what it depends on, and the worst rows."""

from collections.abc import Sequence
from typing import Final

from checkers.text.formatting import capitalized, listed, many, sentence
from lab.assessment.conclusions.table import Result, Table, result_of
from lab.assessment.conclusions.verdict import Ground, headline_of
from lab.assessment.rendering import summary
from lab.assessment.result import Assessment, Candidate, Row

WORDS_ABOVE_TABLE: Final = 34
"""For the sentence and the cautions. With the title and the audit's line, a page has at most 60 before its table."""
_MILDEST_LAST: Final = (
    Result.ENDLESS_DOWNTIME, Result.AT_RISK, Result.UNDECIDED, Result.NOT_TRIED, Result.UNPROMISED, Result.PROMISED,
    Result.NOT_APPLICABLE,
)  # fmt: skip


def one_sentence(assessment: Assessment) -> str:
    """Return the verdict. It names no event, since the table follows."""
    ground, table = headline_of(assessment).ground, Table(assessment.rows)
    if ground is Ground.LOSS:
        return f"Messages were lost {_share_of_losses(assessment.candidates)}."
    text = summary.headline(assessment) if len(assessment.candidates) == 1 else summary.reason_text(assessment)
    if ground in (Ground.VALID, Ground.VALID_BUT_INAPPLICABLE) and table.lucky:
        text += f", but {many(len(table.lucky), 'result is', 'results are')} not guaranteed"
    return sentence(capitalized(text))


def _share_of_losses(candidates: Sequence[Candidate]) -> str:
    tables = {candidate.name: Table(candidate.rows) for candidate in candidates}
    if len(candidates) > 1:
        return "by " + listed(f"“{name}”" for name, table in tables.items() if table.losing)
    (table,) = tables.values()
    tried = len(table.rows) - len(table.untried)
    return f"in {len(table.losing)} of the {tried} events tried" if tried > 1 else "in the one event tried"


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
        first = (*candidate.configuration.topic_lines, *_beyond_runs(candidate))
        for text in filter(None, dict.fromkeys((*first, *summary.conditions_of(candidate), *surprises))):
            owners.setdefault(text, []).append(candidate.name)
    everyone = len(assessment.candidates)
    return {text: text if len(names) >= everyone else f"{listed(names)}: {text}" for text, names in owners.items()}


def _beyond_runs(candidate: Candidate) -> list[str]:
    """Return a sentence for each rule of the audit whose harm the lab's own cluster cannot show."""
    contradicting = [finding for row in candidate.rows for finding in row.contradicted_by]
    texts: dict[str, str] = {}
    for finding in (*contradicting, *(one for one in candidate.findings if one.is_beyond_runs)):
        texts.setdefault(finding.kind, f"{finding.where}: {finding.sentence}")
    return [*texts.values()]


def split_cautions(assessment: Assessment) -> tuple[list[str], list[str]]:
    """Return the `cautions` for which there is room above the table, and those that go below it."""
    room = WORDS_ABOVE_TABLE - len(one_sentence(assessment).split())
    above, below = [], cautions(assessment)
    topic_lines = {line for candidate in assessment.candidates for line in candidate.configuration.topic_lines}
    of_topics = [shown for text, shown in _cautions_of_candidates(assessment).items() if text in topic_lines]
    below = [text for text in below if text not in of_topics]
    room -= len(" ".join(of_topics).split())
    while below and (room := room - len(below[0].split())) >= 0:
        above.append(below.pop(0))
    if not above:  # there is always room for the name of what the runs cannot show
        findings = [finding for row in assessment.rows for finding in row.contradicted_by]
        findings += [one for candidate in assessment.candidates for one in candidate.findings if one.is_beyond_runs]
        above = [f"Audit: {finding.problem}." for finding in findings[:1]]
    return [*of_topics, *above], below


def audit_counts(assessment: Assessment) -> str:
    """Return how many findings of each level the audit has: "1 error, 2 notes"; empty without any."""
    levels = [finding.level for candidate in assessment.candidates for finding in candidate.findings]
    return ", ".join(many(levels.count(level), level) for level in ("error", "warning", "note") if level in levels)


def worst_first(rows: Sequence[Row]) -> list[Row]:
    """Return the failures by the number of lost messages, then the doubtful rows, then the others by their downtime."""

    def mildness(row: Row) -> tuple[int, bool, int, float]:
        result = result_of(row)
        rank = _MILDEST_LAST.index(result) if result in _MILDEST_LAST else -1
        return rank, row.is_accepted, -(row.lost or 0), -(row.producers_down_s or (0.0,))[0]

    return sorted(rows, key=mildness)


def rows_by_event(columns: Sequence[Sequence[Row]]) -> list[tuple[Row, list[Row | None]]]:
    """Return the worst row of each event with the event's row in each column, in the order of `worst_first`."""
    worst: dict[str, Row] = {}
    for row in worst_first([row for rows in columns for row in rows]):
        worst.setdefault(row.event, row)
    by_event = [{row.event: row for row in rows} for rows in columns]
    return [(row, [column.get(event) for column in by_event]) for event, row in worst.items()]
