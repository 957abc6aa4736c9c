"""Every system is an ordinary entry of the registry, and nothing else asks which kind of system a plan names."""

import ast
import re
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from lab.cli.main import main
from lab.errors import PlanError
from lab.plan.plan import JAVA_CLIENT
from lab.plan.planfile import build_plan
from lab.plan.system_names import ENTRIES, OWN_NODES, SHIPPED_SYSTEMS
from lab.stages.checking.checked_plan import refuse_mistakes
from lab.systems.registry import driver_named
from lab.systems.rocketmq.apache import release
from lab.systems.toolchains.java_releases import Release

ROOT = Path(__file__).parents[4]
MAY_ASK = ("lab/systems/", "lab/plan/", "lab/advice/advisors.py", "lab/advice/brokers/")
ONLY_ROCKETMQ = {"lab/advice/audit/proof/failure_domains.py", "lab/cli/batches/scenario_catalogue.py"}
"""The audit and the scenarios are for RocketMQ alone. They may tell our nodes from a release, and ask nothing else."""
QUESTIONS = {"has_system_file", "names_compose_file", "names_file", "COMPOSE_SUFFIXES", "SYSTEM_FILE_SUFFIX"}
LISTS = {"ENTRIES", "SHIPPED_SYSTEMS", "SERVERS", "ROCKETMQ", "OWN_NODES"}
DRIVER_CLASSES = {"SystemFileDriver", "ShippedDriver", "UsersFile", "ComposeFileDriver", "RocketMQDriver", "OwnNodes",
                   "ApacheRocketMQ", "SystemOfFile", "SystemOfServices", "RocketMQ"}  # fmt: skip


def names_in(node):
    return {getattr(inner, "id", None) or getattr(inner, "attr", None) for inner in ast.walk(node)}


def asks(node):
    """Whether an expression asks for the kind of a system: by a property, by its name, or by its class."""
    if isinstance(node, ast.Name | ast.Attribute):
        return (node.id if isinstance(node, ast.Name) else node.attr) in QUESTIONS
    if isinstance(node, ast.Compare):
        sides = [ast.unparse(side) for side in (node.left, *node.comparators)]
        has_name = any(side.strip("'") in ENTRIES for side in sides) and any("system" in side for side in sides)
        return has_name or bool(names_in(node) & LISTS) or any(side.endswith("cluster.system") for side in sides)
    if isinstance(node, ast.Call):
        called = ast.unparse(node.func)
        return called.endswith("system.endswith") or (called == "isinstance" and bool(names_in(node) & DRIVER_CLASSES))
    return False


def questions_in(source):
    nodes = [*ast.walk(ast.parse(source))]
    asserted = {node.test for node in nodes if isinstance(node, ast.Assert)}  # these narrow a type, and decide nothing
    return [ast.unparse(node) for node in nodes if asks(node) and node not in asserted]


def source_of(name):
    """Return a file's text. In the discovery, a `cluster` is one that was found in a user's files, and no plan's."""
    text = (ROOT / name).read_text()
    return (
        re.sub(r"(?<![.\w])cluster\.system", "found.system", text) if name.startswith("lab/advice/discovery/") else text
    )


@pytest.mark.slow
def test_only_the_systems_and_the_reading_of_plans_ask_which_kind_of_system_it_is():
    files = [path.relative_to(ROOT) for package in ("lab", "brokerlab") for path in (ROOT / package).rglob("*.py")]
    others = [name for name in map(str, files) if not name.startswith(MAY_ASK)]
    assert len(others) > 100
    asked = {(name, question) for name in others for question in questions_in(source_of(name))}
    assert asked - {(name, f"system {sign} ROCKETMQ") for name in ONLY_ROCKETMQ for sign in ("==", "!=")} == set()


@pytest.mark.parametrize(
    "question",
    [
        "plan.cluster.has_system_file",
        "Cluster(system=name).names_compose_file",
        "path.suffix in COMPOSE_SUFFIXES",
        "name in SHIPPED_SYSTEMS",
        "system == ROCKETMQ",
        "options.system != 'kafka'",
        "plan.cluster.system == Cluster().system",
        "cluster.system.endswith('.py')",
        "isinstance(cluster.system, SystemOfFile)",
    ],
)
def test_each_form_of_the_question_is_found(question):
    assert questions_in(question)


