"""Loads the model that `lab check --model` names, and describes errors in the code of a user's own model."""

import importlib
import re
import sys
import traceback
from pathlib import Path
from types import ModuleType
from typing import Any

from checkers.linearizability import picture
from checkers.linearizability.models import MAELSTROM_WORKLOADS, NAMES, model_mistakes
from lab.errors import PlanError
lazy from lab.plan.synonyms import nearest as found


def nearest(word: str, names: list[str]) -> str:
    """Return a suggestion for a mistyped word, as the end of an error message. The slow import is needed only then."""
    return found(word, names)


def load_model(name: str) -> Any:
    """Return a built-in model's name, or an object of the class that `module:Class` names. Raises PlanError.

    The module is searched in the current folder first, then on Python's search path.
    """
    if name in NAMES:
        return name
    if name in MAELSTROM_WORKLOADS:
        raise PlanError(f"{name} is a workload of Maelstrom; use --model {MAELSTROM_WORKLOADS[name]}")
    module_name, colon, class_name = name.partition(":")
    if not colon:
        raise PlanError(f"unknown model {name!r}{nearest(name, list(NAMES))} (a class of your own is module:Class)")
    if not re.fullmatch(r"[^\W\d]\w*(\.[^\W\d]\w*)*", module_name) or not class_name.isidentifier():
        raise PlanError(f"--model {name}: write module:Class, for example mymodels:Counter")
    return _model_of(_imported_module(name, module_name), name, module_name, class_name)


def _imported_module(name: str, module_name: str) -> ModuleType:
    """Import the module of the model `name`, from the current folder if it is there. Raises PlanError."""
    current_folder = str(Path.cwd())
    first = current_folder not in sys.path
    if first:
        sys.path.insert(0, current_folder)
    try:
        return importlib.import_module(module_name)
    except ModuleNotFoundError as error:
        if error.name != module_name.split(".")[0] and error.name != module_name:
            raise PlanError(f"--model {name}: {module_name} imports {error.name}, which is not installed") from None
        raise PlanError(
            f"--model {name}: no module {module_name} in {current_folder} or on PYTHONPATH; "
            f"run lab in the folder of {module_name}.py"
        ) from None
    except Exception as error:
        raise PlanError(f"--model {name}: importing {module_name} failed: {user_error_text(error)}") from None
    finally:
        if first:  # later imports of the lab must not take modules from the user's folder
            sys.path.remove(current_folder)
            sys.path.append(current_folder)


def _model_of(module: ModuleType, name: str, module_name: str, class_name: str) -> Any:
    """Return an object of a class in a module. Raises PlanError if there is no such class, or if it is not a model."""
    model_class = getattr(module, class_name, None)
    if model_class is None:
        classes = [member_name for member_name, member in vars(module).items() if isinstance(member, type)]
        raise PlanError(f"--model {name}: {module_name} has no {class_name}{nearest(class_name, classes)}")
    try:
        model = model_class() if isinstance(model_class, type) else model_class
    except Exception as error:
        raise PlanError(f"--model {name}: {class_name}() failed: {user_error_text(error)}") from None
    if mistakes := [*model_mistakes(model)]:
        raise PlanError(f"--model {name}: {class_name} is not a model: {'; '.join(mistakes)}")
    return model


def is_in_users_code(error: BaseException, own_model: str) -> bool:
    """Tell whether an error passed through the module of the model `module:Class`."""
    module = sys.modules.get(own_model.partition(":")[0])
    file = getattr(module, "__file__", None)
    return any(frame.filename == file for frame in traceback.extract_tb(error.__traceback__))


def user_error_text(error: BaseException) -> str:
    """Render an error in a user's code with its file and line."""
    frames = traceback.extract_tb(error.__traceback__)
    location = f" (line {frames[-1].lineno} of {frames[-1].filename})" if frames else ""
    if isinstance(error, SyntaxError):
        location = f" (line {error.lineno} of {error.filename})"
    return picture.clean(f"{type(error).__name__}: {error}{location}", 400)
