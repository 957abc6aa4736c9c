"""What is left of a killed worker: its journal, and the programs that it had started."""

import contextlib
import subprocess
import sys
import time
from collections.abc import Callable

import psutil

from lab.load.workers.process_tree import ProcessTree
from lab.recording.journal import Journal
from lab.recording.killed_journal import end_as_unknown, read_remains
from lab.recording.merge import read_journal

PARENT = "import subprocess; c = subprocess.Popen(['sleep', '600'], start_new_session=True); print(c.pid); c.wait()"


def test_a_torn_line_is_cut_off_and_open_operations_end_as_unknown(tmp_path):
    path = tmp_path / "client-1.jsonl"
    with contextlib.closing(Journal(path, 0)) as journal:
        journal.write(0, "invoke", "send", "r/0/0")
        journal.write(0, "ok", "send", "r/0/0")
        journal.write("lab", "info", "check-back", {})
        journal.write(7, "invoke", "send", "r/1/0", queue="t/a/0")
    with path.open("ab") as file:
        file.write(b'{"time":5,"process":7,"type":"ok"')
    remains = read_remains(path, 0)
    with contextlib.closing(Journal(path, 0)) as journal:
        (invocation,) = remains.open_invocations
        end_as_unknown(journal, invocation, "f1", attempts=3)
    *earlier, last = read_journal(path)
    assert (remains.highest_process, len(earlier), journal.size) == (7, 4, path.stat().st_size)
    assert [last[key] for key in ("process", "type", "value", "queue", "attempts")] == [7, "info", "r/1/0", "t/a/0", 3]


def wait_for(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.005)


def test_a_program_in_a_session_of_its_own_stops_and_dies_with_its_worker():
    with subprocess.Popen([sys.executable, "-u", "-c", PARENT], stdout=subprocess.PIPE) as parent:
        assert parent.stdout is not None
        child = psutil.Process(int(parent.stdout.readline()))
        tree = ProcessTree(parent.pid)
        child_alone = ProcessTree(child.pid)
        try:
            assert not tree.is_stopped()
            tree.pause()
            wait_for(tree.is_stopped)
            assert child.status() == psutil.STATUS_STOPPED
            tree.resume()
            wait_for(lambda: child.status() != psutil.STATUS_STOPPED)
            assert not tree.is_gone()
            tree.kill()
            wait_for(tree.is_gone)
            assert child_alone.is_gone()
        finally:
            parent.kill()
            child_alone.kill()
