"""Extracts and stores the measurements of the drills, the shipped failure tests of RocketMQ."""

from pathlib import Path
from typing import Final

import msgspec

from checkers.declarations.check_names import CheckCode
from checkers.facts.service.downtime import Downtime, longest_downtime
from checkers.facts.service.group_outages import GroupOutage, avoided_group_outages
from checkers.results.summary import Interval
from checkers.safe_files import read_regular, replace_file
from lab.batch.drills.catalogue import FOLDER
from lab.batch.origin import Origin
from lab.errors import deferred_write_error
from lab.stages.results.outcome import SURVIVAL, Outcome

FILE: Final = "drills.json"
PUBLISHED: Final = FOLDER / FILE
"""The figures that `lab drills` and the manual show."""


class Figures(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What one run has measured."""

    verdict: str
    sends: int = 0
    acknowledged: int = 0
    lost: int = 0
    duplicates: int = 0
    outage_s: Interval | None = None  # the longest one that producers have noticed
    downtime: Downtime | None = None  # what was down in it
    avoided_outage: GroupOutage | None = None  # the longest one of a group, during which producers used others
    new_clients_sent: tuple[bool, ...] = ()
    noticed_after_s: tuple[float | None, ...] = ()  # for each fault under monitoring; None if no alert came
    known_defects: tuple[str, ...] = ()
    failover_s: float | None = None  # until another broker was seen to lead
    slave_reads: int = 0  # the messages that consumers got from a slave while its master was dead
    consumer_stall_s: Interval | None = None  # the longest one
    origin: Origin | None = None


class Column(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The figures of one system, by the name of the drill. `version` is Apache's, and empty for our own nodes."""

    version: str = ""
    simulated: bool = False
    java_client: str = ""  # its release; empty for our own client
    figures: dict[str, Figures]


def figures_of(outcome: Outcome, origin: Origin | None = None) -> Figures:
    """Extract from a run's outcome the numbers that the table of failure drills shows."""
    avoided = []  # outages of one broker group, during which producers used the others
    for fault in outcome.faults:
        avoided += avoided_group_outages(fault.rto or {})
    return Figures(
        verdict=outcome.verdict,
        sends=outcome.check(SURVIVAL).counts.get("attempted", 0),
        acknowledged=outcome.acknowledged or 0,
        lost=outcome.lost or 0,
        duplicates=outcome.second_copies or 0,
        outage_s=outcome.rto_s,
        downtime=longest_downtime(outcome.downtimes),
        avoided_outage=max(avoided, key=lambda outage: outage.seconds, default=None),
        new_clients_sent=tuple(client.has_sent for client in outcome.new_clients),
        noticed_after_s=_detection_times(outcome),
        known_defects=outcome.known_losses,
        failover_s=max((fault.failover_s for fault in outcome.faults if fault.failover_s is not None), default=None),
        slave_reads=sum(fault.follower_reads for fault in outcome.faults),
        consumer_stall_s=outcome.longest_consumer_outage_s or outcome.consumer_rto_s,
        origin=origin,
    )


def _detection_times(outcome: Outcome) -> tuple[float | None, ...]:
    """Return for each fault an upper bound on the seconds until monitoring noticed it, or None if it did not. The
    result is empty for a run without monitoring."""
    check = outcome.check(CheckCode.MONITORING_NOTICES)
    if not check.counts:
        return ()
    intervals = [check.metrics.get(f"noticed {fault.id} after s") for fault in outcome.faults]
    return tuple(interval[1] if interval else None for interval in intervals)  # an interval is (at least, at most)


def read_columns(path: Path) -> list[Column]:
    """Return the drill results in a JSON file, one `Column` for each system; [] if the file is missing or damaged."""
    try:
        return msgspec.json.decode(read_regular(path, path.parent), type=list[Column])
    except OSError, ValueError, msgspec.DecodeError:
        return []


def store_column(path: Path, new: Column) -> list[Column]:
    """Merge one system's drill results (a column) into a JSON file, and return all its columns."""
    columns = _merge_column(read_columns(path), new)
    with deferred_write_error():
        replace_file(path, msgspec.json.format(msgspec.json.encode(columns), indent=1) + b"\n")
    return columns


def _merge_column(columns: list[Column], new: Column) -> list[Column]:
    """Return one column of drill results for each system. Results in `new` replace earlier ones of the same drill."""
    by_system = {(column.version, column.simulated, column.java_client): column for column in columns}
    system = (new.version, new.simulated, new.java_client)
    earlier_figures = by_system[system].figures if system in by_system else {}
    by_system[system] = msgspec.structs.replace(new, figures=earlier_figures | new.figures)
    return [by_system[key] for key in sorted(by_system)]  # our own nodes have the version "", and so come first
