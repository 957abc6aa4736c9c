"""Formats times, node names, sends and other events of a history for the sentences in which checks report anomalies."""

from collections.abc import Iterable
from itertools import chain
from typing import Any

from checkers.history.columns import NEVER, TYPES, History
from checkers.history.event import SEND_OK
from checkers.text.formatting import term_text

NS_PER_SECOND = 1_000_000_000

_MAX_QUEUES_SHOWN = 4
_MAX_VALUE_CHARACTERS = 400
AS_PRINTED = "printed as acknowledged"
"""Stands for the answer to a send of a user's program. Only the program has seen what the broker answered."""

_OUTCOME_PHRASES = {"ok": "ok", "fail": "a certain failure", "info": "an unknown outcome"}


def seconds_text(time: int | float) -> str:
    """Render an instant or a duration in nanoseconds as seconds."""
    return "never" if time >= NEVER else f"{time / NS_PER_SECOND:.3f} s"


def names_text(names: Iterable[str], limit: int = 6) -> str:
    """Join names with commas; beyond `limit` only the number of the remaining ones is given."""
    listed = list(names)
    remaining = len(listed) - limit
    return ", ".join(listed[:limit]) + (f" and {remaining} more" if remaining > 0 else "")


def value_text(history: History, value: int) -> str:
    """Return a message's value as it was sent, or a text that says that its body could not be read."""
    return history.values[value] if value >= 0 else "an unreadable body"


def send_text(history: History, row: int) -> str:
    """Describe one send: which process sent what and when, and what it was answered."""
    sends = history.sends
    value = value_text(history, int(sends.value[row]))
    sent_at = history.time_of(int(sends.invoked[row]))
    if history.meta.traits.from_programs:
        return f"{value} was {AS_PRINTED} at {seconds_text(sent_at)}"
    begun = f"process {int(sends.process[row])} sent {value} at {seconds_text(sent_at)}"
    if int(sends.returned[row]) < 0:
        return f"{begun} and got no answer"
    return f"{begun} and got {_answer_text(history, row)}"


def _request_text(history: History, row: int) -> str:
    """Return the request of a send as "VALUE to QUEUE", or only its value if it named no queue."""
    sends = history.sends
    queue = int(sends.requested_queue[row])
    queue_text = f" to {history.queues[queue]}" if queue >= 0 else ""
    return f"{value_text(history, int(sends.value[row]))}{queue_text}"


def _answer_text(history: History, row: int) -> str:
    """Describe the answer to a send, such as "SEND_OK from n1 at offset 7, epoch 2 after 1.5 ms". Parts that were not
    recorded (-1) are left out."""
    if history.meta.traits.from_programs:
        return AS_PRINTED
    sends = history.sends
    latency_ms = (history.time_of(int(sends.returned[row])) - history.time_of(int(sends.invoked[row]))) / 1e6
    outcome = _outcome_text(history, row)
    node, offset, epoch, error = (int(column[row]) for column in (sends.node, sends.offset, sends.epoch, sends.error))
    by = f" from {history.nodes[node]}" if node >= 0 else ""
    place = f" at {history.meta.words.position} {offset}" if offset >= 0 else ""
    term = f", epoch {term_text(epoch)}" if epoch >= 0 else ""
    cause = f" ({history.errors[error]})" if error >= 0 else ""
    return f"{outcome}{by}{place}{term}{cause} after {latency_ms:.1f} ms"


def _outcome_text(history: History, row: int) -> str:
    """Return the recorded outcome of a send, for a report.

    A success is recorded as SEND_OK or "ok". If the system under test has no status for success, a plain phrase
    (`an_acknowledgement`) is shown instead.
    """
    outcome = _recorded_outcome(history, row)
    words = history.meta.words
    has_success_status = bool(words.acknowledgement)  # the name of that status, or ""
    if outcome in (SEND_OK, "ok") and not has_success_status:
        return words.an_acknowledgement
    return outcome


def _recorded_outcome(history: History, row: int) -> str:
    """Return the status in the answer to a send, or without one a phrase such as "an unknown outcome"."""
    status_number = int(history.sends.status[row])
    if status_number >= 0:
        return history.statuses[status_number]
    completion_type = TYPES[int(history.sends.type[row])]  # "ok", "fail" or "info"
    return _OUTCOME_PHRASES[completion_type]


