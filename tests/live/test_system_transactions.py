"""The transactions of a system file on real hosts: correct ones pass, and each planted flaw has its finding."""

import re
from pathlib import Path

import pytest

from tests.live.judged import lab

pytestmark = pytest.mark.live

SYSTEM = Path(__file__).with_name("transactional_system.py")
PLAN = f"""
time_limit = "10s"
cluster = {{system = "{SYSTEM}", replicas = 1}}
load = {{rate = 60, clients = 8, transaction_time = "20ms"}}
drain = {{ready_for = "1s"}}
"""


def run(folder, workload, *flaws):
    (folder / "plan.toml").write_text(PLAN)
    planted = [word for flaw in flaws for word in ("--client-flaw", flaw)]
    return lab(folder / "runs", "run", str(folder / "plan.toml"), "--workload", workload, *planted)


@pytest.mark.parametrize("workload", ["pipeline", pytest.param("transactions", marks=pytest.mark.thorough)])
def test_correct_transactions_are_valid(workload, tmp_path):
    judged = run(tmp_path, workload)
    assert judged.code == 0, str(judged)


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("workload", "flaw", "findings"),
    [
        ("transactions", "abort-for-commit", {"committed-lost"}),
        ("transactions", "commit-for-abort", {"rolled-back-visible"}),
        ("transactions", "commit-half", {"torn"}),
        ("pipeline", "forget-progress", {"processed-twice"}),
        ("pipeline", "skip-input", {"never-processed"}),
    ],
)
def test_a_planted_flaw_is_found(workload, flaw, findings, tmp_path):
    judged = run(tmp_path, workload, flaw)
    found = set(re.findall(r"transactions-hold: \d+ × ([\w-]+)", " ".join(judged.verdict["why"])))
    assert (judged.code, found >= findings) == (1, True), str(judged)
