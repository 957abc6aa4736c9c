"""What people typed with a release is taken: commands, options, programs run by ``python -m``, make targets.

Nothing is carried out: each command line ends with an option that no program has, and make gets -n.
"""

import re
import runpy
import subprocess
import sys
from itertools import takewhile
from pathlib import Path

import click
import pytest

from lab.commands.cli import main
from tests.examples import thorough
from tests.released.lists import listed
from tests.released.programs import typed

ROOT = Path(__file__).resolve().parents[2]
LINES = listed("commands.txt")
NONE = "--no-such-option"
PRINTING = ("--help", "-h", "--version")


def refusal(words, options=()):
    """What a program says to a command line other than that the last option is none; or nothing."""
    if words == ("lab", "try"):  # it would take an unknown option for the user's program, and run that
        declared = {name for one in main.get_command(click.Context(main), "try").params for name in one.opts}
        return " ".join(option[0] for option in options if option[0] not in declared)
    done = typed(*words, *(word for option in options for word in option), NONE)
    said = " ".join(done.errors.split())
    refused = re.search(rf"(no such option:? '?|unrecognized arguments: ){NONE}", said, re.IGNORECASE)
    passed_on = words[-1] == "exec" and "Missing argument 'COMMAND" in said  # it takes any option for a command's
    return "" if done.code == 2 and (refused or passed_on) else said or f"exit code {done.code}"


def commands():
    """The commands of the list, each with its lines by their options; an option that takes a value has one."""
    found = {}
    for line in LINES:
        words = line.split()
        if words[0] in ("make", "python"):
            continue
        command = tuple(takewhile(lambda word: re.fullmatch("[a-z][a-zA-Z-]*", word), words))
        options = found.setdefault(command, {})
        option, *value = words[len(command) :] or [""]
        if option.startswith("-"):
            options[line] = [option, *(["1"] if value else [])]
    return found


@pytest.mark.parametrize("program", ["lab", "mqadmin", "mqbroker", "mqnamesrv", "mqproxy", "mqshutdown"])
def test_commands_take_their_options(program):
    """All options of a command at once; one by one where something is refused, to name it."""
    wrong = []
    for command, options in commands().items():
        if command[0] != program:
            continue
        taken = {line: option for line, option in options.items() if option[0] not in PRINTING or len(option) > 1}
        if refusal(command, taken.values()):
            alone = refusal(command)
            wrong += [f"{' '.join(command)}: {alone}"] if alone else [
                f"{line}: {said}" for line, option in taken.items() if (said := refusal(command, [option]))
            ]  # fmt: skip
        wrong += [line for line in options if line not in taken and len(command) == 1 and typed(*line.split()).code]
    assert wrong == []


@pytest.mark.parametrize("module", [line.split()[2] for line in LINES if line.startswith("python -m ")])
@pytest.mark.parametrize("is_own_process", [False, thorough(True)])
@pytest.mark.filterwarnings("ignore:.*found in sys.modules:RuntimeWarning")
def test_programs_run_from_their_old_places(module, is_own_process, monkeypatch, capsys):
    """They refuse the option, which a module that is not there cannot."""
    if is_own_process:
        done = subprocess.run([sys.executable, "-m", module, NONE], cwd=ROOT, capture_output=True, text=True)
        code, errors = done.returncode, done.stderr
    else:
        monkeypatch.setattr(sys, "argv", [module, NONE])
        if module in sys.modules and sys.modules[module].__name__ != module:  # another test has imported the old path
            monkeypatch.delitem(sys.modules, module)
        with pytest.raises(SystemExit) as end:
            runpy.run_module(module, run_name="__main__", alter_sys=True)
        code, errors = end.value.code, capsys.readouterr().err
    assert code == 2, errors
    assert "usage:" in errors.lower()


@pytest.mark.parametrize("line", [line for line in LINES if line.startswith("make ")])
def test_make_knows_its_targets(line):
    """And what is given to them reaches their commands."""
    target, *given = line.split()[1:]
    given = [f"{name}marked" for name in given]
    needed = [] if "VERSION=marked" in given else ["VERSION=1"]
    done = subprocess.run(
        ["make", "-n", target, *needed, *given], cwd=ROOT, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    assert "othing to be done" not in done.stdout, "a name that is left in .PHONY alone"
    assert not given or "marked" in done.stdout
