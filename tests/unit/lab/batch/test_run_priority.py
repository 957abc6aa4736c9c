"""A run that starts or is judged gives way to others, and has its usual priority again before its load begins."""

import os
import subprocess
from pathlib import Path

import pytest

from lab.batch.run_priority import EXTRA_NICENESS, RunPriority
from lab.hosts.kernel.netns import is_machine_root

LOWEST = 19
STARTS_NODES = "while read -r _; do setsid sh -c 'echo $$; exec cat' <&3 & done 3<&9"


@pytest.fixture
def run():
    """Yield the id of a process, and a function by which it starts a node in a new session and returns its id."""
    reading, writing = os.pipe()  # the nodes end when this is closed
    script = STARTS_NODES.replace("&9", f"&{reading}")
    options = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0, "pass_fds": [reading]}
    with subprocess.Popen(["bash", "-c", script], start_new_session=True, **options) as process:

        def start_node():
            process.stdin.write(b"\n")
            return int(process.stdout.readline())

        yield process.pid, start_node
        os.close(writing)
    os.close(reading)


def niceness(pid):
    return os.getpriority(os.PRIO_PROCESS, pid)


def session_niceness(pid):
    return int(Path(f"/proc/{pid}/autogroup").read_text().split()[-1])


@pytest.mark.skipif(not is_machine_root(), reason="only root may raise a priority again")
def test_all_processes_of_a_run_get_their_priority_back(run):
    pid, start_node = run
    usual = niceness(0)
    priority = RunPriority(pid)
    first = start_node()
    priority.lower()
    late = start_node()
    assert [niceness(process) for process in (pid, first, late)] == [min(usual + EXTRA_NICENESS, LOWEST)] * 3
    has_autogroups = Path("/proc/self/autogroup").exists()
    assert not has_autogroups or session_niceness(first) == EXTRA_NICENESS
    priority.restore()
    assert [niceness(process) for process in (0, pid, first, late)] == [usual] * 4
    assert not has_autogroups or session_niceness(first) == 0


def test_a_user_who_could_not_raise_it_again_keeps_the_priority_until_the_judging(run, monkeypatch):
    monkeypatch.setattr("lab.batch.run_priority.is_machine_root", lambda: False)
    pid, _ = run
    RunPriority(pid).lower()
    assert niceness(pid) == niceness(0)
    RunPriority(pid).lower(is_for_good=True)
    assert niceness(pid) == min(niceness(0) + EXTRA_NICENESS, LOWEST)
