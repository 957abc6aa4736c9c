"""Derives the typed values of a verdict.json that an earlier release stored with sentences only.

It matches the wording of those releases, which never changes.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

_INTERRUPTED: Final = ("the run was interrupted", "the run was cut short: what its plan had still to do")
_UNDECIDED_CHECKS: Final = re.compile(r"([a-z, -]+) could not be decided\.")


def was_interrupted(sentences: Iterable[str]) -> bool:
    """Tell whether the sentences of a verdict and the reasons of its checks say that the run was interrupted. An
    invalid verdict may say so only in a reason of history-sound."""
    return any(sentence.lower().startswith(_INTERRUPTED) for sentence in sentences)


def undecided_checks(sentences: Iterable[str]) -> tuple[str, ...]:
    """Return the names of the checks that the sentences of an invalid verdict list as undecided."""
    for sentence in sentences:
        if listed := _UNDECIDED_CHECKS.fullmatch(sentence):
            return tuple(re.split(", | and ", listed[1]))
    return ()


def handover_in(done: str) -> str:
    """Return the evidence ``handover`` for the step of a roll that was recorded with only the text of what was done."""
    if done.startswith("no handover: "):
        return "failed"
    return "done" if any(words in done for words in (" to hand over ", " to step down", " appointed ")) else "none"
