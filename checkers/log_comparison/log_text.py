"""Prepares a producer's or consumer's log for DuckDB to scan: uncompressed, in UTF-8 and with line feeds.

Most logs are such a file already; of the others a copy is written.
"""

import codecs
import contextlib
import functools
import itertools
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import webencodings

from checkers.history import compression
from checkers.text.decoding import ZERO_BYTES, decoded_pieces

HEAD: Final = 1 << 18
"""So many bytes at the beginning of a file, and the rest of their last line, are read to detect its format."""

LINE_MAX: Final = 1 << 24
"""The longest line of a log, in bytes."""

WORKBOOKS: Final = (b"PK\x03\x04", b"\xd0\xcf\x11\xe0")
"""The first bytes of workbooks (.xlsx, .xls) and of archives."""

_PLAIN_START: Final = re.compile(rb"(?!\xef\xbb\xbf|\xff\xfe|\xfe\xff)[^\0]*")
"""The first bytes of a text without a byte-order mark and without the zero bytes that log rotation may leave."""
_WIDE_LETTERS: Final = re.compile(r"(?:[\t\n\r -~]\0){3}")

UNPACKERS: Final = {compression.GZIP_MAGIC: "gzip -dc", compression.ZSTD_MAGIC: "zstd -dc"}


class LogError(Exception):
    """A log cannot be used. The text names the file, what is wrong with it, and what the user can do."""


@dataclass(frozen=True, slots=True)
class LogText:
    """The text of a log: `name` is the path that the user typed, `path` a file that can be scanned, `head` its
    start."""

    name: str
    path: Path
    head: str
    whole: bool
    """Whether `head` is the whole text."""
    filters: tuple[str, ...] = ()
    """The shell commands that make this text of the user's file, one after the other."""


def open_log(path: Path, folder: Path, *, encoding: str | None = None, unless_utf8: bool = False) -> LogText:
    """Return the text of a log. If the file is not plain UTF-8 with line feeds, a copy that is goes into `folder`.

    A byte-order mark tells the encoding. Without one, it is the `encoding` that the user names, or else UTF-8. With
    `unless_utf8`, that name is meant for either of two logs, and a log that is UTF-8 keeps that. Raises LogError and
    OSError.
    """
    with path.open("rb") as file:
        pieces = compression.decompressed(file)
        try:
            head = b"".join(itertools.islice(pieces, 2))
            if head.startswith(WORKBOOKS):
                raise LogError(f"{path} is a workbook or an archive: save the sheet as CSV UTF-8")
            is_plain = encoding is None and _PLAIN_START.fullmatch(head) and (b"\n" in head or b"\r" not in head)
            if is_plain and path.is_file() and not _filters(path, "utf-8"):  # a pipe can be read only once
                return _log_text(path, path, "utf-8")
            text: Iterator[bytes] = itertools.chain([head], pieces)
            if not path.is_file():
                text = _with_bounded_zeros(path, text)
            if unless_utf8 and encoding is not None:
                return _in_utf8_or(encoding, path, text, folder)
            return _converted(path, text, folder, encoding or "utf-8")
        except compression.DamagedFileError as error:
            raise LogError(f"{path}: {error}: copy it again") from None


def _with_bounded_zeros(path: Path, pieces: Iterator[bytes]) -> Iterator[bytes]:
    """Yield the pieces of a pipe or a device, which may have no end. Raises LogError after `LINE_MAX` zero bytes."""
    zeros = 0
    for piece in pieces:
        zeros = 0 if piece.strip(b"\0") else zeros + len(piece)
        if zeros > LINE_MAX:
            raise LogError(f"{path} gives more than {LINE_MAX >> 20} MiB of zero bytes: if it is a log, pass its file")
        yield piece


def _in_utf8_or(encoding: str, path: Path, pieces: Iterator[bytes], folder: Path) -> LogText:
    """Return a log as UTF-8 if all of it is, and else in `encoding`. Raises LogError."""
    _encoding_named(encoding)
    with new_file(folder, ".raw").open("w+b") as stored:
        stored.writelines(pieces)
        stored.seek(0)
        with contextlib.suppress(LogError):
            return _converted(path, iter(functools.partial(stored.read, HEAD), b""), folder, "utf-8")
        stored.seek(0)
        return _converted(path, iter(functools.partial(stored.read, HEAD), b""), folder, encoding)


def _encoding_named(name: str) -> object:
    """Return an encoding by any of Python's names for it. Raises LogError."""
    try:
        "".encode(name)  # codecs such as hex are no encodings of text
        return webencodings.Encoding(name, codecs.lookup(name))
    except LookupError:
        raise LogError(f"there is no encoding {name!r}; for example utf-8, utf-16, cp1252, gb18030") from None


def _converted(path: Path, pieces: Iterator[bytes], folder: Path, encoding: str) -> LogText:
    """Write a log to `folder` as UTF-8 with line feeds and without zero bytes, and return it. Raises LogError."""
    copy = new_file(folder, ".txt")
    line = 1
    carriage_return = ""  # kept back at the end of a piece, since the line feed after it may begin the next one
    try:
        texts, encoding = decoded_pieces(pieces, "strict", _encoding_named(encoding))
        with copy.open("w", encoding="utf-8", newline="") as out:
            for piece in itertools.chain(texts, [""]):
                text = carriage_return + piece
                if "\0" in text and (wide := _WIDE_LETTERS.search(text)):
                    line += text.count("\n", 0, wide.start())
                    raise LogError(f"{path}, line {line}: {ZERO_BYTES}, or name its encoding: --encoding utf-16le")
                carriage_return = "\r" if piece.endswith("\r") else ""
                line += text.count("\n")
                out.write(
                    text.removesuffix(carriage_return).replace("\0", "").replace("\r\n", "\n").replace("\r", "\n")
                )
    except UnicodeDecodeError as error:
        line += error.object.count(b"\n", 0, error.start)
        raise LogError(f"{path}, line {line}: {wrong_encoding_text(encoding, error.object[error.start])}") from None
    return _log_text(path, copy, encoding)


def _log_text(path: Path, scanned: Path, encoding: str) -> LogText:
    """Return the log at `path`, whose text is in the file `scanned`. Its head has a further part behind a long line."""
    with scanned.open("rb") as file:
        head = file.read(HEAD) + file.readline(LINE_MAX) + file.read(HEAD)
        return LogText(str(path), scanned, head.decode(errors="replace"), not file.read(1), _filters(path, encoding))


def new_file(folder: Path, suffix: str) -> Path:
    """Return a path in `folder` for one more copy of a log."""
    return folder / f"{len(list(folder.iterdir()))}{suffix}"


def _filters(path: Path, encoding: str) -> tuple[str, ...]:
    """Return the shell commands that unpack a file and convert it to UTF-8."""
    magic = b""
    if path.is_file():
        with path.open("rb") as file:
            magic = file.read(4)
    filters = [command for first_bytes, command in UNPACKERS.items() if magic.startswith(first_bytes)]
    if encoding != "utf-8":
        name = re.sub(r"-([bl]e)$", r"\1", encoding)  # utf-16-le is utf-16le there
        filters.append(f"iconv -f {shlex.quote(name)} -t utf-8")
    return tuple(filters)


def wrong_encoding_text(encoding: str, byte: int | None = None) -> str:
    """Return the error text for a file that is not in `encoding`: the first wrong byte, and what the user can do."""
    position = "" if byte is None else f" (byte 0x{byte:02x})"
    remedy = "save it as CSV UTF-8, or name its code page: --encoding cp1252, or for Chinese gb18030"
    return f"not {encoding.upper()} text{position}: {remedy}"
