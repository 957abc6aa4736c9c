"""Phrases what the failure scenarios of `lab assess` did to the user's own producer and consumer programs."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from checkers.document.blocks import Tone
from checkers.text.formatting import listed, many
from lab.advice.assessment.conclusions.programs import ProgramTable, program_table
from lab.advice.assessment.event_result import Row
from lab.advice.assessment.program_result import CONSUMER_START, ProgramResult, ProgramRow
from lab.advice.assessment.rendering.downtimes import WITHOUT_FAULTS
from lab.advice.assessment.rendering.phrases import events_phrase, shown_row, when_clause
from lab.advice.assessment.result import Candidate
from lab.stages.results.formatting import NOTHING, cell, count

TITLE: Final = "Your programs"
HEAD: Final = ("event", "the lab's clients", "your programs", "producer down", "consumers down")
_HOW_TO_ACCEPT: Final = f"If your group never starts without stored progress, add `--accept {CONSUMER_START}`."
_RESULTS: Final[dict[ProgramResult, tuple[Tone, str]]] = {
    ProgramResult.LOSS: ("invalid", "loses"),
    ProgramResult.LONG_DOWNTIME: ("invalid", "down for too long"),
    ProgramResult.STUCK: ("stopped", "never resumes"),
    ProgramResult.NOT_TRIED: ("untried", "not tried"),
    ProgramResult.UNDECIDED: ("unknown", "undecided"),
    ProgramResult.STALL: ("stopped", "no loss, but stops"),
    ProgramResult.AT_RISK: ("unpromised", "no loss, but at risk"),
    ProgramResult.UNPROMISED: ("unpromised", "no loss, not promised"),
    ProgramResult.NO_LOSS: ("valid", "no loss"),
}


@dataclass(frozen=True, slots=True)
class ShownPrograms:
    """One event with the programs, in words. `cells` are in the order of `HEAD`, and `remarks` are sentences."""

    row: Row
    programs: ProgramRow
    tone: Tone
    cells: tuple[str, ...]
    remarks: tuple[str, ...]


def result_label(programs: ProgramRow) -> str:
    """Return the result of an event for the user's programs in a few words: the number of lost messages, and the
    programs that never resumed."""
    _, text = _RESULTS[programs.result]
    if programs.lost:
        text += f" {count(programs.lost)} of {count(programs.acknowledged)}"
    if programs.stuck:
        stuck = f"{listed(programs.stuck)} never {'resumes' if len(programs.stuck) == 1 else 'resume'}"
        text = f"{text}; {stuck}" if programs.lost else stuck
    return f"{text}{' (accepted)' if programs.is_accepted else ''}"


def programs_line(programs: ProgramRow) -> str:
    """Return the line that is printed when a run with the user's programs has ended. It does not say whether the result
    is guaranteed, since the runs that tell what the cluster guarantees come later."""
    if programs.result is ProgramResult.UNPROMISED:
        return "no loss"
    return result_label(programs) + (f": {programs.reason}" if programs.result.gate == "unknown" else "")


def result_tone(programs: ProgramRow) -> Tone:
    """Return the colour of an event's result for the user's programs."""
    return _RESULTS[programs.result][0]


def shown_programs(candidate: Candidate) -> list[ShownPrograms]:
    """Return the events that the user's programs took part in, in words, the worst for those programs first."""
    pairs = sorted(program_table(candidate).pairs, key=lambda pair: list(ProgramResult).index(pair[1].result))
    return [_describe_event(row, programs) for row, programs in pairs]


def _describe_event(row: Row, programs: ProgramRow) -> ShownPrograms:
    """Return the cells and the remarks of one event in the table of the user's programs. `row` is the same event with
    the lab's clients."""
    downtimes_s = (programs.producer_down_s, programs.consumers_down_s)
    downtimes = [NOTHING if seconds is None else cell(seconds, " s") for seconds in downtimes_s]
    cells = (row.event, shown_row(row).headline, result_label(programs), *downtimes)

    remarks = [programs.reason, *programs.notes]
    if programs.downtime_samples > 1:
        remarks.append(f"The downtimes are the longest of {programs.downtime_samples} samples.")
    counts = {"stored twice": programs.stored_twice, "handled twice": programs.handled_twice}
    if duplicates := ", ".join(f"{number:,} {what}" for what, number in counts.items() if number):
        remarks.append(f"Duplicates: {duplicates}.")
    return ShownPrograms(row, programs, result_tone(programs), cells, tuple(filter(None, remarks)))


