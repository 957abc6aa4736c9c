"""Renders the terminal result of `lab run`: the table of faults, the verdict, each cause once, and what to try.

What holds for every run of a system, and what only limits a measurement, is left to the report and to `lab show`.
"""

import os
import re
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Final

from checkers.check_catalogue import finding_phrase, meanings_of, screen_text
from checkers.checks.soundness.history_sound import BROKEN_HISTORY
from checkers.declarations.check_names import CheckCode
from checkers.report.terminal import claims_text, example_lines, render_check, render_text
from checkers.results.reasons import CAUSE_KINDS, Sentence, SentenceKind, texts_of
from checkers.results.result_warnings import WarningKind, is_remarked, verdict_limits
from checkers.results.summary import Summary, undelivered_text
from checkers.results.verdict import Validity, Verdict
from checkers.text.escaping import visible, visible_line
from checkers.text.formatting import many
from checkers.text.wrapping import wrap
from lab.cli.screens.log_quotations import crash_lines, logs_command, quotation_rows, quoted_lines
from lab.cli.screens.output_device import NAME_COLUMNS, Screen, cut
from lab.cli.screens.result_faults import fault_lines
from lab.cli.screens.result_rows import Rows, limiting_rows, measured_rows
from lab.plan.judge_table import expectation_text
from lab.recording.rundir import RunDir
from lab.stages.results.outcome import decode_outcome
from lab.stages.results.stored_verdict import summary_of
lazy from lab.stages.results.expectation import is_expected, unmet_text

REASONS_SHOWN: Final = 6
"""After so many reasons, those that name no cause are left to `lab show`."""
FIRST_REASON_ROWS: Final = 8
SENTENCE_ROWS: Final = 5
SENTENCE_END: Final = re.compile(r"(?<=\w\.) ")
COLOUR: Final = {Validity.VALID: "green", Validity.UNKNOWN: "yellow", Validity.INVALID: "red"}
_ALWAYS_SHOWN: Final = (
    *CAUSE_KINDS, SentenceKind.NOT_RECOVERED, SentenceKind.ONSET, SentenceKind.CANDIDATES, SentenceKind.DRAWBACK,
)  # fmt: skip
_OUTAGES: Final = (WarningKind.UNOWED_OUTAGE, WarningKind.AFTER_ELECTION)
_INDENT: Final = " " * NAME_COLUMNS


def result_text(verdict: Verdict, folder: RunDir | None, *, verbose: bool = False, expected: str = "") -> str:
    """Render a verdict as one screen, or with `verbose` in full and with all tables."""
    screen = Screen.of_stdout()
    summary = summary_of(verdict, folder)
    if not verbose:
        return render_screen(verdict, summary, screen, expected=expected)
    tables = render_text(verdict, width=screen.columns, phrase_of=finding_phrase).rstrip()
    return f"{render_in_full(verdict, summary, screen, expected=expected)}\n\n{tables}"


def check_text(verdict: Verdict, check: str) -> str:
    """Render one check in full; `check` is its name or code."""
    record = verdict.record(check)
    if record is None:
        return f"{check} did not run"
    return render_check(verdict, record, meanings_of(check, verdict.words), width=Screen.of_stdout().columns)


def render_screen(
    verdict: Verdict, summary: Summary, screen: Screen, *, expected: str = "", details: Sequence[str] | None = None
) -> str:
    """Render the faults, the verdict with its causes, commands to try, what limits the verdict, and the report's path.

    `details` are rendered lines about users' programs. The first sentence is then shown in full.
    """
    summary = _in_phrases(summary, verdict)
    headline, reasons = _headline_and_reasons(verdict, summary)
    limits = verdict_limits(verdict.remarks, is_explained=summary.is_explained)
    limits = [warning for warning in limits if warning.text != headline]
    outages = [warning for warning in limits if verdict.valid and warning.kind in _OUTAGES]  # they qualify a pass
    reason_lines, hidden = _reason_lines(reasons, screen)
    if reason_lines and _is_history_broken(verdict):
        reason_lines.insert(0, "The following may only be effects of the broken history:")
    answer = [
        *_verdict_lines(verdict, headline, screen, SENTENCE_ROWS if details is None else None),
        *_wrapped([undelivered_text(summary), *(warning.text for warning in outages)], screen),
        *reason_lines,
        *(details or ()),
        *(row for line in quoted_lines(summary) for row in quotation_rows(line, screen)),
        *_example_lines(verdict, summary),
        *crash_lines(summary, screen),
        *_advice_lines(verdict, summary, screen),
    ]
    promise = verdict.promise if details is None else ""  # that to a user's programs is the same in each trial
    remarks = [warning.text for warning in limits if warning not in outages]
    rows: Rows = {"logs": logs_command(summary), "more": _more_text(verdict, reasons, hidden, screen)}
    footer = _footer(verdict, summary, screen, promise, remarks, _expectation_row(verdict, expected) | rows)
    return _paragraphs(fault_lines(verdict, screen), [*answer, *footer])


