"""Generates the manual's reference of all installed commands, from the same definitions as their `--help`."""

from argparse import ArgumentParser
from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from typing import Final

import click

from lab.cli.main import SECTIONS, main
from nodes.commands.admin import mqadmin
from nodes.commands.servers import broker_parser, namesrv_parser, proxy_parser
from nodes.commands.shutdown import mqshutdown
from tools.reference.docstrings import docstring_markdown, escaped_prose
from tools.reference.table import Section, code, codes, table_markdown

_INTRODUCTION: Final = """\
`lab COMMAND --help` prints the same text as this page, and `lab --version` prints the version and the commit.
The commands of `lab` share their [exit codes](../results.md#exit-codes). `--flaw` and the other
[options that test the lab itself](../../lab/extending.md#a-planted-flaw) are not listed. The package also installs
[programs with RocketMQ's names](../../nodes/reference/node-programs.md), including `mqadmin`."""
_COMMON_FROM: Final = 5
"""An option that so many commands share is explained only once."""

HelpRow = tuple[str, str]
"""An option as it is typed, and its meaning."""


class MarkdownHelp(click.HelpFormatter):
    """Collects the help that Click writes as blocks of Markdown, so that sections which a command adds appear, too."""

    def __init__(self, common_options: Collection[HelpRow] = ()) -> None:
        super().__init__()
        self._common_options = common_options
        self.blocks: list[str] = []
        self._heading = ""

    def write_usage(self, prog: str, args: str = "", prefix: str | None = None) -> None:
        """Add the command's syntax as a block of code, unless it has only options and would repeat the heading."""
        if args != "[OPTIONS]":
            self.blocks.append(f"```text\n{prog} {args}\n```")

    def write_heading(self, heading: str) -> None:
        """Keep a heading such as "Options" for the head of the next table."""
        self._heading = heading

    def write_text(self, text: str) -> None:
        """Add the paragraphs of a description."""
        self.blocks.append(docstring_markdown(text))

    def write_dl(self, rows: Iterable[tuple[str, str]], col_max: int = 30, col_spacing: int = 2) -> None:
        """Add a table of terms and their meanings, and a line that names the common options among them."""
        if self._heading == "Events":  # they have a page of their own
            self.blocks.append("The help also lists [the events](events.md#all-events).")
            return
        rows = list(rows)
        if own_rows := [row for row in rows if row not in self._common_options]:
            self.blocks.append(_meanings_table(self._heading.lower().removesuffix("s"), own_rows))
        if names := [row[0].split()[0].rstrip(",") for row in rows if row in self._common_options]:
            self.blocks.append(f"[Common options](#common-options): {codes(names)}")


def _meanings_table(heading: str, rows: Iterable[HelpRow]) -> str:
    return table_markdown((heading, "meaning"), [(code(term), escaped_prose(meaning)) for term, meaning in rows])


def _option_rows(command: click.Command) -> Iterator[HelpRow]:
    """Yield the visible options of a command and of its subcommands."""
    context = click.Context(command)
    yield from filter(None, (parameter.get_help_record(context) for parameter in command.params))
    if isinstance(command, click.Group):
        for _, subcommand in sorted(command.commands.items()):
            yield from _option_rows(subcommand)


def sections() -> Iterator[Section]:
    """Yield an overview, and the commands of `lab` in the order of its help."""
    yield Section("Overview", f"{_INTRODUCTION}\n\n{_overview_table()}")
    common = _common_options(main)
    yield Section("Common options", _meanings_table("option", common))
    for title, names in SECTIONS.items():
        entries = [command_entry(f"lab {name}", main.commands[name], common_options=common) for name in names]
        yield Section(title, "\n\n".join(entries))


def node_program_sections() -> Iterator[Section]:
    """Yield the programs that start, stop and administer the built-in broker."""
    servers = [_server_entry(parser) for parser in (namesrv_parser(), broker_parser(), proxy_parser())]
    yield Section("Servers", "\n\n".join([*servers, command_entry("mqshutdown", mqshutdown)]))
    common = _common_options(mqadmin)
    yield Section("Common options", _meanings_table("option", common))
    yield Section("Administration", command_entry("mqadmin", mqadmin, common_options=common))


def _common_options(program: click.Command) -> list[HelpRow]:
    """Return the options that many subcommands of a program share."""
    return [row for row, count in Counter(_option_rows(program)).items() if count >= _COMMON_FROM]


def _overview_table() -> str:
    """Return a Markdown table with a link and a summary for each command of `lab`."""
    rows = []
    for summaries in SECTIONS.values():
        rows += [(f"[`lab {name}`](#lab-{name})", summary) for name, summary in summaries.items()]
    return table_markdown(("command", "purpose"), rows)


def command_entry(name: str, command: click.Command, level: int = 3, common_options: Collection[HelpRow] = ()) -> str:
    """Return the Markdown for a command and its subcommands. `name` is what users type, and `level` is the depth of
    the heading. `common_options` are only named."""
    context = click.Context(command, info_name=name, help_option_names=[])
    formatter = MarkdownHelp(common_options)
    command.format_usage(context, formatter)
    command.format_help_text(context, formatter)
    click.Command.format_options(command, context, formatter)  # a group's method would also list its subcommands
    command.format_epilog(context, formatter)
    blocks = [f"{'#' * level} {code(name)}", *formatter.blocks]
    if isinstance(command, click.Group):
        for word, subcommand in sorted(command.commands.items()):
            if not subcommand.hidden:
                blocks.append(command_entry(f"{name} {word}", subcommand, level + 1, common_options))
    return "\n\n".join(blocks)


def _server_entry(parser: ArgumentParser) -> str:
    """Return the Markdown for a server program. These use argparse, whose own help differs between Python versions."""
    options = []
    for action in parser._actions:
        if action.dest != "help":
            term = f"{', '.join(action.option_strings)} {action.metavar or ''}"
            options.append((term.strip(), action.help or ""))
    formatter = MarkdownHelp()
    formatter.write_usage(parser.prog, "[OPTIONS] [KEY=VALUE]...")
    formatter.write_text(parser.description or "")
    formatter.write_heading("Options")
    formatter.write_dl(options)
    return "\n\n".join([f"### {code(parser.prog)}", *formatter.blocks])
