"""Renders a comparison with a baseline for a terminal and as Markdown."""

from pathlib import Path
from typing import Final

from checkers.text.formatting import many
from lab.audit.baseline.result import Answer, Comparison
from lab.audit.report import entry_paragraphs, findings_table, marked
from lab.audit.result import Audit, Audits
from lab.audit.screen.entries import SHOWN_OF_A_RULE, unfolded
from lab.audit.screen.entry_text import Style
from lab.audit.screen.source_lines import SourceLines
from lab.audit.screen.summary import hidden_sentences
from lab.audit.screen.wrapping import wrapped
from lab.findings.omission import Omitted

_VERDICTS: Final = {
    Answer.NO_LESS: "What was compared promises no less than {} (forecast, not measured).",
    Answer.LESS: "This promises less than {} (forecast, not measured).",
    Answer.NOT_COMPARED: "This is not compared with {}; --accept ID excuses what was not judged.",
}


def baseline_text(comparison: Comparison, audits: Audits, source: Path, *, as_markdown: bool, shows_all: bool) -> str:
    """Return what differs from the baseline, and the answer. No change is folded."""
    selection = unfolded(comparison.findings, len(comparison.findings) if shows_all else SHOWN_OF_A_RULE)
    foot = [*hidden_sentences(selection), *(f"note: {note}" for note in audits.worst.notes)]
    counting = [finding for finding in audits.findings if not finding.is_accepted]
    if errors := sum(finding.is_error for finding in counting):
        foot.append(f"Without --baseline the audit shows {many(errors, 'error')}.")
    if unjudged := sum(finding.is_undecided for finding in counting):
        foot.append(f"Without --baseline the audit names {many(unjudged, 'thing')} that it has not judged.")
    if comparison.answer is Answer.NO_LESS and any(map(_has_application, audits.clusters)):
        foot.append("Of the code, only the brokers' options and calls were compared; `lab try` judges the application.")
    foot.append(_VERDICTS[comparison.answer].format(comparison.baseline))
    if as_markdown:
        return "\n\n".join(filter(None, [findings_table(selection.entries), *map(marked, foot)]))
    nouns = {audit.noun for audit in audits.clusters}
    noun = nouns.pop() if len(nouns) == 1 else "topic"
    paragraphs = entry_paragraphs(selection.entries, Style(SourceLines(source), noun, shows_all=shows_all))
    paragraphs.append([line for text in foot for line in wrapped(text)])
    return "\n\n".join(map("\n".join, filter(None, paragraphs)))


def _has_application(audit: Audit) -> bool:
    has_library = audit.configuration is not None and bool(audit.configuration.inventory.libraries)
    return has_library or any(omission.kind is Omitted.SOURCE for omission in audit.omissions)
