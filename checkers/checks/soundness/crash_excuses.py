"""States as excuses of C20 why a failed start, or a vanished topic or group, is no violation."""

from __future__ import annotations

from typing import Final

from checkers.excuses import Excuse, ExcuseKind, span_s
from checkers.facts.command_effects import command_effects
from checkers.facts.crash_outcomes import CrashOutcome
from checkers.facts.crash_outcomes import Excuse as Ground
from checkers.facts.facts import Facts

_SOURCES: Final = {
    Ground.PLAN: "an earlier fault of the plan",
    Ground.REPAIR: "the vendor's documented repair",
    Ground.NO_SYNC: "a power cut without a promised sync",
    Ground.NOT_DURABLE: "a topic that is not durable",
    Ground.COMMAND: "an earlier command",
}


def crash_excuse(facts: Facts, outcome: CrashOutcome, ground: Ground) -> Excuse:
    """Return the record of why a failed start, or a topic or group that vanished after a crash, is no violation.

    If the reason (`ground`) is an operator's command, the crash is listed as another possible cause (`rivals`), unless
    the command is recorded to have deleted the topic.
    """
    crash = outcome.crash
    is_by_command = ground is Ground.COMMAND
    effects = command_effects(facts) if is_by_command else []
    deletions = [effect.evidence for effect in effects if effect.is_deletion and effect.evidence < outcome.index]
    return Excuse(
        kind=ExcuseKind.COMMAND if is_by_command else ExcuseKind.CRASH_DAMAGE,
        source=_SOURCES[ground],
        harm=f"the finding {outcome.finding} of {crash.node}",
        evidence=(*deletions, crash.index, outcome.index),
        span_s=span_s(crash.time, outcome.time),
        rivals=(crash.fault,) if is_by_command and not deletions else (),
    )
