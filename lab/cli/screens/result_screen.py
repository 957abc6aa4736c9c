"""Renders a verdict for the terminal: the result first, then the most important facts.

The result takes the first of `_LAYOUTS` with which it fits into 24 rows. If it fits with none, it repeats its verdict
at the end.
"""

import os
import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from checkers.check_catalogue import finding_phrase, meanings_of, screen_text
from checkers.checks.soundness.history_sound import BROKEN_HISTORY
from checkers.declarations.check_names import CheckCode
from checkers.explanation.explain_verdict import LOSSES_EXPLAINED
from checkers.facts.faults.restarts import FAILED_START
from checkers.report.terminal import (
    claims_text,
    example_lines,
    render_check,
    render_text,
)
from checkers.results.figure_names import UNKNOWN
from checkers.results.reasons import SentenceKind, texts_of
from checkers.results.result_warnings import MARK, ResultWarning, WarningKind, is_remarked
from checkers.results.summary import LoggedKind, Summary, undelivered_text
from checkers.results.verdict import Validity, Verdict
from checkers.text.escaping import visible, visible_line
from checkers.text.formatting import listed, many
from checkers.text.wrapping import wrap
from lab.cli.screens.output_device import NAME_COLUMNS, Screen, cut
from lab.cli.screens.result_faults import fault_lines, range_legend
from lab.cli.screens.result_rows import Rows, further_rows, limiting_rows, measured_rows
from lab.plan.small_tables import expectation_text
from lab.recording.rundir import RunDir
from lab.stages.results.outcome import decode_outcome
from lab.stages.results.stored_verdict import summary_of
lazy from lab.stages.results.expectation import is_expected, unmet_text

QUOTED_LINES: Final = 3
_CONTEXT: Final = re.compile(r"^([A-Z]+ )\[[^\]=]*=[^\]]*\] (?=\S)|^(\[[a-z]+\] )<[\d.]+> ")
"""A level and a prefix such as Kafka's ``[ReplicaFetcher replicaId=0, leaderId=1]`` or the id of a process of Erlang,
which would fill much of a row."""
_WITH_EXCEPTION: Final = re.compile(r"(?P<level>[A-Z]+) .* (?:\w+\.)+(?P<exception>\w+(?:Exception|Error): (?!null).+)")
_INDENT: Final = "  "

ROWS: Final = 24
SENTENCE_ROWS: Final = 2
LONG_SENTENCE_ROWS: Final = 5
SENTENCE_END: Final = re.compile(r"(?<=\w\.) ")
WHY_ROWS: Final = 8
WHY_LEAST: Final = 3
SENTENCES_OF_LOSS: Final = 3
"""They say when the messages were sent, what took them, and which setting allowed that."""
COURSE_ROWS: Final = 7
"""The story of a loss without a known cause ends with its best evidence: the faults and the later leader."""
DEFECT_ROWS: Final = 4
CRASH_ROWS: Final = 2
PROMPT: Final = 1
PROMISE_ROWS: Final = 7  # the longest promise that the settings of a release have
COLOUR: Final = {Validity.VALID: "green", Validity.UNKNOWN: "yellow", Validity.INVALID: "red"}


@dataclass(frozen=True, slots=True)
class _Layout:
    """How much room the parts of a result get. The causes of a loss are shown even beyond `reason_rows`."""

    reason_rows: int = WHY_ROWS
    promise_rows: int | None = PROMISE_ROWS
    has_measurements: bool = False
    has_blank_lines: bool = True
    is_brief: bool = False  # shortens the warnings, and the evidence of a known defect
    is_minimal: bool = False  # also leaves out the lines that only name a fault's nodes, and a defect's log lines
    is_folded: bool = False  # only counts the warnings on measurements, and shortens the description of a defect
    course_rows: int = COURSE_ROWS
    has_long_reasons: bool = False  # gives each shown finding of a check up to LONG_SENTENCE_ROWS
    quotation_rows: int = 1
    has_legend: bool = False


