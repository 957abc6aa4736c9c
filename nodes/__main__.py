"""Starts one server of brokerlab's own RocketMQ-compatible cluster from the command line.

`python -m nodes namesrv|broker|proxy -c FILE [--log FILE] [--name NAME] [--set key=value]...`
"""

import sys
from argparse import ArgumentParser, ArgumentTypeError
from collections.abc import Sequence
from pathlib import Path

lazy from nodes.commands.proxy import run_proxy
lazy from nodes.commands.run_node import EXIT_CONFIG, refuse_optimised, run_broker, run_namesrv
lazy from nodes.terminal import protect_terminals


def setting(text: str) -> tuple[str, str]:
    """The key and the value of an argument `key=value`. Raises ArgumentTypeError."""
    key, equals, value = text.partition("=")
    if not equals or not key.strip():
        raise ArgumentTypeError(f"{text!r} is not key=value")
    return key.strip(), value.strip()


def parser() -> ArgumentParser:
    """The parser for the command line."""
    top = ArgumentParser(prog="python -m nodes", description="Run one node of a cluster in the foreground.")
    programs = top.add_subparsers(dest="program", required=True, metavar="namesrv|broker|proxy")
    for name, text in (("namesrv", "a name server"), ("broker", "a broker"), ("proxy", "a proxy for gRPC clients")):
        program = programs.add_parser(name, help=f"run {text} until SIGTERM or SIGINT")
        program.add_argument("-c", dest="config", type=Path, metavar="FILE", help="its settings in RocketMQ's format")
        program.add_argument("--log", type=Path, metavar="FILE", help="append events to FILE as JSON lines")
        program.add_argument("--name", default="", help="name of the node in its log")
        program.add_argument(
            "--set",
            dest="settings",
            action="append",
            default=[],
            type=setting,
            metavar="KEY=VALUE",
            help="overrules the file; may be repeated",
        )
    return top


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the node that the command line names. Returns the exit code."""
    protect_terminals()
    parsed = parser().parse_args(arguments)
    if refuse_optimised():
        return EXIT_CONFIG
    if parsed.program == "proxy":
        return run_proxy(
            parsed.config, dict(parsed.settings), log_path=parsed.log, name=parsed.name, ready=lambda _: None
        )
    run = run_namesrv if parsed.program == "namesrv" else run_broker
    return run(parsed.config, dict(parsed.settings), log_path=parsed.log, name=parsed.name, ready=lambda _: None)


if __name__ == "__main__":
    sys.exit(main())
