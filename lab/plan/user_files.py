"""Resolves the paths of the Python files with a user's own faults and checks that a test plan names; reads none.

Users write a path, as in ``faults/stall.py:leader``. It is moved to the plan's key `files`, and ``stall.py:leader``
stays. So no folder's name is taken for a target or an option, and a fault has the same name in a replay.
"""

from collections.abc import Callable
from pathlib import Path

from msgspec.structs import replace

from checkers.declarations.check_names import is_check_file
from lab.plan.mistakes import Place
from lab.plan.plan import Plan
from nemesis.vocabulary import is_fault_file, kind_of


def fault_files(plan: Plan) -> list[str]:
    """Return the files of a plan's own faults, as those faults name them."""
    texts = (*(step.kind for step in plan.fault), *plan.nemesis.faults)
    return list(dict.fromkeys(filter(is_fault_file, map(kind_of, texts))))


def check_files(plan: Plan) -> list[str]:
    """Return the files of a plan's own checks, as judge.add names them."""
    return list(dict.fromkeys(filter(is_check_file, plan.judge.add)))


def with_located_files(plan: Plan, folder_of: Callable[[str, Place], Path]) -> Plan:
    """Return the plan with the absolute path of each used file in `files`, and only its name elsewhere.

    `folder_of` returns the folder to which the text at a place of the plan is relative.
    """
    if not (plan.files or fault_files(plan) or check_files(plan)):
        return plan
    listed = [folder_of(path, ("files", number)) / path for number, path in enumerate(plan.files)]
    used: list[Path] = []

    def without_folder(text: str, path: str, *place: str | int) -> str:
        if not path.endswith(".py"):
            return text
        used.extend([file for file in listed if file.name == path] or [folder_of(text, place) / path])
        return text.replace(path, Path(path).name, 1)

    steps = tuple(
        replace(step, kind=without_folder(step.kind, kind_of(step.kind), "fault", number, "kind"))
        for number, step in enumerate(plan.fault)
    )
    drawn = tuple(
        without_folder(text, kind_of(text), "nemesis", "faults", number)
        for number, text in enumerate(plan.nemesis.faults)
    )
    checks = tuple(without_folder(text, text, "judge", "add", number) for number, text in enumerate(plan.judge.add))
    return replace(
        plan,
        files=tuple(dict.fromkeys(str(path.absolute()) for path in used)),
        fault=steps,
        nemesis=replace(plan.nemesis, faults=drawn),
        judge=replace(plan.judge, add=checks),
    )
