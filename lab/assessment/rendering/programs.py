"""The words for a user's own programs in an assessment, which the screen, Markdown and the page share."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from checkers.text.formatting import listed, many
from lab.assessment.conclusions.programs import ProgramTable, program_table
from lab.assessment.program_result import CONSUMER_START, ProgramResult, ProgramRow
from lab.assessment.rendering.downtimes import WITHOUT_FAULTS
from lab.assessment.rendering.phrases import MARKS, Tone, named_events, shown_row, when
from lab.assessment.rendering.terminal_text import INDENT, table_rows, wrapped
from lab.assessment.result import Candidate, Row
from lab.finished_runs.formatting import NOTHING, cell, count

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


def headline(programs: ProgramRow) -> str:
    """Return the marked result, with the number of lost messages and the programs that are stuck."""
    tone, text = _RESULTS[programs.result]
    if programs.lost:
        text += f" {count(programs.lost)} of {count(programs.acknowledged)}"
    if programs.stuck:
        stuck = f"{listed(programs.stuck)} never {'resumes' if len(programs.stuck) == 1 else 'resume'}"
        text = f"{text}; {stuck}" if programs.lost else stuck
    return f"{MARKS[tone]} {text}{' (accepted)' if programs.is_accepted else ''}"


def programs_line(programs: ProgramRow) -> str:
    """Return one line for a run that has just ended. What the cluster promises is not known yet."""
    if programs.result is ProgramResult.UNPROMISED:
        return "no loss"
    return headline(programs) + (f": {programs.reason}" if programs.result.gate == "unknown" else "")


def tone_of(programs: ProgramRow) -> Tone:
    """Return the colour of the programs' cell."""
    return _RESULTS[programs.result][0]


def shown_programs(candidate: Candidate) -> list[ShownPrograms]:
    """Return the events that the programs took part in, the worst for them first."""
    pairs = sorted(program_table(candidate).pairs, key=lambda pair: list(ProgramResult).index(pair[1].result))
    return [_shown(row, programs) for row, programs in pairs]


def _shown(row: Row, programs: ProgramRow) -> ShownPrograms:
    downtimes = (NOTHING if s is None else cell(s, " s") for s in (programs.producer_down_s, programs.consumers_down_s))
    counts = {"stored twice": programs.stored_twice, "handled twice": programs.handled_twice}
    duplicates = ", ".join(f"{number:,} {what}" for what, number in counts.items() if number)
    samples = f"The downtimes are the longest of {taken} samples." if (taken := programs.downtime_samples) > 1 else ""
    remarks = filter(None, (programs.reason, *programs.notes, samples, duplicates and f"Duplicates: {duplicates}."))
    cells = (row.event, shown_row(row).headline, headline(programs), *downtimes)
    return ShownPrograms(row, programs, tone_of(programs), cells, tuple(remarks))


def common_remarks(candidate: Candidate) -> list[str]:
    """Return the sentences that hold for all events, and so stand once below the table."""
    common = program_table(candidate).common
    remarks = [*common.weak_acknowledgements]
    if common.skipped_at_start:
        accepted = "This is accepted." if common.is_start_accepted else _HOW_TO_ACCEPT
        remarks.append(f"At the start, whatever the event: {common.start_reason} {accepted}")
    if common.left_out:
        remarks.append(f"Your programs were not tried in {listed(common.left_out)}.")
    if any(own.longest_down_s and own.downtime_samples == 1 for _, own in program_table(candidate).pairs):
        remarks.append("A downtime of your programs is 1 sample, unless its row says otherwise.")
    return [*remarks, *common.notes]


