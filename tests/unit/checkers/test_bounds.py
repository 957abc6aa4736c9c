"""RTO and RPO against the bounds of a plan, and the corners of both measurements."""

from typing import Any

import pytest

from checkers.history.event import Event
from checkers.history.meta import MetaError
from checkers.judging.judgement import judge
from checkers.results.verdict import Validity
from tests.unit.checkers.simulated_runs import SimulatedRun, simulate_run
from tests.unit.checkers.story import NODES, Story


def bounded(synchronous: bool, **bounds: Any) -> dict[str, Validity]:
    events: list[Event] = simulate_run(SimulatedRun(synchronous=synchronous))
    events[0].value["bounds"] = bounds
    return {record.checker: record.valid for record in judge(events).records}


@pytest.mark.parametrize(
    ("bound", "expected"), [(7.5, Validity.INVALID), (8.0, Validity.UNKNOWN), (9.0, Validity.VALID)]
)
def test_a_bound_on_recovery_is_broken_undecided_or_kept(bound: float, expected: Validity) -> None:
    assert bounded(True, rto_s=bound)["C14"] is expected


@pytest.mark.parametrize(
    ("synchronous", "bounds", "expected"),
    [
        (True, {"rpo_count": 0, "rpo_s": 0.0}, Validity.VALID),
        (True, {"lost_weak": 10}, Validity.INVALID),
        (True, {"lost_weak": 1000}, Validity.VALID),
        (False, {}, Validity.VALID),  # acknowledged-survive judges the loss; loss-per-fault measures it
        (False, {"rpo_count": 1000, "rpo_s": 10.0}, Validity.VALID),
        (False, {"rpo_count": 100}, Validity.INVALID),
        (False, {"rpo_s": 3.05}, Validity.UNKNOWN),
        (False, {"rpo_s": 1.0}, Validity.INVALID),
    ],
)
def test_a_bound_on_loss(synchronous: bool, bounds: dict[str, float], expected: Validity) -> None:
    assert bounded(synchronous, **bounds)["C16"] is expected


def test_a_group_that_waits_for_nobody_is_called_so() -> None:
    groups = {"broker-a": {"nodes": NODES, "copies": 1, "flush": "SYNC_FLUSH", "role": "SYNC_MASTER"}}
    assert "waits for nobody" in judge(Story(groups=groups).drain("[]").events).promise


@pytest.mark.parametrize(
    "meta",
    [
        {"bounds": {"rto": 5}},
        {"progress": {"grace": 1}},
        {"routing": {"register": 1}},
        {"offsets": {"durables": True}},
    ],
)
def test_a_limit_of_an_unknown_name_is_refused_and_not_ignored(meta: dict[str, Any]) -> None:
    with pytest.raises(MetaError, match="unknown field"):
        judge(Story(**meta).tell("0>s(a) 0<s(a)@0").drain("[a]").events)