@pytest.mark.parametrize("name", [name for name in ENTRIES if name != OWN_NODES])
def test_each_product_has_its_download_and_its_driver(name):
    driver = driver_named(name)
    assert driver.download().default_version
    assert driver.compose_driver() is None or driver.compose_driver().name == name
    assert (ROOT / "lab" / "systems" / name / "system.py").is_file() == ENTRIES[name].has_system_file


def test_each_folder_with_a_download_is_in_the_registry():
    assert {path.parent.name for path in (ROOT / "lab" / "systems").glob("*/download.py")} == set(SHIPPED_SYSTEMS)


@pytest.mark.slow
def test_a_new_entry_is_in_every_help_that_lists_systems():
    program = """
from lab.plan import system_names as registry
registry.ENTRIES["novel"] = registry.ENTRIES["nats"]
registry.SHIPPED_SYSTEMS += ("novel",)
import sys, lab.systems.nats.download
sys.modules["lab.systems.novel.download"] = lab.systems.nats.download
from click.testing import CliRunner
from lab.cli.main import main
for command in main.commands:
    text = CliRunner().invoke(main, [command, "--help"]).output.partition("Shipped plans")[0]
    if "valkey" in text:
        print(command, "novel" in text)
"""
    printed = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout
    has_it = dict(line.split() for line in printed.splitlines())
    assert {"run", "up", "try", "new", "fetch", "try-system"} <= set(has_it)
    assert set(has_it.values()) == {"True"}


@pytest.mark.slow
@pytest.mark.parametrize("name", [*ENTRIES])
def test_a_run_loads_no_advice_and_no_driver_but_its_own(name):
    program = f"""
import sys
import lab.run, lab.stages.results.judged_run
from click.testing import CliRunner
from lab.cli.main import main
CliRunner().invoke(main, ["run", "--system", "{name}", "--dry-run"])
print(*sys.modules)
"""
    modules = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout.split()
    drivers = {system for system in ENTRIES if f"lab.systems.{system}" in modules}
    assert drivers == {ENTRIES[name].module.partition(".")[0]}
    assert "lab.advice" not in modules


def test_the_registry_imports_no_product():
    program = "import sys, lab.systems.registry; print(*(name for name in sys.modules if name.startswith('lab.')))"
    printed = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout
    assert set(printed.split()) == {"lab.plan", "lab.plan.system_names", "lab.systems", "lab.systems.registry"}


@pytest.mark.slow
@pytest.mark.parametrize("system", ["nats", "mine.py", "compose.yml"])
@pytest.mark.parametrize(
    "tables",
    [
        {"cluster": {"proxies": 1}},
        {"cluster": {"sizes": [2, 1]}},
        {"cluster": {"topic_types": {"orders": "FIFO"}}},
        {"cluster": {"ordered_groups": ["ledger"]}},
        {"proxy": {"maxMessageSize": 5}},
        {"load": {"consume": "pop"}},
        {"load": {"client": "grpc"}},
        {"client_flaws": ["late-timer"]},
    ],
    ids=str,
)
def test_other_products_refuse_the_keys_of_rocketmq(system, tables):
    plan = build_plan({**tables, "cluster": {"system": system, **tables.get("cluster", {})}}, "plan")
    with pytest.raises(PlanError, match="RocketMQ"):
        refuse_mistakes(plan)


@pytest.mark.parametrize("system", ["nats", "kafka", "compose.yml"])
def test_a_product_refuses_the_mode_of_another(system):
    with pytest.raises(PlanError, match=r"cluster\.mode"):
        refuse_mistakes(build_plan({"cluster": {"system": system, "mode": "controller"}}, "plan"))


def test_fetch_brings_the_default_java_client_only_with_the_default_release(tmp_path, monkeypatch):
    fetched = []
    monkeypatch.setattr(release, "resolve", lambda *wanted: fetched.append(wanted) or Release("", tmp_path / "lib"))
    for version in ([], ["4.9.7"]):
        assert CliRunner().invoke(main, ["fetch", "rocketmq", *version]).exit_code == 0
    assert [version for version, _ in fetched] == [JAVA_CLIENT, "5.5.1", "5.5.1", "4.9.7", "4.9.7"]


def test_a_part_is_refused_for_a_product_that_comes_whole():
    result = CliRunner().invoke(main, ["fetch", "nats", "--part", "proxy"])
    assert result.exit_code != 0
    assert "--part is for rocketmq: lab fetch rocketmq 5.5.1 --part proxy" in result.output