def screen_lines(candidate: Candidate, width: int, *, verbose: bool) -> list[str]:
    """Return the table for a terminal; nothing without programs."""
    if not (events := shown_programs(candidate)):
        return []
    lines, *bodies = table_rows(HEAD, [shown.cells for shown in events], width)
    for shown, body in zip(events, bodies, strict=True):
        lines += [*body, *wrapped(" ".join(shown.remarks), width, "  ")]
        if verbose and shown.programs.report:
            lines += [f"  report: {shown.programs.report}", f"  again:  {shown.programs.command}"]
    remarks = (line for text in common_remarks(candidate) for line in wrapped(text, width, INDENT, first=""))
    return [f"{TITLE}:", *lines, *remarks]


def with_risks_of_programs(candidate: Candidate, of_cluster: Sequence[str]) -> list[str]:
    """Return the sentences of the line "Risk". ``of_cluster`` are those about the runs with the lab's clients, which
    come first only if they have lost messages."""
    if not (table := program_table(candidate)).pairs:
        return [*of_cluster]
    of_cluster = [_introduced("With the lab's clients", of_cluster[0]), *of_cluster[1:]]
    if any(row.lost for row in candidate.rows):
        return [*of_cluster, *_risks(table)]
    return [*_risks(table), *of_cluster]


def _risks(table: ProgramTable) -> Iterator[str]:
    """Yield at least one sentence, the worst first."""
    if losing := table.having(ProgramResult.LOSS):
        yield f"Your programs lose acknowledged messages {named_events(losing, _loss)}."
    if skipped := table.common.skipped_at_start:
        yield f"Your consumers skip up to {many(skipped, 'message')} from before their start."
    if table.stuck:
        yield f"Of your programs, {listed(table.stuck_programs)} never resumed {named_events(table.stuck)}."
    clauses = {
        ProgramResult.LONG_DOWNTIME: "Your programs are down for longer than your limit",
        ProgramResult.STALL: "One of your programs stops until the fault is repaired",
    }
    yield from (
        f"{clause} {named_events(rows)}." for result, clause in clauses.items() if (rows := table.having(result))
    )
    open_rows = table.without_result
    if open_rows:
        yield f"Your programs have no result {named_events(open_rows)}, so they may lose messages."
    if not (table.loses or table.stuck or open_rows):
        yield f"Your programs lost nothing in {many(len(table.pairs), 'event')}."
    if wait := table.longest_wait:
        omission = f", {WITHOUT_FAULTS}" if wait.omits_fault else ""
        yield f"Your programs waited for up to {cell(wait.seconds, ' s')} {when(wait.row)}{omission}."
    if table.common.weak_acknowledgements and not losing:
        yield "Your programs acknowledge too early, so another failure may lose messages."
    if table.common.left_out:
        yield f"Your programs were not tried in {many(len(table.common.left_out), 'further event')}."


def _loss(row: Row) -> str:
    assert row.programs is not None, "it is among the pairs of a table"
    accepted = ", accepted" if row.programs.is_accepted else ""
    return f" ({count(row.programs.lost)} of {count(row.programs.acknowledged)}{accepted})"


def with_changes_of_programs(candidate: Candidate, of_cluster: Sequence[str], *, has_advice: bool) -> list[str]:
    """Return the sentences of the line "Change". Those about the cluster come first only if it `has_advice`."""
    table = program_table(candidate)
    if table.common.weak_acknowledgements:
        of_programs = ["Change your programs.", *table.common.weak_acknowledgements]
    elif table.with_own_failure or table.common.skipped_at_start:
        of_programs = [f"Check your programs; the table “{TITLE}” says what went wrong."]
    elif unexplained := table.with_unexplained_loss:
        of_programs = [
            f"Check both the cluster and your programs: either may cause the loss {named_events(unexplained)}."
        ]
    else:
        return [*of_cluster]
    return (
        [*of_cluster, *of_programs]
        if has_advice
        else [*of_programs, _introduced("For the cluster", of_cluster[0]), *of_cluster[1:]]
    )


def _introduced(phrase: str, sentence: str) -> str:
    return f"{phrase}, {sentence[:1].lower()}{sentence[1:]}"
