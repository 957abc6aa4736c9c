"""Renders a verdict for the terminal: the result first, then the most important facts.

All but the table of faults fits into 80 × 24 characters.
"""

import contextlib
import os
import re
import shutil
import textwrap
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

import click

from checkers.check_descriptions import meanings_of
from checkers.explanation.explain_verdict import LOSSES_EXPLAINED
from checkers.explanation.loss_explanations import UNKNOWN
from checkers.facts.downtime import downtime_of
from checkers.facts.earlier_faults import effects_by_name
from checkers.facts.fault_effects import TAKES_COPIES
from checkers.facts.restarts import FAILED_START
from checkers.fault_row import FaultRow
from checkers.reasons import SentenceKind, texts_of
from checkers.report.terminal import (
    JUDGED_NOTHING,
    claims_text,
    count_label,
    example_lines,
    own_nodes_text,
    render_check,
    render_text,
    served_until_text,
)
from checkers.risk import NO_RISK_CELL
from checkers.summary import IDLE_CELL, RecoveryState, Summary, idle_suffix, outage_text, time_away, undelivered_text
from checkers.text.escaping import visible, visible_line
from checkers.text.formatting import many
from checkers.text.tables import column_widths
from checkers.vendor_differences import VendorDifferences
from checkers.verdict import ALLOWED, MEASURED, Validity, Verdict
from checkers.words import Words
from lab.finished_runs.expectation import is_expected_verdict
from lab.plans.judge_table import expectation_text
from lab.recording.rundir import RunDir
from lab.run.verdict.judging import summary_of
from lab.show import colours
from lab.systems.downloads.users_servers import OWN_VERSION
from nodes.terminal import own_style

COLUMNS: Final = 80
ROWS: Final = 24
MOST_COLUMNS: Final = 100
SENTENCE_ROWS: Final = 2
SENTENCE_END: Final = re.compile(r"(?<=\w\.) ")
WHY_ROWS: Final = 8
WHY_LEAST: Final = 4
SENTENCES_OF_LOSS: Final = 3
"""They say when the messages were sent, what took them, and which setting allowed that."""
FAULTS_SHOWN: Final = 10
FAULT_ROWS_RESERVED: Final = 3
"""The reasons leave room for so many faults on the screen."""
TARGETS_NAMED: Final = 3
CRASH_ROWS: Final = 2
LOGGED_ROWS: Final = 3
PROMPT: Final = 1
PROMISE_ROWS: Final = 7  # the longest promise that the settings of a release have
NAME_COLUMNS: Final = 9
NOTICEABLE_S: Final = 0.5
"""A shorter time between two successful sends is not shown as downtime if no send failed."""
LATE_ROUTE_S: Final = 5.0
COLOUR: Final = {Validity.VALID: "green", Validity.UNKNOWN: "yellow", Validity.INVALID: "red"}


