"""The command `lab try`: runs the user's own program while brokers fail, and looks for lost messages."""

from functools import partial
from pathlib import Path

import click

from lab.cli.console import end, out_option
from lab.cli.options.program_options import alias_option, reach_option, request_option, restart_option, seconds_of
from lab.errors import VERDICT_EXIT
from lab.interrupts import sigterm_as_interrupt
from lab.plan.system_names import names_text
lazy from lab.apps.background import trial as trials
lazy from lab.apps.background.trial import Application, checked_trial, refuse_mistakes
lazy from lab.apps.programs.addresses import parse_addresses
lazy from lab.apps.programs.database import command_query
lazy from lab.apps.programs.program_command import words_of
lazy from lab.apps.programs.program_variables import parse_variables
lazy from lab.cli.screens.output_device import Screen
lazy from lab.cli.screens.trial_screen import trial_text
lazy from lab.cli.status_trial import with_status_trial
lazy from lab.cli.trial_commands import options_of, untried_with_commands
lazy from lab.cli.trial_plan import planned_trial
lazy from lab.show import progress_display
lazy from lab.stages.checking.options import RunOptions
lazy from lab.stages.results.index_page import write_index
lazy from nodes.terminal import visible

EVENTS_OF_TRY = (
    "kill-consumer",
    "kill-leader",
    "isolate-leader",
    "pause-leader",
    "restart",
    "lag-then-lose-leader",
    "default",
)


