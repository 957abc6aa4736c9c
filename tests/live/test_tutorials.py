"""The tutorial's commands are typed into a shell in an empty folder, and must print what its page shows."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from lab.errors import ExitCode
from tests.live.cpu_shortage import histories_below, shortage_of_runs
from tests.live.judged import ROOT, alone, with_others
from tests.live.repeated_runs import made_again
from tests.servers import server_or_skip
from tests.transcripts import Command, matches, save_files, steps_in

pytestmark = pytest.mark.timeout(3600)

TUTORIAL = (ROOT / "docs/tutorial.md").read_text()
FROM_FILES = ("9. An audit", "10. An assessment", "11. The patch")
"""These sections need nothing from the earlier ones."""
ENVIRONMENT = {
    "PATH": os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]]),
    "COLUMNS": "100",  # on a narrower screen, a long figure may push a reason off it
    "BROWSER": "true",
}


class NoVerdictError(Exception):
    """A run ended as unknown, as it may on a busy machine."""


def commands_of(page, sections):
    """Return the commands in these sections of a page; without sections, all."""
    commands = [step for step in steps_in(page) if isinstance(step, Command)]
    assert set(sections) <= {command.section for command in commands}
    return [command for command in commands if not sections or command.section in sections]


def shell(line, folder):
    environment = os.environ | ENVIRONMENT
    options = {"capture_output": True, "text": True, "start_new_session": True}  # for its own share of the CPUs
    return subprocess.run(line, shell=True, cwd=folder, env=environment, **options)


def difference(command, folder):
    """Carry out a command, and return how it differs from the page; nothing if it does not. Raises NoVerdictError.

    Only a command whose output is shown may report a failure, since that output then has to say so.
    """
    done = shell(command.line, folder)
    report = f"$ {command.line}\nexit code {done.returncode}\n{done.stdout}{done.stderr[-2000:]}"
    if done.returncode == ExitCode.UNKNOWN:
        raise NoVerdictError(report)
    if not command.shown:
        return "" if done.returncode == ExitCode.VALID else report
    if done.returncode in (ExitCode.VALID, ExitCode.INVALID) and matches(command.shown, done.stdout):
        return ""
    return f"{report}\nThe page shows:\n{command.shown}"


def differences(page, sections, folder):
    """Follow these sections of a page in a new folder, and return the differences. Raises NoVerdictError."""
    folder.mkdir()
    save_files(page, folder)
    try:
        return [found for command in commands_of(page, sections) if (found := difference(command, folder))]
    finally:
        if (folder / "runs/up").exists():
            shell("lab down --no-verdict", folder)


def follow(page, folder, *sections):
    """Assert that a reader sees what the page shows. After an unknown run that lacked CPU time, start again alone."""
    try:
        with with_others():
            found = differences(page, sections, folder / "first")
    except NoVerdictError as error:
        shortage = shortage_of_runs(histories_below(folder / "first"))
        if not shortage:
            raise
        made_again.append(f"{shortage}; {str(error)[:300]}")
        with alone():
            found = differences(page, sections, folder / "second")
    assert not found, "\n\n".join(found)


@pytest.mark.live
def test_the_experiment_by_hand(tmp_path):
    follow(TUTORIAL, tmp_path, "1. A failover by hand", "2. The report")


def test_the_schedule_of_the_plan(tmp_path):
    (dry_run,) = (command for command in commands_of(TUTORIAL, ()) if "--dry-run" in command.line)
    save_files(TUTORIAL, tmp_path)
    assert not difference(dry_run, tmp_path)


@pytest.mark.thorough
def test_the_search_and_the_shrinking(tmp_path):
    follow(TUTORIAL, tmp_path, "5. A search", "6. The smallest plan")


def test_the_audit(tmp_path):
    follow(TUTORIAL, tmp_path, "9. An audit")


def test_a_stale_output_and_a_failing_command_are_found(tmp_path):
    page = "## One\n```\n$ echo 3 lost\n5 lost\n$ echo 3 gone\n5 lost\n$ false\n$ echo a; exit 2\na\n```\n"
    found = differences(page, (), tmp_path / "reader")
    assert [text.splitlines()[0] for text in found] == ["$ echo 3 gone", "$ false", "$ echo a; exit 2"]


@pytest.mark.live("loop-ext4")
@pytest.mark.thorough
def test_all_experiments(tmp_path):
    server_or_skip("rocketmq", "5.5.1")
    follow(TUTORIAL, tmp_path, *({command.section for command in commands_of(TUTORIAL, ())} - set(FROM_FILES)))


@pytest.mark.live("loop-ext4", "fuse")
@pytest.mark.thorough
def test_the_way_from_the_files_to_a_patch(tmp_path):
    server_or_skip("rocketmq", "5.5.1")
    follow(TUTORIAL, tmp_path, *FROM_FILES)
