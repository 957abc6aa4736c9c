"""Declares the command-line options on how a test plan is run, which `lab run` shares with other commands."""

import click

simulated_option = click.option(
    "--simulated", is_flag=True, help="In one process and in virtual time: quick, repeatable, without namespaces."
)
times_option = click.option(
    "--times",
    type=click.IntRange(1, 1000),
    default=1,
    show_default=True,
    help="Number of runs; prints the rate of failures. Simulated runs get consecutive seeds.",
)
