"""The window that each event gets, and what its row concludes from it."""

import pytest
from msgspec.structs import replace

from checkers.declarations.claims import Claims
from lab.advice.assessment.conclusions.table import Result, row_result
from lab.apps.fault_steps.target import Target
from lab.plan.planfile import build_plan
from lab.plan.topology import topology_of
from tests.unit.lab.advice.assessment.sample_rows import EVENT, row

RAFT = Claims(replicas=3, copies=2, written=True, synced=True, successor="majority", election_s=10)
TOPOLOGY = topology_of(build_plan({"cluster": {"mode": "dledger"}}, "the test's plan"))


@pytest.mark.parametrize(
    ("event", "claims", "fault"),
    [
        ("power-leader", RAFT, "power:leader,window=replication"),
        ("power-leader", Claims(), "power:leader,window=fsync"),
        ("power-all", RAFT, "power:all,window=fsync"),
        ("kill-leader", Claims(), "kill:leader"),
        ("kill-leader", replace(RAFT, lag_s=1.5), "kill:leader,window=replication,longest=150ms"),
    ],
)
def test_a_window_stops_what_the_messages_depend_on_and_stays_below_the_timers(event, claims, fault):
    assert EVENT[event].steps(Target(claims, TOPOLOGY, 1.0))[0]["kind"] == fault


@pytest.mark.parametrize(
    ("stopped", "targets", "acknowledged", "result"),
    [
        ("replication", 1, 0, Result.PROMISED),
        ("replication", 1, 2, Result.AT_RISK),
        ("fsync", 3, 2, Result.AT_RISK),
        ("fsync", 1, 2, Result.PROMISED),
    ],
)
def test_an_early_acknowledgement_is_a_risk_unless_other_replicas_cover_it(stopped, targets, acknowledged, result):
    window = {"stopped": stopped, "length_s": 0.2, "begun": 5, "acknowledged": acknowledged, "withheld": 3}
    shown = row(claims=RAFT, targets=TOPOLOGY.brokers[:targets], sends={"window": window})
    assert (row_result(shown), shown.judgement.is_promised) == (result, result is Result.PROMISED)
    assert shown.to_json()["evidence"].items() >= {"count": 5, "acknowledged": acknowledged, "window_s": 0.2}.items()
