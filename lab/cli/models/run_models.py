"""Chooses the consistency model for `lab check RUN --model` on a stored run: that of the run's workload."""

from pathlib import Path
from typing import Any

from lab.cli.models.check_model_loading import load_model
from lab.errors import PlanError
lazy from checkers.history.event import HistoryError
lazy from checkers.history.files import read_events
lazy from checkers.history.meta import Meta, MetaError, parse_meta
lazy from checkers.linearizability.formats.history_files import open_history
lazy from checkers.linearizability.formats.read import LIMITS, FormatError, detect
lazy from lab.systems.system_files.calls.workload import FileWorkload
lazy from lab.systems.system_files.failure_texts import FileSource
lazy from lab.systems.system_files.source_files import executed_module, source_of


def meta_of_calls(history: Path) -> Meta | None:
    """Return the meta event of a history whose workload makes calls, such as get and put, and sends no messages.

    Return None for any other file, also one that cannot be read.
    """
    meta = _read_meta(history) if _has_lab_format(history) else None
    return None if meta is None or meta.traits.sends_messages else meta


def _has_lab_format(history: Path) -> bool:
    """Return whether this is a readable, regular file with a history in the lab's own format."""
    if not history.is_file():  # a pipe can be read only once
        return False
    try:
        with open_history(history, LIMITS) as source:
            return detect(source) == "lab"
    except FormatError, OSError:
        return False


def _read_meta(history: Path) -> Meta | None:
    """Return the first event of a history, which describes its run; None if it cannot be read."""
    try:
        return parse_meta(next(read_events(history)).value)
    except HistoryError, MetaError, OSError:
        return None


def run_model(name: str | None, history: Path) -> Any:
    """Return the model for a run's history; None without a name. Raises PlanError.

    `name` is a built-in model, `module:Class`, or the file with the run's workload, which is executed.
    """
    if name is None:
        return None
    if (meta := meta_of_calls(history)) is None:
        raise PlanError(f"--model is for a workload without messages, which {history} does not have")
    return _model_in_file(Path(name), meta.workload) if name.endswith(".py") else load_model(name)


def _model_in_file(path: Path, workload: str) -> Any:
    """Execute a user's Python file, and return the consistency model of a workload in it. Raises PlanError.

    The file's class `Workload` is the default, and `System().workloads[workload]` overrides it.
    """
    file = FileSource(path.absolute(), source_of(path, "workload file"), is_shipped=False)
    module = executed_module(file)
    definition = getattr(module, "Workload", None)
    system_class = getattr(module, "System", None)
    if callable(system_class):
        # `call_now` turns an exception in the user's code into a PlanError with the line number.
        workloads_by_name = file.call_now("workloads", lambda: dict(getattr(system_class(), "workloads", {})))
        definition = workloads_by_name.get(workload, definition)
    if definition is None:
        raise PlanError(f"--model {path}: it has neither a class Workload nor a System with the workload {workload}")
    return FileWorkload(file, definition).model
