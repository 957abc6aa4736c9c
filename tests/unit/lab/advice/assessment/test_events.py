"""The events of an assessment: their order, their help, and their proofs that messages were at risk."""

import pickle
from dataclasses import replace

import pytest

from lab.advice.assessment.cluster_variant import Variant
from lab.advice.assessment.trials.examination import Examination
from lab.advice.assessment.trials.rows import build_row
from lab.advice.events.catalogue import CATALOGUE, EVENTS, events_of
from lab.advice.events.evidence import Gap, consumer_held_messages, missing_proof
from lab.stages.operations.restarts import NodeRestarts
from lab.stages.results.outcome import read_outcome
from nemesis.injectors.planned_restarts import Handover
from nemesis.world import InjectorError
from tests.simulated import SMALL, simulate
from tests.typed_commands import typed
from tests.unit.lab.advice.assessment.sample_rows import EVENT, gap_of

STOPPED = {"before": {"producers": False}}
UNNOTICED = {"reaction": {"failover": False}, "producers": "none visible"}


@pytest.mark.parametrize(
    ("event", "faults", "gap"),
    [
        ("kill-leader", {"leader": {}}, None),
        ("kill-leader", {"leader": UNNOTICED}, Gap.LEADER_NOT_MISSED),
        ("kill-leader", {"leader": UNNOTICED | {"producers": "after heal"}}, None),
        ("kill-leader", {"leader": {"no_risk": "empty-queue"}}, Gap.EMPTY_QUEUE),
        ("lag-then-lose-leader", {"lag": {}, "leader": {}}, Gap.NO_LAG),
        ("lag-then-lose-leader", {"lag": {}, "leader": {"before": {"producers": True, "behind": ["b"]}}}, None),
        ("lag-then-lose-leader", {"lag": {}, "leader": STOPPED}, None),
        ("disk-full", {"disk": UNNOTICED}, Gap.NO_ROOM_NEEDED),
        ("disk-full", {"disk": {"producers": "after heal"}}, None),
        ("kill-consumer", {"backlog": {}, "consumer": {}}, Gap.IDLE_CONSUMER),
        ("power-all", {"all": {"no_risk": "empty-queue"}}, Gap.EMPTY_QUEUE),
    ],
)
def test_each_event_asks_for_its_own_proofs(event, faults, gap):
    assert gap_of(EVENT[event], faults) is gap


def test_no_event_is_survived_without_a_steady_load():
    assert {gap_of(event, faults) for event in EVENTS for faults in ({}, {"leader": STOPPED})} == {Gap.NO_STEADY_LOAD}


def test_an_event_without_evidence_is_refused():
    with pytest.raises(ValueError, match="needs a proof"):
        replace(EVENTS[0], evidence=())


def test_events_of_roles_and_upgrades_have_their_places_and_all_proofs_can_go_to_a_worker():
    events = events_of(Variant(SMALL).target, ("1.0", "2.0"))
    last = [
        "kill-namesrv",
        "lag-then-lose-leader",
        "old-master-returns",
        "restart",
        "restart-all",
        "upgrade",
        "rollback",
    ]
    assert [event.name for event in events[-7:]] == last
    evidence = [event.evidence for event in events]
    assert pickle.loads(pickle.dumps(evidence)) == evidence


def test_the_help_has_every_event():
    text = " ".join(typed("lab", "assess", "--help")[1].split())
    assert [entry.name for entry in CATALOGUE if f"{entry.name} {entry.help}" not in text] == []


@pytest.mark.slow
@pytest.mark.parametrize("handover", [Handover.DONE, Handover.FAILED])
def test_the_row_of_a_whole_run_has_its_handover_and_needs_its_evidence(handover, tmp_path, monkeypatch):
    async def refuse(*_):
        raise InjectorError("refused")

    if handover is Handover.FAILED:
        monkeypatch.setattr(NodeRestarts, "hand_over", refuse)
    cluster = Variant({**SMALL, "simulated": True})
    event = EVENT["restart"]
    folder = simulate(cluster.event_plan(event), tmp_path).folder
    outcome = replace(read_outcome(folder.verdict), folder=str(folder.path))
    row = build_row(event, cluster.claims, Examination({"restart": event.evidence}, {})(outcome), "", None)
    assert (row.verdict, row.measured.handover, row.to_json()["handover"]) == ("valid", handover, handover.value)
    unproven = Examination({"restart": [consumer_held_messages]}, {})(replace(outcome, redelivered=0))
    row = build_row(event, cluster.claims, unproven, "", None)
    assert row.verdict == "unknown"
    assert row.reason.startswith(missing_proof([consumer_held_messages], unproven).text)
