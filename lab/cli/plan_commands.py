"""The commands `new` and `faults`, which help to write plans."""

import os
import shlex
from pathlib import Path
from typing import Any, NoReturn

import click

from checkers.safe_files import WriteError, replace_file
from lab.cli.console import end
from lab.cli.options.output_options import NEW_FILE
from lab.errors import ExitCode, PlanError
from lab.plan.system_names import (
    ENTRIES,
    SHIPPED_SYSTEMS,
    is_system,
    is_system_file,
    system_named,
)
from nodes.output_files import Output, refuse_overwriting
lazy from lab.advice.discovery.misread_lines import misread_report
lazy from lab.advice.discovery.reading import read_configuration
lazy from lab.advice.discovery.shipped_examples import example_files
lazy from lab.cli.commented_plan import commented_plan, secret_slots
lazy from lab.cli.plan_of_files import runnable_configuration
lazy from lab.plan.fault_reference import render_faults
lazy from lab.plan.plan_template import new_plan
lazy from lab.plan.settings.assignments import key_of
lazy from lab.plan.shipped_plans import is_shipped, render_plans, shipped_text
lazy from lab.plan.synonyms import nearest
lazy from lab.systems.registry import driver_named
lazy from lab.systems.system_files.templates import first_plan, first_system_file, plan_for


@click.command()
@click.argument("word", default="")
def faults(word: str) -> None:
    """List every kind of fault, target, partition shape and time, each with an example."""
    end(ExitCode.VALID, render_faults(word))


@click.command()
@click.argument("file", required=False, type=click.Path(path_type=Path))
@click.option(
    "--from",
    "source",
    metavar="FOLDER|NAME",
    help="Take topology and settings from a folder or file that `lab assess` reads; or copy this shipped plan.",
)
@click.option("--all-keys", is_flag=True, help="Write every key that a plan can have, commented out and explained.")
@click.option("--list", "listed", is_flag=True, help="List the shipped plans with their purpose, by system.")
@click.option(
    "--system",
    type=click.Path(path_type=Path),
    metavar="SYSTEM|FILE.py",
    help="Write a plan for this system or compose file. For FILE.py, write that system file, too; --from extends a "
    f"shipped one: {', '.join(SHIPPED_SYSTEMS)}.",
)
@click.option("--mode", help="With --system SYSTEM or --from FOLDER: the topology, such as master-slave or zookeeper.")
@click.option("--cluster", metavar="NAME", help="With --from FOLDER: the cluster or environment, if it has several.")
@click.option("--topic", metavar="NAME", help="With --from FOLDER: the topic, stream or queue, if it has several.")
@click.option("--version", metavar="VERSION|PATH", help="With --from FOLDER: a release, or your own server.")
@click.option("--replicas", type=int, metavar="N", help="With --from FOLDER: the number of nodes that hold messages.")
@click.option("--set", "settings", multiple=True, metavar="KEY=VALUE", help="With --from FOLDER: override a setting.")
@click.option("--example", metavar="SYSTEM", help="Write a broker's example files into a folder, instead of a plan.")
def new(
    file: Path | None,
    source: str | None,
    all_keys: bool,
    listed: bool,
    system: Path | None,
    mode: str | None,
    example: str | None,
    **of_files: Any,
) -> None:
    """Write a commented plan to begin with, or an example deployment. No file with content is overwritten.

    `lab try-system` tries each method of a file that describes your own message system.
    """
    writes_system_file = is_system_file(str(system or ""))
    if source is not None and not writes_system_file and _names_files(source):
        if all_keys or listed or example:
            raise click.UsageError("--from FOLDER excludes --all-keys, --list and --example")
        _new_plan_from_files(file, Path(source), system=str(system) if system else None, mode=mode, **of_files)
    if given := [name for name, value in of_files.items() if value not in (None, ())]:
        option = "set" if given[0] == "settings" else given[0]
        raise click.UsageError(f"--{option} needs --from with a folder or file of yours")
    if example is None:
        _new_plan(file, source, all_keys, listed, system, mode)
    if source or all_keys or listed or system or mode:
        raise click.UsageError("--example takes no other option")
    _new_example(system_named(example), file or Path(example))


