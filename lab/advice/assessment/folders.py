"""Chooses the output folder of `lab assess`: ``assess-NAME-START``. The link ``assess-NAME`` points to the newest."""

import itertools
import os
import re
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from lab.batch.result_file import interrupted_file
from lab.errors import SetupError
from lab.recording.rundir import STAMP, set_link
from lab.stages.results.run_folders import ASSESSMENT_RUNS


def newest_link(names: Sequence[str], out: Path) -> Path:
    """Return the path of the link to the newest assessment of the candidates with these names."""
    return out / f"assess-{'-'.join(names)}"[:100]


def assessment_folder(link: Path, batch: Any, *, fresh: bool) -> Path:
    """Return the folder of the last assessment with this `batch` if that was interrupted, and else or with `fresh` the
    path for a new one. Nothing is written."""
    files = [] if fresh else [folder / ASSESSMENT_RUNS for folder in _newest_first(link)]
    interrupted = interrupted_file(files, batch)
    return _unused_path(link, datetime.now(UTC)) if interrupted is None else interrupted.parent


def make_newest(folder: Path, link: Path) -> None:
    """Point the link to this folder. Raises SetupError.

    Earlier releases stored the assessment itself under the link's name, so such a folder gets a dated name first.
    """
    try:
        if link.exists() and not link.is_symlink():
            if not link.is_dir():
                raise SetupError(f"{link} exists and is not an assessment; choose another --out, or remove it")
            link.rename(_unused_path(link, datetime.fromtimestamp(link.stat().st_mtime, UTC)))
        set_link(link, folder)
    except OSError as error:
        raise SetupError(f"cannot write {link}: {error.strerror}") from None


def _newest_first(link: Path) -> list[Path]:
    """Return the dated folders that belong to a link."""
    dated = re.compile(rf"{re.escape(link.name)}-(\d{{8}}T\d{{6}}Z)(?:-(\d+))?")
    matches = filter(None, (dated.fullmatch(path.name) for path in link.parent.glob("assess-*")))
    in_order = sorted(matches, key=lambda match: (match[1], int(match[2] or 0)), reverse=True)
    return [link.with_name(match[0]) for match in in_order]


def _unused_path(link: Path, start: datetime) -> Path:
    """Return the path of a dated folder, with a number if another one has the same second."""
    name = f"{link.name}-{start:{STAMP}}"
    names = itertools.chain([name], (f"{name}-{number}" for number in itertools.count(1)))
    return next(path for path in map(link.with_name, names) if not os.path.lexists(path))
