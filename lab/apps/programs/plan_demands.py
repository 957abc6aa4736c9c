"""Drops those pass conditions of a test plan ([judge]) that `lab try` cannot measure, and says which they are.

Of a user's applications the lab sees only the output.
"""

import json
import shlex
from collections.abc import Iterator, Mapping
from typing import Any, Final

from msgspec.structs import asdict

from checkers.declarations.bounds import PLAN_BOUNDS
from checkers.declarations.check_names import code_of, name_of
from lab.plan.judge_table import Judge

NOT_APPLICABLE: Final = {
    **dict.fromkeys(
        ("log-follows-time", "read-as-written", "acknowledgement-levels-hold", "no-dirty-reads", "delivery"),
        "a program's output does not say where a message was stored",
    ),
    **dict.fromkeys(
        ("replicas-agree", "one-leader-per-term", "positions-go-forward", "progress-with-quorum", "processes-healthy"),
        "only the programs and the topics were observed, not the nodes",
    ),
    "latency": "a program's output does not say when a message was sent",
}
"""Checks of a run that cannot judge programs by their output, each with the reason."""
_WITHOUT_EVIDENCE: Final = NOT_APPLICABLE | dict.fromkeys(
    ("first-in-first-out", "consumer-offsets-kept", "invariants-hold", "monitoring-notices"),
    "it needs the lab's own load",
)
"""Those, and the checks that run only on evidence which a history of programs never has."""
_BOUNDS_ON_CONSUMERS: Final = ("consumer_rto_s", "never_handled", "redelivered")
GATES: Final = {"send_ok": 1, "deliveries": 0, "warm_send_ok": 0, "recovered_send_ok": 0, "attempts_per_fault": 0}
"""The gates for programs, unless the plan has others."""
_GATES_ON_ATTEMPTS: Final = ("attempts_per_fault", "info_ratio")
"""They count sends that were not acknowledged, which a history of programs lacks."""


def gates_for_programs(of_plan: Mapping[str, float]) -> dict[str, float]:
    """Return the gates that a history of programs must meet."""
    return GATES | {name: value for name, value in of_plan.items() if name not in _GATES_ON_ATTEMPTS}


def left_out_gate_remarks(of_plan: Mapping[str, float]) -> Iterator[str]:
    """Yield a remark for each gate of the plan that `gates_for_programs` leaves out."""
    for name, value in of_plan.items():
        if name in _GATES_ON_ATTEMPTS and value != GATES.get(name):
            yield f"The gate {name} was left out: of a program, the lab sees only the acknowledged sends."


def demands_on_programs(judge: Mapping[str, Any], *, has_consumers: bool = True) -> dict[str, Any]:
    """Return a checked table [judge] without the added checks and the bounds that cannot judge programs."""
    added = [word for word in judge.get("add", ()) if not _why_check_cannot_run(word)]
    bounds = {
        name: limit
        for name, limit in judge.get("bounds", {}).items()
        if not _why_bound_is_unmeasured(name, has_consumers=has_consumers)
    }
    return {**judge, "add": added, "bounds": bounds}


def unjudged_demand_lines(judge: Judge, *, has_consumers: bool) -> Iterator[str]:
    """Yield a line for each added check and bound that would leave a trial of programs unknown, and then one with the
    options that leave them out of this trial. `has_consumers` says whether a program reports handled keys."""
    for word in judge.add:
        if reason := _why_check_cannot_run(word):
            yield f"the check {name_of(code_of(word))} in judge.add cannot judge programs: {reason}"
    for name in judge.bounds:
        if reason := _why_bound_is_unmeasured(name, has_consumers=has_consumers):
            yield f"nothing measures {name} in [judge.bounds]: {reason}"
    kept = demands_on_programs(asdict(judge), has_consumers=has_consumers)
    settings = []
    if kept["add"] != list(judge.add):
        settings.append(f"judge.add={json.dumps(kept['add'], ensure_ascii=False)}")
    if kept["bounds"] != judge.bounds:
        limits = ", ".join(f"{name} = {limit}" for name, limit in kept["bounds"].items())
        settings.append(f"judge.bounds={{{limits}}}")
    if settings:
        options = " ".join(f"--set {shlex.quote(setting)}" for setting in settings)
        yield f"no program could pass; to keep the plan and judge the rest, add {options}"


def _why_check_cannot_run(word: str) -> str:
    return _WITHOUT_EVIDENCE.get(name_of(code_of(word)), "")


def _why_bound_is_unmeasured(name: str, *, has_consumers: bool) -> str:
    if name in _BOUNDS_ON_CONSUMERS and not has_consumers:
        return "without --handled, no program reports what it has consumed"
    return _why_check_cannot_run(PLAN_BOUNDS[name].check_for(pops=False, from_programs=True))