_LAYOUTS: Final = (
    _Layout(has_measurements=True),
    *(_Layout(rows) for rows in range(WHY_ROWS, WHY_LEAST, -1)),
    *(_Layout(rows, has_blank_lines=False) for rows in range(WHY_ROWS, WHY_LEAST, -1)),
    *(_Layout(rows, has_blank_lines=False, is_brief=True) for rows in range(WHY_ROWS, WHY_LEAST - 1, -1)),
    _Layout(SENTENCE_ROWS, has_blank_lines=False, is_brief=True, is_minimal=True),
)
_FOLDED_LAYOUTS: Final = tuple(replace(layout, is_folded=True) for layout in _LAYOUTS if layout.is_brief)
"""The last resort on a terminal. A log keeps every warning, since its reader may not have the run's folder."""


def result_text(verdict: Verdict, folder: RunDir | None, *, verbose: bool = False, expected: str = "") -> str:
    """Render a verdict as one screen, with `verbose` followed by all tables."""
    screen = Screen.of_stdout()
    text = render_screen(verdict, summary_of(verdict, folder), screen, expected=expected, complete=verbose)
    if not verbose:
        return text
    return f"{text}\n\n{render_text(verdict, width=screen.columns, phrase_of=finding_phrase).rstrip()}"


def check_text(verdict: Verdict, check: str) -> str:
    """Render one check in full; `check` is its name or code."""
    record = verdict.record(check)
    if record is None:
        return f"{check} did not run"
    return render_check(verdict, record, meanings_of(check, verdict.words), width=Screen.of_stdout().columns)


def render_screen(
    verdict: Verdict,
    summary: Summary,
    screen: Screen,
    *,
    expected: str = "",
    complete: bool = False,
    details: Sequence[str] | None = None,
) -> str:
    """Render the result, its reasons, commands to try, the faults, and where to find more.

    With `complete`, no sentence is shortened and the table of faults is left out, since the full tables follow.
    `details` are rendered lines about users' programs. They and the first sentence are then shown in full.
    """
    summary = summary if complete else _in_phrases(summary, verdict)
    result = _Result(verdict, summary, screen, expected, details)
    if complete:
        return result.complete_text()
    # A log does not scroll, so it gives the same reasons on a troubled machine as on a sound one.
    added_rows = 0 if screen.is_terminal else result.rows_about_machine()
    added_rows += screen.rows(details or ())
    layouts = _LAYOUTS + (_FOLDED_LAYOUTS if screen.is_terminal else ())
    # The end of a promise says what can still be lost, so it is cut last.
    with_cut_promise = [replace(layout, promise_rows=SENTENCE_ROWS) for layout in layouts if layout.is_brief]
    with_cut_course = [replace(layout, course_rows=SENTENCE_ROWS) for layout in layouts if result.courses]

    def fits(layout: _Layout) -> bool:
        return screen.rows(result.text(layout).splitlines()) <= ROWS - PROMPT + added_rows

    if chosen := next(filter(fits, (*layouts, *with_cut_promise, *with_cut_course)), None):
        # The ends of the reasons matter more than blank lines. The legend gets only a spare row.
        longer = replace(chosen, has_long_reasons=True)
        chosen = next(filter(fits, (longer, replace(longer, has_blank_lines=False))), chosen)
        chosen = wrapped if fits(wrapped := replace(chosen, quotation_rows=2)) else chosen
        return result.text(explained if fits(explained := replace(chosen, has_legend=True)) else chosen)
    return "\n".join([result.text(_Layout()), "", *result.verdict_lines()])


def _in_phrases(summary: Summary, verdict: Verdict) -> Summary:
    """Return a summary whose sentences have phrases in place of the names of checks and findings."""
    sentences = tuple(replace(sentence, text=screen_text(sentence, verdict.words)) for sentence in summary.sentences)
    return replace(summary, why=texts_of(sentences), sentences=sentences)


