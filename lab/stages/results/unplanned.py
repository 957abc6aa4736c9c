"""Records why a run cannot be replayed from its test plan, such as a command typed by hand, and refuses to."""

from collections.abc import Sequence

import msgspec

from checkers.safe_files import read_regular, replace_file
from checkers.text.escaping import visible_line
from checkers.text.passwords import masked_text
from lab.errors import PlanError
from lab.recording.rundir import RunDir


def write_unplanned(folder: RunDir, reasons: Sequence[str]) -> None:
    """Store in a run's folder the reasons why its plan cannot repeat it, such as a command typed by hand. They replace
    earlier ones; without any, the file is removed."""
    if reasons:
        replace_file(folder.unplanned, msgspec.json.encode(list(dict.fromkeys(map(masked_text, reasons)))))
    else:
        folder.unplanned.unlink(missing_ok=True)


def refuse_unplanned(folder: RunDir) -> None:
    """Raise PlanError with the stored reasons if the run's plan would repeat only a part of it."""
    if not folder.unplanned.exists():
        return
    try:
        reasons = msgspec.json.decode(read_regular(folder.unplanned, folder.path), type=list[str])
    except OSError, msgspec.MsgspecError, UnicodeDecodeError:
        reasons = [f"{folder.unplanned.name} says so, but cannot be read"]
    listed = "".join(f"\n  {visible_line(reason)}" for reason in reasons)
    raise PlanError(f"no plan can repeat {folder.path}:{listed}")
