"""The phrases that the outputs of `lab assess` share, for a failure scenario's result and the recommended changes."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from checkers.document.blocks import Tone
from checkers.facts.service.group_outages import GroupOutage
from checkers.text.formatting import listed, many, sentence
from lab.advice.assessment.conclusions.downtime import Stop, service_stop, summarize_downtime
from lab.advice.assessment.conclusions.table import Result, Table, excludes_loss, row_result
from lab.advice.assessment.event_result import CONSUMERS, NOT_TRIED, PRODUCERS, Row
from lab.advice.assessment.rendering.downtimes import notable_recovery_s, samples_text
from lab.advice.assessment.result import Assessment, Candidate, Change, ExpectedCost
from lab.advice.findings.forecast import SERVICE_TEXT, Forecast
from lab.stages.results.formatting import NOTHING, cell, count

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
    def headline(self) -> str:
        """The result, with the number of lost messages if there are any, and "(accepted)" if --accept excuses it."""
        result = f"loses {self.figures[0]}" if self.row.measured.lost else self.result
        return f"{result}{' (accepted)' if self.row.policy.is_accepted else ''}"

    @property
    def other_figures(self) -> tuple[str, ...]:
        """The figures that `headline` lacks, each as "name: value": the age of the oldest loss, the duplicates and the
        two downtimes. Those that the event does not have are left out."""
        row = self.row
        _, age, *others = self.figures
        if row.measured.lost_age_s != (0, 0):
            age += " before the event" + (" (the beginning of the run)" if row.measured.reaches_back else "")
        is_present = (
            row.measured.lost and row.measured.lost_age_s,
            row.measured.second_copies,
            row.measured.producers_down_s,
            row.measured.consumers_down_s,
        )
        figures = zip(FIGURES[1:], (age, *others), is_present, strict=True)
        return tuple(f"{name}: {text}" for name, text, present in figures if present)

    @property
    def endless_figures(self) -> tuple[str, ...]:
        """Those of the names "producers down" and "consumers down" whose stall had not ended with the run."""
        named = zip(FIGURES[-2:], (PRODUCERS, CONSUMERS), strict=True)
        return tuple(name for name, who in named if summarize_downtime([self.row], who).endless)


def shown_row(row: Row) -> ShownRow:
    """Return the result of an event in words: its colour, its label, its figures and the remarks about it."""
    tone, label = _tone_and_label(row)
    figures = (
        _lost_figure(row),
        _loss_age_figure(row),
        count(row.measured.second_copies),
        downtime_text(row, PRODUCERS) + _groups_down_suffix(row),
        downtime_text(row, CONSUMERS),
    )
    remarks = dict.fromkeys(sentence(text) for text in _remark_texts(row) if text)
    return ShownRow(row, tone, label, figures, tuple(remarks))


def _tone_and_label(row: Row) -> tuple[Tone, str]:
    """Return the colour of an event's result and its few words, such as "no loss, may be luck". A stop of the service
    is added to a result without a loss, which is then not green."""
    result = row_result(row)
    tone, label = RESULTS[result]
    if result is Result.UNPROMISED and row.judgement.contradicted_by:
        label = "no loss, but see the audit"
    elif result is Result.UNPROMISED and row.measured.has_waited_in_window:
        label = "no loss, not promised"
    if result.is_survived and (stop := service_stop(row)):
        beginning = "no loss," if tone == "valid" else f"{label};"
        return "stopped", f"{beginning} {STOPS[stop]}"
    return tone, label


def _loss_age_figure(row: Row) -> str:
    """Return how old the oldest lost message was at the fault, for a table; a dash if none was lost."""
    if not row.measured.lost:
        return NOTHING
    return "during the event" if row.measured.lost_age_s == (0, 0) else cell(row.measured.lost_age_s, " s")


def _remark_texts(row: Row) -> Iterator[str]:
    """Yield all that explains the result of an event, beginning with its reason. Some of the texts may be empty."""
    yield row.reason
    if row.measured.evidence:
        yield row.measured.evidence.text
    yield from (row.judgement.promise, row.measured.operator, *row.notes)
    if row.without_procedure:
        yield row.without_procedure.text
    yield from map(_group_outage_text, row.measured.groups_down)
    yield from (outage.text for outage in row.measured.further_outages)
    yield samples_text(row)
    if row.judgement.exceeds_downtime:
        yield "Producers or consumers stalled for longer than --downtime allows."
    if row.is_excused and row.policy.gates_only_if_named:
        yield "The limit is your choice, so this event changes the exit code only if --only names it."
    elif row.is_excused:
        yield "This result of the event changes the exit code only if --only names it."
    if row.measured.redelivered:
        yield f"{many(row.measured.redelivered, 'delivery')} to consumers repeated an earlier one."


def _groups_down_suffix(row: Row) -> str:
    """Return the words that follow the producers' downtime if only some groups of brokers were down; else nothing."""
    groups = listed(f"{outage.group} for {outage.seconds:.0f} s" for outage in row.measured.groups_down)
    subject = "one group" if len(row.measured.groups_down) == 1 else "some groups"
    return groups and f" ({subject} down: {groups})"


