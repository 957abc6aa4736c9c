"""Generates the manual's tables of the client libraries that `lab audit` knows, and of its rules about source code."""

from collections.abc import Iterator

from lab.advice.advisors import advisor_named, readers
from lab.advice.config_parsing.libraries import Library, Since, SourceRule
from tools.reference.table import Table, code, codes


def tables() -> Iterator[Table]:
    """Yield the defaults of all libraries, and then the rules."""
    titled = [
        (reader.signs.title, library) for name, reader in readers().items() for library in advisor_named(name).libraries
    ]
    rows = [(title, library.name, "; ".join(_defaults(library)), library.source) for title, library in titled]
    yield Table("Defaults of client libraries", ("system", "library", "defaults", "source"), rows)
    users: dict[str, tuple[SourceRule, list[str]]] = {}
    for _, library in titled:
        for rule in library.rules:
            users.setdefault(rule.name, (rule, []))[1].append(library.name)
    of_rules = [
        (code(name), ", ".join(names), codes(rule.queries), code(f"{rule.setting}={rule.value}"))
        for name, (rule, names) in users.items()
    ]
    yield Table("Rules about source code", ("rule", "libraries", "languages", "sets"), of_rules)


def _defaults(library: Library) -> Iterator[str]:
    for option in library.options:
        if isinstance(option.default, Since):
            yield f"{code(option.setting)}: {', '.join(_by_version(option.default))}"
        elif option.default is not None:
            yield code(f"{option.setting}={option.default}")
    if library.base is not None:
        yield f"otherwise as {library.base.name}"


def _by_version(default: Since) -> Iterator[str]:
    for version, value in default.values.items():
        text = "as the lab's client" if value is None else code(value)
        yield f"{text} from {'.'.join(map(str, version))}" if version else text
