"""Simulated runs whose load is idle for a while: the waits of their faults, their verdicts and their reports."""

import asyncio
from types import SimpleNamespace

import pytest

from checkers.results.reasons import SentenceKind
from checkers.results.summary import RecoveryState
from lab.apps.background.trial import Application, checked_trial
from lab.errors import PlanError
from lab.load.workers.injectors import WorkerProducers
from lab.plan.plan_from_tables import plan_from_tables
from lab.plan.schedules.search_plans import narrowed
from lab.stages.checking.checked_plan import NOWHERE
from nemesis.world import NodeState, PortState
from tests.simulated import SMALL, simulate

IDLE = {"kind": "idle", "at": "0s", "for": "20s"}


@pytest.mark.slow
@pytest.mark.parametrize(("until", "seen"), [("failover", {"failover": True}), ("service", {})])
def test_a_fault_before_the_first_message_ends_with_the_election(until, seen, tmp_path):
    kill = {"kind": "kill:leader", "at": "1s", "await_service": "60s", "until": until, "for": "60s"}
    tables = {**SMALL, "cluster": {"mode": "dledger"}, "time_limit": "26s", "fault": [IDLE, kill]}
    result = simulate(tables, tmp_path)
    assert result.verdict, result.verdict.why
    (fault,) = result.verdict.faults
    assert fault["to"][1] < 15
    assert fault["evidence"]["inject"]["service"]["idle"]
    assert fault["evidence"]["heal"]["reaction"] == seen | {"idle": True}
    assert fault["sends"]["acknowledged_before"] == fault["sends"]["begun"] == 0
    assert "no_risk" not in fault
    assert fault["rto"]["state"] == RecoveryState.NO_DATA
    assert result.verdict.summary.sentences_of(SentenceKind.IDLE)


@pytest.mark.slow
def test_a_power_cut_in_idle_time_loses_the_unsynced_messages(tmp_path):
    faults = [IDLE | {"at": "5s"}, {"kind": "power:all", "at": "5010ms", "for": "1s"}]
    broker = {"flushDiskType": "ASYNC_FLUSH", "flushIntervalCommitLog": 60_000}
    verdict = simulate({**SMALL, "broker": broker, "time_limit": "10s", "fault": faults}, tmp_path).verdict
    assert verdict.summary.lost
    assert {(cause.name, cause.faults) for cause in verdict.summary.causes} == {("power-lost", ("f2",))}


def test_a_load_that_never_begins_is_not_valid(tmp_path):
    faults = [IDLE, {"kind": "kill:follower", "at": "1s", "for": "1s"}]
    verdict = simulate({**SMALL, "time_limit": "10s", "fault": faults}, tmp_path).verdict
    assert verdict.valid.word == "unknown"
    assert verdict.faults[0]["no_risk"] == "nothing-sent"


def test_a_search_does_not_draw_idle_time():
    plan, _ = plan_from_tables({"fault": [IDLE, {"kind": "kill:leader", "at": "1s", "for": "1s"}]})
    assert narrowed(plan).nemesis.faults == ("kill:leader",)


@pytest.mark.parametrize("tables", [{"fault": [IDLE]}, {"nemesis": {"faults": ["idle"]}}])
def test_the_load_of_a_users_program_cannot_be_stopped(tables):
    with pytest.raises(PlanError, match="idle needs the lab's own load"):
        checked_trial(tables, NOWHERE, Application(("true",), "sent (.+)", "orders"))


@pytest.mark.parametrize(("later_state", "silent"), [(NodeState.DEAD, []), (NodeState.RUNNING, ["client-1"])])
def test_a_worker_that_is_killed_before_it_confirms_an_order_is_not_silent(later_state, silent):
    states = {"client-1": NodeState.RUNNING}

    async def ping(host, timeout_s):
        states[host] = later_state
        return PortState.SILENT

    pool = SimpleNamespace(hosts=list(states), state=states.get, ping=ping)
    assert asyncio.run(WorkerProducers(pool).silent_hosts()) == silent