def render_in_full(verdict: Verdict, summary: Summary, screen: Screen, *, expected: str = "") -> str:
    """Render the verdict with all its sentences, warnings and measurements, as `lab show` begins."""
    headline, reasons = _headline_and_reasons(verdict, summary)
    head = [*_verdict_lines(verdict, headline, screen, None), *_wrapped([undelivered_text(summary)], screen)]
    remarks = [warning.footnote for warning in verdict.remarks if warning.text != headline]
    rows: Rows = {"assumed": claims_text(verdict)}
    rows |= _expectation_row(verdict, expected) | measured_rows(verdict, summary)
    return _paragraphs(
        head,
        _wrapped(texts_of(reasons), screen),
        _example_lines(verdict, summary),
        _advice_lines(verdict, summary, screen),
        _footer(verdict, summary, screen, verdict.promise, remarks, rows),
    )


def command_lines(screen: Screen, command: str) -> list[str]:
    """Render a command on one line, however long, so that it can be copied."""
    return [f"  {screen.styled(visible(command), bold=True)}"]


def _paragraphs(*parts: Sequence[str]) -> str:
    return "\n\n".join("\n".join(part) for part in parts if part)


def _wrapped(texts: Iterable[str], screen: Screen, indent: str = "") -> list[str]:
    return [line for text in texts if text for line in screen.wrapped(text, indent)]


def _in_phrases(summary: Summary, verdict: Verdict) -> Summary:
    """Return a summary whose sentences have phrases in place of the names of checks and findings."""
    sentences = tuple(replace(sentence, text=screen_text(sentence, verdict.words)) for sentence in summary.sentences)
    return replace(summary, why=texts_of(sentences), sentences=sentences)


def _headline_and_reasons(verdict: Verdict, summary: Summary) -> tuple[str, list[Sentence]]:
    """Return the first sentence and the others. One that is also a warning stands among the warnings alone."""
    headline = summary.why[0] if summary.why else verdict.headline
    warnings = [warning for warning in verdict.remarks if warning.text != headline]
    return headline, [sentence for sentence in summary.sentences[1:] if not is_remarked(sentence.text, warnings)]


def _is_history_broken(verdict: Verdict) -> bool:
    soundness = verdict.record(CheckCode.HISTORY_SOUND)
    return soundness is not None and any(anomaly.type == BROKEN_HISTORY for anomaly in soundness.anomalies)


def _verdict_lines(verdict: Verdict, headline: str, screen: Screen, rows: int | None) -> list[str]:
    """Return the verdict with its first sentence, in at most so many `rows`."""
    word = verdict.valid.word
    if _is_history_broken(verdict):
        headline = re.sub(rf"[\d,]+ × {BROKEN_HISTORY}(: |; for example: )", "", headline)
    first, *others = screen.wrapped(f"{word}{' (simulated)' if verdict.simulated else ''}: {headline}", rows=rows)
    return [first.replace(word, screen.styled(word, fg=COLOUR[verdict.valid], bold=True), 1), *others]


def _reason_lines(reasons: Sequence[Sentence], screen: Screen) -> tuple[list[str], list[Sentence]]:
    """Return the lines of the reasons, and the reasons for which there is no room. A cause is never shortened or left
    out. That other checks report the same loss is no further reason."""
    lines: list[str] = []
    reasons = [reason for reason in reasons if reason.kind is not SentenceKind.CONSEQUENCES]
    hidden = [reason for reason in reasons[REASONS_SHOWN:] if reason.kind not in _ALWAYS_SHOWN]
    for reason in sorted(reasons, key=lambda one: one.kind is SentenceKind.KNOWN_DEFECT):  # its log lines follow
        if reason.kind in _ALWAYS_SHOWN:
            lines += screen.wrapped(reason.text)
        elif not any(reason is other for other in hidden):
            lines += _shortened(reason.text, screen, SENTENCE_ROWS if lines else FIRST_REASON_ROWS)
    return lines, hidden