class _Result:
    """The parts of one result. A sentence that is also a warning stands among the warnings alone."""

    def __init__(
        self, verdict: Verdict, summary: Summary, screen: Screen, expected: str, details: Sequence[str] | None
    ) -> None:
        self.details = details
        self.verdict = verdict
        self.summary = summary
        self.screen = screen
        self.expected = expected
        self.headline, *why = summary.why or (verdict.headline,)
        self.remarks = [warning for warning in verdict.remarks if warning.text != self.headline]
        self.why = [text for text in why if not is_remarked(text, self.remarks)]
        self.example = example_lines(summary.operations) if verdict.valid is Validity.INVALID else []
        self.courses = _course_texts(summary)
        soundness = verdict.record(CheckCode.HISTORY_SOUND)
        self.is_history_broken = any(
            one.type == BROKEN_HISTORY for one in (() if soundness is None else soundness.anomalies)
        )

    def complete_text(self) -> str:
        """Return all sentences and rows in full, without the faults."""
        reasons = [line for sentence in self.why for line in self.screen.wrapped(sentence)]
        rows = measured_rows(self.verdict, self.summary) | further_rows(self.verdict, self.summary)
        footer = self._footer(rows, _Layout(promise_rows=None), has_marks=True)  # the full tables follow
        parts = (self._head(), reasons, self.example, self._advice(), footer)
        return "\n\n".join("\n".join(part) for part in parts if part)

    def text(self, layout: _Layout) -> str:
        """Return the result in a layout."""
        summary, screen = self.summary, self.screen
        defects = texts_of(summary.sentences_of(SentenceKind.KNOWN_DEFECT))
        # Among the reasons, the causes of a loss would leave no room to say that the cluster is still down.
        outage = texts_of(summary.sentences_of(SentenceKind.NOT_RECOVERED))[:1] if summary.lost else ()
        onset = () if summary.lost else texts_of(summary.sentences_of(SentenceKind.ONSET))[:1]
        candidates = texts_of(summary.sentences_of(SentenceKind.CANDIDATES))
        why = [sentence for sentence in self.why if sentence not in (*defects, *outage, *onset, *candidates)]
        rows_of = dict.fromkeys(self.courses, layout.course_rows)
        reason_rows = max(layout.reason_rows, self._rows_of_causes(why, rows_of))
        # The first reason of an unknown verdict ends with what would decide the next run, and that of unhandled
        # messages with their cause.
        needs_ending = self.verdict.valid is Validity.UNKNOWN or (len(summary.causes) == 1 and not summary.lost)
        rows_of |= dict.fromkeys(why[:1] if needs_ending else (), reason_rows)
        reasons = _fitting_reasons(why, screen, reason_rows, rows_of)
        if layout.has_long_reasons:
            findings = texts_of(summary.sentences_of(SentenceKind.CHECK))
            reasons = [
                max(lines, _shorten_reason(text, screen, LONG_SENTENCE_ROWS), key=len) if text in findings else lines
                for text, lines in zip(why, reasons, strict=False)
            ]
        if layout.is_folded:
            defects = tuple(" ".join(_shorten_reason(text, screen, DEFECT_ROWS)) for text in defects)
        evidence = [line for text in (*onset, " ".join(defects)) if text for line in screen.wrapped(text)]
        if not (layout.is_minimal and defects):
            quoted = quoted_lines(summary)[: 1 if layout.is_brief and defects else None]
            evidence += [row for line in quoted for row in quotation_rows(line, screen, layout.quotation_rows)]
        evidence += [line for text in candidates for line in screen.wrapped(text)]
        evidence += self.example
        evidence += [] if layout.is_brief and (defects or quoted_lines(summary)) else _crash_lines(summary, screen)
        evidence += screen.wrapped(outage[0]) if outage else []
        rows = measured_rows(self.verdict, summary) if layout.has_measurements else {}
        rows["logs"] = logs_command(summary)
        rows["more"] = self._more_text(shown=why[: len(reasons)], hidden=why[len(reasons) :])
        reason_lines = [line for reason in reasons for line in reason]
        if reason_lines and self.is_history_broken:
            reason_lines.insert(0, "The following may only be effects of the broken history:")
        faults = fault_lines(self.verdict, screen, is_minimal=layout.is_minimal)
        faults += range_legend(self.verdict) if layout.has_legend else []
        footer = self._footer(rows, layout, has_marks=any(MARK in (text or "") for text in (*faults, *rows.values())))
        head = self.verdict_lines() if layout.is_folded and layout.is_minimal else self._head()
        parts = (head, reason_lines, self.details or (), evidence, self._advice(), faults, footer)
        return ("\n\n" if layout.has_blank_lines else "\n").join("\n".join(part) for part in parts if part)

    def verdict_lines(self) -> list[str]:
        """Return the verdict with its first sentence."""
        valid = self.verdict.valid
        simulated = " (simulated)" if self.verdict.simulated else ""
        is_warning = len(self.remarks) < len(self.verdict.remarks)
        text = f"{valid.word}{simulated}: {self.headline}"
        rows = SENTENCE_ROWS if self.details is None and not is_warning else None
        if self.is_history_broken:
            text, rows = re.sub(rf"[\d,]+ × {BROKEN_HISTORY}(: |; for example: )", "", text), LONG_SENTENCE_ROWS
        first, *others = self.screen.wrapped(text, rows=rows)
        return [first.replace(valid.word, self.screen.styled(valid.word, fg=COLOUR[valid], bold=True), 1), *others]

    def rows_about_machine(self) -> int:
        """Return how many rows the warnings on the machine take."""
        texts = [warning.footnote for warning in self.remarks if warning.kind is WarningKind.MACHINE]
        return sum(len(self.screen.wrapped(text, " " * NAME_COLUMNS)) for text in texts)

    def _head(self) -> list[str]:
        undelivered = undelivered_text(self.summary)
        texts = [undelivered, *(warning.text for warning in self.remarks if self._leads(warning))]
        return self.verdict_lines() + [line for text in texts if text for line in self.screen.wrapped(text)]

    def _leads(self, warning: ResultWarning) -> bool:
        """Tell whether a warning stands right below the verdict: an outage that a valid run has had."""
        return bool(self.verdict.valid) and warning.kind in (WarningKind.UNOWED_OUTAGE, WarningKind.AFTER_ELECTION)

    def _more_text(self, *, shown: Sequence[str], hidden: Sequence[str]) -> str:
        """Say what `lab show` adds, with the failed checks whose reasons are all among the `hidden` ones."""
        check_of = {sentence.text: sentence.check for sentence in self.summary.sentences}
        unseen = set(map(check_of.get, hidden)) - set(map(check_of.get, shown))
        failed = [one.name for one in self.verdict.records if one.valid is Validity.INVALID and one.name in unseen]
        findings = f"{many(len(hidden), 'further finding')}, " if hidden else ""
        text = f"other failed checks: {', '.join(failed)}" if failed else f"{findings}all checks and measurements"
        return cut(f"lab show ({text})", self.screen.columns - NAME_COLUMNS)

    def _rows_of_causes(self, why: Sequence[str], rows_of: Mapping[str, int]) -> int:
        """Return how many rows the first reasons need, which no layout may leave out."""
        causes = min(len({cause.name for cause in self.summary.causes}), LOSSES_EXPLAINED)
        count = SENTENCES_OF_LOSS if causes == 1 else causes
        count = max((number for number, text in enumerate(why, 1) if text in self.courses), default=count)
        if self.example:  # its description, after a loss and its cause
            count = max(count, 3 if self.summary.operations and self.summary.operations.lost_keys else 1)
        return sum(len(_shorten_reason(text, self.screen, rows_of.get(text, SENTENCE_ROWS))) for text in why[:count])

    def _advice(self) -> list[str]:
        summary, screen = self.summary, self.screen
        lines = [line for edit in summary.edits for line in _edit_lines(screen, edit)]
        heading = "Then try:" if summary.edits else "Try:"
        lines += [line for command in summary.advice for line in (heading, *command_lines(screen, command))]
        return lines + [line for text in self.verdict.needed_releases for line in screen.wrapped(text, "  ")]

    def _footer(self, more_rows: Rows, layout: _Layout, *, has_marks: bool) -> list[str]:
        """Return the last lines: the promise, linearizability, the warnings, `more_rows`, and the report."""
        verdict, summary = self.verdict, self.summary
        lines = []
        if verdict.valid and verdict.promise:  # a valid verdict states what exactly was promised and kept
            promise = self.screen.wrapped(verdict.promise, " " * NAME_COLUMNS, layout.promise_rows)
            lines += self._labelled("promise", promise)
        if summary.linearizable is not None:
            line = visible_line(summary.linearizable.render_in_words())
            lines += wrap(line, self.screen.columns, " " * NAME_COLUMNS, first="", breaks_words=True)
        lines += self._labelled("remarks", self._warning_lines(layout, has_marks=has_marks))
        differences = None if layout.is_folded and layout.is_minimal else verdict.vendor_differences
        rows: Rows = {"try it": differences.command if differences else None}
        rows["assumed"] = None if layout.is_brief and not verdict.valid else claims_text(verdict)
        if self.expected:
            outcome = decode_outcome(verdict.encode())
            unmet = f"{expectation_text(self.expected)} was expected{unmet_text(outcome, self.expected)}"
            rows["expect"] = "as expected" if is_expected(outcome, self.expected) else unmet
        rows |= limiting_rows(verdict) | more_rows
        rows |= {"folder": summary.folder} if summary.report is None else {"report": summary.report}
        for name, text in rows.items():
            lines += self._labelled(name, [visible(_with_relative_path(text))] if text else [])
        return lines

    def _warning_lines(self, layout: _Layout, *, has_marks: bool) -> list[str]:
        """Render the warnings. One is cut only as the last resort of a failed result, and never one about the machine,
        which may be the result's cause. That one gets its asterisk only if a figure on the screen refers to it."""
        indent = " " * NAME_COLUMNS
        lines = []
        folded = []
        for warning in self.remarks:
            if self._leads(warning):
                continue
            if warning.kind is WarningKind.MACHINE:
                lines += self.screen.wrapped(warning.footnote if has_marks else warning.text, indent)
            elif layout.is_folded and warning.figures:
                folded.append(warning)
            else:
                is_too_long = layout.is_brief and len(self.screen.wrapped(warning.text, indent)) > SENTENCE_ROWS
                text = (warning.general_text or warning.text) if is_too_long else warning.text
                may_be_cut = layout.is_folded and not self.verdict.valid
                lines += self.screen.wrapped(text, indent, SENTENCE_ROWS if may_be_cut else None)
        if folded:
            figures = listed(sorted({figure.value for warning in folded for figure in warning.figures}))
            lines += self.screen.wrapped(f"lab show has {many(len(folded), 'remark')} on the {figures}.", indent)
        return lines

    def _labelled(self, name: str, lines: Sequence[str]) -> list[str]:
        """Return indented lines with a label before the first."""
        label = self.screen.styled(f"{name}:", dim=True) + " " * (NAME_COLUMNS - 1 - len(name))
        return [label + lines[0].lstrip(), *lines[1:]] if lines else []


