"""Generates the manual's tables of the failure scenarios of `lab assess`, and of the values in its JSON output."""

from collections.abc import Iterator

from lab.advice.events.catalogue import CATALOGUE, EVENTS, Family
from lab.advice.events.consumer_absence import CONSUMER_AWAY
from lab.advice.events.event import Event
from lab.advice.events.row_evidence import EvidenceKind
from nemesis.injectors.planned_restarts import Handover
from tools.reference.source_code import value_meanings
from tools.reference.table import Table, code


def tables() -> Iterator[Table]:
    """Yield the table of all events, then one for each event that has details, then those of the JSON's values."""
    head = ("event", "what happens", "counts for the exit code")
    yield Table("All events", head, [_event_row(entry) for entry in CATALOGUE])
    for event in EVENTS:
        if event.details:
            paragraphs = [(" ".join(paragraph.split()),) for paragraph in event.details.split("\n\n")]
            yield Table(event.name, ("how the lab carries it out",), paragraphs)
    kinds = [(code(kind), meaning) for kind, meaning in value_meanings(EvidenceKind).items()]
    yield Table("Kinds of evidence", ("`evidence.kind`", "what `evidence.count` counts"), kinds)
    handovers = [(code(handover), meaning) for handover, meaning in value_meanings(Handover).items()]
    yield Table("Handovers", ("`handover`", "before a leader was stopped"), handovers)


def _event_row(entry: Event | Family) -> tuple[str, ...]:
    """Return the cells of one entry of the catalogue. An event with details links to their table."""
    if isinstance(entry, Family):
        return (code(entry.name), entry.help, "always")
    name = f"[{code(entry.name)}](#{entry.name})" if entry.details else code(entry.name)
    counts = (
        "if it fails; untried or unproven only with `--downtime` or `--only`" if entry.gates_only_loss else "always"
    )
    if entry is CONSUMER_AWAY:
        counts = "its downtime always; its loss only for some limits, or if `--only` names it"
    return (name, entry.help, counts)
