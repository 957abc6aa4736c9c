"""The commands `new` and `faults`, which help to write plans."""

import shlex
from pathlib import Path
from typing import NoReturn

import click

from lab.commands.console import end
from lab.errors import ExitCode, PlanError, SetupError
from lab.plans.system_names import (
    ENTRIES,
    SHIPPED_SYSTEMS,
    is_system,
    is_system_file,
    system_named,
)


@click.command()
@click.argument("word", default="")
def faults(word: str) -> None:
    """List every kind of fault, target, partition shape and time, each with an example."""
    from lab.plans.fault_reference import render_faults

    end(ExitCode.VALID, render_faults(word))


@click.command()
@click.argument("file", required=False, type=click.Path(path_type=Path))
@click.option("--from", "source", metavar="NAME", help="Copy this shipped plan.")
@click.option("--all-keys", is_flag=True, help="Write every key that a plan can have, commented out and explained.")
@click.option("--list", "listed", is_flag=True, help="List the shipped plans with their purpose, by system.")
@click.option(
    "--system",
    type=click.Path(path_type=Path),
    metavar="SYSTEM|FILE.py",
    help="Write a plan for this system or compose file. For FILE.py, write that system file, too; --from extends a "
    f"shipped one: {', '.join(SHIPPED_SYSTEMS)}.",
)
@click.option("--mode", help="With --system SYSTEM: its topology, such as master-slave or zookeeper.")
@click.option("--example", metavar="SYSTEM", help="Write a broker's example files into a folder, instead of a plan.")
def new(
    file: Path | None,
    source: str | None,
    all_keys: bool,
    listed: bool,
    system: Path | None,
    mode: str | None,
    example: str | None,
) -> None:
    """Write a commented plan to begin with, or an example deployment. An existing file is never overwritten.

    `lab try-system` tries each method of a file that describes your own message system.
    """
    if example is None:
        _new_plan(file, source, all_keys, listed, system, mode)
    if source or all_keys or listed or system or mode:
        raise click.UsageError("--example takes no other option")
    _new_example(system_named(example), file or Path(example))


def _new_example(system: str, folder: Path) -> NoReturn:
    """Write the configuration files of a system's example into a folder."""
    from lab.sources.shipped_examples import example_files

    texts = example_files(system)
    _write_all_new({folder / name: text for name, text in texts.items()})
    path = shlex.quote(str(folder))
    end(ExitCode.VALID, f"wrote {', '.join(texts)} to {folder}\nnext: lab audit {path}; then: lab assess {path}")


def _new_plan(
    file: Path | None, source: str | None, all_keys: bool, listed: bool, system: Path | None, mode: str | None
) -> NoReturn:
    """Write the plan that the options of `lab new` ask for, or list the shipped ones."""
    from lab.plans.plan_template import new_plan
    from lab.plans.shipped_plans import render_plans, shipped_text
    from lab.plans.synonyms import nearest
    from lab.systems.registry import product_named

    name = system_named(str(system or ""))
    if name and not is_system(name):
        raise PlanError(f"--system {name}: no such system, and no file NAME.py or NAME.yml{nearest(name, ENTRIES)}")
    if mode and product_named(name).download() is None:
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
        from lab.systems.files.templates import plan_for

        text = plan_for(file, name, mode or "")
    _write_new(file, text)
    end(ExitCode.VALID, f"wrote {file}; run it: lab run {path}")


def _new_system(system: Path, plan: Path, source: str | None) -> NoReturn:
    """Write a system file and a plan that names it."""
    from lab.systems.files.templates import first_plan, first_system_file

    if plan == system:
        raise PlanError(f"--system {system}: the plan needs another name than its system file")
    source = source and system_named(source)
    _write_all_new({system: first_system_file(source), plan: first_plan(plan, system, source)})
    name = shlex.quote(str(plan))
    end(ExitCode.VALID, f"wrote {system} and {plan}; try each method: lab try-system {name}; then: lab run {name}")


def _write_all_new(texts: dict[Path, str]) -> None:
    """Write these files, or none if one of them exists. Raises PlanError and SetupError."""
    if existing := [path for path in texts if path.exists()]:
        raise PlanError(f"{existing[0]} exists already and was not changed; choose another name")
    for path, text in texts.items():
        _write_new(path, text)


def _write_new(file: Path, text: str) -> None:
    """Write a file that does not exist yet. Raises PlanError and SetupError."""
    try:
        file.parent.mkdir(parents=True, exist_ok=True)
        out = file.open("x", encoding="utf-8")
    except FileExistsError:
        raise PlanError(f"{file} exists already and was not changed; choose another name") from None
    except OSError as error:
        raise SetupError(f"cannot write {file}: {error.strerror}") from None
    try:
        with out:
            out.write(text)
    except OSError as error:  # the disk may be full: without the incomplete file, the next call can succeed
        file.unlink()
        raise SetupError(f"cannot write {file}: {error.strerror}") from None
