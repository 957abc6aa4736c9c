"""Starts the lab's own Python programs so that files in the current folder cannot replace the lab's modules.

``python -m`` looks for modules in the current folder first, and so does an empty or relative entry of PYTHONPATH. A
user's ``lab.py`` or ``checkers.py`` there would run instead of the lab's. This file is therefore also the script that
starts such a program: it sets the import path, then runs the module. The environment is left unchanged, because users'
programs inherit it.
"""

import os
import sys  # nothing else: these two are there before the path of imports matters

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
"""The folder that holds the lab's packages."""
UTF8_OPTIONS = ("-X", f"utf8={sys.flags.utf8_mode}")
"""With these, another Python encodes paths as this one does."""


def python_command(module: str, *arguments: str) -> list[str]:
    """Return the command line that runs one of the lab's modules as a program, as ``python -m`` would."""
    return [sys.executable, "-P", *UTF8_OPTIONS, os.path.abspath(__file__), module, *arguments]


def import_path(path: list[str], python_path: str) -> list[str]:
    """Return the import path for a program of the lab, made from `path`, the one that Python started with.

    The lab's packages come first. Folders of PYTHONPATH (`python_path` is its value) come last, and only those with an
    absolute path, so that they cannot replace modules of Python or the lab.
    """
    named = python_path.split(os.pathsep)
    places = {os.path.abspath(entry) for entry in named}
    own = [entry for entry in path if os.path.isabs(entry) and os.path.abspath(entry) not in places]
    return list(dict.fromkeys([ROOT, *own, *(entry for entry in named if os.path.isabs(entry))]))


def main() -> None:
    """Run the module that the first argument names, with the other arguments as its own."""
    sys.path[:] = import_path(sys.path, os.environ.get("PYTHONPATH", ""))
    import runpy  # only now: a file of this name may lie in the current folder

    del sys.argv[0]
    runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)


if __name__ == "__main__":
    main()