def _group_outage_text(outage: GroupOutage) -> str:
    """Return sentences about a group of brokers that was down while other groups went on acknowledging."""
    end = ", and did not resume during the fault" if outage.until_healed else ""
    return (
        f"The group {outage.group} acknowledged nothing for {outage.seconds:.1f} s{end}. The cluster was not down: "
        f"other groups acknowledged {many(outage.acknowledged_by_others, 'send')} meanwhile. Sends that need a queue "
        f"of {outage.group}, such as ordered ones, cannot go elsewhere."
    )


def duplicates_text(row: Row) -> str:
    """Return the duplicates of a row as a phrase; empty if it has none."""
    counts = {"stored twice": row.measured.second_copies, "delivered again": row.measured.redelivered}
    figures = ", ".join(f"{number:,} {what}" for what, number in counts.items() if number)
    return figures and f"duplicates: {figures}"


def forecast_text(forecast: Forecast) -> str:
    """Return a sentence with what the audit expected of an event."""
    return f"Forecast (not measured): {forecast.loss_text}; service {SERVICE_TEXT[forecast.service]}."


def shared_promise(rows: Sequence[Row]) -> str:
    """Return the most common sentence about what the settings guarantee, if several events have it; else an empty text.
    A page prints that sentence once above those events instead of repeating it."""
    promises = Counter(sentence(row.judgement.promise) for row in rows if row.judgement.promise)
    return next((text for text, number in promises.most_common(1) if number > 1), "")


def _lost_figure(row: Row) -> str:
    """Return the number of lost messages for a table, such as "3 of 4,020". It is 0 only if the run excludes a loss,
    and else "none proven"."""
    if row.measured.lost:
        return (
            f"{count(row.measured.lost)} of {count(row.measured.acknowledged)}"
            if row.measured.acknowledged
            else count(row.measured.lost)
        )
    if row.verdict == NOT_TRIED:
        return NOTHING
    if not excludes_loss(row):
        return "none proven"
    return f"0 of {count(row.measured.acknowledged)}" if row.measured.acknowledged else "0"


def downtime_text(row: Row, who: str) -> str:
    """Return how long the producers or the consumers (`who`) stalled in an event, for a table.

    Words such as "until healed" or "no end seen" follow the figure if the stall ended only with the fault, or never.
    """
    if (interval := row.measured.down_s(who)) is None:
        return NOTHING
    if interval[1] is None:
        return f"{cell(interval, ' s')}, no end seen"
    if recovery_s := notable_recovery_s(row, who):
        return f"{cell(interval, ' s')}, until {cell(recovery_s, ' s')} after the healing"
    if who in row.measured.waited_for_healing:
        return f"{cell(interval, ' s')}, until healed"
    return cell(interval, " s") if interval[1] else "0 s"