def describe_event(history: History, index: int) -> dict[str, Any]:
    """Describe one event of a history for a report: its index, time, process, type and function, and a text about
    its content."""
    events = history.events
    process = int(events.process[index])
    process_name = {-1: "nemesis", -2: "lab"}.get(process, str(process))
    f = history.functions[int(events.f[index])]
    return {
        "index": index,
        "time": seconds_text(int(events.time[index])),
        "process": process_name,
        "type": TYPES[int(events.type[index])],
        "f": f,
        "text": _event_text(history, index, f),
    }


def _event_text(history: History, index: int, f: str) -> str:
    """Return what the event number `index` has sent, read or reported. `f` is the name of its operation."""
    if f in {"send", "append"}:
        return _send_event_text(history, index)
    return _read_event_text(history, index) or _other_event_text(history, index)


def _read_event_text(history: History, index: int) -> str:
    """Describe what the read with the event `index` returned from its first few queues; "" if the event is no read."""
    reads = history.reads
    rows = ((reads.returned == index) | (reads.invoked == index)).nonzero()[0]
    return "; ".join(_read_text(history, int(row)) for row in rows[:_MAX_QUEUES_SHOWN])


def _other_event_text(history: History, index: int) -> str:
    """Describe an event that is no send or read. An invocation and its completion (partners) refer to each other, and
    a single event shows its value."""
    partner = int(history.events.partner[index])
    if partner >= 0:
        return f"with event {partner}"
    for event in chain(history.nemesis, *history.other_events.values()):
        if event.index == index:
            return _observation_text(event.f, event.value) or str(event.value)[:_MAX_VALUE_CHARACTERS]
    return ""


def _send_event_text(history: History, index: int) -> str:
    """Return the request or the answer of the send to which an event belongs; empty if there is none."""
    sends = history.sends
    rows = ((sends.invoked == index) | (sends.returned == index)).nonzero()[0]
    if not len(rows):
        return ""
    row = int(rows[0])
    if sends.invoked[row] == index:
        return _request_text(history, row)
    return _answer_text(history, row)


def _read_text(history: History, row: int) -> str:
    """Return the queue of a read, its first and last message, and the node that answered."""
    reads = history.reads
    start = int(reads.start[row])
    stop = int(reads.stop[row])
    count = stop - start
    if count == 0:
        messages = "nothing"
    elif count == 1:
        messages = _offset_and_value(history, start)
    else:
        messages = f"{_offset_and_value(history, start)} … {_offset_and_value(history, stop - 1)} ({count} messages)"
    queue = history.queues[int(reads.queue[row])]
    node = int(reads.node[row])
    source = f" from {history.nodes[node]}" if node >= 0 else ""
    return f"{queue}: {messages}{source}"


def _offset_and_value(history: History, entry: int) -> str:
    """Return "OFFSET: VALUE" for one message that a read returned (`entry`)."""
    entries = history.entries
    return f"{int(entries.offset[entry])}: {value_text(history, int(entries.value[entry]))}"


def _observation_text(event_name: str, value: Any) -> str:
    """Render the answer of a node or a name server; empty for any other event."""
    if not isinstance(value, dict):
        return ""
    if event_name == "status" and value.get("answered") is not False:
        offsets = [f"{name} {value[name]}" for name in ("begin", "commit", "durable", "end") if name in value]
        return f"{value.get('node')} says: {value.get('role')} of term {value.get('term')}; {', '.join(offsets)}"
    if event_name == "status":
        return f"{value.get('node')} does not answer"
    if event_name == "election":
        whom = f" to {value['to']}" if value.get("to") else ""
        return f"{value.get('node')} logs: {value.get('event')}{whom}, term {value.get('term')}"
    if event_name == "route" and isinstance(value.get("groups"), dict):
        routes = [
            f"{name}: {listing.get('brokers')}"
            for name, listing in value["groups"].items()
            if isinstance(listing, dict)
        ]
        return f"{value.get('ns')} answers {value.get('from')}: {'; '.join(routes) or 'no route'}"
    return ""
