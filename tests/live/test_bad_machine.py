"""Real runs on a machine that stalls at seeded random moments: it is never the broker's fault, and hides none."""

import random

import pytest

from lab.errors import ExitCode
from tests.live.bad_machine import TROUBLES, Disturbance, disturbed_run
from tests.live.judged import FEW_POLLS, events, with_others
from tests.servers import server_or_skip

CLUSTERS = {"own": 'mode = "dledger"\nnamesrvs = 1', "nats": 'system = "nats"'}
KILL = '[[fault]]\nkind = "kill:leader"\nat = "3s"\nfor = "2s"\n'
LOSS = f"""
time_limit = "10s"
cluster = {{namesrvs = 1, replicas = 2, promote_as = "ASYNC_MASTER", promote_by = "restart"}}
master = {{brokerRole = "ASYNC_MASTER"}}
fault = [
    {{kind = "partition", target = "replication", at = "2s", for = "4s"}},
    {{kind = "destroy", target = "broker-a/master", at = "5s"}},
    {{kind = "promote", target = "broker-a/slave", at = "6500ms"}},
]
[load]
rate = 30
{FEW_POLLS}"""
NEEDS = {"freeze": ["cgroup2"], "ctrl-z": [], "disk": ["loop-ext4"], "half-cpu": ["limits"]}
SEED_IN_CI = 1


def seeds(count):
    """Return the cases, in which the troubles take turns."""
    cases = []
    for seed in range(count):
        trouble = TROUBLES[seed % len(TROUBLES)]
        marks = [pytest.mark.live(*NEEDS[trouble]), *([] if seed == SEED_IN_CI else [pytest.mark.thorough])]
        cases.append(pytest.param(seed, trouble, id=f"{seed:02}-{trouble}", marks=marks))
    return cases


def drawn(seed, trouble, latest_s):
    rng = random.Random(seed)
    return Disturbance(trouble, rng.uniform(0.5, latest_s), 0 if trouble == "half-cpu" else rng.uniform(1, 10))


def plan_on(system, seconds, rate=30):
    if system == "nats":
        server_or_skip("nats")
    handling = 'handling = "5ms"\n' if system == "nats" else ""
    return f'time_limit = "{seconds}s"\n[cluster]\n{CLUSTERS[system]}\n[load]\nrate = {rate}\n{FEW_POLLS}{handling}'


def assert_is_recorded(judged, disturbance):
    if disturbance.kind == "half-cpu":
        assert any(event["f"] == "machine-cpu" and event["value"].get("quota") == 0.5 for event in events(judged))
        return
    stalls = [event["value"] for event in events(judged) if event["f"] == "machine-stall"]
    assert ("disk" if disturbance.kind == "disk" else "pause") in {stall["kind"] for stall in stalls}, str(judged)
    assert sum(stall["end"] - stall["begin"] for stall in stalls) / 1e9 > disturbance.seconds / 2
    assert "machine" in {remark["kind"] for remark in judged.verdict["remarks"]}


@pytest.mark.parametrize(("seed", "trouble"), seeds(30))
def test_a_sound_run_is_not_invalid(tmp_path, seed, trouble):
    """An unknown run is listed as an expected failure, with its reasons (pytest -rx)."""
    rate = 300 if trouble == "half-cpu" else 30  # a lower rate hardly reaches the quota
    plan = plan_on("nats" if seed // len(TROUBLES) % 2 else "own", 10, rate) + (KILL if seed % 3 == 0 else "")
    disturbance = drawn(seed, trouble, latest_s=9)
    with with_others():
        judged = disturbed_run(tmp_path, plan, [disturbance])
    assert judged.code in (ExitCode.VALID, ExitCode.UNKNOWN), str(judged)
    assert_is_recorded(judged, disturbance)
    if judged.code == ExitCode.UNKNOWN:
        pytest.xfail(" ".join(judged.verdict["why"]))


@pytest.mark.parametrize(("seed", "trouble"), seeds(15))
def test_a_run_with_a_loss_or_a_stall_is_not_valid(tmp_path, seed, trouble):
    has_loss = seed % 3 != 0
    disturbance = drawn(seed, trouble, latest_s=6)
    # The brokers stop soon after the machine's trouble, but not in the grace period at the start.
    stall = Disturbance("brokers", after_s=max(0.5, 3.5 - disturbance.after_s), seconds=4)
    with with_others():
        if has_loss:
            judged = disturbed_run(tmp_path, LOSS, [disturbance])
        else:
            judged = disturbed_run(tmp_path, plan_on("own", 13), [disturbance, stall])
    assert judged.code in (ExitCode.INVALID, ExitCode.UNKNOWN), str(judged)
    assert_is_recorded(judged, disturbance)
    if has_loss:
        assert judged.verdict["lost"] >= 30, "the cut precedes the destruction by 90 sends"
    else:
        assert "stall" in {finding["type"] for finding in judged.record("C15")["anomalies"]}, str(judged)
