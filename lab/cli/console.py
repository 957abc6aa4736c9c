"""What all commands share: suggestions for mistyped commands, exit codes for errors, and the output of results.

Results go to stdout, progress to stderr. Exit codes of judging commands: 0 valid, 1 invalid, 2 usage, 3 unknown,
4 set-up or machine failed, 70 bug of the lab, 141 if the reader of the output closed the pipe.
"""

import atexit
import codecs
import contextlib
import gc
import importlib
import io
import json
import os
import select
import shutil
import sys
import time
from collections.abc import Iterator, Mapping, MutableMapping
from pathlib import Path
from typing import Any, NoReturn
lazy import traceback

import click

from checkers.safe_files import WriteError
from lab.cli.options.process_setup import set_up_process
from lab.errors import ExitCode, LabBugError, LabError, MachineError, SetupError, collecting_write_errors
from lab.interrupts import treat_hangup_as_sigterm
from lab.permissions import keep_others_from_writing
from lab.show import erase_live_lines
from nodes.output_files import OutputRefusedError
from nodes.terminal import protect_terminals
lazy from lab.cli.options.as_root import add_sudo_option
lazy from lab.cli.options.consent import add_consent_option
lazy from lab.cli.options.machine_refusal import refusal_text
lazy from lab.cli.options.option_help import with_suggestion
lazy from lab.cli.options.system_option import explain_system_option
lazy from lab.hosts.privileges import userns
lazy from lab.plan.duration import Duration
lazy from lab.plan.synonyms import nearest
lazy from lab.stages.results.run_folders import RELATIVE_NAMES, find_run, folder_of_file, holds_run, require_run
lazy from nodes.pidfd import open_pidfd

RUNS = Path("runs")
BEGAN = time.monotonic()
COMMAND_SYNONYMS = {
    **dict.fromkeys(("list", "ls", "history", "results"), ("runs",)),
    **dict.fromkeys(("view", "browse", "page"), ("open",)),
    **dict.fromkeys(("diff", "versus"), ("compare",)),
    **dict.fromkeys(("verify", "judge", "validate", "analyze", "analyse"), ("check",)),
    **dict.fromkeys(("rerun", "repeat", "again"), ("replay",)),
    **dict.fromkeys(("test", "execute", "simulate"), ("run",)),
    **dict.fromkeys(("plan", "plans", "init", "create", "template"), ("new",)),
    **dict.fromkeys(("start", "launch"), ("up",)),
    **dict.fromkeys(("stop", "shutdown"), ("down",)),
    **dict.fromkeys(("ps", "top", "state"), ("status",)),
    **dict.fromkeys(("kill", "break", "partition", "pause"), ("inject",)),
    **dict.fromkeys(("repair", "recover", "fix"), ("heal",)),
    **dict.fromkeys(("ssh", "shell", "enter"), ("exec",)),
    "diagnose": ("doctor",),
    **dict.fromkeys(("doc", "man", "manual"), ("docs",)),
    **dict.fromkeys(("download", "install", "get", "pull"), ("fetch",)),
    **dict.fromkeys(("clear", "cleanup", "prune", "gc"), ("clean",)),
}
"""Names of other programs' commands, each with the command of the lab that does the same."""
ASCII_REPLACEMENTS = {
    "─": "-",
    "–": "-",
    "—": "-",
    "…": "...",
    "≤": "<=",
    "✓": "+",
    "✗": "x",
    "•": "*",
    "“": "'",
    "”": "'",
}
"""ASCII replacements for terminals without Unicode. None is a double quote, which would end a JSON string."""
DESTRUCTIVE = ("clean", "down", "inject", "promote")
"""Commands that stop or break something: they are suggested only for a word that is nearly the same."""

out_option = click.option(
    "--out", type=click.Path(path_type=Path), default=RUNS, show_default=True, help="Folder of the runs."
)

verbose_option = click.option("-v", "--verbose", is_flag=True, help="Print all tables after the summary.")


def parse_time(option: str, text: str) -> Duration:
    """Return the length of time that an option gives, and tell on stderr which unit a bare number got. Raises
    ValueError."""
    duration = Duration.parse(text)
    if remark := duration.remark_on(text):
        click.echo(f"{option} {remark}", err=True)
    return duration


class RunPath(click.Path):
    """The path of a run's folder (or of another file, where a command takes one), or a run by its name."""

    name = "run"

    def __init__(self) -> None:
        super().__init__(path_type=Path)

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """Return the path itself if it is a run or another file; else the run of this name, if there is one."""
        path = folder_of_file(Path(os.fsdecode(super().convert(value, param, ctx))))
        if holds_run(path) or (os.path.lexists(path) and not path.is_dir()):
            return path
        return require_run(str(path), RUNS).path if str(path) in RELATIVE_NAMES else find_run(str(path), RUNS) or path