class _WithFolder(click.Command):
    """A command whose first argument may be a folder, which then stands for --plan. No program is a folder."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        return super().parse_args(ctx, ["--plan", *args] if args and args[0] and Path(args[0]).is_dir() else args)


@click.command("try", cls=_WithFolder, context_settings={"allow_interspersed_args": False})
@click.argument("command", nargs=-1, required=True, type=click.UNPROCESSED)
@request_option
@click.option("--acknowledged", metavar="PATTERN", help="Matches the key of an acknowledged message in its output.")
@click.option(
    "--acknowledged-query",
    metavar="COMMAND",
    help="In place of that pattern: prints all keys that its database has as sent, one on each line.",
)
@click.option("--failed", metavar="PATTERN", help="Matches a line that reports a failed send; counted for each fault.")
@click.option(
    "--max-failed", type=click.IntRange(0), metavar="N", help="Fail if more sends fail from the first fault on."
)
@click.option("--topic", required=True, help="The topic of its messages.")
@click.option("--key", metavar="PATTERN", help="Matches the key in a message's body, if the message has no key.")
@click.option(
    "--consumer", "consumers", multiple=True, metavar="COMMAND", help="Run this consumer too; may be repeated."
)
@click.option(
    "--group",
    "groups",
    multiple=True,
    metavar="NAME",
    help="The consumer group of each --consumer, in the same order, where the lab cannot learn it.",
)
@click.option(
    "--handled",
    metavar="PATTERN",
    help="Matches the key of a handled message in the consumers' output, or without them in the program's.",
)
@click.option(
    "--handled-query",
    "handled_queries",
    multiple=True,
    metavar="COMMAND",
    help="In place of that pattern: prints all keys that their database has as handled, one on each line. Give one for "
    "all consumers, or one for each.",
)
@click.option(
    "--once",
    type=click.Choice(["stored", "handled"]),
    multiple=True,
    help="Fail if a key is stored, or handled, more than once; may be repeated.",
)
@click.option(
    "--env",
    "assignments",
    multiple=True,
    metavar="NAME=VALUE",
    help="A variable for the programs and queries; may be repeated. ${BROKERS} and the cluster's other variables are "
    "replaced in the value, which is never shown.",
)
@reach_option
@alias_option
@click.option("--no-create-topic", is_flag=True, help="Leave it to the programs to create the topic.")
@click.option(
    "--resume-within",
    metavar="TIME",
    help="How long a program may stall after a healing. By default what the system's timers explain, and at "
    "least 35s, for consumers 90s.",
)
@restart_option
@click.option(
    "--plan",
    type=click.Path(path_type=Path),
    help="Take cluster and faults from this plan, or the cluster from your files, as `lab assess` does.",
)
@click.option("--system", help=f"The brokers: {names_text()}.")
@click.option("--version", help="The system's release.")
@click.option("--mode", help="The system's topology, such as master-slave, dledger or zookeeper.")
@click.option(
    "--set", "settings", multiple=True, metavar="KEY=VALUE", help="Override a setting of the system; repeatable."
)
@click.option("--nemesis", multiple=True, metavar="FAULT[:TARGET]", help="Draw faults from these; may be repeated.")
@click.option(
    "--event",
    type=click.Choice(EVENTS_OF_TRY),
    metavar="NAME",
    help=f"Inject the faults of this event of `lab assess`, in place of the plan's: {', '.join(EVENTS_OF_TRY)}.",
)
@click.option("--time-limit", metavar="TIME", help="How long faults happen, from the first acknowledged message on.")
@click.option("--seed", type=int, metavar="N", help="Seed of all random choices.")
@out_option
def try_(
    command: tuple[str, ...],
    request: str | None,
    reach: tuple[int, ...],
    aliases: tuple[str, ...],
    acknowledged: str | None,
    acknowledged_query: str | None,
    failed: str | None,
    max_failed: int | None,
    topic: str,
    key: str | None,
    consumers: tuple[str, ...],
    groups: tuple[str, ...],
    handled: str | None,
    handled_queries: tuple[str, ...],
    once: tuple[str, ...],
    assignments: tuple[str, ...],
    no_create_topic: bool,
    resume_within: str | None,
    restart: bool,
    plan: Path | None,
    out: Path,
    system: str | None,
    version: str | None,
    mode: str | None,
    settings: tuple[str, ...],
    nemesis: tuple[str, ...],
    event: str | None,
    time_limit: str | None,
    seed: int | None,
) -> None:
    """Run your program while brokers fail, and check that every message that it reports as acknowledged still exists.

    lab try --topic orders --acknowledged 'placed (\\S+)' -- ./order-service

    For a service, add --request 'curl -fsS localhost:8000/orders -d id={key}', and --reach 5432 for its database.

    A folder as the first argument builds the cluster from your files.

    With --consumer ./billing --handled 'billed (\\S+)', each of them must also be handled. By default the leader fails
    over, each consumer is killed at work and stopped in a backlog, and the program is killed while it is cut off.

    The faults kill:consumer, pause:consumer and partition:isolate-consumer hit the first consumer, and consumer-2 is
    the second. The target `connected` is the broker to which your program is connected.
    """
    if handled is None and not handled_queries and (consumers or "handled" in once):
        raise click.UsageError(
            "--handled PATTERN is needed, or --handled-query COMMAND: it finds the keys that a consumer has handled"
        )
    if acknowledged is None and acknowledged_query is None and request is None:
        hint = "'--acknowledged' or '--acknowledged-query', or '--request' for a service"
        raise click.MissingParameter(param_hint=hint, param_type="option")
    resume_s = None if resume_within is None else seconds_of(resume_within, "--resume-within")
    commands = [words_of(consumer, "--consumer") for consumer in consumers]
    env = parse_variables(assignments)
    application = Application(
        command,
        acknowledged,
        topic,
        key,
        commands,
        handled,
        once,
        no_create_topic,
        resume_s,
        restart,
        failed,
        max_failed,
        groups,
        None if acknowledged_query is None else command_query(acknowledged_query, "--acknowledged-query", env),
        [command_query(query, "--handled-query", env) for query in handled_queries],
        env,
        judges_interruption=True,
        request=None if request is None else words_of(request, "--request"),
        addresses=parse_addresses(reach, aliases),
    )
    refuse_mistakes(application)
    options = RunOptions(
        system=system, version=version, mode=mode, settings=settings, nemesis=nemesis, time_limit=time_limit, seed=seed
    )
    tables, source, scope = planned_trial(plan, options, application, event)
    checked, written = checked_trial(tables, source, application)
    show = progress_display()
    if failed is None:
        show.line("failed sends are not counted without --failed PATTERN")
    unmasked: dict[str, str] = {}
    untried = partial(untried_with_commands, scope, options_of(click.get_current_context()), command, unmasked)
    with sigterm_as_interrupt():
        trial = trials.try_program(checked, application, out, show, written, untried=untried)
        if trial.verdict == "valid" and scope.status_plan is not None:
            with sigterm_as_interrupt():  # the first trial has ended by ignoring that signal
                trial = with_status_trial(trial, scope.status_plan, application, out, show)
        write_index(out)
        for line in trial.last_output:
            show.line(visible(line))
        end(VERDICT_EXIT[trial.verdict], trial_text(trial, Screen.of_stdout(), unmasked))
