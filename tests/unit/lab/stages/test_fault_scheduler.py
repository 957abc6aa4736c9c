"""Faults happen at their times, and last as long as the plan says."""

import asyncio
import json
import random
import time
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import pytest

from lab.load.workloads.load_clock import LoadClock
from lab.plan.planfile import build_plan
from lab.plan.schedules.faults import FaultPlan, fault_schedule
from lab.recording.journal import Journal
from lab.stages.faults.fault_progress import FaultRecorder
from lab.stages.faults.fault_scheduler import FaultScheduler
from nemesis.catalogue import parse
from nemesis.fault import FaultRun
from nemesis.world import InjectorError, NothingStoredError, ProofTimeouts, World
from tests.unit.nemesis.fake_world import FakeWorld
from tests.unit.nodes.failover_support import VirtualLoop

MS = 1_000_000


def test_a_fault_that_had_to_wait_lasts_as_long_as_another(tmp_path: Path) -> None:
    """A node that shuts down slowly stays down for the planned time, counted from its exit."""
    journal = Journal(tmp_path / "lab.jsonl", time.monotonic_ns())
    fake = FakeWorld()
    terminate = fake.processes.terminate

    async def slow_terminate(node: str, grace_s: float, fault_id: str) -> str:
        await asyncio.sleep(0.5)
        return await terminate(node, grace_s, fault_id)

    fake.processes.terminate = slow_terminate
    world = World(
        network=fake.network,
        processes=fake.processes,
        endings=fake.processes,
        roles=fake.role_reports,
        rng=random.Random(1),
        now_ns=journal.now,
        patience=ProofTimeouts(),
    )
    lasting = 300 * MS
    fault = FaultPlan("f1", "kill:broker-a-0,signal=TERM", 10 * MS, 10 * MS + lasting)
    messages: list[str] = []
    schedule = FaultScheduler((fault,), world, FaultRecorder(journal, tmp_path / "faults.jsonl"), say=messages.append)
    asyncio.run(schedule.run(LoadClock(time.monotonic_ns())))
    journal.close()
    events = [json.loads(line) for line in (tmp_path / "lab.jsonl").read_text(encoding="utf-8").splitlines()]
    injecting, done, healing, healed = events
    assert done["value"]["verified"] is True
    assert done["value"]["t_done"] - injecting["time"] > lasting, "it had to wait for longer than it lasts"
    assert healing["time"] - done["value"]["t_done"] >= lasting
    begun, ended = messages
    assert begun.startswith(f"{done['value']['phrase']} at {injecting['time'] / 1e9:.1f} s: "), (
        "the times of the report"
    )
    assert ended.startswith(f"{done['value']['phrase']} healed at {healed['value']['t_done'] / 1e9:.1f} s: ")


class SlowToStart(FakeWorld):
    """The start of broker-a-0 takes 20 s."""

    def __init__(self) -> None:
        super().__init__()
        start = self.processes.start

        async def slow_start(node: str) -> str:
            await asyncio.sleep(20 if node == "broker-a-0" else 0)
            return await start(node)

        self.processes.start = slow_start


def course_of(steps: list[dict], folder: Path, *, skips: bool = False) -> dict[str, float | str]:
    """Carry out faults in virtual time; return the second of each half by "f1 inject", or "skipped" or "unproven"."""
    faults = fault_schedule(build_plan({"time_limit": "100s", "fault": steps}, "test"), 1)
    fake = SlowToStart()
    loop = VirtualLoop()
    clock = SimpleNamespace(monotonic_ns=lambda: round((loop.time() - zero) * 1e9))
    zero = loop.time()
    journal = Journal(folder / "lab.jsonl", 0, clock)
    world = World(fake.network, fake.processes, fake.role_reports, random.Random(1), journal.now)
    world.ledger.skips_missed = skips
    recorder = FaultRecorder(journal, folder / "faults.jsonl")
    try:
        loop.run_until_complete(FaultScheduler(faults, world, recorder).run(LoadClock(0, clock)))
    finally:
        loop.close()
        journal.close()
    return {
        f"{record.id} {record.action}": (
            round(record.t_done_ns / 1e9) if record.verified.value else "skipped" if record.skipped else "unproven"
        )
        for record in recorder.records
    }


LATE = {"kind": "kill:broker-a-0", "at": "1s", "for": "1s"}


def test_a_fault_counts_from_the_healing_or_the_beginning_of_another(tmp_path: Path) -> None:
    steps = [
        LATE,
        {"kind": "pause:broker-a-1", "after": "f1", "at": "3s", "for": "4s"},
        {"kind": "partition:isolate:broker-a-0", "during": "f2", "at": "1s", "for": "1s"},
        {"kind": "kill:broker-a-1", "after": "f2"},
    ]
    assert course_of(steps, tmp_path) == {
        "f1 inject": 1,
        "f1 heal": 22,
        "f2 inject": 25,
        "f2 heal": 29,
        "f3 inject": 26,
        "f3 heal": 27,
        "f4 inject": 29,
    }


def test_faults_that_wait_for_one_late_healing_keep_their_distance(tmp_path: Path) -> None:
    """They all struck at once, and all but one found their node dead."""
    steps = [LATE, *({"kind": "kill:broker-a-1", "at": f"{at}s", "for": "1s"} for at in (5, 8, 12))]
    course = course_of(steps, tmp_path)
    assert [course[f"f{number} inject"] for number in (2, 3, 4)] == [22, 25, 29]


@pytest.mark.parametrize(("skips", "outcome"), [(True, "skipped"), (False, "unproven")])
def test_a_fault_of_a_dead_node_is_skipped_only_if_the_plan_allows_it(skips, outcome, tmp_path: Path) -> None:
    steps = [
        {"kind": "kill:broker-a-1", "at": "1s", "for": "9s"},
        {"kind": "pause:broker-a-1", "at": "2s", "for": "1s"},
        {"kind": "partition:isolate:broker-a-0", "after": "f2", "at": "1s"},
    ]
    course = course_of(steps, tmp_path, skips=skips)
    assert (course["f2 inject"], "f2 heal" in course) == (outcome, not skips)
    assert course["f3 inject"] == (3 if skips else 4)


def test_a_fault_that_may_be_skipped_hits_those_of_its_targets_that_are_up(tmp_path: Path) -> None:
    steps = [{"kind": "kill:broker-a-1", "at": "1s"}, {"kind": "kill:broker-a-0+broker-a-1", "at": "2s"}]
    assert course_of(steps, tmp_path, skips=True)["f2 inject"] == 2
    assert course_of(steps, tmp_path)["f2 inject"] == "unproven"


@pytest.mark.parametrize(("error", "is_skipped"), [(NothingStoredError, True), (InjectorError, False)])
def test_a_store_without_messages_is_no_target_but_a_broken_injector_is_no_reason_to_skip(error, is_skipped) -> None:
    world = FakeWorld().world
    world.ledger.skips_missed = True
    with mock.patch.object(world.corruption, "corrupt", side_effect=error("no")):
        record = asyncio.run(FaultRun("f1", parse("corrupt:broker-a-0").fault(), world).inject())
    assert (record.verified.value, record.skipped) == (False, is_skipped)
