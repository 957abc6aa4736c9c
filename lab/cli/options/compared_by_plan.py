"""Reads the keys `vary` and `cuts`, by which a test plan asks `lab run` for several runs, as --vary and --cuts do."""

from pathlib import Path

from lab.cli.options.files_as_plan import refuse_users_files
from lab.plan.mistakes import Mistake, refusal
from lab.plan.plan_from_tables import CUTS, VARY
from lab.plan.planfile import stands_for_default_plan
from lab.plan.shipped_plans import find_plan
from lab.plan.toml_reader import read_source


def varied_by_plan(path: Path | None) -> list[str]:
    """Return the texts of a plan's key `vary`. Raises PlanError."""
    if path is None or stands_for_default_plan(path):
        return []
    refuse_users_files(path)
    source = read_source(find_plan(path))
    texts = source.tables.get(VARY)
    if texts is None:
        return []
    if not (texts and isinstance(texts, list) and all(isinstance(text, str) for text in texts)):
        raise refusal([Mistake(f'{VARY} takes a list such as ["mode=master-slave,dledger"]', (VARY,))], source)
    return texts


def cuts_of_plan(path: Path | None) -> tuple[str, ...]:
    """Return the words of a plan's key `cuts`; none if it is no partition matrix. Raises PlanError."""
    if path is None or stands_for_default_plan(path):
        return ()
    refuse_users_files(path)
    source = read_source(find_plan(path))
    if (value := source.tables.get(CUTS)) is None:
        return ()
    words = value if isinstance(value, list) else [value]
    if not (words and all(isinstance(word, str) and word for word in words)):
        raise refusal([Mistake(f'{CUTS} takes "roles", "all" or a list such as ["one-way-in"]', (CUTS,))], source)
    return tuple(words)
