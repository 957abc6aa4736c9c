"""Writes the result of `lab search` on real servers: a page, and for each failure a test plan and a Markdown text."""

import os
import re
import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import msgspec
from markupsafe import Markup

from checkers.document.blocks import (
    Block,
    Code,
    Column,
    Details,
    Figure,
    Items,
    Link,
    Listing,
    Paragraph,
    Prose,
    Section,
    Span,
    Table,
    Text,
    Title,
    Tone,
)
from checkers.document.markdown import to_markdown
from checkers.report.assets import packed_run, still_assets
from checkers.safe_files import read_regular, replace_file
from checkers.text.passwords import MASK, masked_plan, masked_tables, masked_text
from lab.batch.real_search import coverage_text, result_text
from lab.batch.real_search.examined_run import Category
from lab.batch.real_search.result import FailureGroup, RealSearchResult, Subject, Tried
from lab.batch.real_search.search_runs import VALID_REPORT
from lab.errors import ExitCode, deferred_write_error
from lab.plan.planfile import store_plan
from lab.stages.results.html_pages import document_page

STYLE: Final = """
h1::first-letter, h2::first-letter { text-transform: uppercase; } h3 { margin: 18px 0 6px; font-size: 15px; }
p > a:not(:last-child) { margin-right: 14px; } td { overflow-wrap: anywhere; } .still { margin: 0; max-width: 680px; }
@media (min-width: 801px) {
  .labelled td:first-child { white-space: nowrap; width: 1%; } .coverage td:first-child { width: 52%; }
}
"""


def write_result(result: RealSearchResult, secrets: Collection[str], sources: Mapping[str, bytes]) -> RealSearchResult:
    """Write all files of the result, and remove those of findings that have joined another. Only the plans keep the
    ``secrets``; ``sources`` has the user's own files by name. Returns the result without the secrets."""
    folder = Path(result.page).parent
    shown = without_secrets(result, secrets)
    findings = (*result.findings, *result.stalls, *result.accepted)
    plans = {Path(finding.plan): finding.plan_text for finding in findings}
    files = {folder / name: source for name, source in sources.items()} if plans else {}
    title = f"Search of {shown.subject.system}"
    files[Path(result.page)] = document_page(title, _search_document(shown, folder), STYLE, still_assets())
    for finding in (*shown.findings, *shown.stalls, *shown.accepted):
        report = without_folders(to_markdown(_bug_report(finding, shown.subject)))
        files[Path(finding.markdown)] = f"{report}\n".encode()
    with deferred_write_error():
        for path, text in plans.items():
            store_plan(path, text)
        for path, content in files.items():
            replace_file(path, content, makes_folder=True)
        for path in {*folder.glob("seed-*.toml"), *folder.glob("seed-*.md")} - {*plans, *files}:
            path.unlink()
    return shown


# --- The documents about a search on real servers: its page, and a bug report for each finding.

_STILL = Markup('<figure class="still" data-run="{}" hidden><h3>The cluster at <time></time></h3><div></div></figure>')


def _search_document(result: RealSearchResult, folder: Path) -> list[Block]:
    """Return the page of a search, with links from `folder`: its result, each finding, and what was tried."""
    findings = (*result.findings, *result.stalls)
    tone: Tone = "invalid" if result.exit_code == ExitCode.INVALID else "unknown"
    opening: list[Block] = [
        Title(result_text.render_headline(result), tone if result.exit_code else None),
        *map(Paragraph, result_text.render_caveats(result)),
        Items([Link(_heading(finding), anchor=_anchor(finding)) for finding in findings]),
        *(Paragraph(remark.render()) for remark in result.typed_remarks),
        Paragraph(Code(result.subject.command)),
    ]
    limits = [Paragraph(Prose(text)) for text in coverage_text.limit_sentences(result)]
    return [
        Section("", opening),
        *(_finding_section(finding, folder) for finding in findings),
        Section("What was tried", [Table.of(("", ""), _tried_rows(result, folder), kind="labelled")]),
        Section("Situations and workloads", [*_coverage_blocks(result.tried), *limits]),
        Section("Assumptions of the whole search", [Items(result.subject.assumptions)]),
    ]