@dataclass(frozen=True, slots=True)
class Screen:
    """The output device: its width in columns and whether it shows colours."""

    columns: int = COLUMNS
    colour: bool = False

    @classmethod
    def of_stdout(cls) -> "Screen":
        """Describe stdout. If it is no terminal, it has 80 columns."""
        return cls(min(max(shutil.get_terminal_size().columns, COLUMNS), MOST_COLUMNS), colours())

    def styled(self, text: str, **style: Any) -> str:
        """Return the text in a style, or unchanged if the device has no colours."""
        return own_style(click.style(visible(text), **style)) if self.colour and text else text

    def rows(self, lines: Sequence[str]) -> int:
        """Return the number of rows that these lines need, since a terminal breaks long ones."""
        return sum(max(1, -(-len(click.unstyle(line)) // self.columns)) for line in lines)

    def wrapped(self, text: str, indent: str = "", rows: int | None = None) -> list[str]:
        """Wrap the text into lines. With a limit of `rows`, a longer text is cut and ends with …"""
        lines = textwrap.wrap(
            visible(text), self.columns, initial_indent=indent, subsequent_indent=indent, max_lines=rows,
            placeholder=" …", break_long_words=rows is not None, break_on_hyphens=False,
        )  # fmt: skip
        return lines or [""]


def result_text(verdict: Verdict, folder: RunDir | None, *, verbose: bool = False, expected: str = "") -> str:
    """Render a verdict as one screen, with `verbose` followed by all tables."""
    screen = Screen.of_stdout()
    text = render_screen(verdict, summary_of(verdict, folder), screen, expected=expected, complete=verbose)
    return f"{text}\n\n{render_text(verdict, width=screen.columns).rstrip()}" if verbose else text


def check_text(verdict: Verdict, check: str) -> str:
    """Render one check in full; `check` is its name or code."""
    record = verdict.record(check)
    if record is None:
        return f"{check} did not run"
    return render_check(verdict, record, meanings_of(check, verdict.words), width=Screen.of_stdout().columns)


def render_screen(
    verdict: Verdict, summary: Summary, screen: Screen, *, expected: str = "", complete: bool = False
) -> str:
    """Render the result, its reasons, commands to try, the faults, and where to find more.

    With `complete`, no sentence is shortened and the table of faults is left out, since the full tables follow.
    """
    first, *why = summary.why or (verdict.headline,)
    simulated = " (simulated)" if verdict.simulated else ""
    head = screen.wrapped(f"{verdict.valid.word}{simulated}: {first}", rows=SENTENCE_ROWS)
    word = screen.styled(verdict.valid.word, fg=COLOUR[verdict.valid], bold=True)
    head[0] = head[0].replace(verdict.valid.word, word, 1)
    if undelivered := undelivered_text(summary):
        head += screen.wrapped(undelivered)
    advice = [line for edit in summary.edits for line in _edit_lines(screen, edit)]
    heading = "Then try:" if summary.edits else "Try:"
    advice += [line for command in summary.advice for line in (heading, *_command_lines(screen, command))]
    advice += [line for text in verdict.needed_releases for line in screen.wrapped(text, "  ")]
    footer = list(_footer(verdict, summary, screen, expected, complete=complete))
    example = example_lines(summary.operations) if verdict.valid is Validity.INVALID else []
    if complete:
        reasons = [line for sentence in why for line in screen.wrapped(sentence)]
        return "\n\n".join("\n".join(part) for part in (head, reasons, example, advice, footer) if part)
    defects = texts_of(summary.sentences_of(SentenceKind.KNOWN_DEFECT))
    # Among the reasons, the causes of a loss would leave no room to say that the cluster is still down.
    outage = texts_of(summary.sentences_of(SentenceKind.NOT_RECOVERED))[:1] if summary.lost else ()
    why = [sentence for sentence in why if sentence not in (*defects, *outage)]
    if verdict.valid is Validity.UNKNOWN:
        why = _circumstances_last(why, summary)
    evidence = [*(screen.wrapped(" ".join(defects)) if defects else ()), *_quoted_lines(summary, screen)]
    evidence += example
    evidence += _crash_lines(summary, screen)
    evidence += screen.wrapped(outage[0]) if outage else []
    free = ROWS - PROMPT - sum(screen.rows(part) + 1 for part in (head, evidence, advice, footer) if part) + 1
    table = min(len(verdict.faults), FAULT_ROWS_RESERVED) + 2 if verdict.faults else 0
    causes = min(len({cause.name for cause in summary.causes}), LOSSES_EXPLAINED)
    least = max(WHY_LEAST, causes * SENTENCE_ROWS + 1)  # each cause is shown, whatever else must go
    if causes == 1:
        least = max(least, sum(len(_shorten_reason(text, screen)) for text in why[:SENTENCES_OF_LOSS]) + 1)
    if example:  # its description and the vendor's disclaimer, after a loss and its cause
        shown = 4 if summary.operations and summary.operations.lost_keys else 2
        least = max(least, sum(len(_shorten_reason(text, screen)) for text in why[:shown]) + 1)
    reasons = list(_reason_lines(why, screen, max(min(WHY_ROWS, free - 1 - table), least)))
    with_losses = _faults_with_losses(verdict)
    fault_rows = [_fault_line(fault, with_losses, verdict.words) for fault in verdict.fault_rows]
    faults = _fault_table(fault_rows, screen, "lost" if verdict.has_messages else "")
    return "\n\n".join("\n".join(part) for part in (head, reasons, evidence, advice, faults, footer) if part)


def _circumstances_last(why: Sequence[str], summary: Summary) -> list[str]:
    """Return the sentences with those about the machine and the system at the end, where they cannot push the reason
    for an unknown verdict off the screen."""
    kinds = (SentenceKind.OVERLOAD, SentenceKind.CPU_WAIT, SentenceKind.CAVEAT)
    circumstances = [text for kind in kinds for text in texts_of(summary.sentences_of(kind)) if text in why]
    return [text for text in why if text not in circumstances] + circumstances


def _are_logs_quoted(summary: Summary) -> bool:
    """Log lines are quoted only where they tell more: for a known defect, or without any cause."""
    is_unexplained = any(cause.name == UNKNOWN for cause in summary.causes)
    return bool(summary.known_losses) or (is_unexplained and any(line.is_warning for line in summary.logged))


def _quoted_lines(summary: Summary, screen: Screen) -> list[str]:
    """Render the first unusual log lines, each in one row."""
    lines = summary.logged[:LOGGED_ROWS] if _are_logs_quoted(summary) else ()
    texts = [f"  {visible_line(line.render())}" for line in lines]
    return [_cut(text, screen.columns) for text in texts]


def _crash_lines(summary: Summary, screen: Screen) -> list[str]:
    """Render the evidence of the first finding after a crash, with a part of its files and lines if they are many."""
    if not summary.crashes:
        return []
    report = summary.crashes[0]
    heading, *files = replace(report, last_lines=()).render()
    _, *logged = replace(report, files=()).render()
    logged = logged[-CRASH_ROWS:] if report.finding == FAILED_START else logged[:CRASH_ROWS]
    rows = [row for line in files for row in screen.wrapped(visible_line(line.lstrip()))][: CRASH_ROWS + 1]
    return [*screen.wrapped(visible_line(heading)), *rows, *(_cut(visible_line(one), screen.columns) for one in logged)]


def _logged_text(summary: Summary) -> str | None:
    """Render how many unusual kinds of lines there are, if one of them is a warning or shows a defect."""
    if not any(line.is_warning or line.is_evidence for line in summary.logged):
        return None
    return f"{many(len(summary.logged), 'unusual kind')} of lines on the affected nodes (lab show)"


def _edit_lines(screen: Screen, edit: str) -> list[str]:
    """Render a sentence in full, without a break in the lines to add, which it has between backticks."""
    unbreakable = re.sub("`[^`]*`", lambda line: line[0].replace(" ", "\N{NO-BREAK SPACE}"), edit)
    return [line.replace("\N{NO-BREAK SPACE}", " ") for line in screen.wrapped(unbreakable)]


def _command_lines(screen: Screen, command: str) -> list[str]:
    """Render a command on one line, however long, so that it can be copied."""
    return [f"  {screen.styled(visible(command), bold=True)}"]


def _reason_lines(why: Sequence[str], screen: Screen, rows: int) -> Iterator[str]:
    """Yield the lines of as many reasons as fit into `rows`, then the number of the remaining ones."""
    for number, sentence in enumerate(why):
        lines = _shorten_reason(sentence, screen)
        last = number == len(why) - 1
        if len(lines) > rows - (0 if last else 1):
            yield f"{many(len(why) - number, 'more remark')}: lab show"
            return
        rows -= len(lines)
        yield from lines


def _shorten_reason(reason: str, screen: Screen) -> list[str]:
    """Shorten a reason to its first sentences that fit. A single sentence that is too long is cut anywhere."""
    sentences = SENTENCE_END.split(reason)
    for count in range(len(sentences), 0, -1):
        text = " ".join(sentences[:count]) + ("" if count == len(sentences) else " …")
        lines = screen.wrapped(text)
        if screen.rows(lines) <= SENTENCE_ROWS:
            return lines
    return screen.wrapped(reason, rows=SENTENCE_ROWS)


def _faults_with_losses(verdict: Verdict) -> set[str]:
    """Return the ids of faults that certainly caused their losses: the explanation names them, they destroyed disks,
    or they changed the log's leader.

    Other losses are only attributed to the fault that is nearest in time. Older verdicts lack the mark `proven`.
    """
    record = verdict.record("loss-per-fault")
    changes = record.details.get("taken over", ()) if record is not None else ()
    disk_faults = {
        fault.id
        for fault in verdict.fault_rows
        if not effects_by_name(fault.kind, fault.asked).isdisjoint(TAKES_COPIES)
    }
    likely = disk_faults | {change["fault"] for change in changes}
    return {fault.id for fault in verdict.fault_rows if (fault.rpo or {}).get("proven", fault.id in likely)}


def _fault_table(rows: Sequence["_FaultLine"], screen: Screen, lost_heading: str) -> list[str]:
    """Render the faults in the order of time. Of more than FAULTS_SHOWN, those with the greatest weight remain.

    The nodes of a fault follow its title, or stand below it if the line would be too long.
    """
    if not rows:
        return []
    heaviest = sorted(range(len(rows)), key=lambda number: rows[number].weight, reverse=True)[:FAULTS_SHOWN]
    heading = _FaultLine(("when", "broken", "downtime", lost_heading), "", ())
    shown = [heading, *(rows[number] for number in sorted(heaviest))]
    when_width, _, downtime_width, lost_width = column_widths([row.cells for row in shown])
    downtime_width = max(downtime_width, *(len(row.affected) for row in shown))
    room = max(screen.columns - when_width - downtime_width - lost_width - 6, 12)
    texts = [_fault_texts(row, room) for row in shown]
    title_width = max(len(title) for title, _ in texts)
    lines: list[str] = []
    for row, (title, below) in zip(shown, texts, strict=True):
        when, _, downtime, lost = row.cells
        lost = screen.styled(lost, fg="red") if lines else lost
        lines.append(f"{when:{when_width}}  {title:{title_width}}  {downtime:{downtime_width}}  {lost}".rstrip())
        further = _further_lines(below, row.affected, title_width)
        lines += [_cut(f"{'':{when_width}}  {text}", screen.columns) for text in further]
    lines[0] = screen.styled(lines[0], dim=True)
    if len(heaviest) < len(rows):
        lines.append(f"{many(len(rows) - len(heaviest), 'more fault')}: lab show")
    return lines


def _further_lines(targets: str, affected: str, title_width: int) -> list[str]:
    """Return the lines below a fault: its targets below the title, and what was down below the downtime."""
    if not affected:
        return [targets] if targets else []
    if len(targets) <= title_width + 1:
        return [f"{targets:{title_width + 1}} {affected}"]
    return [f"{'':{title_width}}  {affected}", targets]


def _fault_texts(row: "_FaultLine", room: int) -> tuple[str, str]:
    """Return a fault with its nodes in `room` columns, and the text for a second line, which is empty if all fits."""
    title = row.cells[1]
    targets = f"on {row.targets}" if row.targets else ""
    whole = f"{title} {targets}".rstrip()
    return (whole, "") if len(whole) <= room else (_cut(title, room), targets and f"  {targets}")


def _cut(text: str, columns: int) -> str:
    return text if len(text) <= columns else f"{text[: columns - 1]}…"


@dataclass(frozen=True, slots=True)
class _FaultLine:
    cells: tuple[str, str, str, str]
    targets: str
    weight: tuple[float, ...]
    affected: str = ""


def _fault_line(fault: FaultRow, faults_with_losses: Collection[str], words: Words) -> _FaultLine:
    begin = fault.injection.begin_s
    end = fault.healing.end_s
    period = f"{begin:.1f}–{end:.1f} s" if fault.is_healed else f"{begin:.1f} s"
    recovery, seconds = _recovery_text(fault.rto)
    proven = fault.injection_proof.holds
    low, high = fault.rpo["rpo_count"] if fault.rpo and fault.id in faults_with_losses else (0, 0)
    lost = f"{low:,}" if low == high else f"{low:,}–{high:,}"
    lost += ", same loss" if high and fault.rpo and fault.rpo.get("shared_with") else ""
    no_loss = NO_RISK_CELL if fault.no_risk else ""
    title = visible(fault.title) + (", outcome unknown" if fault.has_unknown_outcome else "")
    cells = (period, title, recovery if proven else "not proven", lost if high else no_loss)
    downtime = None if served_until_text(fault.rto) else downtime_of(fault.rto)
    affected = visible_line(downtime.label(words)) if downtime and proven else ""
    return _FaultLine(cells, _targets_text(fault), (high, not proven, seconds, -begin), affected)


def _targets_text(fault: FaultRow) -> str:
    """Render the nodes that a fault has hit; empty if its title names them all."""
    targets = fault.targets
    if set(targets) <= set(re.split(r"[^\w.-]+", fault.title)):
        return ""
    return visible_line(", ".join(targets)) if len(targets) <= TARGETS_NAMED else many(len(targets), "node")


def _recovery_text(rto: Mapping[str, Any] | None) -> tuple[str, float]:
    """Return how long the service was down, as text and in seconds for sorting."""
    if rto is None or rto.get("state") == RecoveryState.NO_DATA:
        return IDLE_CELL if rto and rto.get("idle_s") else "–", 0.0
    if served := served_until_text(rto):
        return served, 0.0
    low, high = time_away(rto)
    figure = outage_text((low, high), digits=1) + idle_suffix(rto)
    if rto["state"] == RecoveryState.NONE_VISIBLE and high is not None and high + rto.get("idle_s", 0) < NOTICEABLE_S:
        return "no", 0.0
    if rto["state"] == RecoveryState.NEVER_BACK:
        return f"{figure}, not back", float("inf")
    return f"{figure}, same outage" if rto.get("shared_with") else figure, low if high is None else high


def _footer(verdict: Verdict, summary: Summary, screen: Screen, expected: str, *, complete: bool) -> Iterator[str]:
    """Yield the last lines: the promise, some measurements, and where to find everything else."""
    rows: dict[str, str | None] = {}
    if expected:
        is_met = is_expected_verdict(verdict, expected)
        rows["expect"] = "as expected" if is_met else f"{expectation_text(expected)} was expected"
    if verdict.valid and verdict.promise:  # a valid verdict states what exactly was promised and kept
        first, *more_lines = screen.wrapped(verdict.promise, " " * NAME_COLUMNS, None if complete else PROMISE_ROWS)
        yield screen.styled("promise:", dim=True) + " " + first.lstrip()
        yield from more_lines
    if summary.linearizable is not None:
        line = visible_line(summary.linearizable.render())
        yield from textwrap.wrap(line, screen.columns, subsequent_indent=" " * NAME_COLUMNS)
    if OWN_VERSION.search(verdict.system) or not claims_text(verdict):  # otherwise the row "assumed" names it
        rows["system"] = own_nodes_text(verdict) or verdict.system or None
    if (vendor := verdict.vendor_differences) is not None:
        rows["differs"] = vendor.render() if complete else _brief_differences(vendor, screen)
        rows["try it"] = vendor.command
    rows["assumed"] = claims_text(verdict) or None
    rows["sends"] = _answers_text(verdict)
    rows["calls"] = _calls_text(summary)
    rows["elected"] = _election_text(verdict)
    rows["reading"] = _consumers_text(verdict, summary)
    if summary.timer_lateness_s is not None:
        rows["timers"] = f"the latest came {outage_text(summary.timer_lateness_s, digits=1)} after its time"
    if summary.second_copies:
        rows["copies"] = f"{many(summary.second_copies, 'message')} stored more than once"
    rows["latency"] = _latency_text(verdict)
    rows["alerts"] = _alerts_text(verdict)
    rows["missed"] = _missed_faults_text(verdict)
    rows["unheard"] = _unheard_text(verdict)
    rows["skipped"] = _skipped_text(verdict)
    rows["logged"] = None if complete else _logged_text(summary)
    rows["checks"] = _checks_text(verdict)
    rows["seed"] = str(summary.seed)
    rows["folder"] = summary.folder if summary.report is None else None
    rows["report"] = summary.report
    rows["replay"] = summary.replay
    current_folder = ""
    with contextlib.suppress(OSError):  # the current folder may have been removed
        current_folder = f"{os.getcwd()}/"
    for name, text in rows.items():
        if text is not None:
            shown_text = text.replace(current_folder, "", 1) if current_folder else text
            first, *more_lines = (
                screen.wrapped(text, " " * NAME_COLUMNS) if name == "differs" else [visible(shown_text)]
            )
            yield f"{screen.styled(f'{name}:', dim=True)}{' ' * (NAME_COLUMNS - 1 - len(name))}{first.lstrip()}"
            yield from more_lines


def _brief_differences(vendor: VendorDifferences, screen: Screen) -> str:
    """Render where the vendor's servers are weaker, with as many names of defects as fit into two rows."""
    texts = (vendor.render(count) for count in range(len(vendor.defects), 1, -1))
    fitting = (text for text in texts if len(screen.wrapped(text, " " * NAME_COLUMNS)) <= SENTENCE_ROWS)
    return next(fitting, vendor.render(1))


def _election_text(verdict: Verdict) -> str | None:
    """Render the time to a new leader after a run's only fault, if producers needed much longer to use that leader."""
    faults = verdict.fault_rows
    if len(faults) != 1 or faults[0].failover_s is None or not faults[0].rto:
        return None
    if time_away(faults[0].rto)[0] < faults[0].failover_s + LATE_ROUTE_S:
        return None
    return f"a new {verdict.words.leader} within {faults[0].failover_s:.1f} s of the fault"


def _skipped_text(verdict: Verdict) -> str | None:
    record = verdict.record("faults-proven")
    skipped = 0 if record is None else record.counts.get("skipped", 0)
    return f"{many(skipped, 'fault')} without a target or a moment (lab show faults-proven)" if skipped else None


def _calls_text(summary: Summary) -> str | None:
    """Render how the operations of a workload without messages ended."""
    if (operations := summary.operations) is None:
        return None
    counts = {"succeeded": operations.succeeded, **operations.other_outcomes()}
    return ", ".join(f"{count:,} {outcome}" for outcome, count in counts.items())


def _consumers_text(verdict: Verdict, summary: Summary) -> str | None:
    """Render the figures of the consumers; None if they got every message once and never stalled for certain."""
    parts = [f"{summary.never_handled:,} never handled"] if summary.never_handled else []
    if summary.redelivered:
        parts.append(f"{summary.redelivered:,} redelivered")
    if count := sum(fault.follower_reads or 0 for fault in verdict.fault_rows):
        parts.append(f"{count:,} from a {verdict.words.follower}")
    if summary.longest_standstill_s is not None:
        parts.append(f"stalled for {outage_text(summary.longest_standstill_s, digits=1)}")
    return ", ".join(parts) or None


def _answers_text(verdict: Verdict) -> str | None:
    """Render how many sends got an acknowledgement, a weaker answer, or a refusal, and how many may or may not be
    stored, after a timeout or an error; None if all were acknowledged."""
    record = verdict.record("acknowledged-survive")
    counts = record.counts if record is not None else {}
    answers = {"weaker status": "a weaker answer", "failed": "refused", "unknown outcome": "of unknown outcome"}
    texts = [f"{counts[name]:,} {answer}" for name, answer in answers.items() if counts.get(name)]
    acknowledged = f"{counts.get('SEND_OK', 0):,} {count_label('SEND_OK', verdict.words)}"
    return ", ".join([acknowledged, *texts]) if texts else None


def _latency_text(verdict: Verdict) -> str | None:
    """Render the latency of sends; None if it was not measured."""
    record = verdict.record("latency")
    rows = record.details.get("quantiles ms", ()) if record is not None else ()
    row = next((row for row in rows if row["what"] == "send" and row["phase"] == "all"), None)
    if row is None or not all(isinstance(row[name], float) for name in ("p50", "p99")):
        return None
    return f"median {row['p50']:.1f} ms, 99th percentile {row['p99']:.1f} ms"


def _alerts_text(verdict: Verdict) -> str | None:
    """Render how many faults the monitoring reported; None if the run had no monitoring."""
    record = verdict.record("monitoring-notices")
    if record is None:
        return None
    delays = [row["after"] for row in record.details["notices"] if row["after"] is not None]
    faults = record.counts["faults"]
    causeless = len(record.details["without cause"])
    delay_text = (
        f", after {min(bounds[0] for bounds in delays):.1f} to {max(bounds[1] for bounds in delays):.1f} s"
        if delays
        else ""
    )
    return f"{len(delays)} of {faults} faults noticed{delay_text}; alerts without a cause: {causeless}"


def _missed_faults_text(verdict: Verdict) -> str | None:
    """Render the faults that the monitoring missed, as many as fit into a line."""
    record = verdict.record("monitoring-notices")
    titles = [row["title"] for row in record.details["notices"] if row["after"] is None] if record is not None else []
    for count in range(len(titles), 0, -1):
        hidden = len(titles) - count
        text = ", ".join(titles[:count]) + (f" and {hidden} more" if hidden else "")
        if len(text) <= COLUMNS - NAME_COLUMNS:
            return text
    return "lab show monitoring-notices" if titles else None


def _unheard_text(verdict: Verdict) -> str | None:
    """Say that the monitoring's output may have had alarms that did not count."""
    record = verdict.record("monitoring-notices")
    is_unheard = record is not None and "unheard" in record.details
    return "its output may hold alarms, see: lab show monitoring-notices" if is_unheard else None


def _checks_text(verdict: Verdict) -> str | None:
    names = {Validity.INVALID: "fail", Validity.UNKNOWN: "undecided", Validity.VALID: "pass"}
    counts = Counter(
        JUDGED_NOTHING if record.judged_nothing else record.remark or names[record.valid] for record in verdict.records
    )
    order = (*names.values(), ALLOWED, MEASURED, JUDGED_NOTHING)
    counts_text = ", ".join(f"{counts[name]} {name}" for name in order if counts[name])
    if verdict.simulated and counts_text:
        counts_text += f", {len(verdict.not_applicable)} not judged"
    hint = " (in full: lab show, or lab show NAME)"
    hint = hint if len(counts_text + hint) <= COLUMNS - NAME_COLUMNS else " (lab show)"
    hint = hint if len(counts_text + hint) <= COLUMNS - NAME_COLUMNS else ""
    return counts_text + hint if counts_text else None
