"""`lab audit-log`: finds lost messages by comparing the log of a producer with the log of a consumer."""

import json
import shlex
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from lab.cli.console import end, parse_time
from lab.errors import VERDICT_EXIT, PlanError
lazy from checkers.log_comparison.audit import AuditOptions, audit
lazy from checkers.log_comparison.log_text import LogError

NAMES = "NAME|SENT=SEEN"


@click.command("audit-log")
@click.option(
    "--sent", required=True, type=click.Path(path_type=Path), metavar="FILE", help="What the producer logged."
)
@click.option(
    "--seen", required=True, type=click.Path(path_type=Path), metavar="FILE", help="What the consumer logged."
)
@click.option(
    "--key", "keys", required=True, multiple=True, metavar=NAMES, help="Column of the message id; may be repeated."
)
@click.option("--time", metavar=NAMES, help="Column of the time when a message was sent or received.")
@click.option(
    "--partition",
    "partitions",
    multiple=True,
    metavar=NAMES,
    help="Column of the partition, within which messages keep their order; may be repeated.",
)
@click.option("--acked", "acknowledged", metavar="COLUMN=VALUE", help="Marks the acknowledged lines of --sent.")
@click.option("--tolerance", default="0s", metavar="TIME", help="How far the clocks of the machines may be apart.")
@click.option("--dates", type=click.Choice(["day-first", "month-first"]), help="What 01/02/2026 means.")
@click.option(
    "--encoding", metavar=NAMES, help="Code page of the logs that are not Unicode, such as cp1252; or of each."
)
@click.option("--ids", type=click.Choice(["exact", "alike"]), help="Whether 007 and 7, or A1 and a1, are one id.")
@click.option(
    "--drained", is_flag=True, help="The consumer had read everything, and its log is whole: what is missing is lost."
)
@click.option("--resends", is_flag=True, help="An id that was sent again is the same message.")
@click.option("--exactly-once", is_flag=True, help="Repeated deliveries make it invalid.")
@click.option("--in-order", is_flag=True, help="Messages out of order make it invalid.")
@click.option("--json", "as_json", is_flag=True, help="The result as JSON on stdout.")
def audit_log(sent: Path, seen: Path, tolerance: str, as_json: bool, **asked: Any) -> None:
    """Find lost messages: compare the log of a producer with that of a consumer, as CSV, JSON lines or bare ids.

    It needs no lab: the logs may come from production.
    """
    try:
        allowed = parse_time("--tolerance", tolerance).ns // 1000
    except ValueError as error:
        raise PlanError(f"--tolerance {error}") from None
    try:
        options = AuditOptions(tolerance_us=allowed, **asked)
        result = audit(sent, seen, options, command=_typed_command(click.get_current_context()))
    except LogError as error:
        raise PlanError(str(error)) from None
    except OSError as error:
        raise PlanError(f"cannot read {error.filename or sent}: {error.strerror or error}") from None
    text = json.dumps(result.to_json(), ensure_ascii=False) if as_json else result.text()
    end(VERDICT_EXIT[result.validity.word], text)


def _typed_command(context: click.Context) -> str:
    """Return the command line as it was typed, so that the result can suggest it with further options."""
    arguments = ["lab", "audit-log"]
    for param in context.command.params:
        name = param.name or ""
        if name == "as_json" or context.get_parameter_source(name) is not ParameterSource.COMMANDLINE:
            continue
        value = context.params[name]
        for item in value if isinstance(value, tuple) else (value,):
            arguments += [param.opts[0]] if item is True else [param.opts[0], str(item)]
    return shlex.join(arguments)
