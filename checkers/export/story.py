"""Tells what happened to one message or operation, for `lab show ID`."""

from collections.abc import Container, Iterator
from typing import Final

import numpy as np

from checkers.explanation.losses.loss_faults import blames
from checkers.export.formats import json_text
from checkers.export.rows import UNHANDLED_WORDS, MessageRow, MessageRows, OperationRow, node_names, rows_of, seconds
from checkers.facts.facts import Facts
from checkers.facts.fates import Fate
from checkers.facts.program_keys import program_keys
from checkers.facts.queues.group_deliveries import RECEIVERS, deliveries_to
from checkers.facts.queues.transactions import lists_only_committed
from checkers.facts.text import AS_PRINTED
from checkers.history.columns import DRAIN, FAIL, HANDLE, OK, History
from checkers.history.rare_operations import operations_of
from checkers.text.escaping import clipped, visible_line

_Step = tuple[float, str]
"""A time in seconds, and what happened then."""

FATE_TEXTS: Final = {
    Fate.UNDECIDED: "undecided: it is missing, but nothing proves that it is gone",
    Fate.READ_BACK: "kept: the final read returned it",
    Fate.IN_DUMP: "kept: the log of a replica has it",
    Fate.CONSUMED: "kept: a consumer took it from its queue",
    Fate.REMOVED_BY_LIMIT: "removed by a limit of the topic",
    Fate.REMOVED_BY_COMMAND: "removed by a command that was allowed to",
    Fate.REMOVED_IN_DELIVERY: "removed during its delivery, and never handled",
    Fate.LOST: "lost: nobody ever read it",
    Fate.VANISHED: "lost: it was read, and is gone at the end",
    Fate.NEVER_SEEN: "never seen by a reader",
}


def story_of(facts: Facts, row_id: str) -> str | None:
    """Return the story of the message or operation with this id; None if the run has none."""
    history = facts.history
    rows = rows_of(facts)
    if isinstance(rows, MessageRows):
        sends = np.flatnonzero(history.sends.value == history.value_numbers.get(row_id, -1)).tolist()
        tell = _key_story if history.meta.traits.from_programs else _message_story
        stories = [tell(facts, rows[send], send) for send in sends]
    else:
        stories = [_operation_story(facts, row) for row in rows if isinstance(row, OperationRow) and row.id == row_id]
    return "\n\n".join("\n".join(map(visible_line, lines)) for lines in stories) or None


def _message_story(facts: Facts, row: MessageRow, send: int) -> Iterator[str]:
    history = facts.history
    message = int(history.sends.value[send])
    position = "" if row.position is None else f", {history.meta.words.position} {row.position:,}"
    causes = blames(facts, np.array([send]))[0].faults if row.fault else ()
    steps = [
        (row.sent_s, f"process {row.client} sends it" + (f" to {row.queue}" if row.queue else "")),
        _answer_step(row, position),
        *_read_steps(history, message),
        *_receipt_steps(history, message),
        *_fault_steps(facts, row, causes),
    ]
    promise = "acknowledged" if row.acknowledged else "not acknowledged"
    yield f"{row.id} was {promise}, and is {FATE_TEXTS[Fate(int(facts.fates[send]))]}."
    yield from _timeline(steps)
    dumps = [dump for dumps in facts.replicas.final.values() for dump in dumps if dump.problem is None]
    if holders := sorted({dump.node for dump in dumps if message in dump.value}):
        yield f"at the end  in the log of {', '.join(holders)}"
    elif dumps:
        absent = "not committed" if lists_only_committed(facts) else "not"
        yield f"at the end  {absent} in the log of {', '.join(sorted({dump.node for dump in dumps}))}"


def _key_story(facts: Facts, row: MessageRow, send: int) -> Iterator[str]:
    """Yield the story of a key of a user's program, of whose sends and deliveries only its output tells."""
    observed = program_keys(facts)
    key = observed.keys[send]
    causes = blames(facts, np.array([send]))[0].faults if row.fault and row.lost else ()
    fate = Fate.CONSUMED if key.is_taken else Fate(int(facts.fates[send]))
    if row.fate in UNHANDLED_WORDS.values():
        yield f"{row.id} was {AS_PRINTED}, and {row.fate}."
        yield from (stop.text for stop in key.stops)
    else:
        yield f"{row.id} was {AS_PRINTED}, and is {'lost' if row.lost else FATE_TEXTS[fate]}."
    drops = [(seconds(stop.t_ns), f"{stop.name} drops it") for stop in key.stops]
    handlings = [(seconds(one.t_ns), f"{one.program} reports it as handled") for one in key.handlings]
    report = (row.sent_s, f"{key.program} reports it as acknowledged")
    unrelated = observed.producer_faults if key.lacking and (key.copies or key.is_taken) else ()
    yield from _timeline([report, *handlings, *drops, *_fault_steps(facts, row, causes, unrelated)])
    for reader, mark in key.lacking.items():
        yield f"at the end  {UNHANDLED_WORDS[mark]} by {reader.name}"


