"""The pytest plugin leaves other tests alone, and its advice for a clash of names works.

bin/try-wheel also runs this file against an installed wheel, so it imports nothing from `tests`.
"""

import os
import subprocess
import sys

import pytest

from brokerlab.neighbours import HOME

pytestmark = pytest.mark.slow

UNRELATED = {
    "pytest.ini": "[pytest]\nmarkers =\n  needs_java: our own marker",
    "conftest.py": "import pytest\npytest.register_assert_rewrite('checkers')",
    "checkers.py": "def same(left, right):\n    assert left == right",
    "nodes.py": "def connect():\n    raise TimeoutError('no answer')",
    "lab/__init__.py": "",
    "lab/errors.py": "class LabError(Exception): ...\ndef fail():\n    raise LabError('ours')",
    "test_project.py": """
import concurrent.futures, pytest, checkers, nodes, lab.errors

class Settings(dict):
    __getattr__ = dict.__getitem__

def test_attributes_that_raise():
    with pytest.raises(AssertionError):
        assert Settings(port=1) == Settings(port=2)

def test_an_attribute_of_the_same_name():
    assert Settings(explained="one") == Settings(explained="two")

def test_a_timeout():
    nodes.connect()

def test_a_timeout_of_python():
    concurrent.futures.Future().result(0)

def test_an_error():
    lab.errors.fail()

def test_a_rewritten_assertion():
    checkers.same(1, 2)

@pytest.mark.needs_java
def test_a_marker():
    pass
""",
}


def pytest_output(folder, files, *options):
    """Write the files and run pytest on a machine without Java; return its output without the time."""
    for name, text in files.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(text)
    env = {"PATH": os.devnull, "HOME": str(folder)}
    if (HOME / "pyproject.toml").exists():  # on the import path like a wheel, which an editable installation is not
        env["PYTHONPATH"] = str(HOME)
    argv = [sys.executable, "-P", "-m", "pytest", "-q", "--tb=short", "-p", "no:hypothesispytest", *options]
    done = subprocess.run(argv, cwd=folder, env=env, capture_output=True, text=True)
    return done.stdout.rpartition(" in ")[0] + done.stderr


def test_other_tests_have_the_same_results_and_tracebacks(tmp_path):
    with_plugin = pytest_output(tmp_path, UNRELATED)
    assert with_plugin.endswith("5 failed, 2 passed")
    assert with_plugin == pytest_output(tmp_path, {}, "-p", "no:brokerlab")


def test_hidden_modules_are_named_and_the_advice_works(tmp_path):
    files = {
        "checkers/orders.py": "",
        "nodes.py": "PORT = 1",
        "test_orders.py": "import checkers.orders\ndef test_it(): pass",
        "test_port.py": "from nodes import PORT\ndef test_it(): pass",
    }
    output = pytest_output(tmp_path, files, "--import-mode=importlib")
    assert f"hides {tmp_path}/nodes.py" in output
    assert f"create {tmp_path}/checkers/__init__.py and have {tmp_path} in pytest's `pythonpath`" in output
    advised = {"checkers/__init__.py": "", "pytest.ini": f"[pytest]\npythonpath = {tmp_path}"}
    assert pytest_output(tmp_path, advised, "--import-mode=importlib").endswith("2 passed")


def test_a_module_that_is_hidden_from_a_conftest_is_named(tmp_path):
    output = pytest_output(tmp_path, {"checkers/orders.py": "", "conftest.py": "import checkers.orders"})
    assert f"hides {tmp_path}/checkers" in output


def test_a_module_that_hides_the_lab_is_named_and_the_advice_works(tmp_path):
    test = "from {} import PORT\ndef test_it(brokerlab): pass"
    output = pytest_output(tmp_path, {"nodes.py": "PORT = 1", "test_it.py": test.format("nodes")})
    assert f"{tmp_path}/nodes.py hides the package nodes of brokerlab: rename it" in output
    (tmp_path / "nodes.py").rename(tmp_path / "shop_nodes.py")
    assert pytest_output(tmp_path, {"test_it.py": test.format("shop_nodes")}).endswith("1 passed")
