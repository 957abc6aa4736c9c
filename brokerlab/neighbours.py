"""Detects when a user's package has the same name as one of brokerlab's, such as `lab` or `nodes`, and hides it."""

import importlib.util
import os
import sys
from collections.abc import Iterator, Sequence
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path
from types import ModuleType
from typing import Final

PACKAGES: Final = ("checkers", "lab", "nemesis", "nodes")
HOME: Final = Path(__file__).resolve().parents[1]
RENAME: Final = "rename it or move it into another package, and change its imports"


def is_own_file(path: str | Path) -> bool:
    """Return whether a path lies in one of brokerlab's packages."""
    resolved = Path(path).resolve()
    return any(resolved.is_relative_to(HOME / name) for name in ("brokerlab", *PACKAGES))


def own_module(name: str) -> ModuleType | None:
    """Return the module of this name if it has been imported and is brokerlab's. This imports nothing."""
    module = sys.modules.get(name)
    file = getattr(module, "__file__", None)
    return module if isinstance(file, str) and is_own_file(file) else None


def check_not_shadowed() -> None:
    """Raise ImportError if the import of one of brokerlab's packages would load another package of the same name."""
    for name in PACKAGES:
        imported = sys.modules.get(name)
        spec = imported.__spec__ if imported is not None else importlib.util.find_spec(name)
        origins = [] if spec is None else [spec.origin, *(spec.submodule_search_locations or ())]
        path = next((Path(origin).resolve() for origin in origins if origin), None)
        if path is None or not is_own_file(path):
            raise ImportError(
                f"{path or name} hides the package {name} of brokerlab: {RENAME}. "
                "One Python process cannot import both; `lab try` tests a program without importing it."
            )


def hidden_modules(project: Path) -> Iterator[str]:
    """Yield an explanation for each module, in the folder ``project`` or on the import path, in whose place this
    process has imported a package of brokerlab."""
    folders = dict.fromkeys(Path(folder).resolve() for folder in (str(project), *sys.path))
    for name in filter(own_module, PACKAGES):
        for folder in folders:
            for path in (folder / f"{name}.py", folder / name):
                if not is_own_file(path) and _has_python_code(path):
                    yield _hidden_text(name, path)


def _has_python_code(path: Path) -> bool:
    return os.path.isfile(path) if path.suffix else os.path.isdir(path) and any(path.rglob("*.py"))


def _hidden_text(name: str, path: Path) -> str:
    steps = f"have {path.parent} in pytest's `pythonpath`"
    if path.is_dir() and not (path / "__init__.py").exists():  # Python prefers any package that has this file
        steps = f"create {path / '__init__.py'} and {steps}"
    return (
        f"the package {name} of brokerlab hides {path}: {RENAME}. If no test uses brokerlab, it is enough to {steps}."
    )


class _OwnPackages:
    """An import finder that takes brokerlab's packages from its own folder, wherever else the path has such names."""

    @staticmethod
    def find_spec(name: str, path: Sequence[str] | None = None, target: object = None) -> ModuleSpec | None:
        return PathFinder.find_spec(name, [str(HOME)]) if name in PACKAGES else None


def prefer_own_packages() -> None:
    """Let this process import brokerlab's packages, whatever its import path is. Only for processes of the lab: in a
    user's process that would hide the user's packages."""
    if _OwnPackages not in sys.meta_path:
        sys.meta_path.insert(0, _OwnPackages)


def clashes() -> list[str]:
    """Return a sentence for each other installed distribution that has a package with the name of one of brokerlab's.
    This reads the metadata of all distributions, so it is called only after an import has failed."""
    from importlib.metadata import packages_distributions

    owners = packages_distributions()
    return [
        f"{other} and brokerlab both install a package named {name}, and one Python environment can have only one. "
        "Give each an environment of its own: `lab try` and `cluster.spawn` run a program of any environment."
        for name in PACKAGES
        for other in sorted(set(owners.get(name, ())) - {"brokerlab"})
    ]
