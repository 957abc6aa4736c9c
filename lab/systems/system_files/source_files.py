"""Reads and executes a user's Python file that defines a broker adapter (system file) or a workload."""

import hashlib
import sys
from importlib.machinery import ModuleSpec, SourceFileLoader
from importlib.util import module_from_spec
from pathlib import Path
from types import ModuleType
from typing import Final

from lab.errors import PlanError
from lab.systems.system_files.failure_texts import FileSource

BYTES_MAX: Final = 1_000_000
SYSTEM_FILE: Final = "system file"


def source_of(path: Path, noun: str = SYSTEM_FILE) -> bytes:
    """Return the content of a file without executing it. Raises PlanError, which calls the file ``noun``."""
    try:
        if path.exists() and not path.is_file():
            raise PlanError(f"cannot read the {noun} {path}: it is not a regular file")
        with path.open("rb") as file:
            source = file.read(BYTES_MAX + 1)
    except OSError as error:
        has_template = isinstance(error, FileNotFoundError) and noun == SYSTEM_FILE
        hint = "; `lab new --system FILE` writes a first one" if has_template else ""
        raise PlanError(f"cannot read the {noun} {path}: {error.strerror}{hint}") from None
    if len(source) > BYTES_MAX:
        raise PlanError(f"{path} is not a {noun}: it has more than {BYTES_MAX:,} bytes")
    return source


def digest_of(source: bytes) -> str:
    """Return a short digest of a file, by which runs with different files are told apart."""
    return hashlib.sha256(source).hexdigest()[:12]


def executed_module(file: FileSource) -> ModuleType:
    """Execute a file as a new module. Raises PlanError with the line of its exception."""
    name = f"brokerlab_system_{digest_of(file.source)}"
    module = module_from_spec(ModuleSpec(name, SourceFileLoader(name, str(file.path))))  # else tracebacks warn
    module.__file__ = str(file.path)
    sys.modules[module.__name__] = module  # dataclasses look their module up
    try:
        exec(compile(file.source, str(file.path), "exec", dont_inherit=True), module.__dict__)
    except KeyboardInterrupt:
        raise
    except BaseException as error:
        raise PlanError(file.error_text(error)) from error
    return module
