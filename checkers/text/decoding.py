"""Decodes the bytes of users' files as text: UTF-8, unless a byte-order mark says UTF-16."""

from collections.abc import Iterable, Iterator
from typing import Final

import webencodings

REPLACEMENT: Final = "\N{REPLACEMENT CHARACTER}"
"""What `decoded` puts in place of a byte that does not fit the encoding."""
ZERO_BYTES: Final = "it has zero bytes, as UTF-16 without a byte-order mark does; save it as UTF-8"


def decoded(raw: bytes) -> str:
    """Return the text of a file without its mark. A foreign byte becomes `REPLACEMENT`, so that it does no harm in a
    comment."""
    text: str = webencodings.decode(raw, webencodings.UTF8)[0]
    return text


def decoded_pieces(
    pieces: Iterable[bytes], errors: str, unmarked: object = webencodings.UTF8
) -> tuple[Iterator[str], str]:
    """Return the text of a file that is read in pieces, and the name of its encoding. ``unmarked`` is the
    `webencodings.Encoding` of a file without a mark, and ``errors`` is as for `bytes.decode`."""
    texts, encoding = webencodings.iter_decode(pieces, unmarked, errors)
    return texts, encoding.name
