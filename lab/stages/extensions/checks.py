"""Turns the Python files with a user's own history checks (--checker) into checks that the checkers can run."""

import contextlib
import sys
from collections.abc import Generator, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any

from checkers.export.user_checks import UserCheck, UserCheckError
from lab.stages.extensions.loading import UserFile
from lab.systems.system_files.failure_texts import CallFailedError


def checks_in(files: Iterable[UserFile]) -> dict[str, UserCheck]:
    """Return the check of each file by the file's name. Raises PlanError if one has none."""
    return {file.name: partial(_violations, file, file.check_function()) for file in files}


def _results(file: UserFile, check: Any, result: object) -> Iterator[object]:
    """Yield the items of what a check has returned. One with `yield` may also return a list or True."""
    if isinstance(result, Generator):
        result = yield from result
        if result is None or result is True:
            return
    if isinstance(result, str | Mapping) or not isinstance(result, Iterable):
        raise file.wrong_result(check, result, "`yield` or a list of strings")
    yield from result


def _violations(file: UserFile, check: Any, rows: Sequence[object], faults: Sequence[object]) -> Iterator[str]:
    """Yield the sentences of a user's check. Raises UserCheckError for an exception and for any other result, so that
    neither `return False` nor a forgotten `return` passes."""
    try:
        with contextlib.redirect_stdout(sys.stderr):
            for sentence in _results(file, check, check(rows, faults)):
                if not isinstance(sentence, str):
                    raise file.wrong_result(check, sentence, "a string for each violation")
                yield file.masked(sentence)
    except CallFailedError as error:
        raise UserCheckError(str(error)) from None
    except KeyboardInterrupt, GeneratorExit:
        raise
    except BaseException as error:  # sys.exit(), too
        raise UserCheckError(str(file.failure(error, check))) from None
