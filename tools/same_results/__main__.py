"""`python -m tools.same_results BASE`: lists the results of `lab` commands that differ from those of a commit."""

import json
import os
import shlex
import subprocess
import sys
from pathlib import Path
from typing import Any

import click

from tools.same_results import answers
from tools.same_results.questions import Command, commands
from tools.same_results.values import differences

ROOT = Path(__file__).parents[2]
WORK = ROOT / "build/same-results"
_PATH = click.Path(exists=True, resolve_path=True, path_type=Path)


@click.command()
@click.argument("base")
@click.option("--runs", multiple=True, type=_PATH, help="A folder with further stored runs; may be repeated.")
@click.option("--files", multiple=True, type=_PATH, help="A further deployment to audit; may be repeated.")
def main(base: str, runs: tuple[Path, ...], files: tuple[Path, ...]) -> None:
    """List the values in which this clone's results differ from those of the commit BASE; any gives exit code 1."""
    earlier = _checked_out(base)
    asked = list(commands(earlier, runs, files, WORK / "unpacked"))
    changed = 0
    for command, old, new in zip(asked, _earlier_answers(earlier, asked), _answers(ROOT, asked), strict=True):
        if lines := list(differences(old, new)):
            changed += 1
            click.echo("\n  ".join([f"lab {shlex.join(command)}", *lines]))
    click.echo(f"{changed} of {len(asked)} results differ")
    sys.exit(1 if changed else 0)


def _checked_out(base: str) -> Path:
    """Return a folder with the files of a commit, whose C core is built."""
    commit = subprocess.check_output(["git", "rev-parse", "--verify", f"{base}^{{commit}}"], cwd=ROOT, text=True)
    folder = WORK / commit[:12]
    if not folder.exists():
        subprocess.run(["git", "clone", "--quiet", "--no-checkout", ROOT, folder], check=True)
        subprocess.run(["git", "checkout", "--quiet", commit.strip()], cwd=folder, check=True)
        subprocess.run(["sh", "bin/setup", "test"], cwd=folder, check=True)
    return folder


def _earlier_answers(clone: Path, asked: list[Command]) -> list[Any]:
    """Return the answers of a commit, which is asked only what it has not answered before."""
    store = clone.with_suffix(".json")
    known: dict[str, Any] = json.loads(store.read_text()) if store.exists() else {}
    if new := [command for command in asked if shlex.join(command) not in known]:
        known.update(zip(map(shlex.join, new), _answers(clone, new), strict=True))
        store.write_text(json.dumps(known))
    return [known[shlex.join(command)] for command in asked]


def _answers(clone: Path, asked: list[Command]) -> list[Any]:
    """Return the exit code and the JSON of each command, from the lab that is installed in a clone."""
    (WORK / "asked.json").write_text(json.dumps(asked))
    program = [f"{clone}/.venv/bin/python", "-P", answers.__file__, "asked.json", "answers.json"]
    subprocess.run(program, cwd=WORK, env=os.environ | {"BROKERLAB_NODES": "sources"}, check=True)
    return list(json.loads((WORK / "answers.json").read_text()))


if __name__ == "__main__":
    main()
