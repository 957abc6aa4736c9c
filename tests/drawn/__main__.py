"""Prints the results for one drawn history, or stores the checksums of all."""

import tempfile
from collections import Counter
from pathlib import Path

import click
import msgspec

from tests.drawn.results import STORED, checksums_of, results_of, stored_checksums


def renew(folder):
    lines = []
    changes = Counter()
    for seed, stored in stored_checksums().items():
        checksums = checksums_of(results_of(seed, folder))
        changes.update({checksum.partition("=")[0] for checksum in checksums ^ stored})
        lines.append(f"{seed} {' '.join(sorted(checksums))}\n")
    STORED.write_text("".join(lines))
    for name, count in sorted(changes.items()):
        click.echo(f"{name} has changed in {count} of {len(lines)} histories")


@click.command()
@click.argument("seeds", nargs=-1, type=int)
@click.option("--renew", "renews", is_flag=True, help="Store the checksums of the present results.")
def main(seeds, renews):
    """Print all results for the histories of SEEDS."""
    if not seeds and not renews:
        raise click.UsageError("give a seed, or --renew")
    with tempfile.TemporaryDirectory() as folder:
        for seed in seeds:
            for name, result in results_of(seed, Path(folder)).items():
                click.echo(f"{seed} {name} {msgspec.json.format(result).decode()}")
        if renews:
            renew(Path(folder))


if __name__ == "__main__":
    main()
