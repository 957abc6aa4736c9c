"""Updates the two tables of measured results in the READMEs, from the same data as the manual's page of them."""

import re
from typing import Final

from checkers.text.tables import render_columns, render_markdown
from lab.version import ROOT
from tools.campaigns import partitions
from tools.reference.measurements import MODE_FIGURES, mode_figures

READMES: Final = (ROOT / "README.md", ROOT / "README.zh-CN.md")
_COLUMNS: Final = {
    "controllers": "RocketMQ {}, controllers",
    "kafka": "Kafka {}",
    "nats": "NATS {}",
    "rabbitmq": "RabbitMQ {}",
    "valkey": "Valkey {}, `wait=1`",
}
"""The heading of each column, with a place for its version."""
_ROWS: Final = (("isolate-leader",), ("leader-namesrvs", "leader-sentinels"))
"""The cuts of each row. No cluster has more than one of them."""
_HEADINGS: Final = {
    "mode=master-slave brokerRole=ASYNC_MASTER": ("master-slave", "ASYNC_MASTER"),
    "mode=master-slave brokerRole=SYNC_MASTER": ("master-slave", "SYNC_MASTER"),
    "mode=dledger": ("dledger", "–"),
    "mode=controller": ("controller", "–"),
    "two pairs": ("two pairs", "SYNC_MASTER"),
}


def with_current_tables(readme: str) -> str:
    """Return the text of a README with the stored figures in its tables, which their first words identify."""
    for pattern, table in ((r"^\| cut \|.*(\n\|.*)+", _partitions()), (r"^mode  .*(\n[^`\n].*)+", _modes())):
        (found,) = re.finditer(pattern, readme, re.MULTILINE)
        readme = readme.replace(found[0], table)
    return readme


def _partitions() -> str:
    calls = partitions.stored_calls()
    rows = [
        (", ".join(f"`{cut}`" for cut in cuts), *(partitions.cell_text(cuts, calls[name]) for name in _COLUMNS))
        for cuts in _ROWS
    ]
    versions = {name: re.findall(r"--version (\S+)", partitions.COLUMNS[name][1])[0] for name in _COLUMNS}
    return render_markdown(("cut", *(heading.format(versions[name]) for name, heading in _COLUMNS.items())), rows)


def _modes() -> str:
    columns: list[tuple[str, ...]] = [("mode", "brokerRole", *MODE_FIGURES)]
    columns += [(*_HEADINGS[name], *figures) for name, figures in mode_figures().items()]
    return "\n".join(render_columns([*zip(*columns, strict=True)]))
