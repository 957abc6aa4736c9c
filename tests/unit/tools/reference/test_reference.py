"""The tables of docs/reference agree with the code. `make reference` writes them."""

import ast
import asyncio
import dataclasses
import re
from pathlib import Path

import pytest

import brokerlab.system
from checkers.check_catalogue import DESCRIPTIONS, meaning_of
from checkers.declarations.drain_rules import DrainRule
from checkers.results.summary import ExitCode, Summary
from lab.systems.system_files.method_signatures import (
    CLIENT_METHODS,
    CONSUMER_METHODS,
    METHODS,
    OPTIONAL_CLIENT_METHODS,
    OPTIONAL_METHODS,
    TRANSACTOR_METHODS,
)
from nodes import broker, namesrv
from nodes.config import NamesrvConfig
from nodes.log import EventLog
from nodes.namesrv.kv import KvConfig
from nodes.namesrv.processor import Processor
from nodes.namesrv.routes import Routes
from nodes.store.disk import RealDisk
from tests.unit.nodes.broker_support import running, settings
from tests.unit.tools.reference.documents import REFERENCE
from tools.reference import system_files
from tools.reference.nodes import served_requests
from tools.reference.pages import MARK, PAGES, page_path, render_page
from tools.reference.readme_tables import READMES, with_current_tables
from tools.reference.source_code import attribute_docstrings, value_meanings

ROOT = Path(__file__).resolve().parents[4]
FINDINGS = {finding for description in DESCRIPTIONS.values() for finding in description.findings}
CHECKS_FOLDERS = ("checkers/programs", "checkers/checks", "checkers/facts", "lab/simulation/invariants")
CHECKS_SOURCE = "".join(path.read_text() for folder in CHECKS_FOLDERS for path in (ROOT / folder).rglob("*.py"))


@pytest.mark.parametrize("name", PAGES)
def test_make_reference_changes_nothing(name):
    assert page_path(name).read_text() == render_page(name), "run make reference"


@pytest.mark.parametrize("path", READMES, ids=lambda path: path.name)
def test_the_tables_of_a_readme_have_the_stored_figures(path):
    readme = path.read_text()
    outdated = readme.replace("\n| `isolate-leader` |", "\n| `old` |").replace("\nlost messages ", "\nlost ")
    assert outdated != readme
    assert with_current_tables(outdated) == readme, "run make reference"


def test_the_generated_pages_are_marked_and_have_tables_only():
    paths = [*REFERENCE, *(ROOT / "docs").glob("*.md")]
    assert sorted(path.name for path in paths if MARK in path.read_text().splitlines()) == sorted(PAGES)
    with_prose = {"defects.md", "commands.md", "python.md", "node-programs.md", "node-client.md"}
    with_prose |= {"measurements.md", "drills.md", "drills.zh-CN.md"}
    for name in set(PAGES) - with_prose:
        lines = page_path(name).read_text().splitlines()
        assert [line for line in lines if line not in ("", MARK) and line[0] not in "#|"] == []


@pytest.mark.slow
def test_a_constant_without_a_docstring_stops_its_table():
    assert value_meanings(DrainRule)["D7"] == "The log of every replica is read."
    with pytest.raises(KeyError, match="VALID"):
        value_meanings(ExitCode)


def test_the_reference_explains_every_key_of_a_verdict():
    assert list(attribute_docstrings(Summary)) == [field.name for field in dataclasses.fields(Summary)]


@pytest.mark.slow
def test_every_finding_that_a_check_names_has_system_file():
    calls = (
        node
        for path in (ROOT / "checkers" / "checks").rglob("*.py")
        for node in ast.walk(ast.parse(path.read_text()))
        if isinstance(node, ast.Call) and ast.unparse(node.func) in ("Anomaly", "findings.more")
    )
    named = {call.args[0].value for call in calls if call.args and isinstance(call.args[0], ast.Constant)}
    assert len(named) > 30
    assert named - FINDINGS == set()


def test_every_finding_in_the_scripts_of_checks_has_system_file():
    """The scripts also show the findings whose names a check computes."""
    scripts = "".join(path.read_text() for path in (ROOT / "tests" / "scripts" / "checks").glob("*/*.txt"))
    shown = set(re.findall(r"(?m)^  ([\w-]+)(?: \(\w+\))?: .* \[[^]]+\]$", scripts))
    assert len(shown) > 50
    assert shown - FINDINGS - set(DESCRIPTIONS) == set()


def test_the_meaning_of_a_finding_depends_on_its_check():
    assert "acknowledged message" in meaning_of("C1", "vanished")
    assert "offset" in meaning_of("consumer-offsets-kept", "vanished")
    assert meaning_of("a check of one's own", "vanished") == ""


def test_no_finding_has_system_file_that_no_check_has():
    """Checks put a prefix in front of some names."""
    stems = {re.sub(r"^(unacked|queue-max|queue-min)-", "", finding) for finding in FINDINGS}
    assert sorted(stem for stem in stems if f'{stem}"' not in CHECKS_SOURCE) == []


@pytest.mark.slow
def test_the_listed_requests_are_those_that_running_nodes_serve(tmp_path):
    async def codes_of_a_broker():
        async with running(settings(tmp_path)) as node:
            return sorted(node.broker._handlers)

    of_a_master = [request for request in served_requests(broker) if not request.name.startswith("GROUP_")]
    assert of_a_master == asyncio.run(codes_of_a_broker())
    processor = Processor(NamesrvConfig(), Routes(), KvConfig(RealDisk(), "/nowhere/kv.json"), EventLog("n"), lambda: 0)
    assert served_requests(namesrv) == list(processor.codes)


@pytest.mark.slow
def test_the_reference_of_system_files_has_every_method_that_the_lab_calls():
    page = render_page("system-files.md")
    lists = (METHODS, OPTIONAL_METHODS, CLIENT_METHODS, OPTIONAL_CLIENT_METHODS, CONSUMER_METHODS, TRANSACTOR_METHODS)
    calls = [f"`{name}({', '.join(('self', *arguments))})`" for named in lists for name, arguments in named.items()]
    assert [call for call in calls if call not in page] == []


@pytest.mark.slow
def test_the_reference_of_system_files_explains_every_name_that_users_import():
    page = render_page("system-files.md") + render_page("system-declarations.md")
    missing = [name for name in brokerlab.system.__all__ if f"## {name}\n" not in page and f"| `{name}` |" not in page]
    assert missing == ["MessageSystem"]  # its table has the name of the users' class, System
    tables = (*system_files.tables(), *system_files.declaration_tables())
    assert [row[0] for table in tables for row in table.rows if not row[-1]] == []
