"""Turns the values of --vary into the options of each cell of a comparison."""

import itertools
import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from checkers.text.passwords import masked_line, masked_tables
from lab.errors import PlanError
from lab.plan_checks.options import RunOptions, parse_properties
from lab.plans.system_names import takes_version

MOST_RUNS: Final = 1000
_OPTION_OF_KEY: Final = {
    "system": "system",
    "cluster.system": "system",
    "version": "version",
    "release": "version",
    "cluster.version": "version",
    "mode": "mode",
    "cluster.mode": "mode",
    "client": "client",
    "load.client": "client",
    "client-version": "client_version",
    "load.client_version": "client_version",
}
"""The keys that stand for an option of `lab run`. Every other key means what it means for --set."""
_QUOTES: Final = "\"'"


@dataclass(frozen=True, slots=True)
class Combination:
    """One value for each varied key, and the options of a run with these values."""

    values: dict[str, str]
    options: RunOptions

    @property
    def shown_values(self) -> dict[str, str]:
        """The values without passwords."""
        return dict(masked_tables(self.values))

    @property
    def label(self) -> str:
        """Such as ``brokerRole=SYNC_MASTER flushDiskType=SYNC_FLUSH``; empty if only the seed varies."""
        return " ".join(f"{key}={value}" for key, value in self.shown_values.items() if value)


def combinations(texts: Sequence[str], options: RunOptions, seed_count: int) -> list[Combination]:
    """Return all combinations for texts such as ``acks=1,all``; the last key changes fastest. Raises PlanError."""
    varied = [_key_and_values(text) for text in texts]
    keys = [key for key, _ in varied]
    _refuse_repeated_keys(keys, options)
    run_count = seed_count * math.prod(len(values) for _, values in varied)
    if run_count > MOST_RUNS:
        raise PlanError(f"these values and seeds make {run_count:,} runs; a comparison has at most {MOST_RUNS:,}")
    by_options = {}
    for values in itertools.product(*(values for _, values in varied)):
        combination = _combination(dict(zip(keys, values, strict=True)), options)
        by_options[combination.options] = combination
    return list(by_options.values())


def _combination(values: dict[str, str], options: RunOptions) -> Combination:
    """Lay the values over the options. Among several systems, a version is not meant for our nodes, which have none."""
    chosen: dict[str, Any] = {_OPTION_OF_KEY[key]: value for key, value in values.items() if key in _OPTION_OF_KEY}
    if "system" in chosen and not takes_version(chosen["system"]):
        chosen["version"] = None
        values = {key: "" if _OPTION_OF_KEY.get(key) == "version" else value for key, value in values.items()}
    settings = [f"{key}={value}" for key, value in values.items() if key not in _OPTION_OF_KEY]
    return Combination(values, replace(options, settings=(*options.settings, *settings), **chosen))


def _key_and_values(text: str) -> tuple[str, list[str]]:
    key, _, listed = (part.strip() for part in text.partition("="))
    if key == "seed":
        raise PlanError("--vary seed: write --seeds N for the number of seeds, and --seed N for the first one")
    parts = _split_at_commas(listed)
    values = [_unquoted(part) for part in parts]
    if not key or len(parts) < 2 or not all(values if key in _OPTION_OF_KEY else parts):
        raise PlanError(
            f"--vary {masked_line(text)!r}: write a key and two or more values, "
            "for example --vary brokerRole=ASYNC_MASTER,SYNC_MASTER"
        )
    if len(set(values)) < len(values):
        raise PlanError(f"--vary {masked_line(text)!r} has a value twice; --seeds N repeats the runs")
    return key, values


def _split_at_commas(text: str) -> list[str]:
    """Split a text at the commas outside of quotes and brackets: ``a,"b,c",[1,2]`` has three parts."""
    parts = []
    begin = depth = 0
    quote = ""
    for place, letter in enumerate(text):
        if quote:
            quote = "" if letter == quote else quote
        elif letter in _QUOTES:
            quote = letter
        elif letter in "[{":
            depth += 1
        elif letter in "]}":
            depth -= 1
        elif letter == "," and not depth:
            parts.append(text[begin:place].strip())
            begin = place + 1
    if quote or depth:
        raise PlanError("--vary: a quote or a bracket is not closed; put a value with such a character in quotes")
    return [*parts, text[begin:].strip()]


def _unquoted(value: str) -> str:
    is_quoted = len(value) > 1 and value[0] in _QUOTES and value[-1] == value[0]
    return value[1:-1] if is_quoted else value


def _refuse_repeated_keys(keys: Sequence[str], options: RunOptions) -> None:
    taken = {_OPTION_OF_KEY.get(key, key) for key in parse_properties(options.settings)}
    taken |= {option for option in _OPTION_OF_KEY.values() if getattr(options, option)}
    for key in keys:
        name = _OPTION_OF_KEY.get(key, key)
        if name in taken:
            raise PlanError(f"--vary {key}: another option gives {key} a value, too; list all its values in one --vary")
        taken.add(name)
