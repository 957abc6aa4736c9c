"""Builds the follow-up command lines that `lab try` suggests for the failures that its run did not cover."""

import shlex
import time
from collections.abc import Collection, Iterator, Sequence
from typing import Final

import click
from click.core import ParameterSource

from checkers.declarations.claims import Claims
from checkers.programs.observations import Flow, Untried, UntriedKind
from checkers.programs.recording import Recording
from checkers.text.passwords import masked_command
from lab.apps.fault_steps.program_steps import KILL_CONSUMER, LAGGING_FOLLOWERS
from lab.apps.programs.untried import TrialScope, omissions, untried_event
from lab.cli.trial_plan import DEFAULT
from lab.hosts.privileges.sudo_user import lab_command
from lab.systems.interface.programs import ProgramGuide

Options = Sequence[tuple[str, str | None]]
"""The options of a command in their order, each with its value, which is None for a flag."""
OF_FAULTS: Final = ("--nemesis", "--event", "--time-limit")
OF_BOUNDS: Final = ("--once", "--max-failed")


def options_of(context: click.Context) -> Options:
    """Return the options that the user has given to a command."""
    options: list[tuple[str, str | None]] = []
    for option in context.command.params:
        name = option.name or ""
        if isinstance(option, click.Option) and context.get_parameter_source(name) is ParameterSource.COMMANDLINE:
            values = context.params.get(name, ()) if option.multiple else [context.params.get(name)]
            options += ((option.opts[0], None if option.is_flag else str(value)) for value in values)
    return options


def untried_with_commands(
    scope: TrialScope,
    options: Options,
    program: Sequence[str],
    unmasked: dict[str, str],
    recording: Recording,
    flow: Flow,
    guide: ProgramGuide,
) -> Iterator[Untried]:
    """Yield what a finished trial with these options has not tried, each with the command that would. That is stored,
    and so has no secrets; ``unmasked`` gets the whole command for it."""
    for omission, clause in omissions(scope, recording, flow, guide):
        words = command_for(omission, options, program, scope.claims)
        unmasked[command := masked_command(words)] = shlex.join(words)
        yield untried_event(time.monotonic_ns(), omission, clause, command)


def command_for(omission: UntriedKind, options: Options, program: Sequence[str], claims: Claims) -> list[str]:
    """Return the command that tries what a run with these options has left out; empty if there is none."""
    given = {option.removesuffix("-query") for option, _ in options}
    removed: Collection[str] = (*OF_FAULTS, *OF_BOUNDS)  # any crash may cause duplicates and failed sends
    added: Options = ()
    if omission is UntriedKind.KILL_OF_CONSUMER:
        added = [("--consumer", "COMMAND"), *([] if "--handled" in given else [("--handled", "PATTERN")])]
        added += [("--event", DEFAULT)] * ("--plan" in given)
    elif omission is UntriedKind.KILL_OF_OTHER_CONSUMERS:
        added = (("--event", KILL_CONSUMER),)
    elif omission is UntriedKind.WORKING_CONSUMER:  # its stops come first, and wait longer for a message
        removed = (*removed, "--resume-within")
        added = (("--event", KILL_CONSUMER), ("--resume-within", "5m"))
    elif omission is UntriedKind.LAGGING_FOLLOWERS:
        added = (("--event", LAGGING_FOLLOWERS),)
    elif omission is UntriedKind.OTHER_CLUSTER:
        words = claims.to_answer_weakly.arguments()
        added = list(zip(words[::2], words[1::2], strict=True))
        removed = (*removed, "--mode", "--set", "--plan")  # those are for the other cluster
    elif omission in (UntriedKind.WEAK_ANSWERS, UntriedKind.FAULTS_OF_BROKERS):
        added = (("--event", DEFAULT),) if "--plan" in given else ()
    else:
        return []
    kept = [(option, value) for option, value in options if option not in removed]
    return lab_command("try", *_words([*kept, *added]), "--", *program)


def _words(options: Options) -> Iterator[str]:
    for option, value in options:
        yield from (option,) if value is None else (option, value)
