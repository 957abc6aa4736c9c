"""The options that name a file to write, and the formats by which a command recognizes its own earlier output."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any, Final

import click

from nodes.output_files import FileFormat, Output, refuse_overwriting

_GENERATOR: Final = rb'<!doctype html>.*<meta name="generator" content="brokerlab">'

SARIF: Final = FileFormat("a SARIF log", rb'\s*\{\s*"\$schema":\s*"[^"]*sarif')
PATCH: Final = FileFormat("a patch of the lab", rb"# Written by brokerlab\.\n")
TOPOLOGY: Final = FileFormat("a saved topology", rb"# The cluster as `lab audit` understood it\.")
PROOF_TEXT: Final = FileFormat("the report of a proof", rb"# What fails together|\* name servers: |\n\| ")
LAB_PAGE: Final = FileFormat("a page of the lab", _GENERATOR)
COMPARISON_PAGE: Final = FileFormat("a comparison of two runs", _GENERATOR + rb".*<title>Two runs compared</title>")
HISTORY_PAGE: Final = FileFormat(
    "a page about a history", rb'\s*<!doctype html>\n<html lang="en" style="--accent: .*<title>[a-z]+: '
)
RUN_REPORT: Final = FileFormat("the report of a run", rb'\s*<!doctype html>\n<html lang="en" style="--accent: ')
PICTURE: Final = FileFormat("a picture of a counter-example", rb'<svg [^>]* role="img">\s*<style>.*<text class="title"')
LINEARIZATION: Final = FileFormat("a linearization", rb'\{"(row":\d+\}|f":[^\n]*,"process":[^\n]*,"argument":)')
MINIMAL_HISTORY: Final = FileFormat("a history that the lab wrote", rb'\{"index":0,"process":\d+,"type":"invoke","f":')
ROWS: Final = FileFormat("an export of a run", rb'"id","sent_s","answered_s",|\{"id":"[^\n]*","sent_s":')
SMALLEST_PLAN: Final = FileFormat("a plan that `lab shrink` wrote", rb"# Written by `lab shrink`\.\n")
JUNIT: Final = FileFormat("a JUnit report of the lab", rb'<\?xml [^>]*>\s*<testsuites>\s*<testsuite name="brokerlab"')
CI_SUMMARY: Final = FileFormat("a summary of `lab ci`", rb"(?:##)?# brokerlab: ")
SUITE_TABLE: Final = FileFormat(
    "a table of `lab suite`", rb"# Results of (?:all scenarios|the drills)|\| (?: \| scenario|question and command \|)"
)
DRILL_FIGURES: Final = FileFormat("the figures of the drills", rb'\[\s*\{.*"figures":')
BATCH_RESULTS: Final = FileFormat("the results of a batch", rb'\{"batch":')
NEW_FILE: Final = FileFormat("empty", rb"(?!)")
"""For files that the user is going to edit. They are never replaced."""


class OutputFile(click.Path):
    """The type of an option that names a file to write. Its command must be a `WritingCommand`."""

    def __init__(self, file_format: FileFormat) -> None:
        super().__init__(path_type=Path, readable=False)
        self.format = file_format


class WritingCommand(click.Command):
    """A command that refuses to write over a user's file, before it does anything else.

    `implied` returns, for the command's arguments, the outputs that have no option of their own, such as the files in
    a folder that an option names.
    """

    def __init__(
        self, *args: Any, implied: Callable[[Mapping[str, Any]], Iterable[Output]] = lambda _: (), **kwargs: Any
    ) -> None:
        super().__init__(*args, **kwargs)
        self._implied = implied

    def invoke(self, ctx: click.Context) -> Any:
        """Carry the command out. Raises OutputRefusedError."""
        refuse_overwriting(self.outputs(ctx.params), self._inputs(ctx.params))
        return super().invoke(ctx)

    def outputs(self, arguments: Mapping[str, Any]) -> list[Output]:
        """Return all files that the command writes with these arguments."""
        named = [
            Output(parameter.opts[0], path, parameter.type.format)
            for parameter in self.params
            if isinstance(parameter.type, OutputFile) and (path := arguments[str(parameter.name)])
        ]
        return [*named, *self._implied(arguments)]

    def _inputs(self, arguments: Mapping[str, Any]) -> Iterator[Path]:
        for parameter in self.params:
            is_path = isinstance(parameter.type, click.Path) or "FILE" in (parameter.metavar or "")
            if is_path and not isinstance(parameter.type, OutputFile) and (value := arguments[str(parameter.name)]):
                for name in value if isinstance(value, tuple) else (value,):
                    yield Path("/dev/stdin" if str(name) == "-" else name)
