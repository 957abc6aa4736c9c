"""Stores failed runs with shortened logs, and reads them with labels that name the log lines which explain them."""

import io
import re
import tarfile
import tomllib
from collections import Counter
from collections.abc import Iterator
from compression import zstd
from pathlib import Path
from typing import Final, Literal

import msgspec

from checkers.node_logs.kinds import kind_of_line
from checkers.node_logs.reading import log_files

FOLDER: Final = Path(__file__).parents[2] / "tests" / "inputs" / "recorded-harms"
FIRST_OF_KIND: Final = 30
LATER_STEP: Final = 20
"""A shortened log has the first lines of each kind, and then one in so many."""
_HISTORY: Final = "history.jsonl.zst"


class RecordedRun(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A stored run. `deciding` matches the lines that show why its harm happened, and is empty if the logs have none.
    `related` matches those that show only the harm or a step towards it. All other lines are noise."""

    name: str
    half: Literal["tuning", "held-out"]
    source: str
    deciding: str = ""
    related: str = ""

    def unpack(self, parent: Path) -> Path:
        """Write the run's folder below `parent`, and return it."""
        folder = parent / self.name
        with tarfile.open(FOLDER / f"{self.name}.tar.xz") as archive:
            for member in archive:
                file = archive.extractfile(member)
                assert file is not None
                path = folder / member.name
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(zstd.compress(file.read()) if member.name == _HISTORY else file.read())
        return folder


def recorded_runs() -> list[RecordedRun]:
    """Return the labels of all stored runs."""
    tables = tomllib.loads((FOLDER / "runs.toml").read_text())
    return [msgspec.convert({"name": name, **table}, RecordedRun) for name, table in tables.items()]


def store_run(run: Path, name: str) -> Path:
    """Store what the checks read of a run's folder, and return the archive. Paths in it begin with /run and /home."""
    path = FOLDER / f"{name}.tar.xz"
    with tarfile.open(path, "w:xz", preset=9) as archive:
        for file, content in _contents(run):
            member = tarfile.TarInfo(str(file.relative_to(run)))
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return path


def _contents(run: Path) -> Iterator[tuple[Path, bytes]]:
    """The history is expanded, since the archive compresses it better. It has the digests of the compressed dumps."""

    def portable(content: bytes) -> bytes:
        content = content.replace(bytes(run.resolve()), b"/run").replace(bytes(Path.home()) + b"/", b"/home/")
        return re.sub(rb"/[\w/.-]+/\.venv/", b"/venv/", content)

    yield run / "plan.toml", portable((run / "plan.toml").read_bytes())
    with zstd.open(run / _HISTORY) as history:
        yield run / _HISTORY, portable(history.read())
    for path in sorted(run.glob("replicas/*")):
        yield path, path.read_bytes()
    for path in log_files(run):
        yield path, portable("".join(_shortened(path.read_text(errors="replace"))).encode())


def _shortened(log: str) -> Iterator[str]:
    """Yield the lines to keep. Stack frames are left out, and the further rows of an entry go with its first one."""
    counts: Counter[str] = Counter()
    is_kept = True
    previous_time = ""
    for line in log.splitlines(keepends=True):
        if line[0].isspace():
            continue
        time = re.search(r"\d\d:\d\d:\d\d(?P<microseconds>\.\d{6})?", line[:50])
        if time and not (time["microseconds"] and time[0] == previous_time):
            previous_time = time[0]
            counts[kind := kind_of_line(line)] += 1
            is_kept = counts[kind] <= FIRST_OF_KIND or counts[kind] % LATER_STEP == 0
        if is_kept:
            yield line
