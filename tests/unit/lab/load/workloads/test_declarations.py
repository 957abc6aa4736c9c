"""A workload is declared once: nothing else knows its name, and its refusals and its rate follow from its fields."""

import ast
from pathlib import Path

import pytest

from checkers.history.older_meta import traits_by_name
from checkers.results.reasons import SentenceKind
from lab.plan.plan import ClusterTable, Load, Plan
from lab.plan.workload_catalogue import WORKLOADS
from lab.plan.workload_needs import WORKLOAD, need_mistakes
from lab.systems.registry import driver_of
from tests.simulated import SMALL, simulate

ROOT = Path(__file__).parents[5]
NAME_ENDINGS = ("load.workload", "meta.workload", "settings.workload", "context.workload", "declared.name")
RELEASED = ("queue", "log", "transactions", "pipeline", "timers", "ordered")


def compared_names(source):
    """Return the expressions of a source that decide something by a workload's name."""
    found = []
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Compare):
            operands = [node.left, *node.comparators]
        elif isinstance(node, ast.Subscript):
            operands = [node.slice]
        elif isinstance(node, ast.Match):
            operands = [node.subject]
        else:
            continue
        parts = [ast.unparse(part) for operand in operands for part in getattr(operand, "elts", [operand])]
        is_listed = "workload" in parts and any(part.strip("'").lower() in WORKLOADS for part in parts)
        if is_listed or any(part.endswith(NAME_ENDINGS) for part in parts):
            found.append(ast.unparse(node))
    return found


def test_no_source_decides_by_the_name_of_a_workload():
    found = {}
    for package in ("lab", "checkers", "nemesis", "brokerlab", "tools"):
        for path in (ROOT / package).rglob("*.py"):
            source = path.read_text()
            if (".workload" in source or "declared.name" in source) and (expressions := compared_names(source)):
                found[str(path)] = expressions
    assert found == {}


@pytest.mark.parametrize(
    "source",
    [
        "plan.load.workload == 'log'",
        "history.meta.workload in NAMES",
        "(load.workload, load.client) != USUAL",
        "TYPES[load.workload]",
        "workload == PIPELINE",
        "match load.declared.name:\n case 'log': pass",
    ],
)
def test_each_form_of_such_a_decision_is_found(source):
    assert compared_names(source)


@pytest.mark.parametrize("name", RELEASED)
def test_an_older_history_gets_the_traits_that_a_new_one_records(name):
    assert traits_by_name(name) == WORKLOADS[name].traits


@pytest.mark.parametrize(
    ("system", "load", "accepted"),
    [
        ("python", {}, "queue log transactions timers ordered"),
        ("python", {"consume": "pop"}, "queue transactions timers"),
        ("rocketmq", {"client": "grpc"}, "queue transactions timers ordered"),
        ("kafka", {}, "queue log transactions pipeline"),
        ("nats", {}, "queue log"),
    ],
)
def test_a_workload_is_refused_if_the_client_lacks_one_of_its_needs(system, load, accepted):
    for name in RELEASED:
        plan = Plan(cluster=ClusterTable(system=system), load=Load(workload=name, **load))
        places = [mistake.at for mistake in need_mistakes(plan, driver_of(plan).unmet_needs(plan))]
        assert places == ([] if name in accepted.split() else [WORKLOAD]), name


@pytest.mark.slow
@pytest.mark.parametrize(("workload", "consume"), [("log", "pull"), ("transactions", "pop"), ("timers", "pop")])
@pytest.mark.parametrize(("rate", "is_missed"), [(60, True), (10, False)])
def test_a_workload_reports_its_rate_only_if_it_missed_it(tmp_path, workload, consume, rate, is_missed):
    plan = SMALL | {
        "cluster": {"replicas": 2},
        "master": {"brokerRole": "SYNC_MASTER"},
        "load": {"workload": workload, "consume": consume, "rate": rate, "clients": 2, "queues": 1, "consumers": 0},
        "sites": {"latency": "80ms", "hosts": {"site-a": ["broker-a-0"], "site-b": ["broker-a-1"]}},
        "judge": {"gates": {"send_ok": 20, "deliveries": 0}},
    }
    kinds = [sentence.kind for sentence in simulate(plan, tmp_path).verdict.sentences]
    assert (SentenceKind.OVERLOAD in kinds) == is_missed
