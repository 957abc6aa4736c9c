"""The options with which `lab try` and `lab assess` take a user's programs."""

import click

lazy from lab.plan.duration import Duration

restart_option = click.option(
    "--restart", is_flag=True, help="Start a program again a second after it exits, as a supervisor would."
)


def seconds_of(text: str, option: str) -> float:
    """Return the value of an option that is a time above 0."""
    try:
        if seconds := Duration.parse(text).s:
            return seconds
    except ValueError as error:
        raise click.BadParameter(str(error), param_hint=option) from None
    raise click.BadParameter("write a time above 0", param_hint=option)
