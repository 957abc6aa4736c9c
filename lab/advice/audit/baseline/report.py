"""Renders the output of `lab audit --baseline`, the differences from the earlier files, as text and as Markdown."""

from collections.abc import Iterator
from pathlib import Path
from typing import Final

from checkers.document.blocks import Paragraph
from checkers.document.markdown import to_markdown
from checkers.text.formatting import many
from lab.advice.audit.baseline.result import Answer, BaselineComparison
from lab.advice.audit.report import entry_paragraphs, findings_table
from lab.advice.audit.result import Audit, Audits
from lab.advice.audit.screen.entries import SHOWN_OF_A_RULE, select_unfolded
from lab.advice.audit.screen.entry_text import Style
from lab.advice.audit.screen.source_lines import SourceLines
from lab.advice.audit.screen.summary import hidden_sentences
from lab.advice.audit.screen.wrapping import wrap_text
from lab.advice.findings.unjudged_item import UnjudgedKind

_VERDICTS: Final = {
    Answer.NO_LESS: "What was compared promises no less than {} (forecast, not measured).",
    Answer.LESS: "This promises less than {} (forecast, not measured).",
    Answer.NOT_COMPARED: "This is not compared with {}; --accept ID excuses what was not judged.",
}


def baseline_text(
    comparison: BaselineComparison, audits: Audits, source: Path, *, as_markdown: bool, shows_all: bool
) -> str:
    """Return the output of `lab audit --baseline`: each difference from the earlier version, and then the verdict.
    Unlike a plain audit, it also shows the minor findings in full."""
    selection = select_unfolded(comparison.findings, len(comparison.findings) if shows_all else SHOWN_OF_A_RULE)
    closing = [*hidden_sentences(selection), *_closing_sentences(comparison, audits)]
    if as_markdown:
        return to_markdown([findings_table(selection.entries), *map(Paragraph, closing)])
    nouns = {audit.noun for audit in audits.clusters}
    noun = nouns.pop() if len(nouns) == 1 else "topic"
    paragraphs = entry_paragraphs(selection.entries, Style(SourceLines(source), noun, shows_all=shows_all))
    paragraphs.append([line for sentence in closing for line in wrap_text(sentence)])
    return "\n\n".join("\n".join(lines) for lines in paragraphs if lines)


def _closing_sentences(comparison: BaselineComparison, audits: Audits) -> Iterator[str]:
    """Yield the end of the output: notes, what the audit shows without --baseline, and the verdict."""
    yield from (f"note: {note}" for note in audits.worst.notes)
    unaccepted = [finding for finding in audits.findings if not finding.is_accepted]
    if errors := sum(finding.is_error for finding in unaccepted):
        yield f"Without --baseline the audit shows {many(errors, 'error')}."
    if unjudged := sum(finding.is_undecided for finding in unaccepted):
        yield f"Without --baseline the audit names {many(unjudged, 'thing')} that it has not judged."
    if comparison.answer is Answer.NO_LESS and any(map(_has_application, audits.clusters)):
        yield "Of the code, only the brokers' options and calls were compared; `lab try` judges the application."
    yield _VERDICTS[comparison.answer].format(comparison.baseline)


def _has_application(audit: Audit) -> bool:
    """Return whether the audit has found client code, through a known library or as code that it could not judge."""
    has_library = audit.configuration is not None and bool(audit.configuration.inventory.libraries)
    return has_library or any(unjudged_item.kind is UnjudgedKind.SOURCE for unjudged_item in audit.unjudged_items)
