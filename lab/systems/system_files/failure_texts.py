"""Turns an exception or a wrong result of a broker's Python adapter (system file) into a message with file and line."""

import ast
import re
import traceback
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

from checkers.linearizability.models import method_header, takes
from checkers.text.escaping import visible_line
from checkers.text.passwords import masked_text
from lab.errors import LabError, PlanError
from lab.systems.system_files.error_kinds import error_code, is_answer
from lab.systems.system_files.load_clients.call_thread import NoReturnError, call_name
from lab.systems.system_files.whole_numbers import NUMBER_FIELDS, is_whole

MAX_MESSAGE_CHARS: Final = 400
PROGRAMMING_ERRORS: Final = (NameError, AttributeError, TypeError, ImportError)


class CallFailedError(Exception):
    """A method of a system file raised an exception, did not return in time, or returned something that the contract
    does not allow. The text has the file's name and line.

    ``is_mistake`` is set if this looks like a mistake in the file, and not like a failure of the cluster.
    """

    is_final = False  # the file says that another attempt will fail, too
    code = "ERROR"  # for the history
    is_refusal = False  # a server has answered with this error
    hung_call: tuple[str, float] | None = None  # the method that did not return, and the seconds that it was awaited

    def __init__(self, text: str, *, is_mistake: bool) -> None:
        super().__init__(text)
        self.is_mistake = is_mistake


class FileSource:
    """The text of a system file, and the messages that point to its lines."""

    def __init__(self, path: Path, source: bytes, *, is_shipped: bool) -> None:
        """Keep a system file's text. ``is_shipped`` marks one of the lab's own drivers, as opposed to a user's file."""
        self.path = path
        self.name = f"the lab's {path.parent.name} driver" if is_shipped else path.name
        self.source = source
        self._is_shipped = is_shipped
        self._secrets: set[str] = set()  # in the settings that the file has got

    def note_secrets(self, secrets: set[str]) -> None:
        """Mask these passwords, too, from now on."""
        self._secrets = self._secrets | secrets

    def masked(self, text: str) -> str:
        """Return a string without the passwords that are known to belong to the system."""
        return masked_text(text, self._secrets)

    def call_now[Result](self, method: str, call: Callable[[], Result]) -> Result:
        """Run ``call``, which calls the user's ``method``. Its exceptions become a PlanError with the file's line."""
        try:
            return call()
        except LabError, KeyboardInterrupt:
            raise
        except BaseException as error:
            raise PlanError(self.error_text(error, method)) from None

    def failure(self, error: BaseException, method: Callable[..., Any]) -> CallFailedError:
        """Wrap an exception that a `method` of the user's file has raised.

        The result tells a bug in that file (`is_mistake`) from an error that a server has sent (`is_refusal`).
        """
        text = self.error_text(error, method=getattr(method, "__name__", ""), place=self.place(method))
        failure = CallFailedError(text, is_mistake=self._is_bug_in_file(error))
        failure.code = error_code(error)
        failure.is_refusal = is_answer(error) and not failure.is_mistake
        if isinstance(error, NoReturnError):
            failure.hung_call = call_name(method), error.waited_s
        return failure

    def _is_bug_in_file(self, error: BaseException) -> bool:
        """Return whether the user's file itself, and no library, has raised an error such as NameError."""
        frames = traceback.extract_tb(error.__traceback__)
        was_raised_in_file = bool(frames) and frames[-1].filename == str(self.path)
        return was_raised_in_file and isinstance(error, PROGRAMMING_ERRORS)

    def wrong_result(self, method: Callable[..., Any], result: object, expected: str) -> CallFailedError:
        """Return the error for a user's ``method`` that has returned ``result`` in place of what is ``expected``."""
        return self._wrong_result_error(method, short(result), expected)

    def wrong_number(self, method: Callable[..., Any], result: object, expected: str) -> CallFailedError:
        """Return the error for a user's ``method`` that has returned ``result`` in place of the ``expected``
        integer."""
        return self._wrong_result_error(method, number_text(result), expected)

    def whole_number(self, method: Callable[..., Any], field: str, value: object) -> int:
        """Return one field of a method's result as a plain int. Raises CallFailedError if it is no whole number."""
        if not is_whole(value):
            raise self._wrong_result_error(method, f"{field}={number_text(value)}", "a whole number")
        return int(value)

    def check_numbers(self, method: Callable[..., Any], results: object, kind: type) -> None:
        """Raise CallFailedError if a user's ``method`` has returned a non-integer in a field such as an offset.

        Only list items of the class ``kind`` are checked. Other results and None fields are left to the caller.
        """
        if not isinstance(results, list | tuple):
            return
        for result in results:
            for field in NUMBER_FIELDS[kind]:
                if isinstance(result, kind) and (value := getattr(result, field)) is not None:
                    self.whole_number(method, field, value)  # raises unless it is an int

    def _wrong_result_error(self, method: Callable[..., Any], result: str, expected: str) -> CallFailedError:
        """Return the error "FILE:LINE: method() returned X; Y is expected" for a bug in the user's file."""
        name = getattr(method, "__name__", "it")
        text = f"{self.place(method)}: {name}() returned {result}; {expected} is expected"
        return CallFailedError(text, is_mistake=True)

    def error_text(self, error: BaseException, method: str = "", place: str = "") -> str:
        """Return an exception as one printable line without passwords: ``FILE:LINE: method(): Type: message``.

        ``place`` is the location to show if the traceback does not pass through the user's file.
        """
        message, raised_at = self._message_and_place(error)
        if self._is_expected_driver_error(error):  # from a built-in driver, and no bug: the message is enough
            return visible_line(self._masked_excerpt(_message_for_users(error, message, method)))
        location = raised_at or place or self.name
        parts = (location, f"{method}()" if method else "", _type_name(error), self._masked_excerpt(message))
        return visible_line(": ".join(filter(None, parts)))

    def _is_expected_driver_error(self, error: BaseException) -> bool:
        """Return whether this file is one of the lab's own drivers, and the exception does not look like a bug."""
        is_labs_code = self._is_shipped or not self.source  # a compose file's driver has no source
        return is_labs_code and not isinstance(error, (*PROGRAMMING_ERRORS, KeyError, IndexError))

    def _masked_excerpt(self, text: str) -> str:
        """Return the beginning of a text. Passwords are masked first, so that the cut leaves no part of one."""
        return self.masked(text)[:MAX_MESSAGE_CHARS]

    def _message_and_place(self, error: BaseException) -> tuple[str, str]:
        """Return an exception's message, and its innermost ``FILE:LINE`` in this file; each is empty if it has none."""
        if isinstance(error, SyntaxError) and error.filename == str(self.path):
            return error.msg, f"{self.name}:{error.lineno}"
        own_frames = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename == str(self.path)]
        place = f"{self.name}:{own_frames[-1].lineno}" if own_frames else ""
        try:
            return str(error), place
        except Exception:  # its own __str__ has failed
            return "", place

    def place(self, function: object) -> str:
        """Return the file's name, with the line on which a function begins if the file defines it."""
        code = getattr(function, "__code__", None)
        if code is None or code.co_filename != str(self.path) or self._is_shipped:
            return self.name
        return f"{self.name}:{code.co_firstlineno}"

    def signature_mistakes(self, instance: object, methods: Mapping[str, tuple[str, ...]]) -> list[str]:
        """Return a text for each of these methods that an object lacks, or that does not take these arguments."""
        mistakes = []
        class_name = type(instance).__name__
        for name, arguments in methods.items():
            method = getattr(instance, name, None)
            header = method_header(name, arguments)
            if not callable(method):
                mistakes.append(f"{self.attribute_place('', class_name)}: class {class_name} lacks the method {header}")
            elif not takes(method, arguments):
                mistakes.append(f"{self.place(method)}: {name}() takes other arguments than {header}")
        return mistakes

    def attribute_place(self, name: str, class_name: str = "System") -> str:
        """Return ``FILE:LINE`` of the last assignment to a class's attribute.

        Without such an assignment, the line is that of the class. Without the class, return only ``FILE``.
        """
        statements = ast.parse(self.source).body
        classes = [one for one in statements if isinstance(one, ast.ClassDef) and one.name == class_name]
        if not classes:
            return self.name
        definition = classes[-1]
        line = max(_assignment_lines(definition, name), default=definition.lineno)
        return f"{self.name}:{line}"