def _bug_report(finding: FailureGroup, subject: Subject) -> list[Block]:
    """Return a finding as a report for people who know the system and not the lab."""
    return [
        Title(f"{subject.system}: {result_text.render_title(finding)}"),
        Paragraph(" ".join(finding.why)),
        Paragraph(f"{result_text.render_subject(subject)}. {result_text.render_rate(finding)}"),
        Paragraph(result_text.render_added_settings(finding)),
        *_evidence_sections(finding),
        Section("How to repeat it", [*_instructions_elsewhere(finding, subject)]),
    ]


def _heading(finding: FailureGroup) -> str:
    return f"{finding.category}: {result_text.render_title(finding)}"


def _anchor(finding: FailureGroup) -> str:
    return f"seed-{finding.seeds[0]}"


def _link(text: str, path: str | None, folder: Path) -> Text:
    """Return a link from `folder` to a file, followed by a space; nothing without a file."""
    return (Link(text, os.path.relpath(path, folder)), " ") if path else ""


def _finding_section(finding: FailureGroup, folder: Path) -> Section:
    origin = f" {result_text.render_origin(finding)} {result_text.render_added_settings(finding)}"
    files = {"Report of the failed run": finding.report, "Text for the tracker": finding.markdown, "Plan": finding.plan}
    plan = Details("The plan", [Paragraph(result_text.render_names(finding)), Listing(finding.plan_text)])
    blocks: list[Block] = [
        Paragraph(" ".join(finding.why)),
        Paragraph((Span(result_text.render_rate(finding), is_strong=True), origin)),
        Paragraph(tuple(_link(text, path, folder) for text, path in files.items())),
        _cluster_figure(finding),
        *_evidence_sections(finding),
        Section("How to repeat it", [Paragraph(Code(f"lab run {shlex.quote(finding.plan)}")), plan]),
    ]
    title = Span(_heading(finding), "unknown" if finding.category is Category.STALL else "invalid")
    return Section(title, blocks, anchor=_anchor(finding))


def _cluster_figure(finding: FailureGroup) -> Figure:
    """Return the place where the page's script draws a finding's cluster; empty if the report of its run is gone."""
    try:
        packed = packed_run(read_regular(Path(finding.report))) if finding.report else ""
    except OSError:
        packed = ""
    return Figure(_STILL.format(packed) if packed else Markup())


def _evidence_sections(finding: FailureGroup) -> Iterator[Section]:
    """Yield what should have happened, and what did: the load, the faults, the evidence and the telling log lines."""
    expected: list[Block] = [
        Paragraph(result_text.render_expected(finding)),
        Paragraph("The faults stay within these assumptions. If one of them is wrong, this may be no defect:"),
        Items(finding.assumptions),
    ]
    yield Section("Expected", expected)
    course = (
        f"{finding.load} Meanwhile these faults took place. Then all of them were healed, and the lab "
        "tried to read everything back. Times count from the start of the run."
    )
    faults = [(result_text.render_times(fault), fault.title, fault.done) for fault in finding.timeline]
    timeline = Table.of(("from injection to healing", "fault", "what was done"), faults)
    yield Section("What happened", [Paragraph(Prose(course)), timeline, Items(finding.evidence), *_log_blocks(finding)])


def _log_blocks(finding: FailureGroup) -> Iterator[Block]:
    other = "other " if finding.unusual_log_lines else ""
    lines_by_introduction: dict[str, Sequence[str]] = {
        "The nodes and clients logged these unusual kinds of lines, the most telling first:": [
            line.render() for line in finding.logged
        ],
        "The nodes logged these kinds of lines in this run, and in none of the runs that passed:": (
            finding.unusual_log_lines
        ),
        f"The nodes logged these {other}kinds of warnings and errors:": () if finding.logged else finding.warnings,
    }
    for introduction, lines in lines_by_introduction.items():
        if lines:
            yield from (Paragraph(introduction), Listing("\n".join(lines)))


