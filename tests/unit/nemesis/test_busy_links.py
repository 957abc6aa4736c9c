"""The proofs of the fault `line` beside real traffic and beside other faults."""

import asyncio
from dataclasses import replace

import pytest

from nemesis.catalogue import parse
from nemesis.fault import FaultRun, Verified
from nemesis.injectors.impairment import Impairment, ProbeResult, render_deviations
from tests.unit.nemesis.fake_world import FakeWorld

SLOW = Impairment(rate_bps=10e6)


@pytest.mark.parametrize(
    ("result", "is_proven"),
    [
        (ProbeResult(100, (240.0,) * 60, rate_bps=0.3e6), True),  # behind a full queue
        (ProbeResult(100, (0.1,) * 60, rate_bps=10e6), False),  # lost for another reason
        (ProbeResult(100, (0.1,) * 100, rate_bps=0.3e6), False),
        (ProbeResult(100, (240.0,) * 60, rate_bps=90e6), False),
    ],
)
def test_a_queue_explains_lost_and_slow_probes(result, is_proven):
    assert (render_deviations(SLOW, [result]) == []) is is_proven


@pytest.mark.parametrize(("factor", "healed"), [(0.1, Verified.TRUE), (10, Verified.FALSE)])
def test_only_a_better_link_shows_that_a_fault_had_not_lasted(factor, healed):
    fake = FakeWorld()
    crossing = fake.lines.crossing

    async def story():
        line = FaultRun("f1", parse("line:broker-a-0,rate=10mbit").fault(), fake.world)
        assert (await line.inject()).verified is Verified.TRUE
        fake.lines.crossing = lambda pair: replace(crossing(pair), rate_bps=crossing(pair).rate_bps * factor)
        return (await line.heal()).verified

    assert asyncio.run(story()) is healed


@pytest.mark.parametrize("cut", ["power:broker-a-0", "blackhole:broker-a-0"])
@pytest.mark.parametrize("is_mended", [True, False])
def test_links_that_are_healed_during_a_cut_are_measured_after_it(cut, is_mended):
    fake = FakeWorld()

    async def story():
        line = FaultRun("f1", parse("line:broker-a-0,delay=40ms").fault(), fake.world)
        other = FaultRun("f2", parse(cut).fault(), fake.world)
        records = [await line.inject(), await other.inject()]
        impairments = dict(fake.lines.faults)
        records.append(await line.heal())
        fake.lines.faults = {} if is_mended else impairments
        return [record.verified.value for record in (*records, await other.heal())]

    assert asyncio.run(story()) == [True, True, True, is_mended]
