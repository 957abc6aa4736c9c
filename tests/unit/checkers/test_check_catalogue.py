"""The tables of checks follow from their declarations, and no check is left out unnoticed."""

from dataclasses import replace

import pytest

from checkers.check_catalogue import CHECKERS, ordered_checkers
from checkers.declarations.check_names import NAMES
from checkers.facts.facts import gather
from checkers.judging.judgement import ALWAYS, REQUIRED
from tests.unit.checkers.story import Story

FIRST, SECOND = CHECKERS[:2]


@pytest.mark.parametrize("checker", CHECKERS, ids=lambda checker: NAMES[checker.name])
def test_a_check_is_described_and_its_record_has_the_declared_code_and_title(checker):
    assert checker.question.endswith("?")
    assert checker.runs
    assert checker.can_be_waived or checker.is_required
    record = checker.check(gather(Story().tell("0>s(a) 0<s(a)@0").drain("[a]").history(), None))
    assert (record.checker, record.title) == (checker.name, checker.title)


def test_verdicts_keep_the_order_of_checks_and_what_they_require():
    assert [checker.name for checker in CHECKERS[:5]] == ["C0", "C19", "C1", "C25", "C2"]
    assert list(NAMES)[:27] == [f"C{number}" for number in range(27)]
    assert REQUIRED[:8] == ("C0", "C1", "C5", "C6", "C7", "C16", "C19", "C20")
    assert ALWAYS[:3] == ("C0", "C1", "C19")


def test_a_declaration_that_two_modules_have_counts_once():
    assert ordered_checkers([SECOND, FIRST, SECOND], [FIRST.name, SECOND.name]) == (FIRST, SECOND)


@pytest.mark.parametrize(
    ("declared", "codes"),
    [
        ([FIRST], [FIRST.name, SECOND.name]),
        ([FIRST, SECOND], [FIRST.name]),
        ([FIRST, SECOND], [FIRST.name, SECOND.name, SECOND.name]),
        ([FIRST, SECOND, replace(FIRST, name=SECOND.name)], [FIRST.name, SECOND.name]),
    ],
    ids=["not declared", "not listed", "listed twice", "declared twice"],
)
def test_a_check_that_is_not_listed_and_declared_once_is_an_error(declared, codes):
    with pytest.raises(LookupError, match=SECOND.name):
        ordered_checkers(declared, codes)
