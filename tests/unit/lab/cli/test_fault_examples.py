"""Each example of `lab faults` runs as it is printed, and a refusal ends with a command that the lab accepts."""

import json
import shlex
import sys

import pytest
from click.testing import CliRunner

from lab.cli.main import main
from lab.plan.fault_reference import sections
from lab.recording.injections import injections
from lab.recording.rundir import RunDir
from nemesis.vocabulary import kind_of
from tests.examples import thorough

EXAMPLES = {entry.example: entry.arguments for section in sections() for entry in section.entries}
FIRST_OF_KIND = {kind_of(example): example for example in reversed(EXAMPLES)}
SHORT = ("--rate", "20", "--clients", "2", "--time-limit", "12s", "--seed", "1")


def lab(monkeypatch, *arguments):
    monkeypatch.setattr(sys, "argv", ["lab", *arguments])
    return CliRunner().invoke(main, arguments)


@pytest.mark.slow
@pytest.mark.parametrize("example", EXAMPLES)
def test_an_example_is_accepted(example, monkeypatch):
    dry_run = lab(monkeypatch, "run", *EXAMPLES[example], "--dry-run")
    assert dry_run.exit_code == 0, dry_run.output


@pytest.mark.slow
@pytest.mark.parametrize("example", [one if one in FIRST_OF_KIND.values() else thorough(one) for one in EXAMPLES])
def test_an_example_takes_effect_in_a_simulation(example, tmp_path, monkeypatch):
    command = ("run", *EXAMPLES[example])
    simulated = lab(monkeypatch, *command, *SHORT, "--simulated", "--json", "--out", str(tmp_path))
    if simulated.exit_code == 2:
        assert "cannot be simulated" in simulated.output
        return
    assert simulated.exit_code == 0, simulated.output
    if kind_of(example) == "idle":  # it breaks nothing, and so is not among the result's faults
        steps = injections(RunDir((tmp_path / "latest").resolve()))
        assert {(step.kind, step.is_proven) for step in steps} == {("idle", True)}
        return
    faults = json.loads(simulated.stdout)["faults"]
    assert any(fault["kind"] == kind_of(example) or example.startswith("roll") for fault in faults), faults
    assert {fault["injection proven"] for fault in faults} == {"true"}


@pytest.mark.parametrize(
    ("typed", "completed"),
    [
        ("--nemesis kill:voter --simulated", "--nemesis kill:voter --simulated --nemesis partition:isolate-leader"),
        ("--nemesis transfer:restarted", "--nemesis transfer:restarted --nemesis kill:follower"),
        ("--simulated --nemesis starve:leader", "--nemesis starve:leader"),
        ("--nemesis block:brokers,port=9092 --simulated", "--nemesis block:brokers,port=9092 --system kafka"),
        ("--workload pipeline --simulated", "--workload pipeline --system kafka"),
        ("--nemesis pause:proxy", "--nemesis pause:proxy --client grpc"),
        ("--system rocketmq --nemesis finalize", None),
        ("--nemesis kill:voter --mode master-slave", None),
        ("--nemesis kill:voter --set noSuchKey=1", None),
    ],
)
def test_a_refusal_ends_with_a_command_only_if_that_is_accepted(typed, completed, monkeypatch):
    refusal = lab(monkeypatch, "run", *typed.split(), "--dry-run")
    assert refusal.exit_code == 2
    offered = shlex.split(refusal.output.partition("Try:")[2])
    assert [word for word in offered if word != "--dry-run"] == (
        ["lab", "run", *completed.split()] if completed else []
    )


@pytest.mark.slow
def test_a_written_fault_gets_its_moment_from_the_offered_command(tmp_path, monkeypatch):
    plan = tmp_path / "plan.toml"
    plan.write_text('cluster = { mode = "dledger" }\nfault = [{ kind = "pause:elected", at = "3s", for = "2s" }]\n')
    refusal = lab(monkeypatch, "run", str(plan), *SHORT, "--simulated", "--out", str(tmp_path))
    assert refusal.exit_code == 2
    _, *offered = shlex.split(refusal.output.partition("Try:")[2])
    assert lab(monkeypatch, *offered).exit_code == 0
