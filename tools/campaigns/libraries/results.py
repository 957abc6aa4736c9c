"""Counts and stores what became of the messages of one client library with one setting, for `make libraries`.

An interrupted call continues from the stored file.
"""

from collections.abc import Collection, Mapping, Sequence
from pathlib import Path

import msgspec

from checkers.safe_files import replace_file
from lab.batch.origin import Origin
from lab.errors import LabError
from tools.campaigns.libraries.catalogue import Case, Setting


class Counts(msgspec.Struct, frozen=True):
    """The fate of the acknowledged keys. A number that the run cannot show is None."""

    acknowledged: int
    lost: int | None
    skipped: int | None  # they are in the topic, and the consumer went on with later ones
    duplicates: int  # the keys that were handled more than once


class Result(msgspec.Struct, frozen=True, kw_only=True):
    """One row of the page. Without `counts` it was not measured, and `problem` says why."""

    library: str
    version: str
    setting: Setting
    origin: Origin | None = None
    counts: Counts | None = None
    problem: str = ""
    sending_stall_s: float | None = None  # None if the program did not resume
    handling_stall_s: float | None = None  # None if the consumer did not catch up
    exits: int = 0  # of its programs, which were started again
    faults: tuple[str, ...] = ()  # what the lab did
    longest_fault_s: float | None = None  # until its healing was proven, which includes the restart of a node


def unmeasured(case: Case, problem: str = "") -> Result:
    """Return the result of a case without any figure."""
    library = case.library
    return Result(library=library.name, version=library.version, setting=case.setting, problem=problem)


def counts_of(
    keys: Sequence[str], handled: Mapping[str, int], missing_in_topic: Collection[str] | None, *, has_caught_up: bool
) -> Counts:
    """Count the acknowledged `keys`. `handled` says how often each was handled, and `has_caught_up` whether the
    consumer went on to a later key.

    `missing_in_topic` is None if the topic cannot be read back. A key that was never handled then counts as lost, since
    nothing shows whether the cluster or the consumer dropped it.
    """
    unhandled = {key for key in keys if not handled.get(key)}
    duplicates = sum(handled.get(key, 0) > 1 for key in keys)
    if missing_in_topic is None:
        return Counts(len(keys), len(unhandled) if has_caught_up else None, None, duplicates)
    skipped = unhandled.difference(missing_in_topic)
    return Counts(len(keys), len(missing_in_topic), len(skipped) if has_caught_up else None, duplicates)


def read_results(path: Path) -> list[Result]:
    """Return the stored results; none if the file does not exist. Raises LabError for a file with other content."""
    try:
        return msgspec.json.decode(path.read_bytes(), type=list[Result])
    except FileNotFoundError:
        return []
    except (OSError, msgspec.MsgspecError) as error:
        raise LabError(f"{path} has no results of libraries ({error}): move it away to start over") from None


def write_results(path: Path, results: Sequence[Result]) -> None:
    """Replace the file atomically, so that an interruption loses one cluster's results at most."""
    replace_file(path, msgspec.json.format(msgspec.json.encode(results), indent=1) + b"\n")
