"""Checks the command of --request, which the lab repeats to make a service send. Pure."""

import re
import shlex
from collections.abc import Iterator, Sequence
from pathlib import PurePath
from typing import Final

from lab.errors import PlanError

KEY: Final = "{key}"
_CURL_LETTERS_WITH_VALUE: Final = "AbcCdDeEFHKmoPQrtTuUwxXyYz"
_SHELLS: Final = ("sh", "bash", "dash", "zsh")
_OPERATORS: Final = frozenset("|&;()")
_PORT: Final = re.compile(r":([0-9]{1,5})\b")


def refuse_unsound_request(words: Sequence[str], *, has_other_keys: bool) -> None:
    """Raise PlanError if a request names no key, or if its exit code would acknowledge a failure. With
    ``has_other_keys``, a pattern or a query finds the keys."""
    if not words:
        raise PlanError("the request is empty")
    if not has_other_keys and not any(KEY in word for word in words):
        raise PlanError(
            f"the request has no {KEY}: put it where the service takes the id of a message, or let a pattern for "
            "acknowledged keys find that id in the request's output"
        )
    if any(not _fails_on_http_errors(arguments) for arguments in _calls_of_curl(words)):
        raise PlanError(
            "this curl exits with 0 even if the service answers with an error, which would count as an "
            "acknowledgement: write curl -fsS"
        )


def ports_of_request(words: Sequence[str]) -> set[int]:
    """Return the ports to which a request may connect."""
    return {80, *(int(port) for word in words for port in _PORT.findall(word))}


def _calls_of_curl(words: Sequence[str]) -> Iterator[Sequence[str]]:
    """Yield the arguments of a curl whose exit code is that of the command. A script with further commands may
    check the answer itself."""
    for at, word in enumerate(words):
        name = PurePath(word).name
        if name == "curl" and "://" not in word:
            yield words[at + 1 :]
            return
        if name in _SHELLS and len(words) > at + 2 and re.fullmatch(r"-[a-z]*c", words[at + 1]):
            script = shlex.shlex(words[at + 2], posix=True, punctuation_chars=True)
            script.whitespace_split = True
            try:
                inner = list(script)
            except ValueError:  # the shell will say so
                return
            if not any(token and _OPERATORS.issuperset(token) for token in inner):
                yield from _calls_of_curl(inner)
            return


def _fails_on_http_errors(arguments: Sequence[str]) -> bool:
    fails = is_value = False
    for word in arguments:
        if is_value:
            is_value = False
        elif word in ("--fail", "--fail-with-body", "--no-fail", "--no-fail-with-body", "--next"):
            fails = word.startswith("--fail")
        elif letters := re.match(rf"-([^-{_CURL_LETTERS_WITH_VALUE}]*)([{_CURL_LETTERS_WITH_VALUE}]?)", word):
            fails = fails or "f" in letters[1]
            is_value = bool(letters[2]) and letters.end() == len(word)
    return fails
