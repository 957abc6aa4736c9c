"""A command imports only what it needs, because imports take most of the time of a short command."""

import inspect
import subprocess
import sys
from importlib.util import find_spec

import pytest

from checkers.judging.judgement import judge
from lab.cli.main import main
from lab.version import ROOT

PROGRAM = """
import atexit, sys
atexit.register(lambda: print(*sys.modules, file=sys.stderr))
from lab.cli.main import main
main()
"""
HEAVY = {"asyncio", "duckdb", "jinja2", "psutil", "pyroute2", "rich", "rustworkx"}


def imported_by(*arguments, code=0):
    done = subprocess.run([sys.executable, "-c", PROGRAM, *arguments], capture_output=True, text=True, check=False)
    assert done.returncode == code, done.stderr
    return set(done.stderr.split())


def test_the_help_imports_no_command():
    modules = imported_by("--help")
    assert modules.isdisjoint({*HEAVY, "msgspec", "numpy"})
    assert {name for name in modules if name.startswith("lab.cli.")} == {
        "lab.cli.main",
        "lab.cli.console",
        "lab.cli.options",
        "lab.cli.options.process_setup",
    }


def test_a_dry_run_imports_neither_the_runner_nor_the_checks():
    modules = imported_by("run", "demo", "--dry-run")
    assert modules.isdisjoint({"nodes.client.client", "lab.systems.interface.contract"})
    assert modules.isdisjoint(
        {*HEAVY - {"asyncio", "psutil"}, "numpy", "lab.stages.loading.load_phase", "checkers.checks"}
    )


def test_an_audit_imports_neither_the_checks_nor_numpy():
    modules = imported_by("audit", str(ROOT / "examples/audit/rocketmq"), code=1)
    assert modules.isdisjoint({"numpy", "checkers.checks.declaration"})


@pytest.mark.parametrize("command", [("assess",), ("run", "partitions")])
def test_the_dry_run_of_a_batch_imports_neither_the_checks_nor_numpy(command):
    modules = imported_by(*command, "--system", "nats", "--dry-run")
    assert modules.isdisjoint({"numpy", "checkers.facts.facts"})


MODULES_OF_EVERY_RUN = (
    "checkers.judging.judgement",
    "checkers.report.html",
    "lab.cli.options.compared_by_plan",
    "lab.cli.run_and_judge",
    "lab.cli.run_commands",
    "lab.run",
    "lab.stages.results.judged_run",
    "lab.stages.tested_cluster.local_infrastructure",
    "lab.systems.fetching",
    "lab.systems.rocketmq.built_in.own_driver",
    "lab.systems.rocketmq.clients.host_clients",
    "lab.systems.rocketmq.cluster",
)
OPTIONAL_FEATURES = (
    "checkers.checks.order.calls",
    "checkers.explanation.call_explanations",
    "checkers.explanation.undecided",
    "checkers.export",
    "checkers.facts.service.alerts",
    "checkers.linearizability.formats.read",
    "checkers.linearizability.formats.recording",
    "checkers.linearizability.formats.semantics",
    "checkers.linearizability.minimize",
    "checkers.linearizability.search",
    "checkers.programs.recording",
    "lab.advice",
    "lab.batch",
    "lab.cli.shrink",
    "lab.cli.suite_commands",
    "lab.cli.try_command",
    "lab.hosts.clocks",
    "lab.hosts.containers",
    "lab.hosts.failing",
    "lab.hosts.file_calls",
    "lab.hosts.processes.machines",
    "lab.hosts.storage.disks",
    "lab.hosts.storage.power_cuts",
    "lab.plan.schedules.situations",
    "lab.plan.schedules.tolerated_faults",
    "lab.simulation",
    "lab.stages.faults.recorded_faults",
    "lab.stages.loading.service_watch",
    "lab.stages.loading.store_aging",
    "lab.stages.observing.monitoring_process",
    "lab.stages.operations.members",
    "lab.systems.rocketmq.clients.grpc",
    "lab.systems.rocketmq.clients.java",
    "lab.systems.rocketmq.clients.pop",
    "lab.systems.rocketmq.observed_behaviour",
    "lab.systems.rocketmq.proxies",
    "lab.systems.toolchains",
    "nemesis.clients",
    "nemesis.network.hold",
    "nemesis.network.iptables",
    "nemesis.processes.power",
    "nemesis.resources",
    "nemesis.restarts",
    "nodes.broker",
    "nodes.client.push_consumer",
    "nodes.proxy",
    "nodes.replication",
    "nodes.store",
)


def test_a_run_imports_an_optional_feature_only_if_its_plan_uses_it():
    assert [name for name in OPTIONAL_FEATURES if find_spec(name) is None] == []
    program = f"import sys, {', '.join(MODULES_OF_EVERY_RUN)}; print(*sys.modules)"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    modules = set(done.stdout.split())
    assert modules.intersection(OPTIONAL_FEATURES) == set()


@pytest.mark.slow
def test_showing_a_run_imports_nothing_of_plans_and_pages():
    modules = imported_by("show", str(ROOT / "tests/released/recordings/valid"))
    assert "checkers.judging.judgement" in modules
    assert modules.isdisjoint(
        {"checkers.report.html", "lab.stages.checking.checked_plan", "lab.stages.loading.load_phase"}
    )


@pytest.mark.slow
def test_checking_a_small_history_imports_nothing_of_clusters(tmp_path):
    history = tmp_path / "history.jsonl"
    history.write_text(
        '{"process": 0, "type": "invoke", "f": "write", "value": 1}\n'
        '{"process": 0, "type": "ok", "f": "write", "value": 1}\n'
        '{"process": 0, "type": "invoke", "f": "read", "value": 1}\n'
        '{"process": 0, "type": "ok", "f": "read", "value": 1}\n'
    )
    modules = imported_by("check", str(history), "--model", "register")
    assert "checkers.api" in modules
    assert modules.isdisjoint(HEAVY)


@pytest.mark.slow
def test_a_command_on_a_running_cluster_imports_nothing_of_plans_and_faults():
    program = "import sys, lab.cli.background_cluster; print(*sys.modules)"
    modules = set(subprocess.run([sys.executable, "-c", program], capture_output=True, text=True).stdout.split())
    assert "lab.apps.control.control_socket" in modules
    assert modules.isdisjoint({*HEAVY, "nemesis", "lab.plan.plan"})


@pytest.mark.slow
def test_the_effects_of_a_fault_and_the_name_of_a_check_need_no_other_declarations():
    program = "import sys, checkers.results.verdict, nemesis.vocabulary as v; v.effects_of('idle'); print(*sys.modules)"
    modules = set(subprocess.run([sys.executable, "-c", program], capture_output=True, text=True).stdout.split())
    assert "nemesis.clients.idle" in modules
    assert modules.isdisjoint({"nemesis.processes.process", "nemesis.network.partition", "checkers.checks", "numpy"})


@pytest.mark.slow
@pytest.mark.parametrize("name", main.commands)
def test_each_command_is_found_in_its_module(name):
    assert main.commands[name].name == name


def test_a_signature_can_be_read_although_a_type_in_it_is_imported_late():
    assert "user_checks" in inspect.signature(judge).parameters
