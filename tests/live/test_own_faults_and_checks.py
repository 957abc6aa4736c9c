"""The fault and the check of docs/your-faults-and-checks.md on a real cluster."""

import signal
import subprocess
import sys

import pytest

from checkers.facts.facts import gather
from checkers.facts.faults.fault_effects import Effect
from checkers.history.builder import load_history
from tests.live.judged import lab
from tests.transcripts import save_files
from tests.unit.tools.reference.documents import ROOT

pytestmark = pytest.mark.live

SMALL = """
time_limit = "10s"
cluster = {mode = "master-slave", replicas = 1, namesrvs = 1}
load = {rate = 30, clients = 4, queues = 1}
drain = {ready_for = "1s"}
"""
MARK = """
from pathlib import Path

mark = Path(__file__).with_name("mark")

class Fault:
    def inject(self, node):
        mark.write_text("injected")
        print("marked", flush=True)
        node.run("sh", "-c", 'until [ -e "$0" ]; do sleep 0.1; done', mark.with_name("go"))

    def is_active(self, node):
        return mark.exists()

    def heal(self, node):
        node.run("mv", mark, mark.with_name("healed"))
"""


def test_the_manuals_check_notices_the_manuals_fault(tmp_path):
    save_files((ROOT / "docs/your-faults-and-checks.md").read_text(), tmp_path)
    (plan := tmp_path / "plan.toml").write_text(SMALL + 'fault = [{kind = "stall.py", at = "2s", for = "3s"}]')
    judged = lab(tmp_path / "runs", "run", str(plan), "--checker", str(tmp_path / "steady.py"))
    assert judged.code == 1, str(judged)
    assert judged.record("steady.py")["valid"] is False
    counts = judged.record("C19")["counts"]
    assert (counts["injections proven"], counts["heals proven"]) == (1, 1)
    (fault,) = gather(load_history(tmp_path / "runs/latest/history.jsonl.zst")).faults
    assert fault.has(Effect.FREEZES_PROCESS)


def test_a_fault_is_healed_even_after_two_interrupts_during_its_injection(tmp_path):
    (tmp_path / "mark.py").write_text(MARK)
    (plan := tmp_path / "plan.toml").write_text(SMALL + 'fault = [{kind = "mark.py", at = "1s"}]')
    command = [sys.executable, "-m", "lab", "run", plan, "--out", tmp_path / "runs"]
    with subprocess.Popen(command, cwd=ROOT, stderr=subprocess.PIPE, text=True) as process:
        for line in process.stderr:
            if "marked" in line or "interrupted: healing" in line:
                process.send_signal(signal.SIGINT)
            if "healing mark.py" in line:
                (tmp_path / "go").touch()
    assert (tmp_path / "go").exists()
    assert (tmp_path / "healed").exists()