def _assignment_lines(definition: ast.ClassDef, name: str) -> list[int]:
    """Return the numbers of the lines in a class that assign to ``name`` or to ``something.name``."""
    lines = []
    for part in ast.walk(definition):
        if isinstance(part, ast.Name | ast.Attribute) and isinstance(part.ctx, ast.Store):
            assigned = part.id if isinstance(part, ast.Name) else part.attr
            if assigned == name:
                lines.append(part.lineno)
    return lines


def _type_name(error: BaseException) -> str:
    """Return the name of an exception's class. Users see the internal error for a hanging call as TimeoutError."""
    return "TimeoutError" if isinstance(error, NoReturnError) else type(error).__name__


def _message_for_users(error: BaseException, text: str, method: str) -> str:
    """Return an exception's message for users. Without a text, a class such as ``NoLeader`` gives "no leader"."""
    if isinstance(error, TimeoutError):
        return f"the request {method!r} timed out" + (f": {text}" if text else "")
    return text or re.sub(r"(?<=[a-z])(?=[A-Z])", " ", type(error).__name__).lower()


def short(value: object) -> str:
    """Return the beginning of a value's representation, for a message."""
    try:
        text = visible_line(repr(value))
    except Exception:  # its own __repr__ has failed, or it is a number with too many digits
        text = f"a value of the type {type(value).__name__}"
    return text if len(text) <= 80 else f"{text[:80]}…"


def number_text(value: object) -> str:
    """Render a value that should be an integer for an error message, as in ``3`` or ``3.0 of type float``."""
    return short(value) if is_whole(value) or value is None else f"{short(value)} of type {type(value).__name__}"
