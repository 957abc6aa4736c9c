"""The names and the codes of the checks, such as `acknowledged-survive` and C1.

Commands, plans and histories accept both. Records store the code as `checker`, since programs search for it.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final


class CheckCode:
    """The code of each check; that of `delivery` is its name."""

    HISTORY_SOUND: Final = "C0"
    ACKNOWLEDGED_SURVIVE: Final = "C1"
    SET_KEEPS_ELEMENTS: Final = "C2"
    SET_ELEMENTS_STAY: Final = "C3"
    FIRST_IN_FIRST_OUT: Final = "C4"
    LOG_FOLLOWS_TIME: Final = "C5"
    READ_AS_WRITTEN: Final = "C6"
    REPLICAS_AGREE: Final = "C7"
    ONE_LEADER_PER_TERM: Final = "C8"
    POSITIONS_GO_FORWARD: Final = "C9"
    ACKNOWLEDGEMENT_LEVELS_HOLD: Final = "C10"
    CONSUMER_OFFSETS_KEPT: Final = "C11"
    NO_DIRTY_READS: Final = "C12"
    REGISTERS_LINEARIZABLE: Final = "C13"
    RECOVERY_TIME: Final = "C14"
    PROGRESS_WITH_QUORUM: Final = "C15"
    LOSS_PER_FAULT: Final = "C16"
    LATENCY: Final = "C17"
    ROUTES_LEAD_TO_LEADERS: Final = "C18"
    FAULTS_PROVEN: Final = "C19"
    PROCESSES_HEALTHY: Final = "C20"
    MONITORING_NOTICES: Final = "C21"
    NODES_STAY_STEADY: Final = "C22"
    TRANSACTIONS_HOLD: Final = "C23"
    RECEIVED_UNTIL_ACKNOWLEDGED: Final = "C24"
    INVARIANTS_HOLD: Final = "C25"
    PROGRAMS_GO_ON: Final = "C26"


NAMES: Final[Mapping[str, str]] = {
    CheckCode.HISTORY_SOUND: "history-sound",
    CheckCode.ACKNOWLEDGED_SURVIVE: "acknowledged-survive",
    CheckCode.SET_KEEPS_ELEMENTS: "set-keeps-elements",
    CheckCode.SET_ELEMENTS_STAY: "set-elements-stay",
    CheckCode.FIRST_IN_FIRST_OUT: "first-in-first-out",
    CheckCode.LOG_FOLLOWS_TIME: "log-follows-time",
    CheckCode.READ_AS_WRITTEN: "read-as-written",
    CheckCode.REPLICAS_AGREE: "replicas-agree",
    CheckCode.ONE_LEADER_PER_TERM: "one-leader-per-term",
    CheckCode.POSITIONS_GO_FORWARD: "positions-go-forward",
    CheckCode.ACKNOWLEDGEMENT_LEVELS_HOLD: "acknowledgement-levels-hold",
    CheckCode.CONSUMER_OFFSETS_KEPT: "consumer-offsets-kept",
    CheckCode.NO_DIRTY_READS: "no-dirty-reads",
    CheckCode.REGISTERS_LINEARIZABLE: "registers-linearizable",
    CheckCode.RECOVERY_TIME: "recovery-time",
    CheckCode.PROGRESS_WITH_QUORUM: "progress-with-quorum",
    CheckCode.LOSS_PER_FAULT: "loss-per-fault",
    CheckCode.LATENCY: "latency",
    CheckCode.ROUTES_LEAD_TO_LEADERS: "routes-lead-to-leaders",
    CheckCode.FAULTS_PROVEN: "faults-proven",
    CheckCode.PROCESSES_HEALTHY: "processes-healthy",
    CheckCode.MONITORING_NOTICES: "monitoring-notices",
    CheckCode.NODES_STAY_STEADY: "nodes-stay-steady",
    CheckCode.TRANSACTIONS_HOLD: "transactions-hold",
    CheckCode.RECEIVED_UNTIL_ACKNOWLEDGED: "received-until-acknowledged",
    CheckCode.INVARIANTS_HOLD: "invariants-hold",
    CheckCode.PROGRAMS_GO_ON: "programs-go-on",
    "delivery": "delivery",
}
"""The name of each check by its code."""

_CODES: Final[Mapping[str, str]] = {name: code for code, name in NAMES.items()} | {code: code for code in NAMES}


def name_of(code: str) -> str:
    """Return the name of the check with this code; a text that is no code is returned unchanged."""
    return NAMES.get(code, code)


def code_of(word: str) -> str:
    """Return the code of the check with this name or code; any other text is returned unchanged."""
    return _CODES.get(word, word)


def known_words() -> tuple[str, ...]:
    """Return the names of all checks, followed by their codes."""
    return tuple(dict.fromkeys((*NAMES.values(), *NAMES)))
