"""The words for the rows and the advice of an assessment, which the screen, Markdown and the page share."""

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Final, Literal

from checkers.facts.group_outages import GroupOutage
from checkers.text.formatting import listed, many, sentence
from lab.assessment.conclusions.downtime import Stop, downtime_of, stop_of
from lab.assessment.conclusions.table import Result, Table, excludes_loss, result_of
from lab.assessment.rendering.downtimes import notable_recovery_s, samples_text
from lab.assessment.result import CONSUMERS, NOT_TRIED, PRODUCERS, Assessment, Candidate, Change, ExpectedCost, Row
from lab.findings.forecast import SERVICE_TEXT, Forecast
from lab.finished_runs.formatting import NOTHING, cell, count

Tone = Literal["valid", "unpromised", "stopped", "unknown", "untried", "invalid"]
"""The colour of a row. Only `valid` is green."""
MARKS: Final[dict[Tone, str]] = {
    "valid": "✓", "unpromised": "~", "stopped": "!", "unknown": "?", "untried": "–", "invalid": "✗",
}  # fmt: skip
RESULTS: Final[dict[Result, tuple[Tone, str]]] = {
    Result.LOSS: ("invalid", "loses messages"),
    Result.NO_START: ("invalid", "does not start"),
    Result.NO_FAILOVER: ("invalid", "does not fail over"),
    Result.NO_RECOVERY: ("invalid", "does not recover"),
    Result.FAILED_CHECK: ("invalid", "fails a check"),
    Result.LONG_DOWNTIME: ("invalid", "down for too long"),
    Result.NOT_TRIED: ("untried", "not tried"),
    Result.NOT_APPLICABLE: ("untried", "does not apply"),
    Result.UNDECIDED: ("unknown", "undecided"),
    Result.ENDLESS_DOWNTIME: ("unknown", "no loss, no recovery"),
    Result.AT_RISK: ("unpromised", "no loss, but at risk"),
    Result.UNPROMISED: ("unpromised", "no loss, may be luck"),
    Result.PROMISED: ("valid", "no loss, as promised"),
}
STOPS: Final = {
    Stop.PRODUCERS: "sends stop",
    Stop.CONSUMERS: "consumers stop",
    Stop.OPERATOR: "needs an operator",
    Stop.ONE_GROUP: "a group stops",
}
FIGURES: Final = ("lost", "oldest lost", "duplicates", "producers down", "consumers down")
NAMED: Final = 3
"""The most events or settings that one sentence names."""
PROMISE: Final = "What the settings promise:"
LEGEND: Final = (
    "Lost messages had been acknowledged to their producer; the age of the oldest is the time from its "
    "acknowledgement to the event. Duplicates are messages that are stored twice, or delivered to consumers again. "
    "Consumers are down only while messages wait for them. A downtime “until healed” ended only after the lab had "
    "ended the fault. A downtime is one sample, or the longest of those that its row lists. Each other figure is that "
    "of one run, and the times in a cause count from the beginning of that run. "
    "A range or “≤” gives the bounds that the recording of the run allows, and says nothing about other runs. "
    "Runs differ in length, so compare how many messages they lost, and not which share."
)


@dataclass(frozen=True, slots=True)
class ShownRow:
    """A row in words. `figures` are in the order of `FIGURES`, and `remarks` are sentences."""

    row: Row
    tone: Tone
    result: str
    figures: tuple[str, ...]
    remarks: tuple[str, ...]

    @property
    def marked(self) -> str:
        """The result with a mark in front, for readers who see no colours."""
        return self._marked(self.result)

    @property
    def headline(self) -> str:
        """The marked result, with the number of lost messages if there are any."""
        return self._marked(f"loses {self.figures[0]}" if self.row.lost else self.result)

    @property
    def other_figures(self) -> tuple[str, ...]:
        """The figures that `headline` lacks, each with its name."""
        row = self.row
        _, age, *others = self.figures
        if row.lost_age_s != (0, 0):
            age += " before the event" + (" (the beginning of the run)" if row.reaches_back else "")
        values = (row.lost and row.lost_age_s, row.second_copies, row.producers_down_s, row.consumers_down_s)
        named = zip(FIGURES[1:], (age, *others), values, strict=True)
        return tuple(f"{name}: {text}" for name, text, value in named if value)

    @property
    def endless_figures(self) -> tuple[str, ...]:
        """The names of the stalls that had not ended with the run."""
        named = zip(FIGURES[-2:], (PRODUCERS, CONSUMERS), strict=True)
        return tuple(name for name, who in named if downtime_of([self.row], who).endless)

    def _marked(self, result: str) -> str:
        return f"{MARKS[self.tone]} {result}{' (accepted)' if self.row.is_accepted else ''}"


