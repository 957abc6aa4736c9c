"""The framework of the benchmarks: command line, execution of the parts, and output as a table and a JSON file."""

import fnmatch
import json
import sys
import tempfile
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import click
import msgspec

from benches.support.figures import Figure, rows, table
from benches.support.machine import machine
from lab.batch.origin import OriginMeter, render_origins
from lab.errors import LabError

STDOUT: Final = "-"


@dataclass(slots=True)
class Session:
    """One call of a benchmark. Its parts read the options here, and add details and notes to their figures."""

    options: Mapping[str, Any]
    """The values of the bench's own options and arguments, by name."""
    folder: Path
    """Temporary; all parts share it."""
    machine: dict[str, Any]
    """Description of the machine, for the JSON file."""
    details: dict[str, Any] = field(default_factory=dict)
    """Further members of the JSON file."""
    notes: list[str] = field(default_factory=list)
    """Sentences that are printed below the table."""

    def say(self, text: str) -> None:
        """Print a line of progress."""
        click.echo(text, err=True)


Part = Callable[[Session], Iterable[Figure]]


@dataclass(frozen=True, slots=True)
class Bench:
    """A benchmark: some parts, each of which measures figures, and their command-line options."""

    name: str
    summary: str
    parts: Mapping[str, Part]
    file: str = STDOUT
    """Where the figures are written as JSON by default: a file, or standard output in place of the table."""
    options: Sequence[click.Parameter] = ()
    optional_parts: Mapping[str, str] = field(default_factory=dict)
    """Parts that run only if `--only` names them or their own option is given, each with the name of that option."""

    def command(self) -> click.Command:
        """Return the command line of this benchmark."""
        names = ", ".join(self.parts)
        only = click.Option(
            ["--only"],
            multiple=True,
            metavar="PART",
            callback=self._selected_parts,
            hidden=len(self.parts) == 1,
            help=f"Measure only these, with * for any text: {names}.",
        )
        out = click.Option(
            ["--out"],
            default=self.file,
            show_default=True,
            metavar="FILE",
            help="File for the figures as JSON; - prints them.",
        )
        return click.Command(self.name, params=[*self.options, only, out], callback=self._run, help=self.summary)

    def _selected_parts(
        self, context: click.Context, option: click.Parameter, values: tuple[str, ...]
    ) -> tuple[str, ...]:
        """Return the parts from `--only`, which may be repeated or have several names or patterns with commas."""
        patterns = [pattern for value in values for pattern in value.split(",")]
        for pattern in patterns:
            if not fnmatch.filter(self.parts, pattern):
                raise click.BadParameter(f"{pattern!r} is not one of {', '.join(self.parts)}")
        return tuple(name for name in self.parts if any(fnmatch.fnmatch(name, pattern) for pattern in patterns))

    def _run(self, only: tuple[str, ...], out: str, **options: Any) -> None:
        """Measure the selected parts and write the figures.

        A missed goal is printed, but does not change the exit code.
        """
        unwanted = {part for part, option in self.optional_parts.items() if not options[option]}
        only = only or tuple(part for part in self.parts if part not in unwanted)
        figures: list[Figure] = []
        with tempfile.TemporaryDirectory(prefix="brokerlab-bench-") as folder:
            session = Session(options, Path(folder), machine())
            meter = OriginMeter()
            try:
                for name in only:
                    figures += self.parts[name](session)
            except LabError as error:
                raise click.ClickException(str(error)) from None
        origin = meter.origin()
        written = {
            "origin": msgspec.to_builtins(origin),
            "machine": session.machine,
            "figures": rows(figures),
            "notes": session.notes,
            **session.details,
        }
        text = json.dumps(written, indent=1, ensure_ascii=False) + "\n"
        if out == STDOUT:
            sys.stdout.write(text)
            session.say(render_origins([origin]))
            return
        Path(out).write_text(text, encoding="utf-8")
        notes = (f"note: {note}" for note in session.notes)
        click.echo("\n".join([table(figures), *notes, render_origins([origin]), f"written to {out}"]))
