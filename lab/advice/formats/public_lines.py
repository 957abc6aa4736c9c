"""Decides which lines of a user's file hold no secret, so that a patch or the audit's output may show them.

A password may stand under any name, in a comment, or alone in its line. So a line is shown only if it is recognized as
harmless. A wrong "no" only makes the output harder to read.
"""

import re
from collections.abc import Sequence
from typing import Final

from checkers.text.passwords import is_secret

LINE_MAX: Final = 400
EDITED_MAX: Final = 4000
_SUSPECT: Final = re.compile(
    r"(?i)pass|pw|secret|token|auth|cred|(?<!val)(?<!all)key|seed|jwt|cookie|salt|hash|licen[cs]e|cert|sasl|jaas|user"
    r"|login|acl|\bpin\b|rename-command|[:/][^\s,]*@|\?\w+=|access|private|bearer|hook|密码|密碼|口令|密钥|秘钥|令牌"
    r"|\b(?=[a-z]*\d)(?=\d*[a-z])[a-z\d]{16}"  # a generated value, under any name
)
_ORDINARY_WORDS: Final = frozenset(
    """ack acks addr append appendfsync appendonly args bind brokers bytes command compression dbfilename deliver
    deserializer dir dirs discard disk file flush group handling host hostname hours id image interval ip kind limit
    listen listeners logfile loglevel max maxmemory mode ms name names namespace nodes offset overflow path pattern
    peers policy port quorum replicaof replicas restart retention role roles routes save serializer servers size slaveof
    storage store subjects sync timeout type version vhost voters""".split()  # noqa: SIM905
)
"""A key with one of these words has a value that is no secret."""
_BETWEEN_SETTINGS: Final = re.compile(r"""[{}]|,\s*(?=["']?[a-zA-Z][\w.-]*(?:["']:|: |=))|[\s"'](?=--)|\\n|;\s""")
_SETTING: Final = re.compile(r"""([a-zA-Z][\w./-]*)["']?(?:\s*[=:]|,?\s)\s*(.*)""")
_SIMPLE_VALUE: Final = re.compile(r"(?i)-?\d{1,3}|true|false|yes|no|on|off|null|enabled|always|everysec|[|>][-+]?")
_OPENING: Final = re.compile(r"""[\w./"-]+\s*[:=]?\s*\{|[\w./"-]+:\s*\[?$""")
_PROSE: Final = re.compile(r"(?:[A-Za-z][a-z']*[,.]?(?: +|$)){5,}")
_WORD: Final = re.compile(r"[A-Z]?[a-z]+(?:[A-Z][a-z]+)*|[A-Z]+|\d{1,4}[A-Za-z]{0,3}")
"""A word, a key or an amount. A comment behind a harmless setting may have these, and any text beyond ASCII."""
_NUMBER_OR_NAME: Final = re.compile(r"\d+|[A-Za-z]{1,3}\d{1,2}[a-z]?")
_LOGIN_OPTION: Final = re.compile(r"""[\s"']-[apPuUw]\b""")
_PUNCTUATION: Final = " \t\r\n\ufeff\"'[],-#"


def is_public(lines: Sequence[str], index: int) -> bool:
    """Return whether the line with this index has no secret, and continues none."""
    line = lines[index].rstrip()
    if len(line) > LINE_MAX or _SUSPECT.search(line) or _continues_secret(lines, index):
        return False
    code, _, comment = re.sub(r"(?<![:=\w/])//", "#", line).partition("#")  # NATS has both kinds of comments
    is_prose = _PROSE.fullmatch(comment.strip(_PUNCTUATION)) is not None
    explains_setting = bool(code.strip(_PUNCTUATION)) and all(
        map(_WORD.fullmatch, re.findall(r"[A-Za-z0-9]+", comment))
    )
    return _has_only_settings(code) and (is_prose or explains_setting or _has_only_settings(comment))


def is_editable(lines: Sequence[str], index: int) -> bool:
    """Return whether a patch may show the line that it changes. Unlike context, that cannot be left out, so it need
    not be recognized: it is enough that nothing names a secret, and that each word is one of a language, a short name
    or a number."""
    line = lines[index].rstrip()
    if len(line) > EDITED_MAX or _SUSPECT.search(line) or _continues_secret(lines, index):
        return False
    words = re.findall(r"[A-Za-z0-9]+", re.sub(r"\\(?:u[0-9a-f]{4}|[nrt])", " ", line))
    is_plain = all(_WORD.fullmatch(word) or _NUMBER_OR_NAME.fullmatch(word) for word in words)
    return is_public(lines, index) or (is_plain and not _LOGIN_OPTION.search(line))


def _has_only_settings(text: str) -> bool:
    pieces = (piece.strip(_PUNCTUATION) for piece in _BETWEEN_SETTINGS.split(_OPENING.sub("{", text)))
    return all(_is_harmless(piece) for piece in pieces if piece)


def _is_harmless(piece: str) -> bool:
    if _SIMPLE_VALUE.fullmatch(piece) or piece in _ORDINARY_WORDS:
        return True
    if (setting := _SETTING.fullmatch(piece)) is None or is_secret(setting[1]):
        return False
    value = setting[2].strip(_PUNCTUATION)
    words = {word.lower() for word in re.findall(r"[A-Z]?[a-z]+|[A-Z]+", setting[1])}
    has_more = re.search(r"""=|[\s"']-\w""", value)  # further settings, or an option such as -a PASSWORD
    return bool(_SIMPLE_VALUE.fullmatch(value)) or bool(value and not has_more and words & _ORDINARY_WORDS)


def _continues_secret(lines: Sequence[str], index: int) -> bool:
    """Return whether a line is the value or the rest of the one before, or is nested in a suspect one."""
    line = lines[index]
    before = lines[index - 1].rstrip() if index else ""
    if not line.strip(f"{_PUNCTUATION}{{}}"):
        return False
    is_value = re.match(r"""\W*value\b|\s*#|\W*\w+\W*$""", line) and not _OPENING.search(line.rstrip())
    is_continued = before.endswith("\\")
    if (is_continued and " #" not in before) or ((is_value or is_continued) and _SUSPECT.search(before)):
        return True
    depth = _depth(line)
    while depth and index:
        index -= 1
        if lines[index].strip() and _depth(lines[index]) < depth:
            depth = _depth(lines[index])
            if _SUSPECT.search(lines[index][:LINE_MAX]) or "stringData" in lines[index]:
                return True
    return False


def _depth(line: str) -> int:
    return len(line) - len(line.lstrip())