def shown_row(row: Row) -> ShownRow:
    """Return a row in words."""
    tone, result = RESULTS[result_of(row)]
    if result_of(row) is Result.UNPROMISED and row.contradicted_by:
        result = "no loss, but see the audit"
    elif result_of(row) is Result.UNPROMISED and row.has_waited_in_window:
        result = "no loss, not promised"
    if result_of(row).is_survived and (stop := stop_of(row)):
        beginning = "no loss," if tone == "valid" else f"{result};"
        tone, result = "stopped", f"{beginning} {STOPS[stop]}"
    figures = (
        _lost(row),
        NOTHING if not row.lost else "during the event" if row.lost_age_s == (0, 0) else cell(row.lost_age_s, " s"),
        count(row.second_copies),
        standstill(row, PRODUCERS) + _extent(row),
        standstill(row, CONSUMERS),
    )
    remarks = [row.reason, row.evidence.text if row.evidence else "", row.promise, row.operator, *row.notes]
    remarks += [row.without_procedure.text] if row.without_procedure else []
    remarks += [*map(_group_text, row.groups_down), samples_text(row)]
    if row.exceeds_downtime:
        remarks.append("Producers or consumers stalled for longer than --downtime allows.")
    if row.is_excused and row.gates_only_if_named:
        remarks.append("The limit is your choice, so this event changes the exit code only if --only names it.")
    elif row.is_excused:
        remarks.append("This event changes the exit code only if it loses messages, or if --only names it.")
    if row.redelivered:
        remarks.append(f"{many(row.redelivered, 'delivery')} to consumers repeated an earlier one.")
    return ShownRow(row, tone, result, figures, tuple(dict.fromkeys(sentence(text) for text in remarks if text)))


def _extent(row: Row) -> str:
    """Return what follows the producers' downtime if the cluster as a whole was not down."""
    groups = listed(f"{outage.group} for {outage.seconds:.0f} s" for outage in row.groups_down)
    subject = "one group" if len(row.groups_down) == 1 else "some groups"
    return groups and f" ({subject} down: {groups})"


def _group_text(outage: GroupOutage) -> str:
    end = ", and did not resume during the fault" if outage.until_healed else ""
    return (
        f"The group {outage.group} acknowledged nothing for {outage.seconds:.1f} s{end}. The cluster was not down: "
        f"other groups acknowledged {many(outage.acknowledged_by_others, 'send')} meanwhile. Sends that need a queue "
        f"of {outage.group}, such as ordered ones, cannot go elsewhere."
    )


def duplicates_text(row: Row) -> str:
    """Return the duplicates of a row as a phrase; empty if it has none."""
    counts = {"stored twice": row.second_copies, "delivered again": row.redelivered}
    found = ", ".join(f"{number:,} {what}" for what, number in counts.items() if number)
    return found and f"duplicates: {found}"


def forecast_text(forecast: Forecast) -> str:
    """Return a sentence with what the audit expected of an event."""
    return f"Forecast (not measured): {forecast.loss_text}; service {SERVICE_TEXT[forecast.service]}."


def shared_promise(rows: Sequence[Row]) -> str:
    """Return the promise that several rows have, which a page says once above them; empty if there is none."""
    promises = Counter(sentence(row.promise) for row in rows if row.promise)
    return next((text for text, number in promises.most_common(1) if number > 1), "")


def _lost(row: Row) -> str:
    if row.lost:
        return f"{count(row.lost)} of {count(row.acknowledged)}" if row.acknowledged else count(row.lost)
    if row.verdict == NOT_TRIED:
        return NOTHING
    if not excludes_loss(row):
        return "none proven"
    return f"0 of {count(row.acknowledged)}" if row.acknowledged else "0"


def standstill(row: Row, who: str) -> str:
    """Return how long producers or consumers stalled. Without an upper bound, they still did when the run ended."""
    if (interval := row.down_s(who)) is None:
        return NOTHING
    if interval[1] is None:
        return f"{cell(interval, ' s')}, no end seen"
    if recovery_s := notable_recovery_s(row, who):
        return f"{cell(interval, ' s')}, until {cell(recovery_s, ' s')} after the healing"
    if who in row.waited_for_healing:
        return f"{cell(interval, ' s')}, until healed"
    return cell(interval, " s") if interval[1] else "0 s"


def heading(candidate: Candidate) -> str:
    """Return the system with its version and its shape: "Kafka 4.1.0, 3 brokers"."""
    return ", ".join(filter(None, (f"{candidate.title} {candidate.version}".strip(), candidate.shape)))


def subject(candidates: Sequence[Candidate]) -> str:
    """Return in a few words what was assessed: "conf: Kafka 4.1.0"."""
    if len(candidates) > 1:
        return f"{len(candidates)} clusters side by side"
    (only,) = candidates
    system = ", ".join(filter(None, (f"{only.title} {only.version}".strip(), only.mode)))
    return system if only.name == only.system else f"{only.name}: {system}"


