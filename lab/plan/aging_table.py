"""The table [aging] of a test plan, which fills the brokers' stores before the first fault.

`AgingSign` names the files by which the lab sees that a broker has rolled its log or written a checkpoint.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Annotated, Final

from msgspec import Meta, Struct

from lab.plan.duration import Duration
from lab.plan.key_doc import key_doc

ROLLED_FILE: Final = "rolled-file"
CHECKPOINT: Final = "checkpoint"
MILESTONES: Final = (ROLLED_FILE, CHECKPOINT)
LONGEST_AGING: Final = Duration.seconds(24 * 3600)


class Aging(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The load fills the stores before the first fault. The times of faults and time_limit count from the end of
    that."""

    messages: Annotated[
        int, Meta(ge=0, le=1_000_000_000), key_doc("how many sends must have been acknowledged", 2000)
    ] = 0
    until: Annotated[
        str,
        key_doc(
            f"what the store of every replica must show: {ROLLED_FILE} (its log has gone on in a new file) or "
            f"{CHECKPOINT} (it has written one after those messages)",
            CHECKPOINT,
            words=("", *MILESTONES),
        ),
    ] = ""
    within: Annotated[
        Duration,
        key_doc(
            "how long that may take; then the faults begin anyway, and the verdict is unknown at best",
            "5min",
            least=Duration.seconds(1),
            most=LONGEST_AGING,
        ),
    ] = Duration.seconds(180)

    @property
    def is_wanted(self) -> bool:
        """Whether the plan ages its stores."""
        return bool(self.messages or self.until)


@dataclass(frozen=True, slots=True)
class AgingSign:
    """The files that show a rolled log or a checkpoint. A log has rolled when a second of its files in one folder has
    data. A checkpoint was written when one of its files is new or has changed."""

    files: str  # a glob pattern inside the store
    sooner: Mapping[str, str] = field(default_factory=dict)
    """Settings with which a short run gets there, and which change no promise. `lab search` uses them."""
    file_bytes: int = 0  # of a log: the size at which it rolls with `sooner`; without it, `lab search` awaits no roll
    period_s: float = 0.0  # of checkpoints: the time between two with the settings in force; 0 if that is not known
    part: tuple[int, int] | None = None
    """Of a checkpoint's file: begin and end of the bytes that count, if others change more often."""
    is_replaced: bool = False  # of a log: it rolls when a new file takes the name of the old one
    smaller_files: Mapping[str, str] = field(default_factory=dict)
    """Further settings, with which the store's other files roll early, too, such as indexes. They change no promise.
    `lab search` uses those that the plan does not set."""
    least_file_bytes: int = 0
    """Of a log whose `sooner` has only sizes in bytes: `lab search` may lower them to this for small messages."""
    retention: Mapping[str, str] = field(default_factory=dict)
    """Of a log: settings with which its oldest files are deleted in a short run, while those of the last 30 s
    stay. The promise must list their limit."""
    retention_s: float = 0.0  # with `retention` and the load of a search, a file is deleted within this time
    smaller_files_survive_power_cuts: bool = True
    """False if `smaller_files` makes a rare harm of power cuts frequent. Runs with power cuts then do without them."""


AgingSigns = Mapping[str, AgingSign]
"""By the words of ``aging.until``."""
