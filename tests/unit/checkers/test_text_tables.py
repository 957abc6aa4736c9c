"""Tables as text: what stands in them, in which column."""

from checkers.text.tables import render_columns, render_markdown


def test_columns_are_aligned_without_blanks_at_the_ends_of_lines():
    assert render_columns([("a", "bb"), ("ccc", "d"), ("", "")]) == ["a    bb", "ccc  d", ""]
    assert render_columns([("lost", "why"), ("7", "")], right=(0,)) == ["lost  why", "   7"]


def test_a_last_cell_that_does_not_fit_goes_below_its_row():
    words = "word " * 12
    short, long, *below = render_columns([("a", "b"), ("ccc", words)], width=20)
    assert (short, long) == ("a    b", "ccc")
    assert all(line.startswith("    word") and len(line) <= 40 for line in below)
    assert " ".join(below).split() == words.split()


def test_a_table_of_markdown_has_a_rule_below_its_head():
    assert render_markdown(("", "b"), [("1", "2")]) == "|  | b |\n|---|---|\n| 1 | 2 |"
