"""Lists the `lab` commands whose output `make same-results` compares between two commits."""

import shutil
from collections.abc import Iterator, Sequence
from pathlib import Path

Command = tuple[str, ...]
"""The arguments of `lab`, without `--json`."""

SIMULATED = ("demo", "cut-destroy-promote")


def commands(root: Path, runs: Sequence[Path], files: Sequence[Path], unpacked: Path) -> Iterator[Command]:
    """Yield a check of each stored run, an audit of each deployment, a dry run of each plan, and some simulations.

    ``root`` is the clone whose inputs both commits get. Further ``runs`` are searched for in those folders, and each
    of ``files`` is a further deployment. Archives of runs are extracted into ``unpacked``.
    """
    for archive in (root / "tests/inputs").glob("recorded-*/*.tar.xz"):
        shutil.unpack_archive(archive, unpacked / archive.name.removesuffix(".tar.xz"))
    for folder in (root / "tests", unpacked, *runs):
        for run in sorted({history.parent for history in folder.rglob("history.jsonl*")}):
            yield "check", str(run)
    for deployment in (*sorted((root / "examples/audit").glob("*/")), *files):
        yield "audit", str(deployment), "--all"
    for plan in sorted((root / "plans").rglob("*.toml")):
        yield "run", str(plan.relative_to(root / "plans").with_suffix("")), "--dry-run", "--seed", "1"
    for name in SIMULATED:
        for seed in ("1", "2"):
            yield "run", name, "--simulated", "--seed", seed
