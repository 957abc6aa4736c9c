"""Helps to find an option: sections in a command's help, and a suggestion for an option that does not exist."""

from collections.abc import Mapping
from typing import Any, Final

import click

lazy from nemesis.parsing.suggest import suggestion

OPTION_SYNONYMS: Final = {
    **dict.fromkeys(("fault", "faults", "inject", "chaos", "failure", "kill", "partition"), ("nemesis",)),
    **dict.fromkeys(("duration", "time", "for", "seconds"), ("time-limit",)),
    **dict.fromkeys(("nodes", "brokers", "members"), ("replicas",)),
    **dict.fromkeys(("broker", "server", "db"), ("system",)),
    **dict.fromkeys(("config", "setting", "property"), ("set",)),
    **dict.fromkeys(("producers", "concurrency", "threads"), ("clients",)),
    **dict.fromkeys(("tps", "qps", "throughput"), ("rate",)),
    **dict.fromkeys(("times", "repeat", "runs"), ("times", "seeds")),
    **dict.fromkeys(("compare", "matrix"), ("vary",)),
    "release": ("version",),
    "output": ("out",),
}
"""Names of other programs' options, each with the options of the lab that do the same."""


class SectionedCommand(click.Command):
    """A command whose help lists the options in `sections`: titles, each with its options separated by blanks."""

    def __init__(self, *args: Any, sections: Mapping[str, str], **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.sections = sections

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the sections. The last one also has the options that none names."""
        titles = {name: title for title, names in self.sections.items() for name in names.split()}
        records: dict[str, list[tuple[str, str]]] = {title: [] for title in self.sections}
        for option in self.get_params(ctx):
            if isinstance(option, click.Option) and (record := option.get_help_record(ctx)):
                records[titles.get(option.opts[-1], list(records)[-1])].append(record)
        for title, rows in records.items():
            with formatter.section(title):
                formatter.write_dl(rows)


def with_suggestion(error: click.NoSuchOption) -> click.NoSuchOption:
    """Return the error with the option that was probably meant. Click knows no synonyms, and suggests hidden ones."""
    if error.ctx is None or not error.option_name.startswith("--"):
        return error
    options = [one for one in error.ctx.command.get_params(error.ctx) if isinstance(one, click.Option)]
    names = [name for option in options if not option.hidden for name in (*option.opts, *option.secondary_opts)]
    known = [name.removeprefix("--") for name in names if name.startswith("--")]
    meant = suggestion(error.option_name.removeprefix("--"), known, OPTION_SYNONYMS)
    hint = f" Did you mean '--{meant}'?" if meant else ""
    return click.NoSuchOption(error.option_name, f"No such option {error.option_name!r}.{hint}", ctx=error.ctx)
