"""The options with which `lab try` and `lab assess` take a user's programs."""

import click

lazy from lab.plan.duration import Duration

restart_option = click.option(
    "--restart", is_flag=True, help="Start a program again a second after it exits, as a supervisor would."
)
request_option = click.option(
    "--request",
    metavar="COMMAND",
    help="Repeat this command to make the producer send, with a new key for {key}. Exit code 0 acknowledges that key, "
    "or those that --acknowledged finds in its output.",
)
reach_option = click.option(
    "--reach",
    multiple=True,
    type=click.IntRange(1, 65535),
    metavar="PORT",
    help="Let the programs reach this port of this machine's localhost, such as a database's; repeatable.",
)
alias_option = click.option(
    "--alias",
    "aliases",
    multiple=True,
    metavar="NAME[:PORT]",
    help="A further address of the cluster for the programs, such as kafka:9092; repeatable. localhost with the "
    "vendor's default port always works.",
)


def seconds_of(text: str, option: str) -> float:
    """Return the value of an option that is a time above 0."""
    try:
        if seconds := Duration.parse(text).s:
            return seconds
    except ValueError as error:
        raise click.BadParameter(str(error), param_hint=option) from None
    raise click.BadParameter("write a time above 0", param_hint=option)
