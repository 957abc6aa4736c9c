"""What programs import: classes, functions with their arguments, members and values, as lines of names.txt.

``python tests/released/names.py CHECKOUT`` writes the lines of a release. New arguments must have
defaults; those of old must still be taken by name and place. Defaults and annotations are not compared. A protocol is
implemented by others, so nothing may be added to it either.
"""

import ast
import enum
import importlib
import inspect
import sys

OURS = ("checkers", "nodes", "nemesis", "lab", "brokerlab")
STABLE = ("checkers", "brokerlab", "brokerlab.system", "brokerlab.workload", "nemesis")  # by their __all__
NAMED = {  # README.md, docs/*.md: imported in an example, or named as what to build on
    "checkers.compose": ("judge", "Checker", "CHECKERS", "REQUIRED"),  # how to add a check, as the next ones
    "checkers.facts": ("Facts",),
    "checkers.verdict": ("Anomaly", "Findings", "Record", "Severity", "Validity", "Verdict"),
    "checkers.names": ("NAMES", "name_of", "code_of", "known_words"),
    "nodes.remoting.message": ("decode_records",),
    "checkers.linearizability.subhistory": ("lines",),  # docs/histories.md
    "checkers.linearizability.decision": ("Witness",),  # docs/linearizability.md, among what is stable
    "nodes.flaws": (),  # docs/extending.md, from here on
    "nodes.client.results": (),
    "nemesis.fault": (),
    "nemesis.world": (),
    "nemesis.flaws": (),
    "lab.systems.system": (),
    "lab.workloads.library": (),
    "lab.workloads.classify": (),
    "lab.workloads.actor": ("Actor", "Scene"),
}
CLIENT = (  # docs/design.md, README.md: our nodes' own client, "useful without the lab"
    "nodes.client.client", "nodes.client.config", "nodes.client.producer", "nodes.client.pull_consumer",
    "nodes.client.push_consumer", "nodes.client.consumer_config", "nodes.client.admin", "nodes.client.messages",
    "nodes.client.queues",
)  # fmt: skip


def signature(found):
    """`(a, b=…, *, c)`, or None of what tells none."""
    try:
        parameters = inspect.signature(found).parameters.values()
    except (TypeError, ValueError):
        return None
    none = inspect.Parameter.empty
    bare = [one.replace(annotation=none, default=none if one.default is none else ...) for one in parameters]
    return str(inspect.Signature(bare)).replace("Ellipsis", "...")


def own(module):
    names = getattr(module, "__all__", None)
    if names is not None:
        return list(names)
    here = module.__name__
    return [name for name, one in vars(module).items() if name[0] != "_" and getattr(one, "__module__", None) == here]


def lines_of(home, name):
    found = getattr(importlib.import_module(home), name)
    path = f"{home}:{name}"
    if isinstance(found, type):
        if getattr(found, "_is_protocol", False):
            yield f"protocol {path}"
        else:
            yield f"class {path}{'' if issubclass(found, enum.Enum) else signature(found) or ''}"
        if issubclass(found, enum.Enum):
            yield from (f"value {path}.{one.name} = {one.value!r}" for one in found)
        for member in sorted(dir(found)):
            one = inspect.getattr_static(found, member)
            homes = [base.__module__.partition(".")[0] for base in found.__mro__ if member in vars(base)]
            if member.startswith("_") or not homes or homes[0] not in OURS:
                continue
            if isinstance(found, enum.EnumType) and isinstance(one, found):
                continue
            plain = getattr(found, member, one)
            data = isinstance(one, property) or inspect.isgetsetdescriptor(one) or inspect.ismemberdescriptor(one)
            called = callable(plain) and not data
            yield f"{'method' if called else 'member'} {path}.{member}{(signature(plain) or '') if called else ''}"
        for member in getattr(found, "__annotations__", {}):
            if not member.startswith("_") and not hasattr(found, member):
                yield f"member {path}.{member}"
    elif callable(found) and inspect.isfunction(found):
        yield f"function {path}{signature(found)}"
    elif isinstance(found, tuple | frozenset) and all(isinstance(one, str) for one in found):
        yield from (f"value {path} holds {one!r}" for one in sorted(found))
    else:
        yield f"name {path}"


