"""How long producers or consumers stalled in the rows of a table."""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.assessment.result import Row


@dataclass(frozen=True, slots=True)
class Downtime:
    """Only a downtime that ended by itself is a figure of the cluster; the others follow from the run or the fault."""

    is_measured: bool
    endless: list[Row]  # clients still waited when the run ended
    until_healed: list[Row]
    longest: tuple[float, Row] | None  # of the other rows: the highest upper bound in seconds, with its row


def downtime_of(rows: Sequence[Row], who: str) -> Downtime:
    """Return the downtime of `PRODUCERS` or `CONSUMERS`."""
    ends = [(interval[1], row) for row in rows if (interval := row.down_s(who)) is not None]
    endless, until_healed, recovered = [], [], []
    for end, row in ends:
        if end is None:
            endless.append(row)
        elif who in row.waited_for_healing:
            until_healed.append(row)
        else:
            recovered.append((float(end), row))
    return Downtime(bool(ends), endless, until_healed, max(recovered, key=lambda pair: pair[0], default=None))
