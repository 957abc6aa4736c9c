"""Tells whether a run meets the preconditions of a known broker bug."""

from collections.abc import Iterable
from pathlib import Path

from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.history.meta import Meta
from lab.plan.mistakes import value_at
from lab.recording.rundir import RunDir
from lab.stages.results.settings import read_tables
from lab.systems.interface.reproductions import Precondition
from nemesis.catalogue import CatalogueError, parse


def precondition_holds(needs: Precondition, faults: Iterable[RecordedFault], meta: Meta, folder: Path) -> bool:
    """Return whether the run in `folder` with these faults is known to meet a precondition."""
    if needs.consume and _way_to_consume(folder) != needs.consume:
        return False
    return any(
        fault.effects.intersection(needs.effects)
        and (not needs.hits or _hits(fault, needs.hits, meta))
        and (not needs.turns_on or _turns_on(fault, needs.turns_on, meta))
        for fault in faults
    )


def _hits(fault: RecordedFault, kind_of_node: str, meta: Meta) -> bool:
    """A cut hits both ends of each link that it breaks, unless it has targets."""
    brokers = [node for group in meta.groups.values() for node in group.nodes]
    nodes = meta.name_servers if kind_of_node == "name server" else brokers
    hit = set(fault.targets) or {host for pair in fault.cut or () for host in pair}
    return any(node in hit or meta.host_of(node) in hit for node in nodes)


def _turns_on(fault: RecordedFault, setting: str, meta: Meta) -> bool:
    try:
        change = parse(f"{fault.kind}:{fault.asked}").change
    except CatalogueError:
        return False
    was_on = any(one.name == setting and one.value.lower() == "true" for one in meta.started.settings)
    return not was_on and str(change.settings.get(setting)).lower() == "true"


def _way_to_consume(folder: Path) -> object:
    try:
        return value_at(read_tables(RunDir(folder)), ("load", "consume"))
    except OSError, ValueError:
        return None
