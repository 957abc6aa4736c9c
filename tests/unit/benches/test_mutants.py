"""`make mutants` on a project with two functions, whose survivors are known."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

SOURCE = """
def are_equal(ends):
    return all(end == ends[0] for end in ends)

def is_empty(ends):
    return not ends
"""
TESTS = """
from replicas import are_equal

def test_equal():
    assert are_equal([5])

def test_broken_anyway():
    assert are_equal([5]) is None
"""
ONE_OF_SEVERAL = """
def test_one_differs():
    assert not are_equal([5, 5, 4])
"""
COMMAND = """
from benches.mutants import __main__ as command
command.PATTERNS = ("replicas.py",)
command.main(["test_replicas.py"])
"""


def output_of_draw(project):
    variables = {"PYTHONPATH": str(Path(__file__).parents[3]), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    return subprocess.check_output([sys.executable, "-c", COMMAND], cwd=project, env=os.environ | variables, text=True)


def survivors(output):
    return {line.partition(": ")[2] for line in output.splitlines() if "->" in line}


def test_survivors_are_listed_until_a_test_catches_them(tmp_path):
    (tmp_path / "replicas.py").write_text(SOURCE)
    (tmp_path / "test_replicas.py").write_text(TESTS)
    first = output_of_draw(tmp_path)
    assert survivors(first) == {"all  ->  any", "ends  ->  [*ends][:1]", "not ends  ->  ends"}
    assert "caught 2 of 5" in first
    assert "fails without a mutant: test_replicas.py::test_broken_anyway" in first
    assert (tmp_path / "replicas.py").read_text() == SOURCE

    (outcomes,) = tmp_path.glob("build/mutants/outcomes-*")
    whole = outcomes.read_text()
    outcomes.write_text("".join(whole.splitlines(keepends=True)[:2]))
    assert survivors(output_of_draw(tmp_path)) == survivors(first)
    assert outcomes.read_text() == whole, "an interrupted draw goes on where it was"

    (tmp_path / "replicas.py").write_text(SOURCE.replace("end == ends[0]", "ends[0] == end"))
    (tmp_path / "test_replicas.py").write_text(TESTS + ONE_OF_SEVERAL)
    last = output_of_draw(tmp_path)
    assert "2 new or changed tests" in last, "the measurement of test_equal outlasts the edit of the source"
    assert survivors(last) == {"not ends  ->  ends"}
