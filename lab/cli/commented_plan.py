"""Writes a user's cluster as the text of a plan, with comments on where its values come from, and without secrets."""

import os
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from checkers.text.escaping import printable
from checkers.text.passwords import masked_tables, secrets_in
from checkers.text.wrapping import wrap
from lab.advice.config_parsing.configuration import Configuration
from lab.plan.planfile import tables_text
from lab.plan.settings.assignments import Origins, Slot, key_of, slots_in
from lab.systems.system_files.templates import plan_name

WIDTH: Final = 120
FIRST_TABLES: Final = ("cluster",)
LAST_TABLES: Final = ("load", "drain", "fault")
WARNINGS: Final = {
    "[nodes]": "for single nodes; these overrule the other tables",
    "[load]": "the lab's clients; set your own rate and size",
    "[[fault]]": "an example; `lab faults` lists all others",
}


def secret_slots(tables: Mapping[str, Any]) -> list[Slot]:
    """Return the (table, key) of each setting in a plan's TOML tables whose value is or contains a secret."""
    return [(table, key) for table, key in slots_in(tables) if secrets_in({key: tables[table][key]})]


def commented_plan(configuration: Configuration, file: Path) -> str:
    """Return the TOML text of a plan for the user's cluster, with comments on where its values come from.

    A setting with a secret is left out, and named in a comment. ``file`` is where the plan will be stored.
    """
    omitted = secret_slots(configuration.tables)
    tables = _tables_to_write(configuration.tables, file, omitted)
    head = "\n".join(_head_lines(configuration, omitted))
    scalars = {key: value for key, value in tables.items() if not isinstance(value, dict | list)}
    names = sorted(tables.keys() - scalars.keys(), key=lambda name: _table_position(name, [*tables]))
    parts = (_table_text(name, tables[name], configuration.value_origins) for name in names)
    return "\n\n".join(filter(None, [head, tables_text(scalars).strip(), *parts])) + "\n"


def _tables_to_write(tables: Mapping[str, Any], file: Path, omitted: Sequence[Slot]) -> dict[str, Any]:
    """Return the tables as the plan's file gets them: with a name, without the ``omitted`` settings, and with a
    system's path relative to ``file``.

    A secret outside of the settings, as in the command of a monitor, is masked.
    """
    written: dict[str, Any] = {"name": plan_name(file), **masked_tables(tables)}
    for table, key in omitted:
        written[table] = {other: value for other, value in written[table].items() if other != key}
    if Path(system := written["cluster"]["system"]).is_absolute():
        written["cluster"] = written["cluster"] | {"system": os.path.relpath(system, file.parent.resolve())}
    return written


def _table_position(name: str, names: Sequence[str]) -> int:
    """Return the place of a table in the file: the settings stand between the topology and the load."""
    settings = [other for other in names if other not in (*FIRST_TABLES, *LAST_TABLES)]
    return [*FIRST_TABLES, *settings, *LAST_TABLES].index(name)


def _head_lines(configuration: Configuration, omitted: Sequence[Slot]) -> Iterator[str]:
    """Yield the comment on what was read, assumed, replaced and left out. These sentences have no secrets."""
    not_written = [f"{key_of(slot)}: it has a secret. If the run needs it, give it with --set." for slot in omitted]
    lists = {
        "Files that were read": [", ".join(configuration.files)] if configuration.files else [],
        "Note": [*configuration.topic_lines, *configuration.conditions],
        "Settings without effect": configuration.without_effect,
        "Assumed": configuration.assumed,
        "Replaced by the lab's values": configuration.replaced,
        "Left out": [*configuration.left_out, *not_written],
    }
    yield f"# The cluster of {printable(configuration.name)}. Later changes to its files do not reach this plan."
    yield '# A plan with files = "FOLDER" in [cluster], and without these settings, follows them.'
    for title, sentences in lists.items():
        if sentences:
            yield from ("#", f"# {title}:")
        for sentence in sentences:
            yield from wrap(printable(sentence), WIDTH, "#     ", first="#   - ")


def _table_text(name: str, table: Any, origins: Origins) -> str:
    """Return one table of a plan as TOML, with a comment behind each setting that says where its value comes from."""
    remarks = dict(WARNINGS)
    for slot in slots_in({name: table}):
        if slot in origins:
            key = slot[1]
            remarks[tables_text({key: table[key]}).strip()] = printable(str(origins[slot]))
    lines = tables_text({name: table}).strip().split("\n")
    return "\n".join(f"{line}  # {remarks.pop(line)}" if line in remarks else line for line in lines)
