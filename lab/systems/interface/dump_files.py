"""Writes the dump file of a replica: one line for each record (checkers/history/README.md)."""

import hashlib
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from lab.load.workloads.values import value_in, whole_body
from lab.recording.event import encode_line
from lab.recording.merge import create_compressed
from lab.systems.interface.contract import ReplicaDump

DIGEST_BYTES: Final = 8
FILE_DIGEST_BYTES: Final = 16


def file_digest(path: Path) -> str:
    """Return the digest by which the checkers recognise the dump file."""
    with path.open("rb") as file:
        return hashlib.file_digest(file, lambda: hashlib.blake2b(digest_size=FILE_DIGEST_BYTES)).hexdigest()


def write_messages(
    messages: Sequence[tuple[int, bytes]], queue: str, message_bytes: int, path: Path, problem: str = ""
) -> ReplicaDump:
    """Write the positions and bodies of one queue's messages, for a replica whose log the lab cannot see. Each message
    is a record of size 1 in a single term."""
    with create_compressed(path, "wb") as out:
        for number, (position, body) in enumerate(messages):
            digest = hashlib.blake2b(b"%d %b" % (position, body), digest_size=DIGEST_BYTES).hexdigest()
            value = value_in(body) if whole_body(body, message_bytes) else None
            line = {"o": number, "s": 1, "d": digest, "t": 0, "q": queue, "k": position, "v": value, "x": True}
            out.write(encode_line(line) + b"\n")
    count = len(messages)
    return ReplicaDump(0, count, count, [(0, "", 0)] if messages else [], count, file_digest(path), problem)
