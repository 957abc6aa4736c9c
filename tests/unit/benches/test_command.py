"""The command line that all benches share."""

import json
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import click
import pytest
from click.testing import CliRunner

from benches.__main__ import BENCHES, main
from benches.bench import Bench
from benches.support.figures import Figure
from lab.cli.options.plan_with_options import plan_of

ROOT = Path(__file__).resolve().parents[3]


def run(bench, *words):
    return CliRunner().invoke(bench.command(), words)


@pytest.fixture
def bench(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("benches.bench.machine", lambda: {"cpus": 2})

    def slow(session):
        session.notes.append("a note")
        yield Figure("start", 3.0, "s", 2.0)

    return Bench("planted", "", {"slow": slow, "fast": lambda session: [Figure("stop", 1.0, "s", 2.0)]}, "out.json")


def test_chosen_parts_are_printed_and_written(bench):
    done = run(bench)
    assert (done.exit_code, "NOT MET" in done.stdout, "note: a note" in done.stdout) == (0, True, True)
    written = json.loads(Path("out.json").read_text())
    assert [(row["name"], row["met"]) for row in written["figures"]] == [("start", False), ("stop", True)]
    assert (written["machine"], written["notes"]) == ({"cpus": 2}, ["a note"])
    assert written["origin"]["machine"] in done.stdout
    for words in (["--only", "slow", "--only", "fast"], ["--only", "slow,fast"]):
        assert run(bench, *words).stdout.partition("Measured")[0] == done.stdout.partition("Measured")[0]
    assert [row["name"] for row in json.loads(run(bench, "--only", "fast", "--out", "-").stdout)["figures"]] == ["stop"]
    assert run(bench, "--only", "none").exit_code == 2


def test_an_optional_part_runs_if_it_is_named_or_its_option_is_given(bench):
    optional = replace(bench, options=(click.Option(["--pace"]),), optional_parts={"slow": "pace"})

    def measured(*words):
        return [row["name"] for row in json.loads(run(optional, *words, "--out", "-").stdout)["figures"]]

    assert [measured(), measured("--only", "slow"), measured("--pace", "1")] == [["stop"], ["start"], ["start", "stop"]]


def test_recovery_times_of_both_systems_are_compared(monkeypatch):
    """The runs are replaced, but their plans are built. After a blackhole the release does not recover."""
    plans = []

    def run_cell(cell, turn, out):
        plans.append(plan_of(ROOT / cell.plan, cell.options))
        rto = [0.1, 0.5] if cell.options.version is None else [1.0, 2.0] if cell.fault == "kill" else None
        return SimpleNamespace(verdict="valid", why=(), rto={"rto": rto})

    monkeypatch.setattr("benches.rocketmq.run_cell", run_cell)
    monkeypatch.setattr("benches.rocketmq._release", lambda version: SimpleNamespace(version=version))
    done = CliRunner().invoke(main, ["rocketmq", "--only", "rto", "--client", "java-1s", "--runs", "2", "--out", "-"])
    written = json.loads(done.stdout)
    assert [(row["name"], row["ours"], row["goal"]) for row in written["figures"]] == [
        ("RTO, kill of the leader, client java-1s", 0.5, 2.0),
        ("RTO, blackhole of the leader, client java-1s", 0.5, None),
    ]
    assert "no recovery was measured" in written["notes"][0]
    assert [plan.cluster.system == "rocketmq" for plan in plans] == [False, True, True, False] * 2
    assert {plan.load.client for plan in plans} == {"java"}


def test_every_bench_has_a_help_page():
    for bench in BENCHES:
        assert bench.summary in " ".join(run(bench, "--help").output.split())
