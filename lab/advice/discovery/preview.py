"""Prints, as text or JSON, what a dry run shows of a cluster: the settings read, assumed, replaced and left out."""

from pathlib import Path
from typing import Any

from checkers.text.escaping import printable
from checkers.text.passwords import masked_tables
from lab.advice.config_parsing.configuration import Configuration
from lab.plan.plan import ClusterTable
from lab.plan.planfile import tables_text


def configuration_text(configuration: Configuration) -> str:
    """Return the output of a dry run: what was read, assumed, replaced and left out, and then, as TOML, the cluster
    that the lab would build for each failure event."""
    lists = {
        "Files that were read": configuration.files,
        "Settings that decide": [*map(str, configuration.deciding_settings)],
        "Settings without effect": configuration.without_effect,
        "Assumed": configuration.assumed,
        "Replaced by the lab's values": configuration.replaced,
        "Left out": configuration.left_out,
        "Missing on this machine": configuration.missing.splitlines(),
    }
    first_lines = map(printable, (*configuration.topic_lines, *configuration.conditions))
    parts = ["\n".join([f"{configuration.name}: {_system_name(configuration)}", *first_lines])]
    parts += [
        "\n".join([f"{title}:", *(f"  - {printable(line)}" for line in lines)])
        for title, lines in lists.items()
        if lines
    ]
    tables = tables_text(masked_tables(configuration.tables))
    return "\n\n".join([*parts, f"The cluster in the lab:\n\n{tables}"]).rstrip()


def configuration_json(configuration: Configuration) -> dict[str, Any]:
    """Return what a dry run shows of a configuration as plain JSON values, with passwords masked."""
    return {
        "name": configuration.name,
        "system": _system_name(configuration),
        "version": configuration.tables["cluster"].get("version"),
        **configuration.to_json(),
        "missing": configuration.missing or None,
        "plan": masked_tables(configuration.tables),
    }


def _system_name(configuration: Configuration) -> str:
    """Return the name of a configuration's system; for a system file or a compose file, without its folder."""
    return Path(configuration.tables["cluster"].get("system", ClusterTable().system)).name