def _instructions_elsewhere(finding: FailureGroup, subject: Subject) -> Iterator[Block]:
    """Yield all that repeats a finding on another machine: the commands, the plan, and the files that the lab wrote."""
    plan = Path(finding.plan).name
    yield Paragraph(
        Prose(
            "brokerlab runs the nodes in network namespaces of one Linux machine, and checks that each fault had its "
            f"effect. Save the plan below as `{plan}`. A failed run keeps the logs and data folders of all nodes."
        )
    )
    for name in filter(None, dict.fromkeys((subject.system_file, subject.workload_file))):
        yield Paragraph(f"It needs the file {name} in the same folder.")
    if MASK in finding.plan_text:
        yield Paragraph(Prose(f"Put passwords of your own in place of `{MASK}`."))
    if subject.is_own_build:
        yield Paragraph("The server was not a published release. BUILD is the path of your build.")
        yield Listing(f"lab run {plan} --version BUILD\nlab replay latest --times 10", "sh")
    else:
        yield Listing(f"{subject.fetch}\nlab run {plan}\nlab replay {plan} --times 10", "sh")
    yield from (Paragraph(result_text.render_names(finding)), Listing(finding.plan_text, "toml"))
    for name, content in finding.configuration.items():
        yield from (Paragraph(f"The lab wrote this {name}:"), Listing(content))
    versions = ", ".join(f"{name} {version}" for name, version in subject.versions.items())
    yield Paragraph(f"{result_text.render_origin(finding)} Versions: {versions}. The search was:")
    yield Listing(subject.command, "sh")


def _tried_rows(result: RealSearchResult, folder: Path) -> Iterator[Sequence[Text]]:
    for finding in result.accepted:
        yield "accepted", (result_text.render_accepted(finding), " ", _link("report", finding.report, folder))
    yield from result_text.tried_rows(result.tried)
    if (folder / VALID_REPORT).exists():
        yield "example", Link("the report of the latest valid run", VALID_REPORT)
    for doubt in result.tried.doubts:
        yield (
            Span("no verdict", "unknown"),
            (result_text.render_doubt(doubt), " ", _link("report", doubt.report, folder)),
        )


def _coverage_blocks(tried: Tried) -> Iterator[Block]:
    """Yield the table of the situations and workloads that had runs, and folded below it that of the others."""
    covered = [(one.title, str(one.runs), "occurred") for one in tried.situations if one.runs]
    for one in tried.workloads:
        if one.runs:
            result = f"{one.with_consumers} with consumers, {one.with_retries} with retries"
            covered.append((f"workload {one.name}", str(one.runs), result))
    yield Table.of(("situation or workload", Column("runs", is_number=True), "result"), covered, kind="coverage")

    missing = []
    for situation in sorted(tried.situations, key=lambda situation: situation.left_out):
        if not situation.runs:
            why = f"{'left out' if situation.left_out else 'never occurred'}: {coverage_text.render_absence(situation)}"
            missing.append(_missing_row(situation.title, why, is_left_out=bool(situation.left_out)))
    for one in tried.workloads:
        if not one.runs:
            why = coverage_text.render_omission(one)
            missing.append(_missing_row(f"workload {one.name}", why, is_left_out=bool(one.left_out)))
    table = Table.of(("", ""), missing, kind="coverage")
    yield Section(f"{len(missing)} without a run, and why", [table], is_folded=True, tone="unknown")


def _missing_row(name: str, why: str, *, is_left_out: bool) -> list[Text]:
    return [Span(text, "untried" if is_left_out else "unknown") for text in (name, why)]


# --- The result of a search as others may see it: without passwords, and in a bug report without absolute paths.

UNCHANGED: Final = (
    "page",
    "plan",
    "markdown",
    "folder",
    "report",
    "category",
    "check",
    "system",
    "known_losses",
    "violations",
    "situations",
    "dropped_faults",
)
"""The fields with the paths of files and with names, in which a password such as `nats` is none."""
_FOLDERS: Final = re.compile(r"""(?<![\w./…~*)\]:<-])/(?:[^\s/'"`]+/)+(?=[^\s/])""")
_QUOTED_FOLDERS: Final = re.compile(r"""(?<=['"])/(?:[^\n/'"`]+/)+(?=[^\n/'"]+['"])""")


def without_secrets(result: RealSearchResult, secrets: Collection[str]) -> RealSearchResult:
    """Return the result without these secrets of its plan, and without others that are recognized by their names."""

    def masked(value: Any, name: str) -> Any:
        if name == "settings":
            return masked_tables(value)
        if name == "plan_text":
            return masked_plan(value)
        if isinstance(value, dict):
            return {key: inner if key in UNCHANGED else masked(inner, key) for key, inner in value.items()}
        if isinstance(value, list | tuple):
            return [masked(inner, name) for inner in value]
        return masked_text(value, secrets) if isinstance(value, str) and name != "command" else value

    return msgspec.convert(masked(msgspec.to_builtins(result), ""), RealSearchResult)


def without_folders(text: str) -> str:
    """Return a text in which each absolute path is reduced to its last name."""
    return _FOLDERS.sub("", _QUOTED_FOLDERS.sub("", text))
