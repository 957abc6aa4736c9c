"""Reads the test plan in a run's folder: its text, the passwords to hide, and the checks that it adds or removes."""

import tomllib
from pathlib import Path
from typing import Any, Final

from checkers.declarations.check_names import code_of
from checkers.history.columns import History
from checkers.safe_files import read_regular
from checkers.text.passwords import declare_secrets_of_plan, secrets_in

PLAN_BYTES: Final = 1 << 20


def stored_plan(folder: Path | None) -> tuple[str, dict[str, Any]]:
    """Return the text of the plan and its tables; both are empty if there is no readable plan.

    Raises PermissionError for another user's private plan: without the checks that it adds, a failed run could pass.
    """
    try:
        if folder is None:
            return "", {}
        source = read_regular(folder / "plan.toml", folder, PLAN_BYTES).decode()
        tables = tomllib.loads(source)
        declare_secrets_of_plan(tables)
        return source, tables
    except PermissionError:
        raise
    except OSError, UnicodeDecodeError, tomllib.TOMLDecodeError, RecursionError:
        return "", {}


def secrets_of_run(folder: Path | None) -> set[str]:
    """Return the passwords in the plan of a run."""
    return secrets_in(stored_plan(folder)[1])


def planned_checks(history: History, folder: Path | None, *, removed: bool = False) -> list[str]:
    """Return the codes of the checks that the run's plan adds, or with `removed` those that it removes. A plan with
    another seed is not the run's, and only lies beside its history."""
    _, plan = stored_plan(folder)
    table = plan.get("judge") if "seed" in plan and plan["seed"] == history.meta.seed else None
    words = table.get("remove" if removed else "add") if isinstance(table, dict) else None
    return [code_of(Path(str(word)).name) for word in words] if isinstance(words, list) else []
