"""Executes the files of users' own faults and checks, and checks what they define."""

import contextlib
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any, Final

from checkers.linearizability.models import takes
from checkers.text.passwords import secrets_in
from lab.errors import PlanError
from lab.plan.plan import Plan
from lab.plan.planfile import plan_tables
from lab.plan.user_files import check_files, fault_files
from lab.systems.system_files.failure_texts import FileSource
from lab.systems.system_files.source_files import digest_of, executed_module, source_of

FAULT_METHODS: Final = dict.fromkeys(("inject", "is_active", "heal"), ("node",))
_executed_files: Final[dict[tuple[Path, str], UserFile]] = {}
"""By path and digest."""


class UserFile(FileSource):
    """An executed file. What it prints goes to stderr, since programs read a run's result from stdout."""

    def __init__(self, path: Path, source: bytes) -> None:
        super().__init__(path, source, is_shipped=False)
        self.digest = digest_of(source)
        with contextlib.redirect_stdout(sys.stderr):
            self._members = vars(executed_module(self))
        self._members.setdefault("print", _print_to_stderr)  # faults run in threads, which share `sys.stdout`

    def check_function(self) -> Any:
        """Return the file's function `check`. Raises PlanError."""
        check = self._members.get("check")
        if not callable(check) or not takes(check, ("rows", "faults")):
            raise PlanError(
                f"{self.place(check)}: no function check(rows, faults); see `lab docs your-faults-and-checks`"
            )
        return check

    def new_fault(self) -> Any:
        """Return a new instance of the file's class `Fault`. Raises PlanError."""
        definition = self._members.get("Fault")
        if not callable(definition):
            raise PlanError(f"{self.name}: no class Fault; see `lab docs your-faults-and-checks`")
        fault = self.call_now("__init__", definition)
        if mistakes := self.signature_mistakes(fault, FAULT_METHODS):
            raise PlanError("\n  ".join(mistakes))
        return fault


def _print_to_stderr(*values: object, **options: Any) -> None:
    options.setdefault("file", sys.stderr)
    print(*values, **options)  # noqa: T201 - this is the user's own call


def loaded_files(paths: Iterable[str], digests: dict[str, str]) -> dict[str, UserFile]:
    """Execute files, and return them by their names. Raises PlanError.

    A file that was executed with its digest in `digests` is not read again, so an edit does not affect a run under way.
    """
    files: dict[str, UserFile] = {}
    for path in (Path(path).absolute() for path in paths):
        key = (path, digests.get(path.name, ""))
        if key not in _executed_files:
            source = source_of(path, "fault or check")
            key = (path, digest_of(source))
            _executed_files[key] = _executed_files.get(key) or UserFile(path, source)
        first = files.setdefault(path.name, _executed_files[key])
        if first.source != _executed_files[key].source:
            raise PlanError(f"{first.path} and {path} would have the same name in the results; rename one")
    return files


def files_of(plan: Plan) -> dict[str, UserFile]:
    """Execute the files of a plan that the user runs, and return them by their names. Raises PlanError."""
    files = loaded_files(plan.files, plan.versions)
    for file in files.values():
        file.note_secrets(secrets_in(plan_tables(plan)))
    return files


def checked_digests(plan: Plan) -> dict[str, str]:
    """Return the digests of a plan's files by their names. Raises PlanError if one lacks its fault or its check."""
    files = loaded_files(plan.files, digests={})
    for name, file in files.items():
        if name in fault_files(plan):
            file.new_fault()
        if name in check_files(plan):
            file.check_function()
    return {name: file.digest for name, file in files.items()}
