"""A change to the adapter of brokerlab's own nodes cannot change how Apache RocketMQ is tested."""

import ast
import inspect
import subprocess
import sys
from pathlib import Path

import pytest

from lab.systems.rocketmq import apache, node_calls
from lab.systems.rocketmq.apache.controller_mode import RocketMQWithControllers
from lab.systems.rocketmq.apache.dledger_groups import RocketMQWithDLedger
from lab.systems.rocketmq.apache.driver import ApacheRocketMQ
from lab.systems.rocketmq.apache.system import RocketMQSystem
from lab.systems.rocketmq.built_in.own_nodes import PythonSystem

OF_OWN_NODES = "lab.systems.rocketmq.built_in.own_"
APACHE_FILES = sorted(Path(apache.__file__).parent.glob("*.py"))


def imports_of_own_nodes(source):
    """Return the modules of our own nodes' adapter that a source imports, also inside of functions."""
    names = []
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            names += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            names += [f"{node.module}.{alias.name}" for alias in node.names]
    return [name for name in names if name.startswith(OF_OWN_NODES)]


@pytest.mark.parametrize(
    "source",
    [
        "import lab.systems.rocketmq.built_in.own_nodes",
        "from lab.systems.rocketmq.built_in import own_nodes",
        "def late():\n    from lab.systems.rocketmq.built_in.own_nodes import PythonSystem",
    ],
)
def test_each_form_of_an_import_is_found(source):
    assert imports_of_own_nodes(source)


@pytest.mark.slow
def test_neither_apaches_modules_nor_the_base_import_the_adapter_of_our_nodes():
    files = [*APACHE_FILES, Path(node_calls.__file__)]
    found = {file.name: imports_of_own_nodes(file.read_text()) for file in files}
    assert "system.py" in found
    assert {name: imports for name, imports in found.items() if imports} == {}


@pytest.mark.slow
def test_apaches_modules_do_not_load_it_through_other_modules():
    modules = ", ".join(f"{apache.__name__}.{file.stem}" for file in APACHE_FILES if file.stem != "__init__")
    program = f"import sys, {modules}; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout.split()
    assert RocketMQSystem.__module__ in loaded
    assert PythonSystem.__module__ not in loaded


@pytest.mark.parametrize("kind", [RocketMQSystem, RocketMQWithControllers, RocketMQWithDLedger, ApacheRocketMQ])
def test_apaches_classes_are_complete_without_a_class_of_our_nodes(kind):
    assert [base for base in kind.__mro__ if base.__module__.startswith(OF_OWN_NODES)] == []
    assert not inspect.isabstract(kind)


def test_the_base_sends_no_request_that_only_our_nodes_answer():
    tree = ast.parse(inspect.getsource(node_calls))
    members = {node.attr for node in ast.walk(tree) if isinstance(node, ast.Attribute)}
    assert "QUERY_CONSUMER_OFFSET" in members
    assert [name for name in members if name.startswith(("LAB_", "lab_"))] == []