class NearestGroup(click.Group):
    """A group that suggests the nearest command for an unknown one, and turns errors into one line and an exit code."""

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Find the command, or refuse with the nearest name."""
        if args and not args[0].startswith("-") and self.get_command(ctx, args[0]) is None:
            names = [name for name in self.list_commands(ctx) if not self.commands[name].hidden]
            ctx.fail(
                f"unknown command {args[0]!r}{nearest(args[0], names, synonyms=COMMAND_SYNONYMS, grave=DESTRUCTIVE)}"
            )
        return super().resolve_command(ctx, args)

    def make_context(self, *args: Any, **kwargs: Any) -> click.Context:
        """Parse the options. This prints the help if `--help` is among them."""
        with _exit_on_closed_pipe():
            return super().make_context(*args, **kwargs)

    def invoke(self, ctx: click.Context) -> Any:
        """Carry the command out."""
        with _exit_on_closed_pipe():
            try:
                return super().invoke(ctx)
            except click.NoSuchOption as error:
                raise with_suggestion(error) from None
            finally:
                erase_live_lines()

    def main(self, *args: Any, **kwargs: Any) -> NoReturn:
        """Run the command and exit with its code. Click's code for an interrupt is 1, which means invalid here."""
        code: object = 0
        atexit.register(gc.freeze)  # Python would search all objects for garbage several times before it exits
        _prepare_outputs()
        treat_hangup_as_sigterm()
        set_up_process()
        kwargs["obj"] = keep_others_from_writing()
        try:
            with _exit_on_failed_writes():
                code = super().main(*args, **{**kwargs, "standalone_mode": False})
        except click.ClickException as error:
            with contextlib.suppress(OSError):
                error.show()
            sys.exit(error.exit_code)
        except MachineError as error:
            _print_error(f"lab: {refusal_text(error)}")
            sys.exit(error.exit_code)
        except LabError as error:
            _print_error(f"lab: {error}")
            sys.exit(error.exit_code)
        except OutputRefusedError as error:
            _print_error(f"lab: {error}")
            sys.exit(ExitCode.USAGE)
        except PermissionError as error:
            path = error.filename or "this machine"
            _print_error(f"lab: {path}: {error.strerror}; run the command as the owner of this path, or as root")
            sys.exit(ExitCode.SETUP_FAILED)
        except click.Abort, KeyboardInterrupt:
            _print_error("lab: interrupted")
            sys.exit(ExitCode.UNKNOWN)
        except Exception:
            traceback.print_exc()
            click.echo(
                "lab: this is a bug of the lab; please report it with the lines above and the run's folder", err=True
            )
            sys.exit(ExitCode.OUR_BUG)
        sys.exit(code if isinstance(code, int) else 0)


class LazyCommands(MutableMapping[str, click.Command]):
    """The commands of a group by name. A command's module is imported at its first use, so that a start is quick.

    `modules` has for each module of this package the names of its commands, separated by blanks. The function of a
    command has the command's name, with underscores for hyphens, and one at its end where Python reserves the name.
    """

    def __init__(self, modules: Mapping[str, str]) -> None:
        self._commands: dict[str, click.Command | str] = {
            name: module for module, names in modules.items() for name in names.split()
        }

    def __getitem__(self, name: str) -> click.Command:
        entry = self._commands[name]
        if isinstance(entry, click.Command):
            return entry
        members = vars(importlib.import_module(f"{__package__}.{entry}"))
        function = name.replace("-", "_")
        command = members.get(function) or members.get(f"{function}_")
        if not isinstance(command, click.Command):
            raise LabBugError(f"module {entry} has no command {name}")
        explain_system_option(command)
        add_sudo_option(command)
        add_consent_option(command)
        return command

    def __setitem__(self, name: str, command: click.Command) -> None:
        self._commands[name] = command

    def __delitem__(self, name: str) -> None:
        del self._commands[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._commands)

    def __len__(self) -> int:
        return len(self._commands)