def _operation_story(facts: Facts, row: OperationRow) -> Iterator[str]:
    argument = "" if row.argument is None else clipped(json_text(row.argument))
    result = f", with the result {clipped(json_text(row.result))}" if row.outcome == "ok" else ""
    yield f"{row.id} is {row.operation}({argument})" + ("." if row.key is None else f" on {row.key}.")
    request = (row.sent_s, f"process {row.client} sends it")
    yield from _timeline([request, _answer_step(row, result), *_fault_steps(facts, row, causes=())])


def _timeline(steps: list[_Step]) -> list[str]:
    return ["", *(f"{time_s:8.3f} s  {text}" for time_s, text in sorted(steps, key=lambda step: step[0]))]


def _answer_step(row: MessageRow | OperationRow, details: str) -> _Step:
    if row.answered_s is None:
        return row.sent_s, "no answer is recorded"
    if row.outcome == "ok":
        return row.answered_s, f"{row.node or 'the server'} answers {row.answer or 'ok'}{details}"
    ending = {"failed": "it fails", "rejected": "it is rejected"}.get(row.outcome, "its outcome stays unknown")
    circumstances = ", ".join(filter(None, (row.answer, row.node)))
    return row.answered_s, f"{ending} ({circumstances})" if circumstances else ending


def _read_steps(history: History, message: int) -> Iterator[_Step]:
    """Yield each read that returned a message, and each call of a consumer's handler with it."""
    reads = history.reads
    nodes = node_names(history)
    for entry in np.flatnonzero(history.entries.value == message):
        read = history.entries.read[entry]
        client = f"process {reads.process[read]}"
        if reads.group[read] >= 0:
            client += f" of the group {history.groups[reads.group[read]]}"
        place = f" from {nodes[reads.node[read]]}" if reads.node[read] >= 0 else ""
        if (offset := history.entries.offset[entry]) >= 0:
            place += f", {history.meta.words.position} {offset:,}"
        if reads.kind[read] == HANDLE:
            verb = {OK: "handles", FAIL: "rejects"}.get(int(reads.type[read]), "does not finish handling")
            text = f"{client} {verb} it"
        else:
            text = f"{'the final read' if reads.kind[read] == DRAIN else client} gets it{place}"
        yield seconds(history.time_of(max(reads.invoked[read], reads.returned[read]))), text


def _receipt_steps(history: History, message: int) -> Iterator[_Step]:
    """Yield a message's deliveries to consumers that know no positions, and all consumers' acknowledgements of it."""
    received = deliveries_to(history, RECEIVERS)
    for event in received.event[received.value == message]:
        yield seconds(history.time_of(event)), f"process {history.events.process[event]} gets it"
    for ack in operations_of(history, "ack"):
        if ack.argument == history.values[message]:
            verb = "acknowledges" if ack.type == "ok" else "tries to acknowledge"
            yield seconds((ack.returned or ack.invoked).time), f"process {ack.process} {verb} it"


def _fault_steps(
    facts: Facts, row: MessageRow | OperationRow, causes: tuple[str, ...], unrelated: Container[str] = ()
) -> Iterator[_Step]:
    """Yield the faults that were active during a request, and the `causes` of its loss, which are given as ids.
    The `unrelated` ones are left out."""
    for fault in (step for step in facts.faults if step.id not in unrelated):
        start_s = seconds(fault.inject_begin)
        end_s = seconds(fault.inject_end if fault.permanent else fault.heal_end)
        if fault.id in causes or (start_s <= (row.answered_s or row.sent_s) and row.sent_s <= end_s):
            targets = f" on {', '.join(fault.targets)}" if fault.targets else ""
            blame = "; it causes the loss" if fault.id in causes else ""
            yield start_s, f"fault {fault.id}: {fault.title}{targets}{blame}"
            if fault.heal_seen and not fault.permanent:
                yield end_s, f"fault {fault.id} ends"
