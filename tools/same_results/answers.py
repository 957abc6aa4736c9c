"""Runs a list of `lab` commands for `make same-results`, and saves their output.

`python answers.py COMMANDS.json ANSWERS.json` uses the lab that is on the import path.

It imports nothing of this tool, since the other commit may not have it.
"""

import contextlib
import json
import multiprocessing
import os
import pkgutil
import runpy
import sys
import tempfile
from pathlib import Path
from typing import Any


def answer(command: list[str]) -> dict[str, Any]:
    """Run one command in this process, in an empty folder, and return its exit code and its JSON, if it prints any."""
    sys.argv = ["lab", *command, "--json"]
    code: object = 0
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder), tempfile.TemporaryFile() as output:
        os.dup2(output.fileno(), 1)
        os.dup2(os.open(os.devnull, os.O_WRONLY), 2)
        try:
            runpy.run_module("lab", run_name="__main__")
        except SystemExit as ending:
            code = ending.code
        sys.stdout.flush()
        output.seek(0)
        return {"exit code": code, "json": json.loads(output.read() or "null")}


def import_everything() -> None:
    """Spare each command's process the imports, which take longer than most commands."""
    for package in ("checkers", "lab"):
        folder = Path(pkgutil.resolve_name(package).__file__).parent
        for path in sorted(folder.rglob("[!_]*.py")):
            with contextlib.suppress(ImportError):  # of an optional library
                pkgutil.resolve_name(".".join(path.relative_to(folder.parent).with_suffix("").parts) + ":")


if __name__ == "__main__":
    asked, answered = map(Path, sys.argv[1:])
    import_everything()
    with multiprocessing.get_context("fork").Pool(1, maxtasksperchild=1) as pool:
        answered.write_text(json.dumps(pool.map(answer, json.loads(asked.read_text()), chunksize=1)))
