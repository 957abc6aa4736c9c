"""Screens print phrases in place of the names of checks, findings and anomalies."""

import pytest

from checkers.check_catalogue import DESCRIPTIONS, finding_phrase, screen_text
from checkers.results import linearizability_result
from checkers.results.linearizability_result import (
    LOST,
    NO,
    NOT_TESTED,
    READS,
    SENDS,
    STALE,
    YES,
    Linearizability,
    LogAnomaly,
)
from checkers.results.reasons import Sentence, SentenceKind


@pytest.mark.parametrize("check", DESCRIPTIONS)
def test_each_check_and_each_finding_has_a_phrase(check):
    declared = DESCRIPTIONS[check]
    assert declared.title
    assert [finding for finding in declared.findings if not finding_phrase(check, finding)] == []
    assert set(declared.phrases) <= set(declared.findings)


@pytest.mark.parametrize(
    ("check", "finding", "reason", "shown"),
    [
        ("read-as-written", "poll-skip", "2 × poll-skip: at 7", "2 × skip between two batches: at 7"),
        ("replicas-agree", "", "no dump was read", 'Check "replicas agree": no dump was read'),
        ("steady.py", "violation", "2 × violation", "steady.py: 2 × violation"),
    ],
)
def test_the_reason_of_a_check_is_shown_without_names(check, finding, reason, shown):
    assert screen_text(Sentence(SentenceKind.CHECK, f"{check}: {reason}", check, finding)) == shown


def test_each_anomaly_of_a_log_has_a_phrase():
    words = {value for name, value in vars(linearizability_result).items() if name.isupper() and isinstance(value, str)}
    answers = {SENDS, READS, YES, NO, NOT_TESTED, linearizability_result.UNKNOWN}
    assert words - answers == set(linearizability_result.PHRASES)


@pytest.mark.parametrize(
    ("result", "line"),
    [
        (Linearizability(YES, YES, empty_reads=1), "yes, both sends and reads"),
        (Linearizability(YES, NOT_TESTED), "the sends are; stale reads were not tested"),
        (Linearizability(NO, NO, (LogAnomaly(SENDS, LOST, 1403),), 1), "no; 1,403 acknowledged sends were lost"),
        (
            Linearizability(YES, NO, (LogAnomaly(READS, STALE, 1, is_allowed=True, stale_s=2),), 1),
            "only the sends; 1 read was stale by up to 2.0 s, which breaks no promise",
        ),
        (Linearizability(empty_reads=1, not_read_back=3), "unknown; the final read did not reach 3 messages"),
    ],
)
def test_the_line_about_linearizability_is_a_sentence(result, line):
    assert result.render_in_words() == f"linearizable: {line}"