def listing():
    for title, modules in (
        ("stable by the documents' own words", dict.fromkeys(STABLE, ())),
        ("named in the documents to be imported or built on", NAMED),
        ("the client of the nodes, named as a folder", dict.fromkeys(CLIENT, ())),
    ):
        yield f"# {title}"
        for home, names in modules.items():
            try:
                module = importlib.import_module(home)
            except ImportError:  # an earlier release
                continue
            for name in names or own(module):
                yield from lines_of(home, name) if hasattr(module, name) else ()


def arguments(text):
    """What a signature takes: by place (name, and whether it may be left out), by name alone, anything else."""
    given = ast.parse(f"def f{text}: pass").body[0].args
    plain = [*given.posonlyargs, *given.args]
    first = len(plain) - len(given.defaults)
    placed = [(one.arg, at >= first) for at, one in enumerate(plain)]
    named = [(one.arg, default is not None) for one, default in zip(given.kwonlyargs, given.kw_defaults, strict=True)]
    return placed, named, given.vararg is not None, given.kwarg is not None


def problem(old, new):
    """What a call that fitted the old arguments may meet with the new ones, or None."""
    (placed, named, _, _), (places, names, rest, others) = arguments(old), arguments(new)
    now = dict([*places, *names])
    for at, (name, free) in enumerate(placed):
        if name.startswith("_"):
            continue
        if name not in now and not others:
            return f"argument {name} is gone"
        if (at >= len(places) and not rest) or (at < len(places) and places[at][0] != name):
            return f"argument {name} is no longer number {at + 1}"
        if free and not now.get(name, True):
            return f"argument {name} must be given now"
    for name, free in named:
        if name not in now and not others:
            return f"argument {name} is gone"
        if free and not now.get(name, True):
            return f"argument {name} must be given now"
    before = {name for name, _ in [*placed, *named]}
    missing = (name for name, free in now.items() if name not in before and not free)
    return next((f"new argument {name} has no default" for name in missing), None)


def broken(listed):
    """Hold each old line against what can be imported now: the line, and what is wrong with it."""
    cache = {}
    for line in listed:
        words, bracket, arguments_then = line.partition(" ")[2].partition("(")
        words = words.partition(" ")[0]
        home, _, name = words.partition(":")
        top = name.partition(".")[0]
        if (home, top) not in cache:
            cache[home, top] = _found(home, top)
        if reason := _lost(line, words, f"({arguments_then}" if bracket else "", cache[home, top], listed):
            yield f"{line}: {reason}"


def _found(home, top):
    """The lines of today by what they name, those of values whole; or why there are none."""
    try:
        return {
            one if one.startswith("value") else one.partition(" ")[2].partition("(")[0]: one
            for one in lines_of(home, top)
        }
    except (ImportError, AttributeError) as error:
        return str(error)


def _lost(line, words, then, there, listed):
    if isinstance(there, str):
        return there
    if line.startswith("value"):
        return None if line in there else "no such value any more"
    if words not in there:
        return "gone"
    _, bracket, now = there[words].partition("(")
    if then:
        return problem(then, f"({now}") if bracket else "cannot be called any more"
    if line.startswith("protocol"):
        added = [one for one in there if one.startswith(f"{words}.") and not _names(listed, one)]
        return f"{', '.join(added)}: new, and whoever implements it has none" if added else None
    return None


def _names(listed, name):
    return any(line.partition(" ")[2].partition("(")[0] == name for line in listed)


if __name__ == "__main__":
    sys.path[0] = sys.argv[1]
    sys.meta_path[:] = [finder for finder in sys.meta_path if "editable" not in repr(finder).lower()]
    sys.stdout.write("".join(f"{line}\n" for line in dict.fromkeys(listing())))