def _with_relative_path(text: str) -> str:
    try:
        return text.replace(f"{os.getcwd()}/", "", 1)
    except OSError:  # the current folder has been removed
        return text


def _course_texts(summary: Summary) -> tuple[str, ...]:
    """Return the story of the largest loss of each cause, if one of the causes is unknown."""
    causes = {cause.name for cause in summary.causes}
    story = summary.sentences_of(SentenceKind.LOSS)
    if UNKNOWN not in causes or not story:
        return ()
    is_single = bool(story[0].standalone)  # among several losses, each is one sentence with its own subject
    return texts_of(story[: SENTENCES_OF_LOSS if is_single else len(causes)])


def _crash_lines(summary: Summary, screen: Screen) -> list[str]:
    """Render the evidence of the first finding after a crash, with a part of its files and lines if they are many."""
    if not summary.crashes:
        return []
    report = summary.crashes[0]
    heading, *files = replace(report, last_lines=()).render()
    _, *logged = replace(report, files=()).render()
    logged = logged[-CRASH_ROWS:] if report.finding == FAILED_START else logged[:CRASH_ROWS]
    rows = [row for line in files for row in screen.wrapped(visible_line(line.lstrip()))][: CRASH_ROWS + 1]
    return [*screen.wrapped(visible_line(heading)), *rows, *(cut(visible_line(one), screen.columns) for one in logged)]


