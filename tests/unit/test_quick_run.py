"""`make test` leaves out no file, and fails if any of its processes does."""

import sys
from pathlib import Path

import pytest

from tests.quick_run import commands_for, run

TESTS = Path(__file__).parents[1]


@pytest.mark.parametrize("cores", [1, 2, 64])
def test_each_file_runs_once(cores):
    files = [Path(word) for command in commands_for(TESTS, cores) for word in command if word.endswith(".py")]
    assert len(files) == len(set(files))
    assert {*TESTS.glob("unit/**/test_*.py"), *TESTS.glob("model/test_*.py"), TESTS / "live/test_hosts.py"} <= {*files}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("body", "totals"),
    [
        ("pytest.skip()", (1, 0, 1)),
        ("assert False", (1, 1, 0)),
        ("os.kill(os.getpid(), 9)", (1, 1, 0)),
        ("os._exit(0)", (1, 1, 0)),
        ("pytest.exit('enough', 0)", (1, 1, 0)),
        ("pass\nos._exit(0)", (1, 1, 0)),
        ("no syntax", (1, 1, 0)),
    ],
)
def test_the_last_line_counts_the_tests_of_all_processes(tmp_path, capsys, monkeypatch, body, totals):
    monkeypatch.chdir(TESTS.parent)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    files = [tmp_path / "test_first.py", tmp_path / "test_second.py"]
    for file, statement in zip(files, (body, "pass"), strict=True):
        file.write_text(f"import os, pytest\ndef test(): {statement}\n")
    has_passed = run(
        [[sys.executable, "-m", "pytest", "-c", "/dev/null", "-p", "no:cacheprovider", str(file)] for file in files],
        tmp_path,
    )
    assert capsys.readouterr().out.splitlines()[-1] == "{} passed, {} failed, {} skipped".format(*totals)
    assert has_passed is (totals[1] == 0)