def _shortened(reason: str, screen: Screen, rows: int) -> list[str]:
    """Shorten a reason to its first sentences that fit. A single sentence that is too long is cut anywhere."""
    sentences = SENTENCE_END.split(reason)
    for count in range(len(sentences), 0, -1):
        lines = screen.wrapped(" ".join(sentences[:count]) + ("" if count == len(sentences) else " …"))
        if screen.rows(lines) <= rows:
            return lines
    return screen.wrapped(reason, rows=rows)


def _more_text(verdict: Verdict, reasons: Sequence[Sentence], hidden: Sequence[Sentence], screen: Screen) -> str:
    """Count the `hidden` reasons, or name the failed checks that have no other; empty if none is hidden."""
    unseen = {reason.check for reason in hidden} - {reason.check for reason in reasons if reason not in hidden}
    failed = [one.name for one in verdict.records if one.valid is Validity.INVALID and one.name in unseen]
    text = f"other failed checks: {', '.join(failed)}" if failed else many(len(hidden), "further finding")
    return cut(f"lab show ({text})", screen.columns - NAME_COLUMNS) if hidden else ""


def _example_lines(verdict: Verdict, summary: Summary) -> list[str]:
    return example_lines(summary.operations) if verdict.valid is Validity.INVALID else []


def _advice_lines(verdict: Verdict, summary: Summary, screen: Screen) -> list[str]:
    lines = [line for edit in summary.edits for line in _edit_lines(screen, edit)]
    heading = "Then try:" if summary.edits else "Try:"
    lines += [line for command in summary.advice for line in (heading, *command_lines(screen, command))]
    return lines + _wrapped(verdict.needed_releases, screen, "  ")


def _edit_lines(screen: Screen, edit: str) -> list[str]:
    """Render a sentence in full, without a break in the lines to add, which it has between backticks."""
    unbreakable = re.sub("`[^`]*`", lambda line: line[0].replace(" ", "\N{NO-BREAK SPACE}"), edit)
    return [line.replace("\N{NO-BREAK SPACE}", " ") for line in screen.wrapped(unbreakable)]


def _expectation_row(verdict: Verdict, expected: str) -> Rows:
    if not expected:
        return {}
    outcome = decode_outcome(verdict.encode())
    unmet = f"{expectation_text(expected)} was expected{unmet_text(outcome, expected)}"
    return {"expect": "as expected" if is_expected(outcome, expected) else unmet}


def _footer(
    verdict: Verdict, summary: Summary, screen: Screen, promise: str, remarks: Sequence[str], more_rows: Rows
) -> list[str]:
    """Return the last lines: the `promise` that a valid run has kept, linearizability, the `remarks`, `more_rows`, and
    the report."""
    lines = _labelled("promise", _wrapped([promise] if verdict.valid else [], screen, _INDENT), screen)
    if summary.linearizable is not None:
        line = visible_line(summary.linearizable.render_in_words())
        lines += wrap(line, screen.columns, _INDENT, first="", breaks_words=True)
    lines += _labelled("remarks", _wrapped(remarks, screen, _INDENT), screen)
    differences = verdict.vendor_differences
    rows: Rows = {"try it": differences.command if differences else None}
    rows |= limiting_rows(verdict) | more_rows
    rows |= {"folder": summary.folder} if summary.report is None else {"report": summary.report}
    for name, text in rows.items():
        lines += _labelled(name, [visible(_with_relative_path(text))] if text else [], screen)
    return lines


def _labelled(name: str, lines: Sequence[str], screen: Screen) -> list[str]:
    """Return indented lines with a label before the first."""
    label = screen.styled(f"{name}:", dim=True) + " " * (NAME_COLUMNS - 1 - len(name))
    return [label + lines[0].lstrip(), *lines[1:]] if lines else []


def _with_relative_path(text: str) -> str:
    try:
        return text.replace(f"{os.getcwd()}/", "", 1)
    except OSError:  # the current folder has been removed
        return text