def _edit_lines(screen: Screen, edit: str) -> list[str]:
    """Render a sentence in full, without a break in the lines to add, which it has between backticks."""
    unbreakable = re.sub("`[^`]*`", lambda line: line[0].replace(" ", "\N{NO-BREAK SPACE}"), edit)
    return [line.replace("\N{NO-BREAK SPACE}", " ") for line in screen.wrapped(unbreakable)]


def command_lines(screen: Screen, command: str) -> list[str]:
    """Render a command on one line, however long, so that it can be copied."""
    return [f"  {screen.styled(visible(command), bold=True)}"]


def _fitting_reasons(why: Sequence[str], screen: Screen, rows: int, rows_of: Mapping[str, int]) -> list[list[str]]:
    """Return the lines of each reason, as long as they fit into `rows`. Those in `rows_of` may take so many."""
    reasons: list[list[str]] = []
    for sentence in why:
        lines = _shorten_reason(sentence, screen, rows_of.get(sentence, SENTENCE_ROWS))
        rows -= len(lines)
        if rows < 0:
            break
        reasons.append(lines)
    return reasons


def _shorten_reason(reason: str, screen: Screen, rows: int = SENTENCE_ROWS) -> list[str]:
    """Shorten a reason to its first sentences that fit. A single sentence that is too long is cut anywhere."""
    sentences = SENTENCE_END.split(reason)
    for count in range(len(sentences), 0, -1):
        text = " ".join(sentences[:count]) + ("" if count == len(sentences) else " …")
        lines = screen.wrapped(text)
        if screen.rows(lines) <= rows:
            return lines
    return screen.wrapped(reason, rows=rows)


