"""Selects what the first screen of a report shows: the reason for the verdict, commands to try, and a few figures."""

import shlex
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby
from pathlib import Path
from typing import Final

from checkers.declarations.check_names import CheckCode, name_of
from checkers.facts.service.group_outages import GroupOutage
from checkers.programs.result import NOT_TRIED, FlowFigures, ProgramsResult
from checkers.results.reasons import SentenceKind
from checkers.results.result_warnings import Figure, WarningKind, is_remarked, marked
from checkers.results.summary import Summary, outage_text
from checkers.results.verdict import Severity

CHARS: Final = 460
"""How many characters of further sentences are shown. The others are folded, so that the charts fit on the screen."""
_CAUSES: Final = (SentenceKind.LOSS, SentenceKind.SHARED_CAUSE, SentenceKind.TOPIC_GONE, SentenceKind.KNOWN_DEFECT)
"""The sentences that say why messages were lost. They are never folded."""


@dataclass(frozen=True, slots=True)
class FirstScreen:
    """The texts of the first screen: the headline, the paragraphs below it (`next`), the folded sentences (`more`), and
    commands. `figures` has for each figure its text, its label, and whether it is bad."""

    first: str
    next: tuple[str, ...]
    more: tuple[str, ...]
    advice: tuple[str, ...]
    figures: tuple[tuple[str, str, bool], ...]
    edits: tuple[tuple[str, ...], ...] = ()  # each sentence in parts; every second part is a line to add
    remarks: tuple[str, ...] = ()  # never folded; without the tested system, which the page's first line names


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
) -> FirstScreen:
    """Return the texts of the first screen for the summary of a verdict. `folder` is that of the run, and
    `affected` says what was down in the longest outage. `avoided` is the longest outage of a group during which
    producers used the others. `programs` is given if a user's programs have sent the messages."""
    first, *others = summary.why or (_WORDS[summary.verdict],)
    about_programs: list[str] = []
    if programs is not None and summary.passed:
        first = _valid_headline(summary, programs.flows) or first
    if programs is not None and programs.findings:
        first, *about_programs = _program_lines(summary, programs, first)
        check = name_of(CheckCode.PROGRAMS_GO_ON)
        others = [sentence.text for sentence in summary.sentences[1:] if sentence.check != check]
    warnings = [one for one in summary.remarks if one.kind is not WarningKind.SYSTEM and one.text != first]
    # Without a loss, these tell more than the findings of the checks.
    kinds = () if summary.lost else (SentenceKind.KNOWN_DEFECT, SentenceKind.ONSET)
    leading = [sentence.text for sentence in summary.sentences if sentence.kind in kinds][:2]
    why = (first, *leading, *(text for text in others if text not in leading and not is_remarked(text, warnings)))
    shown = next((count for count in range(len(why), 1, -1) if sum(map(len, why[1:count])) <= CHARS), 1)
    causes = {sentence.text for sentence in summary.sentences if summary.lost and sentence.kind in _CAUSES}
    folded = tuple(text for text in why[shown:] if text not in causes)
    return FirstScreen(
        first=why[0],
        next=(*_paragraphs(text for text in why[1:] if text not in folded), *about_programs),
        more=folded,
        advice=tuple(_without_local_path(command, folder) for command in summary.advice),
        figures=tuple(_figures(summary, affected, avoided, programs.flows if programs else ())),
        edits=tuple(tuple(edit.split("`")) for edit in summary.edits),
        remarks=tuple(warning.footnote for warning in warnings),
    )


def _valid_headline(summary: Summary, flows: Sequence[FlowFigures]) -> str:
    """Return the result of a valid trial as `lab try` prints it; nothing unless one flow has all acknowledged keys."""
    if len(flows) != 1 or not summary.acknowledged or flows[0].acknowledged != summary.acknowledged:
        return ""
    text = flows[0].valid_text
    return f"{text[0].upper()}{text[1:]}."


def _program_lines(summary: Summary, programs: ProgramsResult, result: str) -> list[str]:
    """Return the headline and a paragraph for each finding about a user's programs, as `lab try` prints them. A finding
    that decides the verdict replaces the `result` as the headline. What was not tried limits only a pass."""
    findings = [one for one in programs.findings if summary.passed or one.kind != NOT_TRIED]
    texts = [one.text for one in findings]
    deciding = {"invalid": Severity.VIOLATION, "unknown": Severity.UNDECIDED}.get(summary.verdict)
    if summary.lost or not findings or findings[0].severity is not deciding:
        return [result, *texts]
    headline, _, rest = texts[0].partition("\n")
    return list(filter(None, (headline, rest, *texts[1:])))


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
    if owed := sum((flow.acknowledged or 0) - flow.only_stored for flow in flows if flow.has_consumers):
        yield f"{owed:,}", "had to be handled", False
    if unchecked := sum(flow.unchecked for flow in flows):
        yield f"{unchecked:,}", "more came after the end, and were not checked", False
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
