"""Opens a history file and reads it in pieces, blocks or lines, keeping the line number for error messages."""

import tempfile
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain
from pathlib import Path
from typing import IO, Final, Literal

from checkers.history import compression
from checkers.history.compression import LINE_MAX, DamagedFileError

FailedCas = Literal["dropped", "observed"]
"""What a failed cas without an error means: that it had no effect, or that the server answered "compare failed"."""
Format = Literal["jsonl", "edn", "porcupine", "openchaos", "lab"]


class FormatError(Exception):
    """A file is not the history that it should be. `line` counts from 1; 0 stands for the file as a whole.

    `others` are further mistakes, as (line, reason), and `more` is the number of mistakes beyond those.
    """

    def __init__(
        self, path: Path | str, line: int, reason: str, others: Sequence[tuple[int, str]] = (), more: int = 0
    ) -> None:
        messages = [
            f"{path}, line {line_of_reason}: {text_of_line}" if line_of_reason else f"{path}: {text_of_line}"
            for line_of_reason, text_of_line in ((line, reason), *others)
        ]
        super().__init__("\n".join([*messages, f"and {more} more"] if more else messages))
        self.path = str(path)
        self.line = line
        self.reason = reason
        self.others = tuple(others)
        self.more = more


@dataclass(frozen=True, slots=True)
class Limits:
    """How much of a file may be in memory at once, and how deeply its values may be nested."""

    line: int = LINE_MAX
    depth: int = 200


HELD: Final = 1 << 23
"""How many bytes of a pipe are kept in memory for a second reading; the rest is in a temporary file."""


def file_pieces(path: Path) -> Iterator[bytes]:
    """Yield the unwrapped bytes of a file."""
    with path.open("rb") as file:
        yield from compression.pieces(file)


@dataclass(slots=True)
class HistoryFile:
    """A history file that is opened once: its first bytes can be examined before it is read."""

    path: Path
    limits: Limits
    _pieces: Iterator[bytes]
    _seen: list[bytes] = field(default_factory=list)
    line: int = 1
    """The line that is being read, for messages about a damaged compression."""
    file: bool = False
    """Whether the bytes come from the file at `path`."""
    _kept: IO[bytes] | None = None

    @classmethod
    def open(cls, path: Path | str, limits: Limits | None = None) -> HistoryFile:
        """Open a file. Reading raises `FormatError` and `OSError`."""
        return cls(Path(path), limits or Limits(), file_pieces(Path(path)), file=True)

    @classmethod
    def of(cls, pieces: Iterator[bytes], name: str, limits: Limits | None = None) -> HistoryFile:
        """Return a source of bytes from elsewhere; `name` stands for the path in messages."""
        return cls(Path(name), limits or Limits(), pieces)

    @property
    def repeats(self) -> bool:
        """Tell whether the bytes can be read again, as from a file and not from a pipe."""
        return self.file and self.path.is_file()

    def keep(self) -> None:
        """Keep the bytes that are read from now on, if they cannot be read again."""
        if not self.repeats:
            self._kept = tempfile.SpooledTemporaryFile(max_size=HELD)  # noqa: SIM115 — closed with the source

    def again(self) -> HistoryFile:
        """Return a source of the same bytes from the beginning. Those of a pipe must have been kept."""
        if self.repeats:
            return HistoryFile.open(self.path, self.limits)
        kept = self._kept
        assert kept is not None
        kept.seek(0)
        read = iter(lambda: kept.read(compression.PIECE), b"")
        return HistoryFile(self.path, self.limits, chain(read, self._seen, self._pieces))

    def __enter__(self) -> HistoryFile:
        return self

    def __exit__(self, *_error: object) -> None:
        if self._kept is not None:
            self._kept.close()
            self._kept = None

    def error(self, line: int, reason: str) -> FormatError:
        """Return the error of a line."""
        return FormatError(self.path, line, reason)

    def head(self, size: int = 1 << 16) -> bytes:
        """Return the first `size` bytes, or all if there are fewer, without consuming them."""
        while sum(map(len, self._seen)) < size and (piece := self._next()):
            self._seen.append(piece)
        return b"".join(self._seen)[:size]

    def pieces(self) -> Iterator[bytes]:
        """Yield all bytes, once. Raises `FormatError` where the compressed file is damaged."""
        while piece := self._seen.pop(0) if self._seen else self._next():
            if self._kept is not None:
                self._kept.write(piece)
            yield piece

    def _next(self) -> bytes:
        try:
            return next(self._pieces, b"")
        except DamagedFileError as error:
            raise self.error(self.line, f"{error}: copy it again") from None

    def blocks(self) -> Iterator[tuple[int, int, bytes]]:
        """Yield (number of the first line, number of lines, whole lines); the last line of the file may lack its line
        end.

        Raises `FormatError` at a line longer than the limit, before it is in memory.
        """
        unfinished: list[bytes] = []
        unfinished_size = 0
        for piece in self.pieces():
            block_end = piece.rfind(b"\n") + 1
            if unfinished_size + (piece.find(b"\n") if block_end else len(piece)) > self.limits.line:
                raise self.error(self.line, self.too_long("line"))
            if not block_end:
                unfinished.append(piece)
                unfinished_size += len(piece)
                continue
            block = b"".join([*unfinished, piece[:block_end]])
            unfinished = [piece[block_end:]] if block_end < len(piece) else []
            unfinished_size = len(piece) - block_end
            count = block.count(b"\n")
            yield self.line, count, block
            self.line += count
        if unfinished:
            yield self.line, 1, b"".join(unfinished)

    def too_long(self, unit: str) -> str:
        """Return the message for a line or form that is longer than the limit."""
        size = self.limits.line
        limit = f"{size >> 20} MiB" if size >= 1 << 20 else f"{size} bytes"
        return f"this {unit} is longer than {limit}: it is not a history, or its lines lost their ends"

    def lines(self) -> Iterator[tuple[int, str]]:
        """Yield (number, text) of every line, without its end. Raises `FormatError` where a line is not UTF-8."""
        for first, _, block in self.blocks():
            for number, line in enumerate(block.removesuffix(b"\n").split(b"\n"), first):
                try:
                    yield number, line.decode().rstrip("\r")
                except UnicodeDecodeError as error:
                    raise self.error(number, not_utf8(error)) from None


def not_utf8(error: UnicodeDecodeError) -> str:
    """Return the message that names the invalid byte."""
    return f"not UTF-8 (byte 0x{error.object[error.start]:02x}): histories are UTF-8 text, plain or in zstd or gzip"
