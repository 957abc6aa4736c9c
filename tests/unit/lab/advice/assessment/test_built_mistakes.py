"""A cluster that cannot start or fail over with the mistakes of its files is a result, with the log line."""

import asyncio
from dataclasses import replace

import pytest

from checkers.declarations.claims import Claims
from lab.advice.assessment.event_result import Result
from lab.advice.assessment.trials.rows import build_row
from lab.errors import SetupError
from lab.plan.node_values import first_with_same_id, number_of
from lab.stages.results.outcome import REFUSAL, Outcome
from lab.stages.starting.start_logs import refusal_in, start_unless_refused
from lab.systems.registry import driver_named
from tests.unit.lab.advice.assessment.sample_rows import EVENT, FAULT, SURVIVED

LINE = "a logged “+sdown master”"


def logged(nodes, **outputs):
    for node, output in outputs.items():
        (nodes / node).mkdir()
        (nodes / node / "stderr").write_text(output)
    return nodes


def test_an_added_node_has_its_own_id_and_the_last_password():
    values = {"id": (0, 1, 1), "login": (1, 2)}
    assert [first_with_same_id(values, index) for index in range(4)] == [0, 1, 1, 3]
    assert [number_of(values, "login", index) for index in range(3)] == [1, 2, 2]


def test_the_most_telling_line_is_quoted(tmp_path):
    nodes = logged(tmp_path, a="1:X # +sdown master lab\n", b="1:X # -failover-abort-no-good-slave master lab\n")
    lines = driver_named("valkey").refusal_lines
    assert refusal_in(nodes, lines.at_failover) == "b logged “-failover-abort-no-good-slave master lab”"
    assert not refusal_in(nodes, lines.at_start)


def test_a_start_ends_at_a_refusal_and_only_then(tmp_path):
    async def start(is_stuck):
        if is_stuck:
            await asyncio.Event().wait()

    nodes = logged(tmp_path, a="ready\nwrong password\n")
    asyncio.run(start_unless_refused(start(False), nodes, ["wrong name"]))
    with pytest.raises(SetupError) as stopped:
        asyncio.run(start_unless_refused(start(True), nodes, ["wrong password"]))
    assert stopped.value.refusal == "a logged “wrong password”"


@pytest.mark.parametrize(("examined", "result"), [({REFUSAL: LINE}, Result.NO_START), ({}, Result.NOT_TRIED)])
def test_a_failed_start_is_a_result_only_with_a_servers_refusal(examined, result):
    row = build_row(EVENT["kill-leader"], Claims(), Outcome(why=("no start",), examined=examined), "", None)
    assert (row.result, LINE in row.reason, row.gate == "invalid") == (result, bool(examined), bool(examined))


@pytest.mark.parametrize(("has_failed_over", "refusal"), [(False, LINE), (True, LINE), (False, "")])
def test_a_missing_failover_is_a_result_only_with_a_built_mistake(has_failed_over, refusal):
    reaction = {"failover": has_failed_over, "producers": has_failed_over}
    fault = FAULT | {"reaction": reaction, "producers": "recovered" if has_failed_over else "after heal"}
    outcome = replace(SURVIVED, examined={"faults": {"leader": fault}, REFUSAL: refusal})
    row = build_row(EVENT["kill-leader"], Claims(), outcome, "", None)
    assert (row.result is Result.NO_FAILOVER) == (row.gate == "invalid") == bool(refusal and not has_failed_over)
