"""The events bounce-leader, pause-follower, slow-disk and disk-full, and which of their results fail a CI job."""

import asyncio
import random
from collections import Counter
from types import SimpleNamespace

import msgspec
import pytest

from checkers.declarations.claims import Claims
from checkers.history.meta import Gates
from lab.advice.assessment.cluster_variant import LIGHT_LOAD, Variant
from lab.advice.assessment.conclusions.verdict import VerdictReason, headline_facts
from lab.advice.assessment.event_result import Row
from lab.advice.assessment.result import Assessment, Candidate
from lab.advice.assessment.trials.rows import build_row
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.events.evidence import Gap, missing_proof
from lab.advice.events.forecasts import forecast_of
from lab.advice.findings.forecast import Loss, Service
from lab.stages.faults.disk_watch import DiskWatch
from lab.stages.results.outcome import Outcome
from nemesis.injectors.disk_injectors import DiskUse
from nemesis.targets import resolve
from nemesis.world import Part, Role, RoleReport
from tests.assessments import made_row
from tests.unit.lab.advice.assessment.sample_rows import EVENT, FAULT

REPLICATED = Claims(replicas=3, successor="any", written=True)


def outcome_with(fault_id, **fault):
    faults = {fault_id: FAULT | {"producers": None, "lasted_s": 0.2} | fault}
    return Outcome("valid", True, 900, 0, 0, (0.4, 0.5), examined={"faults": faults})


@pytest.mark.parametrize(
    ("event", "claims", "loss", "service"),
    [
        ("bounce-leader", {"leads_after_restart": True}, Loss.NONE, Service.CONTINUES),
        ("bounce-leader", {"leads_after_restart": False}, Loss.BOUNDED, Service.CONTINUES),
        ("bounce-leader", {"written": False, "copies": 3, "successor": "in-sync"}, Loss.UNBOUNDED, Service.CONTINUES),
        ("bounce-leader", {"written": False, "copies": 2, "successor": "majority"}, Loss.NONE, Service.CONTINUES),
        ("pause-follower", {"successor": "by-hand"}, Loss.NONE, Service.CONTINUES),
        ("pause-follower", {"copies": 3}, Loss.NONE, Service.STOPS),
        ("pause-follower", {"spreads_leaders": True}, Loss.BOUNDED, Service.CONTINUES),
        ("restart", {"ephemeral": True}, Loss.UNBOUNDED, Service.CONTINUES),
        ("slow-disk", {"replicas": 1}, Loss.NONE, Service.CONTINUES),
        ("slow-disk", {"replicas": 1, "synced": True}, Loss.NONE, Service.DEGRADED),
    ],
)
def test_the_forecast_follows_the_claims(event, claims, loss, service):
    forecast = forecast_of(EVENT[event], msgspec.structs.replace(REPLICATED, **claims))
    assert (forecast.loss, forecast.service) == (loss, service)


@pytest.mark.parametrize(
    ("event", "fault_id", "fault", "gap"),
    [
        ("bounce-leader", "leader", {}, None),
        ("bounce-leader", "leader", {"failover_s": 3.0}, Gap.FAILOVER_CAME_FIRST),
        ("bounce-leader", "bounce", {"failover_s": 3.0}, None),
        ("bounce-leader", "bounce", {"failover_s": 0.1}, Gap.FAILOVER_CAME_FIRST),
        ("pause-follower", "follower", {"sends": {"begun": 9}}, None),
        ("pause-follower", "follower", {"sends": {"begun": 0}}, Gap.NO_SEND_MET_FAULT),
        ("slow-disk", "disk", {"reaction": {"disk": {"fsyncs": 1}}}, None),
        ("slow-disk", "disk", {}, Gap.IDLE_DISK),
        ("disk-full", "disk", {"reaction": {"disk": {"no_space": 1}}}, Gap.NO_ROOM_NEEDED),
        ("disk-full", "disk", {"reaction": {"disk": {"no_space": 1, "served_without_room": True}}}, None),
    ],
)
def test_a_run_counts_only_if_its_fault_has_met_the_cluster(event, fault_id, fault, gap):
    missing = missing_proof(EVENT[event].evidence, outcome_with(fault_id, **fault))
    assert (missing and missing.gap) is gap


