"""The step command in plans: its checks, its listing, its secrets, and what keeps or refuses it."""

import tomllib

import pytest

from checkers.text.passwords import masked_program_arguments, secrets_in
from lab.batch.repeatable_plans import repeatable_plan
from lab.batch.smaller_plans import smaller, written_out
from lab.errors import PlanError
from lab.plan import planfile
from lab.plan.duration import Duration
from lab.plan.fault_tables import command_keys, parse_command
from lab.plan.plan import FaultStep
from lab.plan.planfile import plan_tables, write_plan
from lab.plan.schedules.faults import fault_schedule
from lab.recording.rundir import RunDir
from lab.stages.checking.checks import mistakes_of
from lab.stages.foreign_programs import render_foreign_programs
from lab.stages.preview import preview
from nemesis.command_step import expanded_arguments
from nemesis.injectors.custom_injectors import Command, Removal
from nemesis.vocabulary import drawn_kinds

FULL = Command(("cli", "${TARGET_HOST}"), "target", None, 5.0, Removal.CONSUMED)


def build_plan(tables):
    return planfile.build_plan(tables, "test")


def plan_with(more=None, **keys):
    step = {"kind": "command", "at": "5s", "run": ["cli", "PING"], **keys}
    return build_plan({"fault": [{key: value for key, value in step.items() if value is not None}], **(more or {})})


@pytest.mark.parametrize(
    "keys",
    [
        {},
        {"target": "leader", "host": "target", "run": ["cli", "${TARGET_PORT}", "$${any}"], "exit_code": "any"},
        {"target": "that-node", "options": {"when": "log:ready"}, "host": "client-2", "may_remove": "all"},
    ],
)
def test_a_correct_command_is_accepted(keys):
    assert not list(mistakes_of(plan_with(**keys)))


@pytest.mark.parametrize(
    ("keys", "key"),
    [
        ({"run": None}, "run"),
        ({"run": []}, "run"),
        ({"run": ["cli PING"]}, "run"),
        ({"run": ["cli", "x" * 20_000]}, "run"),
        ({"run": ["cli", "a\0b"]}, "run"),
        ({"run": ["cli", "${TARGET_HOST}"]}, "run"),
        ({"run": ["cli", "${TARGET_IP}"], "target": "leader"}, "run"),
        ({"run": ["cli", "${x:-1}"]}, "run"),
        ({"kind": "kill"}, "run"),
        ({"host": "elsewhere"}, "host"),
        ({"host": "target"}, "host"),
        ({"target": "all"}, "target"),
        ({"target": "client-1"}, "target"),
        ({"exit_code": 256}, "exit_code"),
        ({"exit_code": "some"}, "exit_code"),
        ({"timeout": "0s"}, "timeout"),
        ({"timeout": "1h"}, "timeout"),
        ({"may_remove": "everything"}, "may_remove"),
        ({"more": {"simulated": True}}, "kind"),
    ],
)
def test_a_mistake_is_refused_at_its_key(keys, key):
    assert [mistake.at for mistake in mistakes_of(plan_with(**keys))] == [("fault", 0, key)]


def test_a_command_is_never_drawn():
    assert "command" not in drawn_kinds()
    drawing = build_plan({"nemesis": {"faults": ["command"]}})
    assert ("nemesis", "faults", 0) in [mistake.at for mistake in mistakes_of(drawing)]


def test_a_value_stays_one_argument_and_is_not_expanded_again():
    words = expanded_arguments(["a${A}", "$${A}", "$A"], {"A": "x; ${B}"})
    assert words == ("ax; ${B}", "${A}", "$A")


@pytest.mark.parametrize("command", [FULL, Command(("cli",)), Command(("cli",), exit_code=3)])
def test_a_command_survives_its_keys(command):
    assert parse_command(FaultStep(kind="command", at=Duration(0), **command_keys(command))) == command


def test_written_and_smaller_plans_keep_the_command():
    plan = plan_with(
        target="leader", run=list(FULL.argv), host="target", exit_code="any", timeout="5s", may_remove="consumed"
    )
    stored = build_plan(tomllib.loads(write_plan(written_out(plan, 1))))
    plans = [stored, *(one for one in smaller(stored) if one.fault)]
    assert len(plans) > 1
    assert {fault.command for one in plans for fault in fault_schedule(one, 1)} == {FULL}


def test_a_stored_schedule_cannot_bring_a_command(tmp_path):
    folder = RunDir(tmp_path)
    adaptive = build_plan({"nemesis": {"adaptive": True}})
    folder.schedule.write_text(write_plan(plan_with(kind="kill", run=None)))
    assert len(repeatable_plan(folder, adaptive).fault) == 1
    folder.schedule.write_text(write_plan(plan_with()))
    with pytest.raises(PlanError):
        repeatable_plan(folder, adaptive)


@pytest.mark.parametrize("watched", [True, False])
def test_a_command_is_listed_as_one_line_without_its_password(watched):
    (line,) = render_foreign_programs(plan_with(run=["valkey-cli", "-a", "hunter2x", "A\n\x1bB"]), watched=watched)
    assert "valkey-cli -a '***'" in line
    assert line.isprintable()


@pytest.mark.parametrize(
    "argv",
    [
        ["valkey-cli", "-a", "hunter2x", "PING"],
        ["valkey-cli", "-u", "redis://me:hunter2x@host", "PING"],
        ["valkey-cli", "CONFIG", "SET", "requirepass", "hunter2x"],
        ["valkey-cli", "AUTH", "me", "hunter2x"],
        ["valkey-cli", "ACL", "SETUSER", "me", ">hunter2x"],
        ["rabbitmqctl", "add_user", "me", "hunter2x"],
        ["tool", "--password", "hunter2x"],
        ["tool", "--password=hunter2x"],
    ],
)
def test_secrets_in_arguments_are_masked(argv):
    plan = plan_with(run=argv)
    assert any("hunter2x" in secret for secret in secrets_in(plan_tables(plan)))
    assert "hunter2x" not in preview(plan) + preview(plan, as_json=True)


def test_ordinary_arguments_stay():
    argv = ["mqadmin", "-a", "10.0.0.1:9878", "--password", "${REDIS_PASSWORD}"]
    assert masked_program_arguments(argv) == argv
