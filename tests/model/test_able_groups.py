"""Faults that leave a group able to serve never make an outage valid, and never fail a run without one."""

import random
from dataclasses import replace

import pytest

from tests.examples import sampled
from tests.model.exemptions import judged_run
from tests.model.power_cut import POWER_CUT
from tests.model.scenario import STALL, Defect, Fault
from tests.model.truth import SURE_STALL_S

LOAD_S = 44
KINDS = (
    "pause:{follower}",
    "kill:{follower}",
    "partition:isolate:{follower}",
    "partition:[[client-1,client-2],[{follower}]]",
)


def with_faults_of_a_follower(seed):
    """Return a sound scenario in which one follower always has a fault, or had one within the grace period."""
    rng = random.Random(seed)
    kinds = [KINDS[seed % len(KINDS)], rng.choice(KINDS)]
    faults = []
    at_s = rng.uniform(1, 3)
    while at_s < LOAD_S - 6:
        lasting_s = rng.uniform(2, 4)
        kind = kinds[len(faults) % 2].format(follower="broker-a-2")
        faults.append(Fault(kind, round(at_s, 2), round(lasting_s, 2)))
        at_s += lasting_s + rng.uniform(2, 3)
    return replace(
        POWER_CUT,
        seed=seed,
        shape=replace(POWER_CUT.shape, replicas=3),
        settings=POWER_CUT.settings | {"copies": rng.choice(["one", "majority"])},
        time_limit_s=LOAD_S,
        sends=200,
        faults=tuple(faults),
    )


@pytest.mark.parametrize("seed", sampled(range(12), 4))
def test_faults_of_a_spare_follower_never_make_a_stall_valid(seed):
    sound = with_faults_of_a_follower(seed)
    stalled = judged_run(replace(sound, defects=(Defect(STALL, random.Random(seed).uniform(5, 9), 28.0),)))
    assert stalled.truth.needless_stall_s() > SURE_STALL_S
    assert stalled.verdict != "valid"
    assert judged_run(sound).verdict == "valid"
