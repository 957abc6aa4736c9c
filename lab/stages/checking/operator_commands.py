"""Validates the steps of a test plan that run an operator's command.

Only the started cluster knows all variables and programs.
"""

import re
from collections.abc import Iterator
from typing import Final

from lab.plan.duration import Duration
from lab.plan.fault_tables import ANY_EXIT_CODE, FaultStep, spec_of
from lab.plan.mistakes import Mistake, Place
from lab.plan.plan import LONGEST_WAIT, Plan
from lab.plan.synonyms import nearest
from lab.plan.topology import topology_of
from lab.stages.checking.faults import NAMED_BY
from lab.systems.registry import driver_of
from nemesis.command_step import TARGET_HOST, TARGET_VARIABLES, variable_names
from nemesis.effects import Effect
from nemesis.injectors.custom_injectors import Removal
from nemesis.vocabulary import effects_of, target_of

COMMAND_KEYS: Final = ("run", "host", "exit_code", "timeout", "may_remove")
MOST_CHARACTERS: Final = 10_000
"""Of all arguments of a command together."""
_NAME: Final = re.compile(r"[A-Z][A-Z0-9_]*")
_EXAMPLE: Final = 'run = ["valkey-cli", "PING"]'


def wrong_commands(plan: Plan) -> Iterator[Mistake]:
    """Yield the mistakes in a plan's steps that run an operator's command. A key such as `run` on another kind of fault
    is a mistake, too."""
    for number, word in enumerate(plan.nemesis.faults):
        if effects_of(word).has(Effect.RUNS_COMMAND):
            text = f"{word} cannot be drawn: write it as [[fault]], with a key such as {_EXAMPLE}"
            yield Mistake(text, ("nemesis", "faults", number))
    for number, step in enumerate(plan.fault):
        place: Place = ("fault", number)
        if not effects_of(step.kind).has(Effect.RUNS_COMMAND):
            for key in (key for key in COMMAND_KEYS if getattr(step, key) is not None):
                yield Mistake(f'{key} is only for kind = "command"', (*place, key), ((*place, "kind"),))
            continue
        has_target = bool(target_of(spec_of(step)))
        yield from (Mistake(text, (*place, "run")) for text in _wrong_arguments(step, has_target=has_target))
        yield from (Mistake(text, (*place, key)) for key, text in _wrong_values(step))
        if text := _wrong_host(step.host or "", plan, has_target=has_target):
            yield Mistake(text, (*place, "host"), NAMED_BY)


def _wrong_arguments(step: FaultStep, *, has_target: bool) -> Iterator[str]:
    """Yield a message for each mistake in the key `run` of a command: its program, its length, and its variables."""
    if not step.run or not step.run[0]:
        yield f"a command needs a program, as in {_EXAMPLE}"
        return
    if sum(map(len, step.run)) > MOST_CHARACTERS:
        yield f"run has more than {MOST_CHARACTERS:,} characters; put them into a script"
        return
    if any("\0" in word for word in step.run):
        yield "run has a null character, which no argument can hold"
    if " " in step.run[0] and "/" not in step.run[0].partition(" ")[0]:
        yield f"run is no line for a shell: write each argument separately, as in {_EXAMPLE}"
    for name in dict.fromkeys(variable_names(step.run)):
        if not _NAME.fullmatch(name):
            yield f"${{{name}}} is no variable of the lab; $${{{name}}} passes this text to the program"
        elif name.startswith("TARGET") and name not in TARGET_VARIABLES:
            yield f"${{{name}}} is no variable of the lab{nearest(name, TARGET_VARIABLES)}"
        elif name in TARGET_VARIABLES and not has_target:
            yield f'${{{name}}} needs a target, such as target = "leader"'


def _wrong_values(step: FaultStep) -> Iterator[tuple[str, str]]:
    """Yield the key and a message for each wrong value among a command's `exit_code`, `timeout` and `may_remove`."""
    if step.exit_code not in (None, ANY_EXIT_CODE, *range(256)):
        yield "exit_code", f'exit_code = {step.exit_code!r}: write a number from 0 to 255, or "{ANY_EXIT_CODE}"'
    if step.timeout is not None and not Duration(0) < step.timeout <= LONGEST_WAIT:
        yield "timeout", f"timeout = {step.timeout}: it must be more than 0s, and at most {LONGEST_WAIT}"
    removals = [removal.value for removal in Removal]
    if step.may_remove is not None and step.may_remove not in removals:
        yield "may_remove", f"may_remove = {step.may_remove!r} is unknown{nearest(step.may_remove, removals)}"


def _wrong_host(host: str, plan: Plan, *, has_target: bool) -> str:
    """Return a message if the key `host` of a command names no host of the plan's cluster; else ""."""
    if host == TARGET_HOST:
        return "" if has_target else f'host = "{TARGET_HOST}" needs a target, such as target = "leader"'
    if not host or not driver_of(plan).knows_nodes(plan) or host in (hosts := topology_of(plan).hosts):
        return ""
    return f"no host is called {host!r}{nearest(host, [*hosts, TARGET_HOST])}"
