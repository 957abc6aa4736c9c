"""Whole runs in virtual time, for tests: they need no namespaces, and a busy machine does not change their result."""

import hashlib
from collections.abc import Mapping
from compression import zstd
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from lab.plan.plan import Plan
from lab.plan.planfile import build_plan
from lab.run import RunResult, run_plan
from lab.stages.checking.checked_plan import check_plan

SMALL = {
    "seed": 1,
    "time_limit": "10s",
    "cluster": {"mode": "dledger"},
    "load": {"rate": 30, "clients": 4, "consumers": 1, "queues": 1, "poll_pause": "200ms"},
    "drain": {"ready_for": "500ms"},
}
"""The tables of the cheapest plan that meets all gates. The cost of a run grows with its messages and its time."""


def simulate(plan: Plan | Mapping[str, Any], out: Path) -> RunResult:
    """Carry out a plan, or its tables, in this process; the result has the verdict and the run's whole folder."""
    plan = plan if isinstance(plan, Plan) else build_plan(plan, "the test's plan")
    return run_plan(check_plan(replace(plan, simulated=True)), out)


def history_digest(folder: Path) -> str:
    """Return a digest of a run's history without its first event, which has the date and the command line."""
    with zstd.open(folder / "history.jsonl.zst", "rb") as history:
        return hashlib.sha256(history.read().partition(b"\n")[2]).hexdigest()[:16]
