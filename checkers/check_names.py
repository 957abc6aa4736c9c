"""The names and the codes of the checks, such as `acknowledged-survive` and C1.

Commands, plans and histories accept both. Records store the code as `checker`, since programs search for it.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

NAMES: Final[Mapping[str, str]] = {
    "C0": "history-sound",
    "C1": "acknowledged-survive",
    "C2": "set-keeps-elements",
    "C3": "set-elements-stay",
    "C4": "first-in-first-out",
    "C5": "log-follows-time",
    "C6": "read-as-written",
    "C7": "replicas-agree",
    "C8": "one-leader-per-term",
    "C9": "positions-go-forward",
    "C10": "acknowledgement-levels-hold",
    "C11": "consumer-offsets-kept",
    "C12": "no-dirty-reads",
    "C13": "registers-linearizable",
    "C14": "recovery-time",
    "C15": "progress-with-quorum",
    "C16": "loss-per-fault",
    "C17": "latency",
    "C18": "routes-lead-to-leaders",
    "C19": "faults-proven",
    "C20": "processes-healthy",
    "C21": "monitoring-notices",
    "C22": "nodes-stay-steady",
    "C23": "transactions-hold",
    "C24": "received-until-acknowledged",
    "C25": "invariants-hold",
    "C26": "programs-go-on",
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
