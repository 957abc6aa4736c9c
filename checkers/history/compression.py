"""Decompresses a history file: the first bytes show whether it is zstd, gzip or plain text.

The file is read once, from the beginning to the end, and in small pieces. So it may be a pipe, and a compressed file
that would decompress to more than the memory cannot fill it.
"""

import zlib
from collections.abc import Iterator
from compression import zstd
from itertools import chain
from typing import Any, BinaryIO, Final

from checkers.text.decoding import decoded_pieces

PIECE: Final = 1 << 18
"""How many bytes are read from an uncompressed file at a time; a piece should fit into the CPU's cache."""

COMPRESSED_PIECE: Final = 1 << 14
"""How many bytes are read from a compressed file at a time."""

ZSTD_STEP: Final = 1 << 10
"""How many bytes of zstd are decompressed at a time. Four bytes may stand for 128 KiB, so a step gives at most 32
MiB."""

GZIP_MAX: Final = 1 << 18
"""How many bytes one step of gzip may give."""

LINE_MAX: Final = 1 << 27
"""A longer line (or EDN form) is refused. So a damaged file without line ends cannot fill the memory."""

ZSTD_MAGIC: Final = b"\x28\xb5\x2f\xfd"
GZIP_MAGIC: Final = b"\x1f\x8b"


class DamagedFileError(Exception):
    """The compressed data or the encoding of a file is damaged.

    `truncated` is true if the file merely ends too early, as after an incomplete copy.
    """

    def __init__(self, reason: str, *, truncated: bool) -> None:
        super().__init__(reason)
        self.truncated = truncated


def pieces(file: BinaryIO) -> Iterator[bytes]:
    """Yield the text of a file, decompressed and as UTF-8 with line feeds, in pieces that are never empty.

    Raises `DamagedFileError` after all text before the damage was yielded.
    """
    return _as_utf8(decompressed(file))


def decompressed(file: BinaryIO) -> Iterator[bytes]:
    """Yield the decompressed bytes of a file in pieces that are never empty. Raises `DamagedFileError`."""
    head = file.read(COMPRESSED_PIECE)
    if head.startswith(ZSTD_MAGIC):
        return _joined(_zstd(_compressed_pieces(head, file)))
    if head.startswith(GZIP_MAGIC):
        return _joined(_gzip(_compressed_pieces(head, file)))
    return _plain_pieces(head, file)


def _as_utf8(encoded: Iterator[bytes]) -> Iterator[bytes]:
    """Yield a text as UTF-8 without its mark, and with line feeds if only carriage returns end its lines. Foreign bytes
    stay, so that a reader can name their line."""
    try:
        small = (piece[at : at + 4 * PIECE] for piece in encoded for at in range(0, len(piece), 4 * PIECE))
        texts, _ = decoded_pieces(small, "surrogateescape")  # decoding makes several copies of a piece
        text = (piece.encode(errors="surrogateescape") for piece in texts)
        first = next(text, b"")
        if b"\r" in first and b"\n" not in first and len(first) < PIECE:
            yield from (piece.replace(b"\r", b"\n") for piece in chain([first], text))
        elif first:
            yield from chain([first], text)
    except UnicodeError as error:
        raise DamagedFileError(f"the UTF-16 text is garbled ({error})", truncated=False) from None


def _plain_pieces(head: bytes, file: BinaryIO) -> Iterator[bytes]:
    if head:
        yield head
    while piece := file.read(PIECE):
        yield piece


def _compressed_pieces(head: bytes, file: BinaryIO) -> Iterator[bytes]:
    yield head
    while piece := file.read(COMPRESSED_PIECE):
        yield piece


def _joined(decompressed_pieces: Iterator[bytes]) -> Iterator[bytes]:
    """Join small pieces into pieces of at least PIECE bytes, without empty ones, which a caller takes for the end.

    The text before a damage is yielded before the exception is raised.
    """
    parts: list[bytes] = []
    size = 0
    damage: DamagedFileError | None = None
    try:
        for piece in decompressed_pieces:
            parts.append(piece)
            size += len(piece)
            if size >= PIECE:
                yield b"".join(parts)
                parts.clear()
                size = 0
    except DamagedFileError as error:
        damage = error
    if size:
        yield b"".join(parts)
    if damage is not None:
        raise damage


def _zstd(compressed: Iterator[bytes]) -> Iterator[bytes]:
    """Decompress all zstd frames of a file."""
    frame = zstd.ZstdDecompressor()
    in_frame = False
    for piece in compressed:
        for start in range(0, len(piece), ZSTD_STEP):
            remaining = piece[start : start + ZSTD_STEP]
            while remaining:
                in_frame = True
                try:
                    yield frame.decompress(remaining)
                except zstd.ZstdError as error:
                    raise DamagedFileError(f"the zstd data is garbled ({error})", truncated=False) from None
                remaining = b""
                if frame.eof:
                    remaining = frame.unused_data
                    frame = zstd.ZstdDecompressor()
                    in_frame = False
    if in_frame:
        raise DamagedFileError("the compressed file ends in the middle of a frame", truncated=True)


def _gzip(compressed: Iterator[bytes]) -> Iterator[bytes]:
    """Decompress all gzip members of a file; zero bytes between them are padding."""
    member: Any = zlib.decompressobj(wbits=31)
    in_member = False
    for piece in compressed:
        remaining = piece
        while remaining:
            in_member = True
            try:
                yield member.decompress(remaining, GZIP_MAX)
            except zlib.error as error:
                raise DamagedFileError(f"the gzip data is garbled ({error})", truncated=False) from None
            remaining = member.unconsumed_tail
            if member.eof:
                remaining = member.unused_data.lstrip(b"\0")
                member = zlib.decompressobj(wbits=31)
                in_member = False
    if in_member:
        raise DamagedFileError("the compressed file ends in the middle", truncated=True)
