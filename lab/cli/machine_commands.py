"""The commands about this machine: `doctor` and `clean`."""

import click

from lab.cli.console import end, enter_namespace
from lab.errors import ExitCode, MachineError
lazy from lab.cli.doctor import doctor_text
lazy from lab.hosts.manifest import clean_text
lazy from lab.hosts.privileges.userns import require_linux

WITHOUT_CLUSTER = """\
These need no cluster, and work here: lab check, audit, new, docs, drills, open, and simulated runs:
  lab run cut-destroy-promote --set brokerRole=ASYNC_MASTER --simulated
`lab docs machines` says how to run real clusters in the image."""


@click.command()
def doctor() -> None:
    """Try out what this machine can do for the lab."""
    try:
        require_linux()
    except MachineError as error:
        end(error.exit_code, f"This machine cannot run clusters: {error}.\n\n{WITHOUT_CLUSTER}")
    enter_namespace(or_go_on=True)  # a run without root also works in a user namespace
    code, text = doctor_text()
    end(code, text if code is ExitCode.VALID else f"{text}\n\n{WITHOUT_CLUSTER}")


@click.command()
def clean() -> None:
    """Remove what labs that were killed left behind: only what their manifests list."""
    end(ExitCode.VALID, clean_text())
