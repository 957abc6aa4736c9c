"""The benchmark of other harnesses' histories stops if one of them is not valid."""

from benches.harnesses import harnesses


def test_each_generated_history_is_valid(tmp_path):
    figures = list(harnesses(None, tmp_path, None, 300))
    assert [figure.name for figure in figures][-3:] == ["keyed registers", "list-append", "bank"]
