"""Which known losses a version has, which of them an upgrade adds, and which remedies a cluster has."""

from types import SimpleNamespace

import pytest

from checkers.results.summary import Cause
from lab.advice.assessment.cluster_variant import COMMON_LOAD, Variant
from lab.advice.assessment.trials.advice import AdviceSearch
from lab.advice.assessment.trials.candidate_result import candidate_result
from lab.advice.assessment.trials.candidate_runs import CandidateRuns, Gate
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.events.catalogue import EVENTS
from lab.advice.events.exposures import exposures_of, unavoidable_loss
from lab.plan.system_names import ENTRIES
from lab.stages.results.outcome import Outcome
from lab.systems.driver import Review
from lab.systems.registry import driver_named
from lab.systems.rocketmq.apache.release import Release

UNCLEAN = "unclean.leader.election.enable"
STOCK = "rocketmq/sync-master-stock"
LONE = "rocketmq/controller-lone-master"


@pytest.fixture(autouse=True)
def without_servers(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr("lab.systems.system_files.programs.refused_faults", lambda file, plan: {})
    for system in ("rocketmq", "kafka"):
        monkeypatch.setattr(type(driver_named(system)), "installed_review", lambda self, plan: Review())
    monkeypatch.setattr("lab.systems.rocketmq.apache.release.release", lambda name, part: Release(name, tmp_path))


def exposures(system, version, upgrade_to="", advice=None, cluster=None, **tables):
    """Return the known losses of a cluster by the names of their plans."""
    users = Variant({"cluster": {"system": system, "version": version, **(cluster or {})}, **tables})
    return {each.loss.run.split()[0]: each for each in exposures_of(users, advice or {}, upgrade_to)}


@pytest.mark.parametrize(
    ("system", "version", "upgrade_to", "added"),
    [
        ("kafka", "3.9.1", "4.1.0", []),
        ("valkey", "redis-7.2.11", "9.1.0", []),
        ("nats", "2.10.22", "2.12.1", []),
        ("nats", "2.12.1", "2.14.11", []),
        ("nats", "2.14.11", "2.15.1", ["nats-catch-up"]),
        ("nats", "2.12.1", "mirror:5000/nats:2.15-alpine", ["nats-catch-up"]),
        ("nats", "2.12.1", "nats:latest", []),
        ("nats", "2.15.1", "2.15.4", []),
        ("rocketmq", "4.9.7", "5.3.3", [STOCK, "rocketmq/full-disk", "rocketmq/typed-topics"]),
        ("rocketmq", "5.3.1", "5.3.2", ["rocketmq/typed-topics"]),
        ("rocketmq", "5.3.2", "5.3.3", []),
        ("rocketmq", "5.3.3", "5.5.1", []),
    ],
)
def test_an_upgrade_adds_only_what_the_old_version_is_known_to_lack(system, version, upgrade_to, added):
    found = exposures(system, version, upgrade_to)
    assert found
    assert [plan for plan, each in found.items() if each.is_added_by_upgrade] == added


@pytest.mark.parametrize(
    ("version", "plans"),
    [("2.10.22", {"nats-kills"}), ("2.10.23", set()), ("2.14.11", set()), ("2.15.0", {"nats-catch-up"})],
)
def test_a_defect_belongs_to_its_range_of_versions(version, plans):
    assert exposures("nats", version).keys() & {"nats-kills", "nats-catch-up"} == plans


@pytest.mark.parametrize(
    ("version", "tables", "plan", "is_remedied"),
    [
        ("4.1.0", {}, "kafka-unclean", True),
        ("4.1.0", {"broker": {UNCLEAN: False}, "topic": {UNCLEAN: "true"}}, "kafka-unclean", False),
        ("4.1.0", {"client": {"acks": "all"}}, "kafka-acks", True),
        ("4.1.0", {"client": {"acks": "1"}}, "kafka-acks", False),
        ("4.1.0", {}, "kafka-late-commit", False),
        ("4.1.0", {"load": {"client": "java"}}, "kafka-late-commit", True),
        ("3.9.1", {"load": {"client": "java"}}, "kafka-late-commit", False),
    ],
)
def test_a_remedy_counts_if_it_is_in_force_and_the_version_obeys_it(version, tables, plan, is_remedied):
    assert exposures("kafka", version, **tables)[plan].is_remedied is is_remedied


@pytest.mark.parametrize("table", ["master", "slave", "namesrv"])
def test_a_remedy_counts_only_on_the_node_that_acknowledges(table):
    found = exposures("rocketmq", "5.5.1", **{table: {"inSyncReplicas": 2}})[STOCK]
    assert found.is_remedied is (table == "master")
    assert found.protective_settings == ({"inSyncReplicas": "2"} if found.is_remedied else {})


def test_a_setting_that_the_lab_adds_for_its_runs_is_no_remedy_of_the_user(tmp_path):
    tables = {"cluster": {"system": "kafka", "version": "4.1.0"}, "client": {"auto.offset.reset": "latest"}}
    runs = CandidateRuns(Configuration("conf", tables), "conf", COMMON_LOAD, tmp_path, Gate(), is_local=False)
    assert not runs.baseline.lacking({"auto.offset.reset": "earliest"})
    runs.events = []
    found = candidate_result(runs, SimpleNamespace()).exposures
    assert [each.is_remedied for each in found if each.loss.run == "kafka-offset-reset"] == [False]


def test_a_defect_that_loses_nothing_is_named_and_is_no_exposure(tmp_path):
    tables = {"cluster": {"system": "nats", "version": "2.12.1"}}
    runs = CandidateRuns(Configuration("conf", tables), "conf", COMMON_LOAD, tmp_path, Gate(), is_local=False)
    runs.events = []
    result = candidate_result(runs, SimpleNamespace())
    named, exposed = ({each.loss.id for each in found} for found in (result.known_defects, result.exposures))
    assert ("nats-hidden-stream" in named - exposed, "nats-power" in exposed - named) == (True, True)


@pytest.mark.parametrize(("version", "plans"), [("2.12.1", ["nats-power", "nats-power-one"]), ("2.10.22", [])])
def test_advice_avoids_the_losses_whose_remedy_it_completes(version, plans):
    found = exposures("nats", version, advice={"sync_interval": "always"})
    assert [plan for plan, each in found.items() if each.is_remedied_by_advice] == plans


@pytest.mark.parametrize("replicas", [2, 3])
def test_a_lone_master_has_a_remedy_in_a_pair_and_other_modes_have_other_losses(replicas):
    found = exposures("rocketmq", "5.5.1", cluster={"mode": "controller", "replicas": replicas})
    assert found[LONE].is_unavoidable is (replicas == 3)
    assert {each.loss.mode for each in found.values()} == {"", "controller"}


@pytest.mark.parametrize(
    ("cause", "matched", "is_unavoidable"),
    [("unknown", ["full-ext4"], True), ("unknown", [], False), ("taken-over", ["full-ext4"], False)],
)
def test_no_setting_is_tried_against_a_named_defect_without_a_remedy(cause, matched, is_unavoidable):
    users = Variant({"cluster": {"system": "rocketmq", "version": "5.5.1"}})
    assert bool(unavoidable_loss(users, "disk-full", [Cause(cause, "lost", 9)], matched)) is is_unavoidable


def test_each_loss_was_seen_within_its_range_and_its_sound_version_is_outside():
    for loss in (loss for name in ENTRIES for loss in driver_named(name).known_losses()):
        assert all(version in loss.affects for version in loss.seen_in), loss
        assert not any(remedy.version in loss.affects for remedy in loss.remedies if remedy.version), loss


@pytest.mark.parametrize("system", ENTRIES)
def test_ids_are_unique_and_only_defects_break_promises(system):
    losses = driver_named(system).known_losses()
    assert len({loss.id for loss in losses}) == len(losses)
    assert [loss.id for loss in losses if loss.affects.is_by_design and loss.breaks] == []


@pytest.mark.parametrize(
    ("version", "mode", "settings", "broken"),
    [
        ("5.5.1", "controller", {"allAckInSyncStateSet": "true"}, {"controller-unapproved-shrink", "full-disk"}),
        ("5.5.1", "controller", {}, {"full-disk"}),
        ("5.3.4", "controller", {"allAckInSyncStateSet": "true"}, {"full-disk"}),
        ("5.2.0", "dledger", {}, {"dledger-miscounted-log", "dledger-uncommitted-entries", "dledger-early-sends"}),
        ("5.1.4", "dledger", {}, {"dledger-early-sends"}),
        ("5.3.0", "master-slave", {"flushDiskType": "SYNC_FLUSH"}, {"failed-sync", "early-checkpoint"}),
    ],
)
def test_a_defect_breaks_a_promise_only_if_the_settings_make_it(version, mode, settings, broken):
    users = Variant({"cluster": {"system": "rocketmq", "version": version, "mode": mode}, "broker": settings})
    losses = [exposure.loss for exposure in exposures_of(users, {})]
    assert {loss.id for loss in losses if loss.breaks_promise_of(users.claims)} == broken | {"full-ext4"}


@pytest.mark.parametrize(("version", "is_unavoidable"), [("3.9.1", False), ("4.1.0", True)])
def test_a_loss_by_an_empty_leader_has_a_remedy_where_kafka_lacks_eligible_replicas(tmp_path, version, is_unavoidable):
    tables = {"cluster": {"system": "kafka", "version": version}, "broker": {"min.insync.replicas": 2}}
    runs = CandidateRuns(Configuration("conf", tables), "conf", COMMON_LOAD, tmp_path, Gate(), is_local=False)
    event = next(event for event in EVENTS if event.name == "lag-then-lose-leader")
    advice = AdviceSearch(event, runs.baseline, Outcome()).advice(describe=None)
    assert (advice.is_unavoidable, "eligible.leader.replicas" in advice.text) == (is_unavoidable, not is_unavoidable)
