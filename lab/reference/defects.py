"""The tables of the known defects, and their totals for the README."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from lab.campaigns.track_record.defects import defects_by_system
from lab.reference.table import Table, code
from lab.systems.interface.known_loss_texts import remedies_text, versions_text
from lab.systems.interface.known_losses import KnownLoss
from lab.systems.interface.reproductions import ControlKind

_COLUMNS: Final = {
    "defect": "Its id, what is lost or what else goes wrong, and the mistake in the server's code if that is known.",
    "reports": "Numbers in the vendor's tracker. The lab has *found* a defect of which we know no public report, and "
    "only reproduces the others.",
    "releases": "Releases outside a range are known to be free of the defect. *Seen in* says nothing about others.",
    "`lab run …`": "The arguments that show it. Disk faults and power cuts need root. For RocketMQ 5.x on two CPUs, "
    "add `--set timerWheelEnable=false`.",
    "shown in": "How many counted runs have shown it, and after how many runs without it `make track-record` fails.",
    "control": "A run that must not show it: on another release, with the remedy, or with the safe procedure. Options "
    "alone are added to the defect's own arguments.",
    "avoided by": "What an owner can do.",
    "`lab search`": "Whether [a search](../search.md) has found it from the system, release, mode and settings alone.",
}
_HEADINGS: Final = {True: "messages are lost", False: "other defects"}
_SEARCH: Final = {True: "found", False: "not found", None: "not recorded"}


@dataclass(frozen=True, slots=True)
class Totals:
    """How many defects the lab reproduces. One with several plans counts once."""

    published: int
    found: int

    @property
    def defects(self) -> int:
        """The number of all."""
        return self.published + self.found


def totals() -> Totals:
    """Return the totals of all systems."""
    distinct = [defect for defects in defects_by_system().values() for defect in defects if not defect.same_as]
    found = sum(defect.is_found_by_lab for defect in distinct)
    return Totals(published=len(distinct) - found, found=found)


def tables() -> Iterator[Table]:
    """Yield the meaning of the columns, and for each system the defects that lose messages and the others."""
    yield Table("How to read the tables", ("column", "meaning"), [*_COLUMNS.items()])
    for system, defects in defects_by_system().items():
        for loses_messages, heading in _HEADINGS.items():
            if rows := [_row(defect) for defect in defects if defect.loses_messages is loses_messages]:
                yield Table(f"{code(system)}: {heading}", [*_COLUMNS], rows)


def _row(defect: KnownLoss) -> tuple[str, ...]:
    """Return the cells of a known defect's row, in the order of `_COLUMNS`."""
    return (
        _description(defect),
        f"**found**; {defect.source}" if defect.is_found_by_lab else defect.source,
        versions_text(defect) + (f"; **fixed in {defect.first_fixed}**" if defect.first_fixed else ""),
        code(defect.run),
        _frequency_text(defect),
        _control_text(defect),
        ". ".join(filter(None, (remedies_text(defect, as_options=True), defect.mitigation))),
        _SEARCH[defect.found_by_search],
    )


def _description(defect: KnownLoss) -> str:
    """Return the first cell of a defect's row: its id, its effect and its mechanism."""
    same = f"This is another plan for {code(defect.same_as)}." if defect.same_as else ""
    return " ".join(filter(None, (f"{code(defect.id)}: {defect.what.rstrip('.')}.", defect.mechanism, same)))


def _frequency_text(defect: KnownLoss) -> str:
    """Return how often runs have shown a defect, and how many tries it gets, such as "4 of 5; limit 4"."""
    frequency = defect.frequency
    counted = "not counted" if frequency is None else f"{frequency.shown} of {frequency.runs}"
    return f"{counted}; limit {defect.tries}"


def _control_text(defect: KnownLoss) -> str:
    """Return the arguments of the run that must not show a defect (its control), or why there is no such run."""
    control = defect.effective_control
    if control.kind is ControlKind.NONE:
        return f"none. {control.reason}"
    arguments = f"{control.run} {control.options}".strip()
    return ". ".join(filter(None, (f"{control.kind}: {code(arguments)}", control.reason)))
