"""Reads what releases up to 0.9.0 stored about the origin of a run, in place of an `Origin`."""

from collections.abc import Mapping
from typing import Any

from lab.batch.origin import Origin


def older_origin(run: Mapping[str, Any], machine: Mapping[str, Any], release: str = "") -> Origin:
    """Convert a run's `commit`, `began` and `load`, and the description of its machine.

    `load` is the load average before the run. It may come from the previous run of the same campaign, so it proves
    neither a quiet machine nor a busy one.
    """
    templates = {"cpus": "{} CPUs", "memory_gb": "{:.0f} GB", "kernel": "Linux {}"}
    return Origin(
        release=release,
        commit=run["commit"],
        date=run["began"].partition(" ")[0],
        machine=", ".join(template.format(machine[key]) for key, template in templates.items() if key in machine),
    )
