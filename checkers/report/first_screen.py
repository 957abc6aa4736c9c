"""Builds the summary at the top of a run's HTML report: what was lost or stopped and why, and what to change.

It also says whether that change was tested.
"""

import shlex
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby
from pathlib import Path
from typing import Final

from checkers.declarations.check_names import CheckCode, name_of
from checkers.facts.service.group_outages import GroupOutage
from checkers.programs.result import NOT_TRIED, FlowFigures, ProgramsResult
from checkers.results.reasons import CAUSE_KINDS, SentenceKind
from checkers.results.result_warnings import Figure, WarningKind, is_remarked, marked, verdict_limits
from checkers.results.summary import Summary, outage_text
from checkers.results.verdict import Severity

WORDS: Final = 150
"""The length of the summary, unless the result, the figures and the change alone are longer."""
UNTESTED_BY_COMMAND: Final = "Try this change; no run has tested it yet:"
UNTESTED: Final = "No run has tested this change yet."


@dataclass(frozen=True, slots=True)
class FirstScreen:
    """The summary has the headline (`first`), the paragraphs below it (`next`), the `figures`, what to change, and the
    `remarks` that limit the verdict. What must not be folded and has no room there comes `later`."""

    first: str
    figures: tuple[tuple[str, str, bool], ...]  # each with its text, its label, and whether it is bad
    edits: tuple[tuple[str, ...], ...]  # each sentence in parts; every second part is a line to add
    advice: tuple[str, ...]  # commands
    untested: str  # says that the change is only advice; empty without one
    next: tuple[str, ...]
    remarks: tuple[str, ...]
    later: tuple[str, ...]
    more: tuple[str, ...]  # the folded sentences
    more_remarks: tuple[str, ...]


_WORDS: Final = {
    "valid": "The cluster kept its promises.",
    "unknown": "The run proves neither that the cluster kept its promises nor that it broke one.",
    "invalid": "The cluster broke its promises.",
}


def first_screen(
    summary: Summary,
    folder: Path | None = None,
    affected: str = "",
    avoided: GroupOutage | None = None,
    programs: ProgramsResult | None = None,
    beside: Sequence[str] = (),
) -> FirstScreen:
    """Return the texts of the first screen for the summary of a verdict. `folder` is that of the run, and
    `affected` says what was down in the longest outage. `avoided` is the longest outage of a group during which
    producers used the others. `programs` is given if a user's programs have sent the messages. The page's own texts
    `beside` these count for the length."""
    first, reasons, changes = _result_reasons_and_changes(summary, programs)
    warnings = [one for one in summary.remarks if one.kind is not WarningKind.SYSTEM and one.text != first]
    reasons = [text for text in reasons if not is_remarked(text, warnings)]
    limits = [warning.footnote for warning in verdict_limits(warnings, is_explained=summary.is_explained)]
    figures = tuple(_figures(summary, affected, avoided, programs.flows if programs else ()))
    advice = tuple(_without_local_path(command, folder) for command in summary.advice)
    edits = (*(tuple(edit.split("`")) for edit in summary.edits), *((text,) for text in changes))
    untested = UNTESTED_BY_COMMAND if advice else UNTESTED if edits else ""

    fixed = (*beside, first, *summary.edits, *changes, *advice, untested, *(f"{one[0]} {one[1]}" for one in figures))
    room = WORDS - _word_count(fixed)
    kinds = {sentence.text: sentence.kind for sentence in summary.sentences}
    causes = [text for text in reasons if kinds.get(text) in (*CAUSE_KINDS, SentenceKind.DRAWBACK)]
    unfolded = dict.fromkeys([*limits, *reasons[:1]] if summary.passed else [*causes, *reasons[:1], *limits])
    # That other checks report the same loss is no news.
    ranked = [*unfolded, *(text for text in reasons if kinds.get(text) is not SentenceKind.CONSEQUENCES)]
    shown: list[str] = []
    for text in dict.fromkeys(ranked):
        if (room := room - _word_count([text])) < 0:
            break
        shown.append(text)
    return FirstScreen(
        first=first,
        figures=figures,
        edits=edits,
        advice=advice,
        untested=untested,
        next=tuple(_paragraphs(text for text in reasons if text in shown)),
        remarks=tuple(text for text in limits if text in shown),
        later=tuple(text for text in unfolded if text not in shown),
        more=tuple(text for text in reasons if text not in shown and text not in unfolded),
        more_remarks=tuple(warning.footnote for warning in warnings if warning.footnote not in limits),
    )


def _word_count(texts: Iterable[str]) -> int:
    return sum(len(text.split()) for text in texts)


