"""The example of PostgreSQL without a server: its plans are accepted, and its promise follows from the settings."""

import os
from pathlib import Path

import pytest

from lab.cli.options.plan_with_options import tables_of
from lab.stages.checking.checked_plan import check_tables
from lab.stages.checking.options import RunOptions
from lab.systems.system_files.system_file import system_file_of

EXAMPLE = Path(__file__).resolve().parents[5] / "examples/postgres"


@pytest.mark.parametrize(
    ("name", "settings", "copies", "synced"),
    [
        ("waiting-standby", (), 2, True),
        ("waiting-standby", ("synchronous_commit=remote_write",), 2, False),
        ("waiting-standby", ("synchronous_commit=local",), 1, True),
        ("waiting-standby", ("synchronous_commit=off",), 1, False),
        ("waiting-standby", ("fsync=off",), 2, False),
        ("asynchronous-standby", (), 1, True),
        ("concurrent-inserts", (), 2, True),
    ],
)
def test_the_promise_of_a_plan(name, settings, copies, synced, monkeypatch):
    monkeypatch.setattr(os, "geteuid", lambda: 0)  # only root may start the servers, which run as the user nobody
    monkeypatch.setattr("lab.hosts.processes.other_user._is_mapped", lambda number, table: True)
    monkeypatch.setattr(
        "lab.systems.system_files.programs._executable", lambda *_: "/bin/sh"
    )  # PostgreSQL may be missing
    plan = check_tables(*tables_of(EXAMPLE / f"{name}.toml", RunOptions(settings=settings))).plan
    promise = system_file_of(plan).promise(plan)
    assert (promise.copies, promise.synced, promise.needs) == (copies, synced, {"replica": copies})