def system_phrase(candidate: Candidate) -> str:
    """Return the system with its version and its shape: "Kafka 4.1.0, 3 brokers"."""
    return ", ".join(filter(None, (f"{candidate.title} {candidate.version}".strip(), candidate.shape)))


def subject_phrase(candidates: Sequence[Candidate]) -> str:
    """Return in a few words what was assessed: "conf: Kafka 4.1.0, 3 brokers"."""
    if len(candidates) > 1:
        return f"{len(candidates)} clusters side by side"
    (only,) = candidates
    system = system_phrase(only)
    return system if only.name == only.system else f"{only.name}: {system}"


def page_title(candidates: Sequence[Candidate]) -> str:
    """Return the title of the page about these clusters. It names the clusters only if their systems do not tell them
    apart."""
    if len(candidates) == 1:
        return f"{system_phrase(candidates[0])}: what it survives"
    systems = dict.fromkeys(candidate.title for candidate in candidates)
    names = "" if len(systems) == len(candidates) else f": {quoted(candidate.name for candidate in candidates)}"
    return f"{listed(systems)}{names} side by side"


def method_text(assessment: Assessment) -> str:
    """Return the sentences that say how all events were tried: the load, the allowed downtime, and which events shared
    a cluster."""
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
    events = listed(f"`{row.event}`" for row in rows if row.policy.is_skipped)
    return events and f"Not run with the advice: {events}. `--thorough` runs every event."


def advice_text(row: Row) -> str:
    """Return the sentences about what would have avoided the loss in an event, and whether a run has confirmed that;
    empty if no advice was sought."""
    advice = row.advice
    if advice is None:
        return ""
    changes = listed(advice.remedy.phrases())
    if not changes:
        return sentence(advice.text or ("no known setting avoids this loss" if advice.is_unavoidable else "no advice"))
    if advice.is_confirmed:
        result = (
            "this event lost nothing" if row.measured.lost else "the cluster recovered from this event and lost nothing"
        )
        texts = [f"With {changes} {result}.", sentence(advice.text)]
    else:
        edits = [change.edit for change in advice.changes]
        texts = [f"No run has confirmed {changes}.", sentence(advice.text), *edits]
    return " ".join(filter(None, texts))


def place_phrases(change: Change) -> list[str]:
    """Return a phrase for each place in the user's files where a change is made: "server.properties, line 7". It adds
    the file's key if that differs from the setting's name, and no diff shows it."""
    phrases = []
    for place in change.places:
        line = "a new line" if place.line is None else f"line {place.line}"
        key = "" if place.key == change.setting or change.hunks else f" (`{place.key}`)"
        phrases.append(f"{place.file}, {line}{key}")
    return list(dict.fromkeys(phrases))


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
    """Return, by heading, the ways in which the tested cluster may differ from the user's files: what the lab has
    assumed, replaced and left out."""
    configuration = candidate.configuration
    lists = {
        "Assumed": configuration.assumed,
        "Replaced by the lab's values": configuration.replaced,
        "Left out": configuration.left_out,
    }
    return {title: lines for title, lines in lists.items() if lines}


def events_phrase(rows: Sequence[Row], detail: Callable[[Row], str] = lambda _: "", most: int = NAMED) -> str:
    """Return events as part of a sentence: "when the leader is killed, when all nodes lose power and in 3 more events".
    At most `most` events are named, each followed by its `detail`."""
    named = rows if len(rows) <= most else rows[: max(1, most - 1)]
    more = [f"in {many(len(rows) - len(named), 'more event')}"] if len(named) < len(rows) else []
    return listed([*(when_clause(row) + detail(row) for row in named), *more])


def when_clause(row: Row | ExpectedCost) -> str:
    """Return the event of a row as a clause: "when the leader is killed"."""
    return f"when {row.title[:1].lower()}{row.title[1:]}"


def quoted(names: Iterable[str], conjunction: str = "and") -> str:
    """Return names in quotation marks, as part of a sentence."""
    return listed((f"“{name}”" for name in names), conjunction)
