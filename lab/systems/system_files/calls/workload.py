"""Loads a key-value workload, such as a register or a lock, from its Python file, and validates its members."""

import inspect
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final

from msgspec.structs import replace

from checkers.declarations.workload_traits import ModelTraits
from checkers.linearizability.models import (
    NAMES,  # imported late, since most plans have no model
    methods_of,
)
from lab.errors import PlanError
from lab.plan.plan import WORKLOAD_DIGEST_KEY, Plan
from lab.plan.synonyms import nearest
from lab.plan.topology import property_text
from lab.systems.system_files.failure_texts import FileSource, short
from lab.systems.system_files.source_files import digest_of, executed_module, source_of

METHODS: Final = {"operations": ("process",), "client": ("node",)}
OPTIONAL_METHODS: Final = {"create": ("node", "topic"), "disclaimer": ("settings",), "final_operations": ("key",)}
_workload_cache: Final[dict[tuple[Path, str], FileWorkload]] = {}
"""The workload files that this process has executed, by their path and digest."""


class FileWorkload:
    """A checked workload: ``instance`` is the user's object, and ``file`` words its mistakes.

    The constructor takes the workload's class or an instance of it, and raises PlanError.
    """

    def __init__(self, file: FileSource, definition: Any) -> None:
        """Instantiate the user's workload and its consistency model if they are classes, and validate them.

        Raises PlanError. `call_now(label, function)` calls the user's code, and turns its exceptions into that error.
        """
        self.file = file
        self.digest = digest_of(file.source)
        self.instance: Any = file.call_now("__init__", definition) if callable(definition) else definition
        model = self._attribute("model", None)
        self.model: Any = file.call_now("model", model) if isinstance(model, type) else model
        if mistakes := [*self._method_mistakes(), *self._model_mistakes(), *self._attribute_mistakes()]:
            raise PlanError("\n  ".join(mistakes))
        self.reads: tuple[str, ...] = tuple(sorted(self._attribute("reads", ())))
        self.topic: str = self._attribute("topic", "")
        self.settings = {key: property_text(value) for key, value in self._attribute("settings", {}).items()}
        is_own = self.own_model is not None  # the user's own object, and not the name of a built-in model
        expiry = self._attribute("locks_expire", None)
        kept_keys = self._attribute("kept_keys", None)
        self.model_traits = ModelTraits(
            name=type(self.model).__name__ if is_own else self.model,
            is_own=is_own,
            reads=self.reads,
            has_final_operations=self.has("final_operations"),
            locks_expire=None if expiry is None else bool(expiry),
            lease_s=None if isinstance(expiry, bool) else expiry,
            kept_keys_may_expire=kept_keys is None and self.model != "mutex",
            has_kept_keys=kept_keys is not False,
        )

    @property
    def own_model(self) -> Any:
        """The user's model; None if the workload names a built-in one."""
        return None if isinstance(self.model, str) else self.model

    def has(self, method: str) -> bool:
        """Return whether the workload has an optional method."""
        return callable(self._attribute(method, None))

    def traits(self, settings: Mapping[str, str]) -> ModelTraits:
        """Return what the checks must know about the workload: its consistency model, its read operations, and any
        `disclaimer` that the vendor does not promise that model with these settings. Raises PlanError."""
        disclaimer = ""
        if self.has("disclaimer"):
            disclaimer = self.file.call_now("disclaimer", lambda: self.instance.disclaimer(settings)) or ""
        if not isinstance(disclaimer, str):
            raise PlanError(str(self.file.wrong_result(self.instance.disclaimer, disclaimer, "a string")))
        return replace(self.model_traits, disclaimer=disclaimer)

    def _attribute(self, name: str, default: Any) -> Any:
        """Return an attribute of the user's workload, or the default. Raises PlanError if reading it fails."""
        return self.file.call_now(name, lambda: getattr(self.instance, name, default))

    def _location_of(self, attribute: str) -> str:
        """Return ``FILE:LINE`` of the assignment of a workload's attribute, for a message."""
        return self.file.attribute_place(attribute, type(self.instance).__name__)

    def _method_mistakes(self) -> Iterator[str]:
        """Yield a message for each method of the workload that is missing, has wrong arguments, or must not be
        async."""
        present = {name: arguments for name, arguments in OPTIONAL_METHODS.items() if self.has(name)}
        yield from self.file.signature_mistakes(self.instance, {**METHODS, **present})
        for name in ("operations", "final_operations"):
            method = self._attribute(name, None)
            if inspect.iscoroutinefunction(method) or inspect.isasyncgenfunction(method):
                yield f"{self.file.place(method)}: {name}() talks to no node and cannot be async"

    def _model_mistakes(self) -> Iterator[str]:
        """Yield a message if the workload's model is missing, has wrong methods, or names no built-in model."""

        if self.model is None:
            yield f'{self._location_of("model")}: the workload needs a model, such as model = "cas-register"'
        elif not isinstance(self.model, str):
            yield from self.file.signature_mistakes(self.model, methods_of(self.model))
        elif self.model not in NAMES:
            yield f"{self._location_of('model')}: unknown model {short(self.model)}{nearest(self.model, NAMES)}"

    def _attribute_mistakes(self) -> Iterator[str]:
        """Yield a message for each of the workload's optional attributes that is invalid."""
        expiry = self._attribute("locks_expire", None)
        if not (isinstance(expiry, bool | None) or (type(expiry) in (int, float) and 0 < expiry <= 1e9)):
            yield f"{self._location_of('locks_expire')}: locks_expire must be True, False or a lease in seconds"
        if not isinstance(self._attribute("kept_keys", None), bool | None):
            yield f"{self._location_of('kept_keys')}: kept_keys must be True or False"
        reads = self._attribute("reads", ())
        if not isinstance(reads, set | frozenset | list | tuple) or not all(isinstance(name, str) for name in reads):
            yield f'{self._location_of("reads")}: reads must be a set of names, such as {{"read"}}'
        topic = self._attribute("topic", "")
        if not isinstance(topic, str) or not re.fullmatch(r"[\w.:-]{0,127}", topic, re.ASCII):
            yield f"{self._location_of('topic')}: topic must be a string of letters, digits, '_', '.', ':' and '-'"
        settings = self._attribute("settings", {})
        if not isinstance(settings, Mapping) or not all(_is_setting(*entry) for entry in settings.items()):
            yield f"{self._location_of('settings')}: settings must be a dictionary of strings, numbers and booleans"


def _is_setting(key: object, value: object) -> bool:
    """Return whether an entry of a workload's `settings` has a string key and a string, number or bool value."""
    return isinstance(key, str) and isinstance(value, str | int | float)


def workload_in_file(plan: Plan) -> FileWorkload:
    """Load the user's workload file, with a cache by path and content digest. Raises PlanError.

    The digest from the plan's validation is tried first, so that editing the file does not affect a run under way.
    """
    path = Path(plan.load.workload).absolute()
    checked_digest = plan.versions.get(WORKLOAD_DIGEST_KEY, "")
    if (path, checked_digest) in _workload_cache:
        return _workload_cache[path, checked_digest]
    source = source_of(path, "workload file")
    key = (path, digest_of(source))
    if key not in _workload_cache:
        file = FileSource(path, source, is_shipped=False)
        definition = getattr(executed_module(file), "Workload", None)
        if not callable(definition):
            raise PlanError(f"{path}: it defines no class Workload")
        _workload_cache[key] = FileWorkload(file, definition)
    return _workload_cache[key]
