"""Lists with evidence the missing messages that are not lost, since retention or an operator's command removed them.

The check acknowledged-survive states these as exemptions. So it does for offsets that a recreated queue used again, and
for nodes that the final read left out because a fault had wiped them.
"""

from collections.abc import Iterator

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.faults.commands import removing_commands
from checkers.facts.faults.fault_effects import TAKES_STORE
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.history.columns import History, Int, Mask
from checkers.results.exemptions import LISTED, Exemption, ExemptionKind, span_s
from checkers.text.formatting import many


def removal_exemptions(facts: Facts) -> Iterator[Exemption]:
    """Yield the reasons why the final read may lack acknowledged messages or nodes, such as a retention limit.

    Messages that something else may have lost as well (`contested`) get separate exemptions.
    """
    retention = facts.retention
    is_absent = ~facts.logs.in_final_read_by_value
    yield from _exemptions_by_cause(facts, retention.removed & is_absent)
    yield from _exemptions_by_cause(facts, retention.contested & is_absent)
    yield from _recreated_queue_exemptions(facts)
    yield from _emptied_node_exemptions(facts)


def _exemptions_by_cause(facts: Facts, is_removed: Mask) -> Iterator[Exemption]:
    """Yield an `Exemption` for each operator's command and each retention limit that removed messages.

    `is_removed` is a mask by message number (value). If a command and a limit both apply, the command counts.
    """
    command_of_value = facts.retention.by_commands.command  # -1: none
    limit_of_value = facts.retention.limit
    for number, command in enumerate(removing_commands(facts.faults)):
        by_this_command = is_removed & (command_of_value == number)
        yield from _removal_exemption(facts, by_this_command, f"the {command.title}", command)
    for number, limit in enumerate(facts.history.meta.claims.limits):
        by_this_limit = is_removed & (command_of_value < 0) & (limit_of_value == number)
        yield from _removal_exemption(facts, by_this_limit, limit.setting, None)


def _removal_exemption(facts: Facts, removed: Mask, source: str, command: RecordedFault | None) -> Iterator[Exemption]:
    """Yield one record that attributes missing acknowledged messages to a deliberate removal; none if there are none.

    `removed` is a mask by message number. `source` names the cause: an operator's `command` or, if that is None, a
    retention setting.
    """
    history = facts.history
    send_rows = np.flatnonzero(facts.is_acknowledged_by_send & removed[history.sends.value])
    if not len(send_rows):
        return
    message_numbers = history.sends.value[send_rows]
    # If the queue had shrunk before the command ran, no event proves that the command removed them.
    evidence = () if _shrank_before_command(facts, message_numbers) else _removal_events(facts, removed, command)
    yield Exemption(
        kind=ExemptionKind.MAY_REMOVE if command else ExemptionKind.RETENTION,
        source=source,
        harm=f"the absence of {many(len(send_rows), 'acknowledged message')}",  # what the record explains
        evidence=evidence[:LISTED],  # a report lists only the first few
        steps=(command.id,) if command else (),
        messages=len(send_rows),
        values=tuple(history.values[number] for number in message_numbers[:LISTED]),
        span_s=_sending_span_s(history, send_rows),
        confounders=_confounders(facts, message_numbers),  # such as faults that may have lost them
    )


def _shrank_before_command(facts: Facts, values: Int) -> bool:
    """Tell whether a queue had already shrunk before the command that supposedly deleted these messages (`values`).

    A deletion is marked `contested` if the queue shrank too early, or if the loss has another possible cause. So a
    contested deletion without another cause means that the queue shrank.
    """
    return bool(facts.retention.contested[values].any()) and not _confounders(facts, values)


def _sending_span_s(history: History, send_rows: Int) -> tuple[float, float]:
    """Return when the first and the last of these sends began, in seconds."""
    sent_ns = history.events.time[history.sends.invoked[send_rows]]
    return span_s(int(sent_ns.min()), int(sent_ns.max()))


def _confounders(facts: Facts, values: Int) -> tuple[str, ...]:
    """Return the ids of the faults and commands (steps) that may have lost some of these messages (`values`)."""
    endangered_by_step = facts.retention.confounders  # the numbers of the messages that each step may have lost
    return tuple(step for step, endangered in endangered_by_step.items() if np.isin(endangered, values).any())


def _removal_events(facts: Facts, is_removed_by_message: Mask, command: RecordedFault | None) -> tuple[int, ...]:
    """Return the indices of the events that prove a removal by an operator's `command`, or by retention (None).

    Besides the observations of the removal, these are the command's own events (`ops`). Retention has no events of its
    own, so the ends of the final reads are used.
    """
    observations = facts.retention.events_showing(is_removed_by_message)
    if command:
        return (*command.ops, *observations)
    ends_of_final_reads = facts.history.reads.returned[facts.drain.is_final_by_read]
    return (*ends_of_final_reads.tolist(), *observations)


def _recreated_queue_exemptions(facts: Facts) -> Iterator[Exemption]:
    """Yield an `Exemption` that explains reused offsets for each queue that was deleted and created again."""
    for recreation in facts.logs.recreations:
        command = recreation.command  # the operator's deletion
        yield Exemption(
            kind=ExemptionKind.NEW_TOPIC,
            source=f"the {command.title}",
            harm=f"the reuse of {facts.history.meta.words.position}s in {facts.queue_name(recreation.queue)}",
            evidence=(*command.ops, recreation.evidence),  # indices of events
            steps=(command.id,),
            span_s=span_s(command.inject_begin, facts.history.time_of(recreation.evidence)),
        )


def _emptied_node_exemptions(facts: Facts) -> Iterator[Exemption]:
    """Yield a record for each node that the final read (`drain`) left out because a fault had wiped or removed it."""
    for fault in facts.faults:
        if not (fault.has(*TAKES_STORE) and fault.is_injection_proven):
            continue
        for node in sorted(facts.drain.excluded.intersection(fault.targets)):
            yield Exemption(
                kind=ExemptionKind.EMPTIED_NODE,
                source=fault.title,
                harm=f"the absence of {node} from the final read",
                evidence=fault.ops,
                steps=(fault.id,),
                span_s=span_s(fault.inject_begin, facts.span.end),
            )