class Overview(NearestGroup):
    """A group whose help lists the commands in sections, each with a summary that is never shortened."""

    def __init__(self, *args: Any, sections: Mapping[str, Mapping[str, str]], **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.sections = sections

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Take `help`, `help COMMAND` and `version`, as other programs do."""
        if args[:1] == ["help"]:
            args = [*args[1:], "--help"]
        return super().parse_args(ctx, ["--version"] if args == ["version"] else args)

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the sections, with the summaries of all sections in the same column."""
        width = max(len(name) for commands in self.sections.values() for name in commands)
        for title, commands in self.sections.items():
            with formatter.section(title):
                formatter.write_dl([(name.ljust(width), summary) for name, summary in commands.items()])


def _prepare_outputs() -> None:
    """Open /dev/null for a closed stdout or stderr, and replace characters that the terminal's encoding lacks.

    Afterwards, text from runs and clusters cannot send control sequences to the terminal.
    """
    # stdout first: a new file gets the lowest free descriptor, and nodes inherit descriptors 1 and 2
    sys.stdout = sys.stdout or open(os.devnull, "w")  # noqa: SIM115 — for as long as the program runs
    sys.stderr = sys.stderr or open(os.devnull, "w")  # noqa: SIM115
    protect_terminals()
    codecs.register_error("lab.ascii", _replace_unencodable)
    if isinstance(sys.stdout, io.TextIOWrapper) and sys.stdout.errors == "strict":
        sys.stdout.reconfigure(errors="lab.ascii")


def _replace_unencodable(error: UnicodeError) -> tuple[str, int]:
    """Replace characters that stdout cannot encode: by ASCII, or by their JSON escapes, so that JSON stays valid."""
    assert isinstance(error, UnicodeEncodeError)
    unencodable = error.object[error.start : error.end]
    return "".join(
        ASCII_REPLACEMENTS.get(character) or json.dumps(character)[1:-1] for character in unencodable
    ), error.end


@contextlib.contextmanager
def _exit_on_failed_writes() -> Iterator[None]:
    """After a command, name each file that it could not write, and exit with 4 in place of its verdict's code."""
    errors: list[WriteError] = []
    try:
        with collecting_write_errors(errors):
            yield
    except WriteError as error:
        errors.append(error)
    except SystemExit:
        if not errors:
            raise
    finally:
        for message in dict.fromkeys(map(str, errors)):
            _print_error(f"lab: {message}")
    if errors:
        sys.exit(ExitCode.SETUP_FAILED)


@contextlib.contextmanager
def _exit_on_closed_pipe() -> Iterator[None]:
    """Exit with 141 if the reader of the output closed the pipe (``lab --help | true``). Click would exit with 1."""
    try:
        yield
    except BrokenPipeError as error:
        if not any(_is_reader_closed(fd) for fd in (1, 2)):  # the broken pipe is one inside the lab
            raise LabBugError(f"a pipe inside the lab is broken: {error}") from error
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())  # Python writes the rest of the buffer at exit
        sys.exit(ExitCode.BROKEN_PIPE)


def _is_reader_closed(fd: int) -> bool:
    poll = select.poll()
    poll.register(fd, 0)
    return any(event & select.POLLERR for _, event in poll.poll(0))


def _print_error(text: str) -> None:
    try:
        click.echo(text, err=True)
    except OSError:  # stderr may be closed or on a full disk; the exit code tells the same
        with contextlib.suppress(OSError):  # Python would fail to write the rest at exit, and exit with 120
            os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stderr.fileno())


def end(code: int, text: str) -> NoReturn:
    """Print the result of a command and exit with its code.

    The code stays the same if the reader closed the pipe (``lab check RUN | head``); Click would exit with 1.
    """
    erase_live_lines()
    try:
        click.echo(text)
    except OSError as error:
        with contextlib.suppress(OSError):  # Python writes the rest of the buffer at exit
            os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        if not isinstance(error, BrokenPipeError):
            raise SetupError(f"the result cannot be written to stdout: {error.strerror}") from None
    sys.exit(code)


def enter_namespace(*, or_go_on: bool = False) -> None:
    """Without root, start this command again inside a user namespace. Raises MachineError if no node can start here.

    With `or_go_on` the reason is only printed.
    """
    set_up_process()
    try:
        userns.ensure()
        _require_supervision()
    except MachineError as error:
        if not or_go_on:
            raise
        click.echo(f"lab: {error.reason}", err=True)


def _require_supervision() -> None:
    """Raise MachineError if the machine lacks what the lab needs to watch its nodes and to clean up after them."""
    if shutil.which("sh") is None:
        raise MachineError("PATH leads to no sh; correct PATH")
    try:
        os.close(open_pidfd(os.getpid()))
    except OSError as error:
        raise MachineError(f"clusters need Linux 5.3 or newer (pidfd_open: {error.strerror})") from None