def page_title(candidates: Sequence[Candidate]) -> str:
    """Return the title of the page about these candidates."""
    if len(candidates) == 1:
        return f"{heading(candidates[0])}: what it survives"
    systems = dict.fromkeys(each.title for each in candidates)
    names = "" if len(systems) == len(candidates) else f": {quoted(each.name for each in candidates)}"
    return f"{listed(systems)}{names} side by side"


def conditions(assessment: Assessment) -> str:
    """Return the sentences about what all rows have in common."""
    load = f", under a load of {assessment.load}" if assessment.load else ""
    limit = "" if assessment.downtime_s is None else f" The allowed downtime is {assessment.downtime_s:g} s."
    if shared := listed(dict.fromkeys(f"`{row.event}`" for row in assessment.rows if row.shared_with)):
        return (
            f"The events were tried in the lab{load}. {shared} took turns on clusters that recovered between them; any "
            f"other event had a new, empty one.{limit}"
        )
    return f"Each event was tried by itself on a new, empty cluster in the lab{load}.{limit}"


def skipped_text(rows: Sequence[Row]) -> str:
    """Return a sentence about the events that were not run again with the advice; empty if all were."""
    events = listed(f"`{row.event}`" for row in rows if row.is_skipped)
    return events and f"Not run with the advice: {events}. `--thorough` runs every event."


def side_by_side(columns: Sequence[Sequence[Row]]) -> list[tuple[str, str, list[ShownRow | None]]]:
    """Return each event with its title and its row in each column; None where a column lacks the event."""
    titles = {row.event: row.title for rows in reversed(columns) for row in rows}
    events = dict.fromkeys(row.event for rows in columns for row in rows)
    shown = [{row.event: shown_row(row) for row in rows} for rows in columns]
    return [(event, titles[event], [column.get(event) for column in shown]) for event in events]


def advice_text(row: Row) -> str:
    """Return the sentences about what would have avoided the loss of a row; empty if it has no advice."""
    if row.advice is None:
        return ""
    advice, changes = row.advice, listed(row.advice.remedy.phrases())
    if not changes:
        return sentence(advice.text or ("no known setting avoids this loss" if advice.is_unavoidable else "no advice"))
    result = "this event lost nothing" if row.lost else "the cluster recovered from this event and lost nothing"
    tried = f"With {changes} {result}." if advice.is_confirmed else f"No run has confirmed {changes}."
    edits = () if advice.is_confirmed else (change.edit for change in advice.changes)
    return " ".join(filter(None, (tried, sentence(advice.text), *edits)))


def places(change: Change) -> list[str]:
    """Return where a change is made, as a phrase for each file."""
    found = []
    for place in change.places:
        key = "" if place.key == change.setting or change.hunks else f" (`{place.key}`)"
        found.append(f"{place.file}, {'a new line' if place.line is None else f'line {place.line}'}{key}")
    return list(dict.fromkeys(found))


def worse_rows(candidate: Candidate) -> list[tuple[str, str]]:
    """Return the title of each row that got worse with the advice, and a sentence about it."""
    titles = {row.event: row.title for row in candidate.rows}
    return [(titles.get(event, event), sentence(text)) for event, text in candidate.worse.items()]


def unhelped_rows(candidate: Candidate) -> list[tuple[str, str]]:
    """Return the title of each row that loses messages and has no confirmed advice, and a sentence about it."""
    return [(row.title, advice_text(row)) for row in Table(candidate.rows).unhelped]


CAUTIONS: Final = {"Worse with the advice": worse_rows, "Without a confirmed remedy": unhelped_rows}
"""The lists that limit the advice, by their headings."""


def differences_from_files(candidate: Candidate) -> dict[str, Sequence[str]]:
    """Return by their headings the lists of all in which the tested cluster may differ from the user's."""
    configuration = candidate.configuration
    lists = {
        "Assumed": configuration.assumed,
        "Replaced by the lab's values": configuration.replaced,
        "Left out": configuration.left_out,
    }
    return {title: lines for title, lines in lists.items() if lines}


def named_events(rows: Sequence[Row], detail: Callable[[Row], str] = lambda _: "") -> str:
    """Return the events of the first rows as clauses, each followed by its `detail`, and the number of the others."""
    named = rows if len(rows) <= NAMED else rows[: NAMED - 1]
    more = [f"in {len(rows) - len(named)} more events"] if len(named) < len(rows) else []
    return listed([*(when(row) + detail(row) for row in named), *more])


def when(row: Row | ExpectedCost) -> str:
    """Return the event of a row as a clause: "when the leader is killed"."""
    return f"when {row.title[:1].lower()}{row.title[1:]}"


def quoted(names: Iterable[str], conjunction: str = "and") -> str:
    """Return names in quotation marks, as part of a sentence."""
    return listed((f"“{name}”" for name in names), conjunction)