def test_sends_that_wait_for_a_quick_restart_do_not_exceed_every_downtime():
    row = build_row(EVENT["bounce-leader"], REPLICATED, outcome_with("leader", producers="after heal"), "", 5.0)
    assert (row.measured.stalls, row.judgement.exceeds_downtime) == (False, False)


@pytest.mark.parametrize(
    ("verdict", "figures", "code_if_named", "code"),
    [
        ("invalid", {"lost": 1}, 1, 1),
        ("invalid", {"never_recovered": True}, 1, 1),
        ("valid", {"exceeds_downtime": True}, 1, 1),
        ("unknown", {"is_decided": True}, 3, 0),
        ("not tried", {}, 3, 0),
    ],
)
def test_a_new_event_fails_a_job_only_by_a_failure_unless_it_is_named(verdict, figures, code_if_named, code):
    def assessment(*, gates_only_loss):
        rows = (Row("old", "Old", "valid"), made_row("new", "New", verdict, gates_only_loss=gates_only_loss, **figures))
        return Assessment(
            (
                Candidate(
                    configuration=Configuration("conf", {}),
                    name="conf",
                    system="nats",
                    title="NATS",
                    version="",
                    shape="",
                    rows=rows,
                ),
            )
        )

    assert assessment(gates_only_loss=False).exit_code == code_if_named
    assert assessment(gates_only_loss=True).exit_code == code
    assert (headline_facts(assessment(gates_only_loss=True)).reason is VerdictReason.VALID_BUT_EXCUSED) is (not code)


@pytest.mark.parametrize(
    ("leaders", "coordinator", "frozen"), [("a", "c", "c"), ("a", "a", "bc"), ("ab", "b", "c"), ("abc", "b", "b")]
)
def test_the_frozen_node_leads_nothing_if_possible_and_is_preferably_the_coordinator(leaders, coordinator, frozen):
    def report(node):
        parts = tuple(Part(leader, Role.MASTER if node == leader else Role.SLAVE) for leader in leaders)
        role = Role.MASTER if node in leaders else Role.SLAVE
        return RoleReport(node, node, "broker", role, parts=parts, coordinates=node == coordinator)

    roles = {node: report(node) for node in "abc"}
    assert {resolve("non-leader", roles, random.Random(seed))[0] for seed in range(20)} == set(frozen)


class FullDisk:
    """A clock, and a disk that has refused the lab's test file and then meets so many requests a second."""

    def __init__(self, each_second):
        self.seconds = 0.0
        self._each_second = each_second

    def now(self):
        return int(self.seconds * 1e9)

    async def sleep_unless_stopped(self, seconds):
        self.seconds += seconds
        return True

    async def use(self, node):
        return DiskUse(*(1 + int(self.seconds * count) for count in self._each_second))


@pytest.mark.parametrize(
    ("each_second", "lasts_s", "is_proven"),
    [(DiskUse(), 15, False), (DiskUse(writes=1), 90, False), (DiskUse(writes=1, no_space=1), 32, True)],
)
def test_a_full_disk_that_clients_do_not_notice_lasts_until_each_queue_has_needed_room(each_second, lasts_s, is_proven):
    disk = FullDisk(each_second)
    system = SimpleNamespace(abilities=SimpleNamespace(checkpoint=None))
    plan = Variant({"load": LIGHT_LOAD}).event_plan(EVENT["disk-full"])
    cluster = SimpleNamespace(plan=plan, system=system, infrastructure=SimpleNamespace(failing_disks=disk))
    watch = DiskWatch(cluster, ["a"], lambda: Counter(fast=50 * disk.seconds, slow=8 * disk.seconds))

    async def evidence():
        await watch.begin()
        assert not await watch.await_lack_of_room(disk, lambda: False, 90 * 10**9)
        return await watch.evidence()

    seen = asyncio.run(evidence())
    assert (seen["served_without_room"], seen["file_system"], disk.seconds) == (is_proven, "ext4", lasts_s)


def test_a_quick_restart_meets_the_gate_of_sends_during_a_fault_even_under_the_light_load():
    plan = Variant({"cluster": {"mode": "dledger", "replicas": 3}, "load": LIGHT_LOAD}).event_plan(
        EVENT["bounce-leader"]
    )
    assert min(plan.load.clients, plan.load.rate * plan.fault[0].lasting.s) > Gates().attempts_per_fault
