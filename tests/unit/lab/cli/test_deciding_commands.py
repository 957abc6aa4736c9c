"""A run that lacks something names the command that provides it: before the start, or after an unknown verdict."""

import shlex
from dataclasses import fields

import pytest
from click.testing import CliRunner

from checkers.explanation.run_changes import RunChange, changed_command
from checkers.history.meta import Meta
from checkers.results.verdict import Validity
from lab.cli import run_commands
from lab.cli.main import main
from lab.cli.options.plan_with_options import plan_of
from lab.errors import ExitCode
from lab.plan.planfile import build_plan
from lab.stages.checking.options import RunOptions
from lab.stages.checking.reachable_gates import gate_warnings, refuse_unreachable_gates
from tests.simulated import SMALL, simulate

SLOW = {**SMALL, "load": {**SMALL["load"], "rate": 8}}
EARLY = {**SLOW, "fault": [{"kind": "pause:follower", "at": "1500ms", "for": "4s"}]}
SHORT = {**SLOW, "fault": [{"kind": "pause:follower", "at": "4s", "for": "1500ms"}]}
BUSY = {**SMALL, "load": {**SMALL["load"], "consumers": 1, "handling": "100ms"}, "drain": {"consume_within": "1s"}}
LACKING = {
    "early fault": EARLY,
    "short fault": SHORT,
    "no consumers": {**SMALL, "load": {**SMALL["load"], "consumers": 0}, "judge": {"gates": {"deliveries": 50}}},
    "few deliveries": {**SMALL, "judge": {"gates": {"deliveries": 400}}},
    "backlog": BUSY,
    "backlog and few deliveries": {**BUSY, "judge": {"gates": {"deliveries": 150}}},
    "missed election": {
        **SMALL,
        "nemesis": {"faults": ["pause:that-node,when=elected,within=8s", "line:follower,delay=1ms"]},
    },
}


def plan_of_command(command):
    asked = run_commands.run.make_context("run", shlex.split(command)[2:]).params
    options = {field.name: asked[field.name] for field in fields(RunOptions) if field.name in asked}
    return plan_of(asked["plan"], RunOptions(**options))


@pytest.mark.slow
@pytest.mark.parametrize("tables", LACKING.values(), ids=LACKING)
def test_the_command_after_an_unknown_run_gives_a_verdict(tables, tmp_path):
    first = simulate(tables, tmp_path).verdict
    assert first.valid is Validity.UNKNOWN
    (command,) = first.advice
    assert simulate(plan_of_command(command), tmp_path).verdict.valid is Validity.VALID


def test_a_change_replaces_every_spelling_of_its_option():
    typed = "lab run --rate=2 --set load.rate=3 --set a=b --time-limit 10s --simulated"
    changes = [RunChange(rate=9), RunChange(rate=20, time_limit_s=40), RunChange(needs_real_cluster=True)]
    assert changed_command(typed, Meta(rate=3), changes) == "lab run --set a=b --rate 20 --time-limit 40s"


def test_there_is_no_command_for_opposite_changes_or_another_program():
    assert changed_command("lab run", Meta(rate=10), [RunChange(rate=5), RunChange(rate=20)]) is None
    assert changed_command("pytest", Meta(rate=10), [RunChange(rate=20)]) is None


@pytest.mark.parametrize(("tables", "rate"), [(EARLY, 20), (SHORT, 20)])
def test_written_times_that_leave_too_few_sends_get_a_warning_with_the_rate(tables, rate):
    (warning,) = gate_warnings(build_plan(tables, "plan"))
    assert f"--rate {rate} " in warning
    assert not gate_warnings(build_plan({**tables, "load": {"rate": rate}}, "plan"))


@pytest.mark.parametrize("gate", ["send_ok", "warm_send_ok", "attempts_per_fault", "recovered_send_ok"])
def test_a_gate_beyond_the_longest_wait_is_refused_with_a_command_that_is_accepted(gate, monkeypatch):
    def dry_run(words):
        monkeypatch.setattr("sys.argv", ["lab", *words])
        return CliRunner().invoke(main, words)

    typed = ["run", "--nemesis", "pause:leader", "--rate", "2", "--simulated", "--dry-run", "--set"]
    assert dry_run([*typed, f"judge.gates.{gate}=300"]).exit_code == ExitCode.VALID
    refused = dry_run([*typed, f"judge.gates.{gate}=1000"])
    assert refused.exit_code == ExitCode.USAGE
    offered = shlex.split(refused.output.partition("Try:")[2])
    assert dry_run(offered[offered.index("run") :]).exit_code == ExitCode.VALID


@pytest.mark.parametrize(
    ("typed", "has_command"),
    [
        ("run --nemesis kill:voter --rate 2 --dry-run", True),
        ("run --nemesis starve:leader --rate 2 --simulated --dry-run", True),
        ("run --vary replicas=3,5 --rate 2 --simulated --dry-run", True),
        ("run --vary rate=2,200 --simulated --dry-run", True),
        ("search dledger --as-written --rate 2", False),
    ],
)
def test_such_a_gate_is_refused_beside_other_needs_and_in_batches(typed, has_command, monkeypatch, tmp_path):
    words = [*typed.split(), "--set", "judge.gates.send_ok=5000", "--out", str(tmp_path)]
    monkeypatch.setattr("sys.argv", ["lab", *words])
    refused = CliRunner().invoke(main, words)
    assert refused.exit_code == ExitCode.USAGE
    assert ("Try:" in refused.output) is has_command


@pytest.mark.parametrize("expect", ["unknown", "invalid"])
def test_a_plan_that_expects_an_unknown_verdict_or_any_violation_may_miss_its_gates(expect):
    refuse_unreachable_gates(build_plan({**SLOW, "judge": {"expect": expect, "gates": {"send_ok": 1e6}}}, "plan"))