def _names_files(source: str) -> bool:
    """Return whether --from means a user's files. If a shipped plan has the same name, only ./NAME and NAME/ do. Raises
    PlanError if it is neither."""
    exists = source == "-" or (bool(source) and os.path.exists(source))
    if exists:
        return source.startswith("./") or source.endswith("/") or not is_shipped(source)
    try:
        shipped_text(source)
    except PlanError as error:
        raise PlanError(f"--from {source}: there is no such folder or file, and {error}") from None
    return False


def _new_plan_from_files(file: Path | None, source: Path, *, system: str | None, **options: Any) -> NoReturn:
    """Write a plan with the cluster of a user's files. ``options`` are those of `read_configuration`."""
    if file is None:
        raise click.UsageError(f"name the file to write, for example: lab new mine.toml --from {source}")
    path = shlex.quote(str(file))
    read = read_configuration(source, system=system, program=f"lab new {path} --from", **options)
    configuration = runnable_configuration(read)
    _write_new({file: commented_plan(configuration, file)})
    lines = misread_report(read.inventory.misread_lines, source)
    lines += [f"wrote {file}; its comments say what was assumed, replaced and left out"]
    if omitted := secret_slots(configuration.tables):
        lines.append(f"not written, since they have secrets: {', '.join(map(key_of, omitted))}")
    lines.append(f"run it: lab run {path}; or break it by hand: lab up {path} --load")
    end(ExitCode.VALID, "\n".join(lines))


def _new_example(system: str, folder: Path) -> NoReturn:
    """Write the configuration files of a system's example into a folder."""
    texts = example_files(system)
    _write_new({folder / name: text for name, text in texts.items()})
    path = shlex.quote(str(folder))
    end(ExitCode.VALID, f"wrote {', '.join(texts)} to {folder}\nnext: lab audit {path}; then: lab assess {path}")


def _new_plan(
    file: Path | None, source: str | None, all_keys: bool, listed: bool, system: Path | None, mode: str | None
) -> NoReturn:
    """Write the plan that the options of `lab new` ask for, or list the shipped ones."""
    name = system_named(str(system or ""))
    if name and not is_system(name):
        raise PlanError(f"--system {name}: no such system, and no file NAME.py or NAME.yml{nearest(name, ENTRIES)}")
    if mode and driver_named(name).download() is None:
        raise click.UsageError("--mode needs --system with the name of a broker, such as kafka")
    if listed:
        end(ExitCode.VALID, render_plans(name))
    if system is not None and is_system_file(name):
        if all_keys:
            raise click.UsageError("--system and --all-keys exclude each other")
        _new_system(system, file or system.with_suffix(".toml"), source)
    if file is None:
        raise click.UsageError("name the file to write, for example: lab new mine.toml")
    if source is not None and all_keys:
        raise click.UsageError("--from and --all-keys exclude each other")
    path = shlex.quote(str(file))
    if not name:
        text = shipped_text(source) if source is not None else new_plan(path, file.stem, every_key=all_keys)
    elif source is not None or all_keys:
        raise click.UsageError(f"--system {name} and {'--all-keys' if all_keys else '--from'} exclude each other")
    else:
        text = plan_for(file, name, mode or "")
    _write_new({file: text})
    end(ExitCode.VALID, f"wrote {file}; run it: lab run {path}")


def _new_system(system: Path, plan: Path, source: str | None) -> NoReturn:
    """Write a system file and a plan that names it."""
    if plan == system:
        raise PlanError(f"--system {system}: the plan needs another name than its system file")
    source = source and system_named(source)
    _write_new({system: first_system_file(source), plan: first_plan(plan, system, source)})
    name = shlex.quote(str(plan))
    end(ExitCode.VALID, f"wrote {system} and {plan}; try each method: lab try-system {name}; then: lab run {name}")


def _write_new(texts: dict[Path, str]) -> None:
    """Write these files, or none if one of them has content already. Raises OutputRefusedError and WriteError."""
    refuse_overwriting([Output("the file", path, NEW_FILE) for path in texts])
    new = [path for path in texts if not path.exists()]
    try:
        for path, text in texts.items():
            replace_file(path, text.encode(), is_named=True, makes_folder=True)
    except WriteError:
        for path in filter(Path.is_file, new):  # a part of the files would make the next call refuse
            path.unlink()
        raise