# --- What a result shows of the logs: a few telling lines, or else the command that prints them all.


def quoted_lines(summary: Summary) -> list[LoggedKind]:
    """Return the lines to quote. They tell more only for a known defect, or for a harm without a cause."""
    if not summary.known_losses and not _lacks_cause(summary):
        return []
    return [line for line in summary.logged if not line.is_minor][:QUOTED_LINES]


def quotation_rows(line: LoggedKind, screen: Screen, rows: int) -> list[str]:
    """Render a line in one or two rows. If it is too long for them, its exception takes the place of its message."""
    message = _CONTEXT.sub(r"\1\2", line.text)
    text = _INDENT + visible_line(replace(line, text=message).render())
    if len(text) > rows * screen.columns and (found := _WITH_EXCEPTION.match(message)):
        text = _INDENT + visible_line(replace(line, text=f"{found['level']} … {found['exception']}").render())
    if rows == 1 or len(text) <= screen.columns:
        return [cut(text, screen.columns)]
    end = max(text.rfind(" ", 0, screen.columns + 1), screen.columns // 2)
    return [text[:end], cut(2 * _INDENT + text[end:].lstrip(), screen.columns)]


def logs_command(summary: Summary) -> str | None:
    """Return the command that prints the logs about the time of a harm for which there is no cause and no line."""
    if summary.logs_at_s is None or summary.known_losses or not _lacks_cause(summary) or quoted_lines(summary):
        return None
    run = [] if summary.folder is None else [summary.folder]
    return shlex.join(["lab", "logs", "all", *run, "--at", f"{summary.logs_at_s:.0f}s"])


def _lacks_cause(summary: Summary) -> bool:
    """A cause that names neither a fault nor a setting only describes the symptom. The advice of an unknown verdict
    only leads to a run that proves more."""
    if any(cause.name == UNKNOWN for cause in summary.causes):
        return True
    has_symptom = any(not (cause.faults or cause.settings) for cause in summary.causes)
    has_remedy = bool(summary.advice) and summary.verdict != Validity.UNKNOWN.word
    return not has_remedy and (has_symptom or not summary.causes)
