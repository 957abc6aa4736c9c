"""Random faults keep coming for the whole run, at the pace that the user asks for, and stored runs keep theirs."""

import json
import tomllib
from itertools import pairwise

import pytest
from click.testing import CliRunner

from lab.cli.main import main
from lab.cli.trial_plan import _with_few_faults
from lab.plan.planfile import build_plan, write_plan
from lab.plan.schedules.faults import fault_schedule
from lab.stages.checking.checked_plan import check_plan

JEPSEN = "--nemesis partition --nemesis kill --nemesis pause --time-limit 10m"
LONG = {"time_limit": "10m", "cluster": {"mode": "dledger"}, "nemesis": {"faults": ["kill", "pause", "blackhole"]}}


def invoke(options):
    return CliRunner().invoke(main, f"run --simulated --dry-run --json --seed 1 {options}".split())


def dry_run(options):
    return json.loads(invoke(options).stdout)


def shapes(options):
    return {fault["fault"].removeprefix("partition:") for fault in dry_run(f"--time-limit 5m {options}")["faults"]}


@pytest.mark.parametrize(
    ("options", "interval_s"),
    [
        (JEPSEN, 15),
        (f"{JEPSEN} --interval 5s", 5),
        (f"{JEPSEN} --set nemesis.interval=1m", 60),
        (f"{JEPSEN} --set nemesis.lasting=24s", 30),
        ("--time-limit 10m --interval 20s", 20),  # in place of the default plan's count
        ("--time-limit 10m --nemesis roll --interval 1m", 60),
    ],
)
def test_faults_come_one_after_the_other_for_the_whole_time(options, interval_s):
    faults = dry_run(options)["faults"]
    assert len(faults) == 600 // interval_s - 2
    assert faults[0]["at_s"] < 1.5 * interval_s < 600 - faults[-1]["at_s"] <= 2 * interval_s
    assert all(earlier["healed_s"] < later["at_s"] for earlier, later in pairwise(faults))


@pytest.mark.parametrize("fault", ["destroy:follower", "roll", "corrupt:one", "pause:one,when=elected"])
def test_a_fault_that_cannot_recur_keeps_the_run_at_the_least_count(fault):
    plan = build_plan(LONG | {"nemesis": {"faults": ["kill:leader", fault]}}, "test")
    assert sum(not one.id.endswith("cause") for one in fault_schedule(plan, 1)) == 2


def test_a_short_run_has_each_fault_and_says_that_they_come_faster():
    preview = dry_run(f"{JEPSEN} --time-limit 30s --interval 20s")
    assert len(preview["faults"]) == 3
    assert any("every 6 s instead of every 20s" in remark for remark in preview["remarks"])
    assert not any("instead of every" in remark for remark in dry_run(JEPSEN)["remarks"])


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ("--interval 1s", "2s or more"),
        ("--interval 5s --set nemesis.count=3", "both say how many"),
        ("--interval 5s --set nemesis.adaptive=true", "no effect on adaptive faults"),
        ("--set nemesis.lasting=2s..8s", "is a range; write one length of time, such as 2s or 8s"),
    ],
)
def test_an_impossible_pace_is_refused(options, words):
    result = invoke(f"{JEPSEN} {options}")
    assert (result.exit_code, words in " ".join(result.stderr.split())) == (2, True), result.stderr


def test_a_bare_partition_draws_the_shapes_that_fit():
    isolations = {"isolate-one,clients=free", "isolate-leader,clients=free"}
    assert shapes("--nemesis partition") == {*isolations, "halves", "ring", "bridge"}
    assert shapes("--nemesis partition --mode master-slave") == {*isolations, "halves"}
    assert shapes("--nemesis partition --replicas 1") == {"isolate-one"}
    assert shapes("--nemesis partition,clients=split") == {"isolate-one,clients=split", "isolate-leader,clients=split"}


def test_a_stored_run_keeps_its_schedule():
    of_earlier_release = build_plan(LONG | {"versions": {"brokerlab": "0.11.0"}}, "stored")
    times_s = [
        (fault.at_ns // 10**9, (fault.heal_ns - fault.at_ns) / 1e9) for fault in fault_schedule(of_earlier_release, 1)
    ]
    assert times_s == [(138, 72.0), (249, 72.0), (368, 72.0)]
    ran = check_plan(build_plan(LONG, "test")).plan
    assert fault_schedule(build_plan(tomllib.loads(write_plan(ran)), "stored"), 1) == fault_schedule(ran, 1)
    assert len(fault_schedule(ran, 1)) == 38


def test_a_long_trial_of_programs_has_long_outages():
    tables = {"time_limit": "12m", "nemesis": {"faults": ["partition:isolate-producer"]}}
    faults = fault_schedule(build_plan(_with_few_faults(tables), "test"), 1)
    assert [(fault.heal_ns - fault.at_ns) / 1e9 for fault in faults] == [129.6, 129.6]