def common_remarks(candidate: Candidate) -> list[str]:
    """Return the sentences about the user's programs that hold for all events, and so stand once below their table."""
    common = program_table(candidate).common
    remarks = [*common.weak_acknowledgements]
    if common.skipped_at_start:
        accepted = "This is accepted." if common.is_start_accepted else _HOW_TO_ACCEPT
        remarks.append(f"At the start, whatever the event: {common.start_reason} {accepted}")
    if common.left_out:
        remarks.append(f"Your programs were not tried in {listed(common.left_out)}.")
    if any(
        programs.longest_down_s and programs.downtime_samples == 1 for _, programs in program_table(candidate).pairs
    ):
        remarks.append("A downtime of your programs is 1 sample, unless its row says otherwise.")
    return [*remarks, *common.notes]


def add_program_risks(candidate: Candidate, cluster_texts: Sequence[str]) -> list[str]:
    """Return the sentences of the summary line "Risk": `cluster_texts`, which are about the runs with the lab's
    clients, and those about the user's programs.

    The programs come first, unless the runs with the lab's clients have lost messages.
    """
    if not (table := program_table(candidate)).pairs:
        return [*cluster_texts]
    cluster_texts = [_prepend_phrase("With the lab's clients", cluster_texts[0]), *cluster_texts[1:]]
    if any(row.measured.lost for row in candidate.rows):
        return [*cluster_texts, *_risk_texts(table)]
    return [*_risk_texts(table), *cluster_texts]


def _risk_texts(table: ProgramTable) -> Iterator[str]:
    """Yield at least one sentence about what the user's programs lost or suffered in the events, the worst first."""
    if losing := table.rows_with_result(ProgramResult.LOSS):
        yield f"Your programs lose acknowledged messages {events_phrase(losing, _loss_detail)}."
    if skipped := table.common.skipped_at_start:
        yield f"Your consumers skip up to {many(skipped, 'message')} from before their start."
    if table.stuck:
        yield f"Of your programs, {listed(table.stuck_programs)} never resumed {events_phrase(table.stuck)}."
    clauses = {
        ProgramResult.LONG_DOWNTIME: "Your programs are down for longer than your limit",
        ProgramResult.STALL: "One of your programs stops until the fault is repaired",
    }
    yield from (
        f"{clause} {events_phrase(rows)}."
        for result, clause in clauses.items()
        if (rows := table.rows_with_result(result))
    )
    undecided = table.undecided_rows
    if undecided:
        yield f"Your programs have no result {events_phrase(undecided)}, so they may lose messages."
    if not (table.loses or table.stuck or undecided):
        yield f"Your programs lost nothing in {many(len(table.pairs), 'event')}."
    if wait := table.longest_wait:
        unjudged_item = f", {WITHOUT_FAULTS}" if wait.omits_fault else ""
        yield f"Your programs waited for up to {cell(wait.seconds, ' s')} {when_clause(wait.row)}{unjudged_item}."
    if table.common.weak_acknowledgements and not losing:
        yield "Your programs acknowledge too early, so another failure may lose messages."
    if table.common.left_out:
        yield f"Your programs were not tried in {many(len(table.common.left_out), 'further event')}."


def _loss_detail(row: Row) -> str:
    """Return how many messages the user's programs lost in an event, as a parenthesis: " (3 of 200)"."""
    assert row.programs is not None, "it is among the pairs of a table"
    accepted = ", accepted" if row.programs.is_accepted else ""
    return f" ({count(row.programs.lost)} of {count(row.programs.acknowledged)}{accepted})"


def add_program_changes(candidate: Candidate, cluster_texts: Sequence[str], *, has_advice: bool) -> list[str]:
    """Return the sentences of the summary line "Change": `cluster_texts`, which are about the cluster, and those about
    what to change in the user's programs. The programs come first, unless the cluster `has_advice`."""
    table = program_table(candidate)
    if table.common.weak_acknowledgements:
        program_texts = ["Change your programs.", *table.common.weak_acknowledgements]
    elif table.rows_failed_by_programs or table.common.skipped_at_start:
        program_texts = [f"Check your programs; the table “{TITLE}” says what went wrong."]
    elif unexplained := table.unexplained_loss_rows:
        events = events_phrase(unexplained)
        program_texts = [f"Check both the cluster and your programs: either may cause the loss {events}."]
    else:
        return [*cluster_texts]
    if has_advice:
        return [*cluster_texts, *program_texts]
    first, *further = cluster_texts
    return [*program_texts, _prepend_phrase("For the cluster", first), *further]


def _prepend_phrase(phrase: str, sentence: str) -> str:
    """Return a sentence that begins with `phrase` and a comma, and goes on in lower case."""
    return f"{phrase}, {sentence[:1].lower()}{sentence[1:]}"
