"""The benchmark `against` names only inputs that it can make, and never times a command that has crashed."""

from string import Formatter

import pytest

from benches.against_commit import Checkout
from benches.feature_rows import CLUSTER_ROWS, FILES, ROWS, RUNS
from lab.errors import SetupError
from lab.version import ROOT


def test_each_input_is_made_and_used():
    scripts = [*(row.script + row.preparation for row in (ROWS | CLUSTER_ROWS).values()), *RUNS.values()]
    named = {name for script in scripts for _, name, _, _ in Formatter().parse(script) if name}
    assert named == {*FILES, *RUNS, "examples"}


def test_the_sources_of_the_checkout_are_run(tmp_path):
    (tmp_path / "lab").mkdir()
    (tmp_path / "lab" / "__init__.py").write_text("raise SystemExit(3)")
    assert Checkout(tmp_path).run("true\npython -c 'import lab'", tmp_path / "turn").exit_codes == (0, 3)


@pytest.mark.parametrize("script", ["exit 2\ntrue", "python -c 'raise ValueError'"])
def test_a_failure_is_not_timed(script, tmp_path):
    with pytest.raises(SetupError, match="ended with"):
        Checkout(ROOT).run(script, tmp_path / "turn")
