"""Keeps the import paths of earlier releases working after modules were moved or renamed.

Each package has a table from old to new paths. An import by an old path gives the same module object as the new one.
The module also provides lazy exports: names of a package that are imported from their modules when they are first used.
"""

from __future__ import annotations

import importlib
import importlib.abc
import importlib.util
import sys
from collections.abc import Callable, Mapping, Sequence
from importlib.machinery import ModuleSpec
from pathlib import Path
from types import CodeType, ModuleType
from typing import Any, Final


def lazy_exports(package: str, modules: Mapping[str, str]) -> Callable[[str], Any]:
    """Return a ``__getattr__`` for a package, which imports exported names from their modules at their first use.

    `modules` has for each module the names that it exports, separated by blanks.
    """
    module_of = {name: module for module, names in modules.items() for name in names.split()}

    def get(name: str) -> Any:
        if name not in module_of:
            raise AttributeError(f"module {package!r} has no attribute {name!r}")
        return getattr(importlib.import_module(f"{package}.{module_of[name]}"), name)

    return get


class _AliasLoader(importlib.abc.InspectLoader):
    """Loads the module `path` for an import by an old path; ``python -m`` with the old path runs its code."""

    def __init__(self, path: str, old_names: str) -> None:
        self.path = path
        self.old_names = old_names

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        module = importlib.import_module(self.path)
        spec.loader_state = module.__spec__  # the import system overwrites `module.__spec__`; exec_module restores it
        return module

    def exec_module(self, module: ModuleType) -> None:
        assert module.__spec__ is not None
        module.__spec__ = module.__spec__.loader_state
        for pair in self.old_names.split():
            old, new = pair.split("=")
            setattr(module, old, getattr(module, new))

    def get_source(self, fullname: str) -> str | None:
        return self._loader().get_source(self.path)

    def get_code(self, fullname: str) -> CodeType | None:
        return self._loader().get_code(self.path)

    def _loader(self) -> importlib.abc.InspectLoader:
        spec = importlib.util.find_spec(self.path)
        assert spec is not None
        assert isinstance(spec.loader, importlib.abc.InspectLoader)
        return spec.loader


def _paths_in_moved_packages(new_paths: Mapping[str, str]) -> dict[str, str]:
    """Return a second old path for each module whose package has moved, too, and has lost that module.

    For ``from old_package import module``, Python looks for the module under the package's present name.
    """
    paths = {}
    for old_path, new_path in new_paths.items():
        package, _, module = old_path.rpartition(".")
        if package not in new_paths or module == "__main__":  # that is only run, never imported
            continue
        if (second_path := f"{new_paths[package]}.{module}") != new_path:
            paths[second_path] = new_path
    return paths


class AliasFinder(importlib.abc.MetaPathFinder):
    """Finds modules by old paths. `new_paths` maps an old path to the new one; submodules of both are found, too."""

    def __init__(self, new_paths: Mapping[str, str], old_names: Mapping[str, str] | None = None) -> None:
        self.new_paths: Final = {**_paths_in_moved_packages(new_paths), **new_paths}
        self.old_names: Final = old_names or {}

    def new_path(self, name: str) -> str | None:
        """Return the new path of the module `name`, or None if that is no old path."""
        head = name
        tail = ""
        while head:
            if head in self.new_paths:
                return self.new_paths[head] + tail
            head, dot, last = head.rpartition(".")
            tail = f"{dot}{last}{tail}"
        return None

    def find_spec(
        self, fullname: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        new_path = self.new_path(fullname)
        spec = importlib.util.find_spec(new_path) if new_path else None
        if new_path is None or spec is None:
            return None
        is_package = spec.submodule_search_locations is not None
        loader = _AliasLoader(new_path, self.old_names.get(fullname, ""))
        return ModuleSpec(fullname, loader, origin=spec.origin, is_package=is_package)


CHECKOUT: Final = Path(__file__).resolve().parents[1]
IS_CHECKOUT: Final = (CHECKOUT / "benches" / "__main__.py").is_file()


class _CheckoutFinder(AliasFinder):
    """Finds modules that only a checkout of the repository has. In an installed package their import explains that."""

    def find_spec(
        self, fullname: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if self.new_path(fullname) is None:
            return None
        if not IS_CHECKOUT:
            reason = "needs a checkout of brokerlab: benches and tests are not installed"
            raise ModuleNotFoundError(f"{fullname} {reason}", name=fullname)
        if str(CHECKOUT) not in sys.path:
            sys.path.append(str(CHECKOUT))
        return super().find_spec(fullname, path, target)


def serve_benches(new_paths: Mapping[str, str]) -> None:
    """Let benches, which only a checkout has, be imported and run by the old paths that they had inside a package."""
    sys.meta_path.insert(0 if IS_CHECKOUT else len(sys.meta_path), _CheckoutFinder(new_paths))


def serve_paths(new_paths: Mapping[str, str], old_names: Mapping[str, str] | None = None) -> None:
    """Let modules be imported by their old paths. `new_paths` maps an old path to the new one.

    A new path may itself be an old path, so a module that moves again needs only one more entry. `old_names`
    has for an old path the renamed members of the module, as ``old=new`` separated by blanks.
    """
    # First, since Python's own finder would load a module of a moved package a second time under its old path.
    sys.meta_path.insert(0, AliasFinder(new_paths, old_names))
