"""For `lab audit --prove`: reads from a run what one failure cost: messages, downtime, queues, and time to an alert."""

from dataclasses import replace
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.results.fault_row import parse_fault_rows
from checkers.results.summary import RecoveryState
from checkers.safe_files import read_regular
from lab.advice.audit.proof.advice import suggest_remedy
from lab.advice.audit.proof.failure_domains import FailureDomain
from lab.recording.rundir import RunDir
from lab.stages.results.outcome import RECOVERY, Outcome

FAULT: Final = "gone"
"""The id of the domain's failure in its plan."""
MOMENT_S: Final = 0.5
"""In seconds: a shorter outage only delays a send a little."""
_UNSEEN: Final = (RecoveryState.NONE_VISIBLE, RecoveryState.NO_DATA)


def cost_of(domain: FailureDomain, outcome: Outcome, command: str) -> dict[str, Any]:
    """Return an entry of `proof` in the audit's JSON. `away_s` is None if sends failed until the domain was back."""
    outage, away_s = describe_outage(next((fault.rto or {} for fault in outcome.faults if fault.id == FAULT), {}))
    after = (outcome.examined.get("noticed") or {}).get("after")
    return {
        "thing": domain.title,
        "nodes": domain.nodes,
        "verdict": outcome.verdict * outcome.ran,
        "lost": outcome.lost or 0,
        "acknowledged": outcome.acknowledged or 0,
        "outage_of": outage * outcome.ran,
        "away_s": away_s if outcome.ran else None,
        "queues": outcome.examined.get("affected", 0),
        "queues_all": outcome.examined.get("queues", 0),
        "noticed": (f"{after[1]:.1f} s" if after else "never") * outcome.ran,
        "helps": suggest_remedy(domain, lost=bool(outcome.lost), stays=away_s is None),
        "command": command,
        "problem": "" if outcome.ran else outcome.reason.splitlines()[0],
        "report": outcome.report or "",
    }


def worst_first(cost: dict[str, Any]) -> tuple[float, ...]:
    """Return the sort key: runs that did not work, then by lost messages, verdict, downtime and affected queues."""
    away_s = float("inf") if cost["away_s"] is None else cost["away_s"]
    return not cost["problem"], -cost["lost"], cost["verdict"] == "valid", -away_s, -cost["queues"]


def describe_outage(recovery: dict[str, Any]) -> tuple[str, float | None]:
    """Return how long sends to the worst queue failed, as text and in seconds. The seconds are None if sends failed for
    as long as the fault lasted, or longer. ``recovery`` is the fault's entry in the run's outcome."""
    state = recovery.get("state", RecoveryState.NO_DATA)
    if state in _UNSEEN:
        return "not at all", 0.0
    lower, upper = recovery["rto"]
    if state == RecoveryState.RECOVERED and upper is not None:
        return ("a moment" if upper < MOMENT_S else f"{lower:.1f}–{upper:.1f} s"), upper
    return "longer than it was gone" if state == RecoveryState.NEVER_BACK else "until it is back", None


def add_queue_counts(outcome: Outcome) -> Outcome:
    """Return the outcome with the number of affected queues, and with when the failure was noticed. Both are read from
    the verdict in the run's folder, since an outcome lacks them."""
    if outcome.folder is None:
        return outcome
    verdict = msgspec.json.decode(read_regular(RunDir(Path(outcome.folder)).verdict))
    details: dict[str, Any] = next(
        (record.get("details", {}) for record in verdict["records"] if record["checker"] == RECOVERY), {}
    )
    scopes = details.get("recoveries", ())
    # Of the scopes for which a recovery was measured, only those of single queues have two slashes.
    queues = [scope for scope in scopes if scope["fault"] == FAULT and scope["scope"].count("/") >= 2]
    affected = [scope for scope in queues if scope["state"] not in _UNSEEN]
    noticed = next((fault.noticed for fault in parse_fault_rows(verdict["faults"]) if fault.id == FAULT), None)
    return replace(outcome, examined={"affected": len(affected), "queues": len(queues), "noticed": noticed})
