"""Builds the compiled parts where a C compiler is found; without one everything works, slower.

Those of the checkers are C and fit every Python from 3.15 on. Those of the nodes come from bin/compile.py and fit only
the Python that made them, as does a wheel with them in it; bin/setup has them made for a clone.
"""

import os
import runpy
import shutil
import subprocess
import sys
from pathlib import Path

from setuptools import Command, Extension, setup
from setuptools.command.build import build
from setuptools.command.build_py import build_py
from setuptools.command.sdist import sdist

READERS = "checkers/core"
CORE = "checkers/linearizability/core"
LINES = "checkers/linearizability/formats"
PARTS = (
    "module", "event_order", "ids", "linear_time", "budget", "state", "window", "pruning", "beam", "search", "setup",
)  # fmt: skip
MACROS = [("Py_LIMITED_API", "0x030F0000"), ("_GNU_SOURCE", None)]
FLAGS = ["-std=c23", "-O3", "-g0", "-fvisibility=hidden", "-Wall", "-Wextra"]
MANUAL = (
    *("*.md", "docs/**/*.md", "docs/*.png"),
    *("lab/*.md", "benches/*.md", "checkers/**/*.md", "nodes/**/*.md", "examples/**/*.md"),
)
DATA = (
    (".", "lab/cli/manual", MANUAL),
    ("plans", "lab/plan/library", ("**/*.toml", "**/*.json")),
    ("examples/audit", "lab/advice/discovery/examples", ("*/*",)),
)
"""Folders of the repository, each with its place in the package and its files. Git for Windows would break links."""


def record_commit(folder: str) -> None:
    """Write the commit of the sources into the package that is being built in this folder."""
    version = runpy.run_path("lab/version.py")
    path = Path(folder, version["COMMIT_FILE"])
    commit = version["commit"]()
    path.unlink(missing_ok=True)  # in a source archive it may be a hard link to the original
    path.write_text(f"{commit}\n", encoding="utf-8")


def copy_data(folder: str) -> None:
    """Copy `DATA` into the package that is being built in this folder."""
    for origin, place, patterns in DATA:
        sources = [path for pattern in patterns for path in Path(origin).glob(pattern) if path.is_file()]
        if not sources:
            sys.exit(f"the sources are incomplete: {Path(origin).absolute()} has no {patterns[0]}")
        for source in sources:
            target = Path(folder, place, source.relative_to(origin))
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(source, target)


class SourceArchive(sdist):
    """Records the commit, since the archive has no repository."""

    def make_release_tree(self, base_dir: str, files: list[str]) -> None:
        super().make_release_tree(base_dir, files)
        record_commit(base_dir)


class BuildPackages(build_py):
    """Starts from nothing: what an earlier build left in its folder would be in the wheel, though no source has it."""

    def run(self) -> None:
        for path in Path(self.build_lib).rglob("*"):
            if path.is_file() and not path.name.endswith(".abi3.so"):
                path.unlink()
        super().run()
        if not self.editable_mode:
            record_commit(self.build_lib)
            copy_data(self.build_lib)


class BuildNodes(Command):
    """Puts the compiled nodes into a wheel if BROKERLAB_NODES=compiled asks for them, since that takes minutes."""

    description = "compile the hot path of the nodes"
    editable_mode = False

    def initialize_options(self) -> None:
        self.build_lib = ""

    def finalize_options(self) -> None:
        self.build_lib = self.get_finalized_command("build").build_lib

    def run(self) -> None:
        if self.editable_mode or os.environ.get("BROKERLAB_NODES") != "compiled":
            return
        folder = Path(self.build_lib, "nodes", "_compiled")
        shutil.rmtree(folder, ignore_errors=True)
        made = subprocess.run([sys.executable, "bin/compile.py", "--into", str(folder)], check=False)
        if made.returncode:
            sys.exit("the nodes cannot be compiled, as said above; without BROKERLAB_NODES they run from their sources")
        self.get_finalized_command("bdist_wheel").py_limited_api = False

    def get_source_files(self) -> list[str]:
        return ["bin/compile.py"]


build.sub_commands.append(("build_nodes", None))
setup(
    cmdclass={"build_py": BuildPackages, "build_nodes": BuildNodes, "sdist": SourceArchive},
    ext_modules=[
        Extension(
            "checkers._core",
            sources=[f"{READERS}/{name}.c" for name in ("module", "cells", "events", "dumps")],
            depends=[f"{READERS}/json.h", f"{READERS}/cells.h"],
            define_macros=MACROS,
            extra_compile_args=[] if sys.platform == "win32" else FLAGS,
            py_limited_api=True,
            optional=True,
        ),
        Extension(
            "checkers.linearizability._core",
            sources=[f"{CORE}/{name}.c" for name in PARTS],
            depends=[f"{CORE}/core.h", f"{CORE}/search.h"],
            define_macros=MACROS,
            extra_compile_args=[] if sys.platform == "win32" else FLAGS,
            py_limited_api=True,
            optional=True,
        ),
        Extension(
            "checkers.linearizability.formats._lines",
            sources=[f"{LINES}/lines.c"],
            include_dirs=[READERS],
            depends=[f"{READERS}/json.h", f"{LINES}/edn.h"],
            define_macros=MACROS,
            extra_compile_args=[] if sys.platform == "win32" else FLAGS,
            py_limited_api=True,
            optional=True,
        ),
    ],
    options={"bdist_wheel": {"py_limited_api": "cp315"}, "build_ext": {"parallel": True}},
)
