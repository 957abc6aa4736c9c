"""Prints the verdict on one drawn history, or stores the results of all."""

import json
import tempfile
from pathlib import Path

import click

from tests.drawn.results import facts_of, results_of, store_results, stored_results, verdict_of


def verdict_of_seed(seed):
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        return verdict_of(facts_of(seed, folder), folder)


@click.command()
@click.argument("seeds", nargs=-1, type=int)
@click.option("--renew", "renews", is_flag=True, help="Store the present results.")
def main(seeds, renews):
    """Print the verdicts on the histories of SEEDS."""
    if not seeds and not renews:
        raise click.UsageError("give a seed, or --renew")
    for seed in seeds:
        click.echo(json.dumps(verdict_of_seed(seed).to_json(with_cost=False), indent=2))
    if renews:
        store_results({seed: results_of(verdict_of_seed(seed)) for seed in stored_results()})


if __name__ == "__main__":
    main()
