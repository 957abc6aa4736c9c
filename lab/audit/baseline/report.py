"""Renders a comparison with a baseline for a terminal and as Markdown."""

from typing import Final

from checkers.text.formatting import many
from lab.audit.baseline.result import Answer, Comparison
from lab.audit.report import finding_lines, findings_table, limited, marked, wrapped
from lab.audit.result import Audits

_VERDICTS: Final = {
    Answer.NO_LESS: "This promises no less than {} (forecast, not measured).",
    Answer.LESS: "This promises less than {} (forecast, not measured).",
    Answer.NOT_COMPARED: "This is not compared with {}; --accept ID excuses what was not judged.",
}


def baseline_text(comparison: Comparison, audits: Audits, *, as_markdown: bool) -> str:
    """Return what differs from the baseline, and the answer."""
    shown, hidden = limited(comparison.findings)
    foot = [*hidden, *(f"note: {note}" for note in audits.worst.notes)]
    counting = [finding for finding in audits.findings if not finding.is_accepted]
    if errors := sum(finding.is_error for finding in counting):
        foot.append(f"Without --baseline the audit shows {many(errors, 'error')}.")
    if unjudged := sum(finding.is_undecided for finding in counting):
        foot.append(f"Without --baseline the audit names {many(unjudged, 'thing')} that it has not judged.")
    foot.append(_VERDICTS[comparison.answer].format(comparison.baseline))
    if as_markdown:
        return "\n\n".join(filter(None, [findings_table(shown), *map(marked, foot)]))
    nouns = {audit.noun for audit in audits.clusters}
    noun = nouns.pop() if len(nouns) == 1 else "topic"
    lines = [line for finding in shown for line in finding_lines(finding, noun)]
    return "\n".join([*lines, *(line for text in foot for line in wrapped(text))])
