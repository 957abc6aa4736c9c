"""Measures the recovery time (RTO) of a DLedger group after its leader was killed or cut off, as check recovery-time
reports it.

Each kind of fault has one run in which it hits the leader many times. Between two faults, the service becomes steady
and the old leader joins the group again. Sixteen open-loop clients send twenty messages a second each, without retries,
so that every unanswered message counts.
"""

import math
import statistics
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from benches.support.figures import Figure
from checkers.declarations.check_names import CheckCode
from checkers.results.verdict import Validity
from lab.cli.run_and_judge import carry_out
from lab.errors import LabError
from lab.plan.plan import DLEDGER, Plan
from lab.plan.planfile import build_plan

CLIENTS: Final = 16
RATE: Final = 16 * 20
FIRST_S: Final = 4
EVERY_S: Final = 9  # the service must be steady for five seconds before the next one
LASTING_S: Final = 3.5
GOALS: Final = {"kill": (0.5, 1.0), "blackhole": (0.5, 1.0)}
"""Median and 95th percentile, in seconds."""


def rto_plan(kind: str, times: int) -> Plan:
    """Return the plan of a run in which the fault hits the leader `times` times."""
    times_s = [FIRST_S + EVERY_S * turn for turn in range(times)]
    faults = [{"kind": f"{kind}:leader", "at": f"{at}s", "for": f"{LASTING_S}s"} for at in times_s]
    tables: dict[str, Any] = {
        "name": f"rto-{kind}",
        "seed": 5,
        "time_limit": f"{FIRST_S + EVERY_S * times + 2}s",
        "cluster": {"mode": DLEDGER, "replicas": 3, "namesrvs": 3},
        "load": {"rate": RATE, "clients": CLIENTS, "consumers": 1, "retries": 0, "operation_timeout": "3s"},
        "fault": faults,
        # there are few messages during the short faults, so that many of them may have an unknown outcome
        "judge": {"gates": {"info_ratio": 0.5}},
    }
    return build_plan(tables, "bench")


def upper_bounds(kind: str, verdict: Mapping[str, Any]) -> list[float]:
    """Return the upper bounds of the recovery times from recovery-time's record of a run, sorted.

    A fault after which the service did not recover before the next one counts as endless. Raises LabError if
    recovery-time did not judge the faults.
    """
    record = next(
        (
            check_record
            for check_record in verdict["records"]
            if check_record["checker"].split()[0] == CheckCode.RECOVERY_TIME
        ),
        None,
    )
    service: Mapping[str, Mapping[str, Any]] = {} if record is None else record["details"].get("service", {})
    if not service:
        raise LabError(f"recovery-time measured no {kind}: {'; '.join(verdict['why'])}")
    bounds = (None if fault["rto"] is None else fault["rto"][1] for fault in service.values())
    return sorted(math.inf if bound is None else bound for bound in bounds)


def measure(kind: str, times: int) -> tuple[list[Figure], list[float]]:
    """Run the plan; return median and 95th percentile, and all upper bounds.

    Raises LabError if the run is not valid.
    """
    with tempfile.TemporaryDirectory(prefix="brokerlab-bench-") as folder:
        verdict = carry_out(rto_plan(kind, times), Path(folder)).verdict
        if verdict.valid is not Validity.VALID:
            raise LabError(f"the run of {times} {kind}s is {verdict.valid.word}: {'; '.join(verdict.why)}")
        bounds = upper_bounds(kind, verdict.to_json())
    name = f"RTO, {kind} of the leader, {times} times"
    median_goal, tail_goal = GOALS[kind]
    tail = bounds[math.ceil(0.95 * len(bounds)) - 1]
    return [
        Figure(f"{name}: median", statistics.median(bounds), "s", median_goal),
        Figure(f"{name}: 95th percentile", tail, "s", tail_goal),
    ], bounds
