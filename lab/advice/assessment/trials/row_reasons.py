"""Shortens a run's verdict to the paragraph that says why a failure scenario of `lab assess` has not passed."""

from collections.abc import Sequence
from typing import Final

from checkers.check_catalogue import meaning_of
from checkers.results.reasons import Sentence, SentenceKind, distinct_sentences, texts_of
from checkers.text.formatting import first_clause
from lab.advice.assessment.event_result import INVALID
from lab.advice.assessment.trials.outcomes import (
    lost_count,
)
from lab.stages.results.outcome import Outcome

REASONS: Final = 3
"""So many sentences of a verdict are shown in its row."""
_ASIDES: Final = (
    SentenceKind.CONSEQUENCES,
    SentenceKind.REDELIVERIES,
    SentenceKind.CPU_WAIT,
    SentenceKind.OVERLOAD,
    SentenceKind.WINDOW,
    SentenceKind.STANDSTILL,
)
"""The sentences of a verdict that only repeat a figure of the row, or name further checks that a loss has failed."""
_BESIDE_A_LOSS: Final = (SentenceKind.DRAWBACK, SentenceKind.WEAKER_ANSWERS, SentenceKind.UNDECIDED_CHECKS)
"""The sentences that would only distract from a proven loss."""


def reason_text(outcome: Outcome) -> str:
    """Return a paragraph that says why a run is not valid: the first sentences of its verdict, and the known defects
    that match it."""
    defects = texts_of(outcome.sentences_of(SentenceKind.KNOWN_DEFECT))
    return " ".join([_leading_sentences(outcome), *defects])


def _leading_sentences(outcome: Outcome) -> str:
    """Return the first sentences of a run's verdict as a paragraph, without those that only repeat its figures.

    After a loss the paragraph begins with its causes, since the table already shows how many messages were lost.
    """
    left_out = (*_ASIDES, SentenceKind.KNOWN_DEFECT)
    sentences = [sentence for sentence in outcome.sentences if sentence.kind not in left_out]
    causes = [sentence for sentence in sentences[1:] if sentence.kind not in _BESIDE_A_LOSS]
    if not lost_count(outcome) or not causes or sentences[0].kind is SentenceKind.ODD_SETTING:
        return _join_first_reasons(texts_of(_summarize_checks(sentences, outcome)))
    first, *further = _summarize_checks(causes, outcome)
    paragraph = _join_first_reasons([first.standalone or first.text, *texts_of(further)])
    beyond_paragraph = further[REASONS - 1 :]
    shared_causes = [sentence.text for sentence in beyond_paragraph if sentence.kind is SentenceKind.SHARED_CAUSE]
    return " ".join([paragraph, *shared_causes])


def failed_check_clauses(outcome: Outcome) -> tuple[str, ...]:
    """Return a clause in plain words for what each failed check of an invalid run has found, up to `REASONS` of them.
    They are for readers who do not know the names of the checks."""
    lines = [sentence for sentence in outcome.sentences if _is_finding(sentence) and outcome.verdict == INVALID]
    meanings = (meaning_of(line.check, line.finding) or f"The check {line.check} failed" for line in lines)
    return tuple(dict.fromkeys(map(first_clause, meanings)))[:REASONS]


def _summarize_checks(reasons: Sequence[Sentence], outcome: Outcome) -> Sequence[Sentence]:
    """Return `reasons`, the sentences of a verdict, with the lines of the failed checks replaced by one summary in
    plain words. If such a line comes first, nothing is replaced, since those lines are then all that is known."""
    if not (findings := failed_check_clauses(outcome)) or _is_finding(reasons[0]):
        return reasons
    summary = f"The report {'also ' if lost_count(outcome) else ''}shows that {', and that '.join(findings)}."
    return distinct_sentences(summary if _is_finding(sentence) else sentence for sentence in reasons)


def _is_finding(sentence: Sentence) -> bool:
    """Return whether a sentence is the line of a check that counts a finding."""
    return bool(sentence.finding) and sentence.kind is not SentenceKind.RESULT


def _join_first_reasons(reasons: Sequence[str]) -> str:
    """Return the first `REASONS` texts as a paragraph. The line of a check lacks a full stop, and gets one."""
    return " ".join(text if text.endswith((".", ":", "?")) else f"{text}." for text in reasons[:REASONS])
