"""The command `lab export`, which writes a row for each message of a run, with what became of it, as CSV or JSON."""

import codecs
import errno
import os
import sys
from pathlib import Path
from typing import BinaryIO, TextIO, cast

import click

from checkers.safe_files import replace_file
from lab.cli.console import RunPath
from lab.cli.options.output_options import ROWS, OutputFile, WritingCommand
from lab.errors import PlanError, SetupError
lazy from checkers.export.formats import write_csv, write_json_lines
lazy from checkers.export.rows import column_names, rows_of
lazy from lab.cli.stored_rows import stored_facts


@click.command(cls=WritingCommand, epilog="`lab docs export` explains the columns.")
@click.argument("run", type=RunPath(), default="latest")
@click.option(
    "--format", "form", type=click.Choice(["csv", "jsonl"]), help="By default that of the file's name, or csv."
)
@click.option("--to", type=OutputFile(ROWS), metavar="FILE", help="Write here, not to stdout.")
def export(run: Path, form: str | None, to: Path | None) -> None:
    """Write a row for each message of a run, with its fate; by default of the latest run.

    If the workload has no messages, a row is an operation. Ends with 0 whatever the verdict is.
    """
    writers = {"csv": write_csv, "jsonl": write_json_lines, "ndjson": write_json_lines, "json": write_json_lines}
    suffix = "" if to is None else to.suffix[1:].lower()
    write = writers.get(form or suffix or "csv")
    if write is None:
        raise PlanError(f"--to {to}: name a .csv or .jsonl file, or add --format")
    facts = stored_facts(run)
    columns = column_names(facts.history)
    rows = rows_of(facts)

    def write_rows(file: BinaryIO) -> None:
        write(columns, rows, cast(TextIO, codecs.getwriter("utf-8")(file)))

    try:
        if to is None:
            write(columns, rows, sys.stdout)
            sys.stdout.flush()
        else:
            replace_file(to, write_rows, is_named=True)
            click.echo(f"wrote {len(rows):,} rows to {to}", err=True)
    except OSError as error:
        if to is None:  # Python writes the rest of the buffer at exit
            os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        if error.errno != errno.EPIPE:  # as in `lab export | head`
            raise SetupError(f"cannot write to {to or 'stdout'}: {error.strerror}") from None
