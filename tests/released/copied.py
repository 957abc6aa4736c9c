"""What the system files that ``lab new --from`` wrote up to release f63b4003 use of the lab, as lines of copied.txt.

These files were whole copies of the shipped ones, and import modules that are otherwise private.
``python tests/released/copied.py CHECKOUT FILE...`` writes the lines for the copies of one release.
"""

import ast
import inspect
import sys


def used_names(tree):
    """Yield module and name of all that a file imports from the lab, or takes from a module that it imports."""
    attributes = [node for node in ast.walk(tree) if isinstance(node, ast.Attribute)]
    for node in ast.walk(tree):
        if not isinstance(node, ast.ImportFrom) or node.module.partition(".")[0] not in ("lab", "brokerlab"):
            continue
        for alias in node.names:
            found = getattr(__import__(node.module, fromlist=[alias.name]), alias.name)
            if inspect.ismodule(found):
                taken = [one.attr for one in attributes if ast.unparse(one.value) == (alias.asname or alias.name)]
                yield from ((found.__name__, name) for name in taken if hasattr(found, name))
            else:
                yield node.module, alias.name


if __name__ == "__main__":
    from pathlib import Path

    from names import lines_of

    sys.path[0] = sys.argv[1]
    sys.meta_path[:] = [finder for finder in sys.meta_path if "editable" not in repr(finder).lower()]
    used = {pair for file in sys.argv[2:] for pair in used_names(ast.parse(Path(file).read_text()))}
    sys.stdout.writelines(f"{line}\n" for pair in sorted(used) for line in lines_of(*pair))
