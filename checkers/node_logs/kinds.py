"""Groups a server's log lines by masking their variable parts, and recognizes warnings and errors, for any server."""

import re
from typing import Final

LINE_CHARS: Final = 300
"""How much of a line decides its kind, and is shown."""
_EVENT: Final = re.compile(r'^\{.*?"event": ?"([^"]+)"')
_VARIABLE: Final = re.compile(r"""(?x)
    "[^"]*" | '[^']*' | \{.*\} | \[[^\]]{6,}\]      # quoted and bracketed values; a level such as [WRN] stays
    | \b(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun|Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)\b
    | (?<![^\s=])[^\s=]*[\d/][^\s=]*                # numbers, addresses and paths
    | \b\w{20,}\b | \b\w*[a-z][A-Z]{2}\w*           # generated names
""")
GIST_WORDS: Final = 9
_WORD: Final = re.compile(r"^[#*]|(?<![\w.])[+-]?[A-Za-z][A-Za-z-]+")
_TERM: Final = re.compile(r"\{(?![^{}]*\}).*")
"""A nested or unfinished value, such as a term of Erlang, and all that follows it."""
_LOGGER_AT_END: Final = re.compile(r" \((?:\w+\.)+[\w$]+\)")
_EXCEPTION_CLASS: Final = re.compile(r"(?<![\w.$])(?:[a-z]\w*\.)+([\w$]*(?:Exception|Error))\b")
_REPEATED: Final = re.compile(r"_(?:[\s,]*_)+")
_LEVEL: Final = re.compile(r"""(?x)
    (?P<ordinary> \b(?:TRACE|DEBUG|INFO|NOTICE|LOG)\b | \[(?:TRC|DBG|INF|debug|info|notice)\] | ^[*.-]\  )
    | (?i: (?<![\w.])(?:WRN|ERR|FTL|WARN|WARNING|ERROR|SEVERE|CRITICAL|FATAL|PANIC)\b )
    | (?:^|\ )\#\  # as Valkey marks them
""")
_ERROR: Final = re.compile(
    r"\b(?:ERR|FTL|ERROR|SEVERE|CRITICAL|FATAL|(?i:panic))\b|\[(?:error|critical)\]|\w(?:Exception|Error)\b"
)
_UNCAUGHT: Final = re.compile(
    r"Exception in thread |(?:[\w$]+\.)*[\w$]+(?:Exception|Error)(?::|$)|panic: |thread '[^']*' (?:\(\d+\) )?panicked "
)
_EXCEPTION: Final = re.compile(r"\w(?:Exception|Error): ([A-Za-z][A-Za-z ]*[A-Za-z])(?= ?\(|$)")
_CONNECTION: Final = re.compile(r"(?i)connect|socket|channel|broken pipe|timed? ?out|unreachable|no route to host")
_STORE: Final = re.compile(r"FileChannel|\b(?:disk|dir|directory|device)\b")
_ERROR_OF_CODE: Final = re.compile(r"java\.lang\.(?!Interrupted)\w*(?:Exception|Error)\b.*")


def kind_of_line(line: str) -> str:
    """Return the line with `_` for each part that differs between two lines from one place in a server's code."""
    if event := _EVENT.match(line):
        return event[1]
    return _REPEATED.sub("_", " ".join(_VARIABLE.sub("_", line[:LINE_CHARS]).split()))


def gist_of_line(line: str) -> str:
    """Return the first words of a line's kind, and the class of its exception. Unlike the kind, that is mostly the same
    in other runs, releases and layouts of the log."""
    shown = _LOGGER_AT_END.sub("", line[:LINE_CHARS], count=1)
    exception = _EXCEPTION_CLASS.search(line)
    words = _WORD.findall(_VARIABLE.sub("_", _TERM.sub("", shown[: exception.start()] if exception else shown)))
    return " ".join([*words[:GIST_WORDS], *([exception[1]] if exception else [])])


def is_warning(line: str) -> bool:
    """Tell whether the first level that a line names is that of a warning or an error, or it `is_uncaught`."""
    level = _LEVEL.search(line[:LINE_CHARS])
    return is_uncaught(line) or (level is not None and level["ordinary"] is None)


def is_uncaught(line: str) -> bool:
    """Tell whether a line is an exception that no logger has written, as when it ends a thread or the process."""
    return _UNCAUGHT.match(line[:LINE_CHARS]) is not None


def is_error(warning: str) -> bool:
    """Tell whether a line that `is_warning` has a higher level, or an exception."""
    return _ERROR.search(warning[:LINE_CHARS]) is not None


def is_about_connection(line: str) -> bool:
    """Tell whether a line speaks of a connection or a timeout, as sound servers do in nearly every fault.

    An error of the store or of the code is none, whichever thread, logger or request the line names.
    """
    shown = line[:LINE_CHARS]
    error = _ERROR_OF_CODE.search(shown)
    return not _STORE.search(shown) and _CONNECTION.search(error[0] if error else shown) is not None


def exception_message(line: str) -> str:
    """Return the words of the exception with which a line ends, such as "No space left on device"; empty if none."""
    found = _EXCEPTION.search(line[:LINE_CHARS])
    return found[1] if found else ""
