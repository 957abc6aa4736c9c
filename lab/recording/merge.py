"""Merges the event logs of a run's processes into one numbered history, sorted by time.

At equal times, invocations come before completions.
"""

import contextlib
import heapq
import io
import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from compression import zstd
from pathlib import Path
from typing import BinaryIO, Literal

import msgspec

from checkers.history.compression import LINE_MAX
from checkers.safe_files import open_regular, read_regular
from lab.errors import SetupError
from lab.recording.event import Event, encode_line
from lab.recording.rundir import RunDir

ZSTD_LEVEL = 1  # on histories and dumps it is faster than the default, and its files are smaller
BATCH_BYTES = 1 << 18  # for one call of the compressor


def read_journal(path: Path, folder: Path | None = None, written: int = 0) -> Iterator[Event]:
    """Yield the events of a journal; an incomplete last line (its writer was killed) is left out.

    With ``folder``, the run's folder, the file must be inside it even after links are resolved.

    Raises SetupError for a line that is invalid or too long, or that is incomplete although it begins in the first
    ``written`` bytes, which its writer has reported as complete.
    """
    decode = msgspec.json.Decoder(dict[str, object]).decode
    with open_regular(path, folder) as lines:
        for number, line in enumerate(iter(lambda: lines.readline(LINE_MAX), b""), 1):
            if not line.endswith(b"\n"):
                if len(line) == LINE_MAX:
                    raise SetupError(
                        f"line {number} of {path} is longer than {LINE_MAX:,} bytes, which is the limit for an event; "
                        "nothing was judged, and the journals stay"
                    )
                if lines.tell() - len(line) < written:
                    raise _damaged(f"line {number} of {path} has lost its end")
                return
            try:
                yield decode(line)
            except (msgspec.MsgspecError, UnicodeDecodeError) as error:
                raise _damaged(f"line {number} of {path} is not an event ({error})") from None


def merge(journals: Iterable[Iterable[Event]]) -> Iterator[Event]:
    """Merge journals, each sorted by time, into numbered events.

    The meta event comes first whatever its time, because readers of the history need it before all others.
    """
    merged = heapq.merge(*journals, key=_order)
    for index, item in enumerate(merged):
        yield {"index": index, **item}


def _order(item: Event) -> tuple[bool, int, bool]:
    return item["f"] != "meta", item["time"], item["type"] != "invoke"


def write_history(path: Path, events: Iterable[Event], progress: Callable[[str], None] = lambda _step: None) -> int:
    """Write events as zstd-compressed JSON lines; return their number. The file appears only when it is complete, even
    if several processes write it at once."""
    count = 0
    temporary = path.with_name(f".{path.name}.{os.getpid()}-{os.urandom(4).hex()}")
    try:
        with create_compressed(temporary, "xb") as out:
            lines = bytearray()
            for count, item in enumerate(events, 1):
                lines += encode_line(item)
                lines += b"\n"
                if len(lines) >= BATCH_BYTES:
                    out.write(lines)
                    lines.clear()
                    progress(f"merged {count:,} events")
            out.write(lines)
        temporary.replace(path)
    except BaseException:
        temporary.unlink(missing_ok=True)
        raise
    return count


def create_compressed(path: Path, mode: Literal["wb", "xb"]) -> BinaryIO:
    """Open a zstd file with a checksum for writing. The buffer halves the time that single lines take."""
    options: dict[int, int] = {
        zstd.CompressionParameter.compression_level: ZSTD_LEVEL,
        zstd.CompressionParameter.checksum_flag: True,
    }
    return io.BufferedWriter(zstd.ZstdFile(path, mode, options=options))


def merge_journals(
    folder: RunDir, sizes: Mapping[str, int], progress: Callable[[str], None] = lambda _step: None
) -> int:
    """Merge the run's journals into its history; return the number of events.

    ``sizes`` has the number of bytes that each writer reported. Raises SetupError if a journal is shorter, because the
    checkers would blame the cluster for the missing events.
    """
    for writer, written in sizes.items():
        path = folder.journal(writer)
        size = path.stat().st_size if path.exists() else None
        if size is None or size < written:
            state = "is gone" if size is None else f"has {size} bytes"
            raise _damaged(f"{path} {state}, and {written} were written to it")
    paths = sorted(folder.journals.glob("*.jsonl"))
    journals = [read_journal(path, folder.path, sizes.get(path.stem, 0)) for path in paths]
    return write_history(folder.history, merge(journals), progress)


def remove_journals(folder: RunDir) -> None:
    """Remove the journals of a run that has ended, once its history is on disk: that has all their events, in an eighth
    of the room. If the disk refuses, they stay."""
    with contextlib.suppress(OSError):
        for path in (folder.history, folder.path):
            descriptor = os.open(path, os.O_RDONLY)
            try:
                os.fsync(descriptor)
            finally:
                os.close(descriptor)
        for path in (*folder.journals.glob("*.jsonl"), folder.written):
            path.unlink(missing_ok=True)
        folder.journals.rmdir()


def merge_again(folder: RunDir) -> int:
    """Merge the journals of a run that ended before it merged them itself, for example because it was killed.

    Raises SetupError for damaged journals, FileNotFoundError if the lab's journal or all journals of clients are
    missing.
    """
    if {folder.journal("lab")} == set(folder.journals.glob("*.jsonl")) or not folder.journal("lab").exists():
        raise FileNotFoundError(folder.journals)
    sizes: dict[str, int] = {}
    if folder.written.exists() and folder.written.stat().st_size:  # up to 0.7.0, a full disk left it empty
        try:
            sizes = msgspec.json.decode(read_regular(folder.written, folder.path), type=dict[str, int])
        except (msgspec.MsgspecError, UnicodeDecodeError) as error:
            raise _damaged(f"{folder.written} holds no sizes of journals ({error})") from None
    return merge_journals(folder, sizes)


def _damaged(damage: str) -> SetupError:
    return SetupError(
        f"the recording is damaged: {damage}; something other than the lab changed the run's folder, so nothing was "
        "judged: run again"
    )
