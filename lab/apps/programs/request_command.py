"""Validates `lab try --request`, a command such as curl that the lab repeats to make a user's service send. Pure."""

import contextlib
import re
import shlex
from collections.abc import Iterator, Sequence
from itertools import islice
from pathlib import PurePath
from typing import Final

from lab.errors import PlanError

KEY: Final = "{key}"
_CURL_LETTERS_WITH_VALUE: Final = "AbcCdDeEFHKmoPQrtTuUwxXyYz"
_SHELLS: Final = ("sh", "bash", "dash", "zsh")
_OPERATORS: Final = frozenset("|&;()")
_CHECK_NOTHING: Final = frozenset(["cat", "echo", "head", "jq", "printf", "sleep", "tail", "tee", "true", ":"])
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
    if not has_other_keys and _hides_failure(words):
        raise PlanError(
            "this script exits with 0 even if the service answers with an error, which would count as an "
            "acknowledgement: write curl -fsS, and follow it only by &&"
        )


def ports_of_request(words: Sequence[str]) -> set[int]:
    """Return the ports to which a request may connect."""
    return {80, *(int(port) for word in words for port in _PORT.findall(word))}


def _calls_of_curl(words: Sequence[str]) -> Iterator[Sequence[str]]:
    """Yield the arguments of a curl whose exit code is that of the command. A script with further commands may
    check the answer itself."""
    if len(commands := _script_commands(words)) == 1:
        yield from _calls_of_curl(commands[0][1])
    elif not commands:
        places = (at for at, word in enumerate(words) if PurePath(word).name == "curl" and "://" not in word)
        yield from (words[at + 1 :] for at in islice(places, 1))


def _script_commands(words: Sequence[str]) -> list[tuple[str, list[str]]]:
    """Return the commands in the script of a shell, each with the operator before it; none for another program."""
    for at, word in enumerate(words[:-2]):
        if PurePath(word).name in _SHELLS and re.fullmatch(r"-[a-z]*c", words[at + 1]):
            script = shlex.shlex(words[at + 2], posix=True, punctuation_chars=True)
            script.whitespace_split = True
            commands: list[tuple[str, list[str]]] = [("", [])]
            with contextlib.suppress(ValueError):  # the shell will report the open quote
                for token in script:
                    if token and _OPERATORS.issuperset(token):
                        commands.append((token, []))
                    else:
                        commands[-1][1].append(token)
            return [command for command in commands if command[1]]
    return []


def _hides_failure(words: Sequence[str]) -> bool:
    """Return whether a script begins with a curl, and neither passes on its failure nor checks its answer."""
    commands = _script_commands(words) if "-c" in words else []  # with -ec, a failure ends the script
    if len(commands) < 2 or (arguments := next(_calls_of_curl(commands[0][1]), None)) is None:
        return False
    later = commands[1:]
    if any(name not in _CHECK_NOTHING or (name == "jq" and _has_option(rest)) for _, (name, *rest) in later):
        return False
    return not _fails_on_http_errors(arguments) or any(operator != "&&" for operator, _ in later)


def _has_option(arguments: Sequence[str]) -> bool:
    return any(word.startswith("-") for word in arguments)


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
