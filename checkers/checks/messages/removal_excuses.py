"""States what limits and commands have removed as excuses of C1."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np

from checkers.excuses import LISTED, Excuse, ExcuseKind, span_s
from checkers.facts.commands import removing_commands
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import TAKES_STORE
from checkers.facts.fault_windows import Window
from checkers.history.columns import Mask
from checkers.text.formatting import many


def removal_excuses(facts: Facts) -> Iterator[Excuse]:
    """Yield the reasons why the final read may lack acknowledged messages or nodes, such as a retention limit.

    Messages that another step of the run (a rival) may have removed as well get a separate excuse.
    """
    retention = facts.retention
    for has_rivals in (False, True):
        is_listed = (retention.contested if has_rivals else retention.removed) & ~facts.logs.drained
        for number, command in enumerate(removing_commands(facts.windows)):
            covered = is_listed & (retention.by_commands.command == number)
            yield from _excuse_for(facts, covered, f"the {command.title}", command)
        for number, limit in enumerate(facts.history.meta.claims.limits):
            covered = is_listed & (retention.by_commands.command < 0) & (retention.limit == number)
            yield from _excuse_for(facts, covered, limit.setting, None)
    yield from _new_topics(facts)
    yield from _emptied_nodes(facts)


def _excuse_for(facts: Facts, covered: Mask, source: str, command: Window | None) -> Iterator[Excuse]:
    """Yield one excuse for the absence of the acknowledged messages among the `covered` values, if there are any.

    `command` is the command that may have removed them, or None for a retention limit. The excuse's `rivals` are the
    other steps of the run that may have removed some of them.
    """
    history = facts.history
    rows = np.flatnonzero(facts.promised & covered[history.sends.value])
    if not len(rows):
        return
    values = history.sends.value[rows]
    sent = history.events.time[history.sends.invoked[rows]]
    rivals = tuple(step for step, at_stake in facts.retention.rivals.items() if np.isin(at_stake, values).any())
    is_contradicted_by_count = not rivals and facts.retention.contested[values].any()
    evidence = () if is_contradicted_by_count else _removal_events(facts, covered, command)
    examples = tuple(history.values[value] for value in values[:LISTED])
    sent_span_s = span_s(int(sent.min()), int(sent.max()))
    yield Excuse(
        kind=ExcuseKind.MAY_REMOVE if command else ExcuseKind.RETENTION,
        source=source,
        harm=f"the absence of {many(len(rows), 'acknowledged message')}",
        evidence=evidence[:LISTED],
        steps=(command.id,) if command else (),
        messages=len(rows),
        values=examples,
        span_s=sent_span_s,
        rivals=rivals,
    )


def _removal_events(facts: Facts, removed: Mask, command: Window | None) -> tuple[int, ...]:
    """Return the events that show the removal of some values, beginning with the command or else the final reads."""
    events = list(command.ops) if command else facts.history.reads.returned[facts.drain.final].tolist()
    return (*events, *facts.retention.events_showing(removed))


def _new_topics(facts: Facts) -> Iterator[Excuse]:
    """Yield an excuse for each queue that counts its positions from the start again."""
    for recreation in facts.logs.recreations:
        command = recreation.command
        yield Excuse(
            kind=ExcuseKind.NEW_TOPIC,
            source=f"the {command.title}",
            harm=f"the reuse of {facts.history.meta.words.position}s in {facts.queue_name(recreation.queue)}",
            evidence=(*command.ops, recreation.evidence),
            steps=(command.id,),
            span_s=span_s(command.inject_begin, facts.history.time_of(recreation.evidence)),
        )


def _emptied_nodes(facts: Facts) -> Iterator[Excuse]:
    """Yield an excuse for each node that the final read left out because a proven fault had destroyed its data."""
    for fault in facts.windows:
        if not (fault.has(*TAKES_STORE) and fault.injected.holds):
            continue
        for node in sorted(facts.drain.excluded.intersection(fault.targets)):
            yield Excuse(
                kind=ExcuseKind.EMPTIED_NODE,
                source=fault.title,
                harm=f"the absence of {node} from the final read",
                evidence=fault.ops,
                steps=(fault.id,),
                span_s=span_s(fault.inject_begin, facts.span.end),
            )
