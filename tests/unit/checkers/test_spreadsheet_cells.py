"""Text in a CSV file stays text in a spreadsheet."""

import pytest

from checkers.text.escaping import spreadsheet_cell


@pytest.mark.parametrize("formula", ["=1+1", "+1+1", "-1+1", "@SUM(A1)", "  =1+1"])
def test_a_formula_becomes_text_wherever_a_cell_can_begin(formula):
    assert spreadsheet_cell(formula) == f"'{formula}"
    assert spreadsheet_cell(f"a;{formula}") == f"a;'{formula}"


def test_a_text_stays_on_one_line():
    assert spreadsheet_cell("\t=1\r\n=2") == "\\u0009=1\\u000d\\u000a=2"


@pytest.mark.parametrize("value", ["broker-a-0", "a=b", "", -1, -0.5, None])
def test_other_values_are_unchanged(value):
    assert spreadsheet_cell(value) == value