def _result_reasons_and_changes(summary: Summary, programs: ProgramsResult | None) -> tuple[str, list[str], list[str]]:
    """Return the headline, the further sentences with the most telling first, and what to change in the programs."""
    first, *others = summary.why or (_WORDS[summary.verdict],)
    changes: list[str] = []
    if programs is not None and summary.passed:
        first = _valid_headline(summary, programs.flows) or first
    if programs is not None and programs.findings:
        first, *lines = _program_lines(summary, programs, first)
        changes = list(dict.fromkeys(line for one in programs.findings for line in one.advice if line in lines))
        check = name_of(CheckCode.PROGRAMS_GO_ON)
        others = [sentence.text for sentence in summary.sentences[1:] if sentence.check != check]
        others = [*(line for line in lines if line not in changes), *others]
    # Without a loss, these tell more than the findings of the checks.
    kinds = () if summary.lost else (SentenceKind.KNOWN_DEFECT, SentenceKind.ONSET)
    leading = [sentence.text for sentence in summary.sentences if sentence.kind in kinds][:2]
    return first, list(dict.fromkeys([*leading, *others])), changes


def _valid_headline(summary: Summary, flows: Sequence[FlowFigures]) -> str:
    """Return the result of a valid trial as `lab try` prints it; nothing unless one flow has all acknowledged keys."""
    if len(flows) != 1 or not summary.acknowledged or flows[0].acknowledged != summary.acknowledged:
        return ""
    text = flows[0].valid_text
    return f"{text[0].upper()}{text[1:]}."


def _program_lines(summary: Summary, programs: ProgramsResult, result: str) -> list[str]:
    """Return the headline and the lines of the findings about a user's programs, as `lab try` prints them. A finding
    that decides the verdict replaces the `result` as the headline. What was not tried limits only a pass."""
    findings = [one for one in programs.findings if summary.passed or one.kind != NOT_TRIED]
    lines = [line for one in findings for line in one.text.splitlines()]
    deciding = {"invalid": Severity.VIOLATION, "unknown": Severity.UNDECIDED}.get(summary.verdict)
    return [result, *lines] if summary.lost or not findings or findings[0].severity is not deciding else lines


def _without_local_path(command: str, folder: Path | None) -> str:
    """Return a command without the absolute path of the run's plan, since a page may be forwarded."""
    if folder is None:
        return command
    plan = folder.resolve() / "plan.toml"
    short = plan.relative_to(Path.cwd()) if plan.is_relative_to(Path.cwd()) else Path("…", *plan.parts[-3:])
    return command.replace(shlex.quote(str(plan)), shlex.quote(str(short)))


def _paragraphs(sentences: Iterable[str]) -> Iterator[str]:
    """Join sentences into a paragraph. A text without a full stop, such as a finding, is a paragraph of its own."""
    for is_sentence, group in groupby(sentences, lambda text: text.endswith(".")):
        texts = list(group)
        yield from [" ".join(texts)] if is_sentence else texts


def _figures(
    summary: Summary, affected: str, avoided: GroupOutage | None, flows: Sequence[FlowFigures]
) -> Iterator[tuple[str, str, bool]]:
    """Yield the figures that apply to the run. `flows` are those of a user's programs."""
    if (operations := summary.operations) is not None:
        yield f"{operations.succeeded:,}", "operations succeeded", False
        for outcome, count in operations.other_outcomes().items():
            yield f"{count:,}", outcome, False
    if summary.acknowledged is not None:
        yield f"{summary.acknowledged:,}", "acknowledged", False
    is_counted_elsewhere = any(result.finding for result in summary.sentences_of(SentenceKind.RESULT))
    if summary.lost is not None and not is_counted_elsewhere:  # the headline then has the larger figure
        yield f"{summary.lost:,}", "of them lost", summary.lost > 0
    if summary.lost_undelivered is not None:
        yield f"{summary.lost_undelivered:,}", "of the lost never reached a consumer", summary.lost_undelivered > 0
    if summary.undecided:
        yield f"{summary.undecided:,}", "undecided", True
    owed = sum((flow.acknowledged or 0) - flow.only_stored for flow in flows if flow.has_consumers)
    if owed and owed != summary.acknowledged:
        yield f"{owed:,}", "had to be handled", False
    if unchecked := sum(flow.unchecked for flow in flows):
        yield f"{unchecked:,}", "more were acknowledged after the last check", False
    if summary.never_handled:
        yield f"{summary.never_handled:,}", "never handled", True
    if summary.redelivered:
        yield f"{summary.redelivered:,}", "redelivered", False
    if summary.rto_s is not None:
        label = "longest downtime" if summary.outages_without_fault else "longest downtime after a fault"
        label = f"longest downtime ({affected})" if affected else label
        yield marked(outage_text(summary.rto_s), Figure.DOWNTIME, summary.remarks), label, summary.rto_s[1] is None
    if avoided is not None:
        yield (
            marked(f"{avoided.seconds:.1f} s", Figure.DOWNTIME, summary.remarks),
            f"downtime of the group {avoided.group}",
            False,
        )
    # Consumers that only waited for the same outage need no figure of their own.
    outage_s = (summary.rto_s[1] or summary.rto_s[0]) if summary.rto_s else 0.0
    standstill = summary.longest_consumer_outage_s
    if standstill is not None and (summary.consumer_standstill_s or standstill[0] > outage_s + 1):
        is_bad = standstill[1] is None or standstill == summary.consumer_standstill_s
        yield marked(outage_text(standstill), Figure.DOWNTIME, summary.remarks), "consumers stalled", is_bad
