"""Expands the values of `lab run --vary`, such as ``acks=1,all``, into the combinations of settings to compare."""

import itertools
import math
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field, replace
from typing import Annotated, Any, Final

import msgspec

from checkers.text.passwords import masked_line, masked_tables
from lab.errors import PlanError
from lab.plan.system_names import takes_version
from lab.stages.checking.options import RunOptions, parse_properties

MOST_RUNS: Final = 1000
_PLAN_KEY_OF_OPTION: Final = {
    **{name: f"cluster.{name}" for name in ("system", "version", "mode", "replicas", "groups", "namesrvs", "proxies")},
    **{name: f"load.{name}" for name in ("client", "client_version", "route_poll", "workload", "rate", "clients")},
    "latency": "sites.latency",
    "monitor": "monitor.command",
    "monitor_alarm": "monitor.alarm",
    "time_limit": "time_limit",
}
_OPTION_OF_KEY: Final = {
    **{key: name for name, plan_key in _PLAN_KEY_OF_OPTION.items() for key in (name, name.replace("_", "-"), plan_key)},
    "release": "version",
    "upgrade-to": "upgrade_to",
    "nemesis": "nemesis",
    "checker": "checkers",
    "role": "roles",
}
"""The keys that stand for an option of `lab run`. Every other key means what it means for --set."""
_NEVER_SETTINGS: Final = ("system", "version", "mode", "client", "client_version")
"""The name of any other option gives way to a setting that the system has under it."""
_NUMBERS: Final = ("replicas", "groups", "namesrvs", "proxies", "rate", "clients")
_REPEATABLE: Final = ("nemesis", "checkers", "roles")
_QUOTES: Final = "\"'"


class FurtherCell(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A cell that a plan adds to the combinations of its key `vary`. Each text of `set` is KEY=VALUE."""

    name: Annotated[str, msgspec.Meta(pattern=r"\S")]
    set: Annotated[tuple[Annotated[str, msgspec.Meta(pattern=r"\S\s*=\s*\S")], ...], msgspec.Meta(min_length=1)]


@dataclass(frozen=True, slots=True)
class Combination:
    """One value for each varied key, and the options of a run with these values."""

    values: dict[str, str]
    options: RunOptions
    name: str = ""  # of a further cell
    own_values: dict[str, str] = field(default_factory=dict)  # all that a further cell sets

    @property
    def shown_values(self) -> dict[str, str]:
        """The values without passwords."""
        return dict(masked_tables(self.values))

    @property
    def label(self) -> str:
        """Such as ``brokerRole=SYNC_MASTER flushDiskType=SYNC_FLUSH``; empty if only the seed varies."""
        pairs = (f"{key}={value}" for key, value in self.shown_values.items() if value and key not in self.own_values)
        return " ".join(filter(None, [self.name, *pairs]))

    @property
    def short_label(self) -> str:
        """Its values, with their keys only where they say nothing alone: ``dledger rate=50``."""
        words = [
            value if value[0].isalpha() and len(value) > len("false") else f"{key}={value}"
            for key, value in self.shown_values.items()
            if value and key not in self.own_values
        ]
        return " ".join(filter(None, [self.name, *words]))

    def values_of(self, names: Collection[str]) -> tuple[str, ...]:
        """Return its values for these options, and for the keys in the plan's tables of these names."""
        return tuple(value for key, value in self.values.items() if _name_of(key).partition(".")[0] in names)

    def varies(self, option: str) -> bool:
        """Return whether a varied key stands for this field of `RunOptions`."""
        return bool(self.values_of([option]))

    def without(self, settings: Collection[str]) -> Combination:
        """Return it without a value for these settings, whether or not their keys begin with a table."""
        lacking = [key for key in self.values if key in settings or key.partition(".")[2] in settings]
        return replace(self, values=self.values | dict.fromkeys(lacking, ""))


def unchosen(of_plan: Sequence[str], vary: Sequence[str], options: RunOptions) -> list[str]:
    """Return those texts of a plan's key `vary` whose keys get no value on the command line. Raises PlanError."""
    taken = _taken_names(vary, options)
    return [text for text in of_plan if _name_of(_key_and_values(text)[0]) not in taken]


def combinations(
    texts: Sequence[str], options: RunOptions, seed_count: int, is_setting: Callable[[str], bool] = lambda _key: False
) -> list[Combination]:
    """Return all combinations for texts such as ``acks=1,all``; the last key changes fastest. `is_setting` tells
    whether the system has a setting with a key. Raises PlanError."""
    varied = [_key_and_values(text) for text in texts]
    keys = [key for key, _ in varied]
    of_options = _keys_of_options(keys, is_setting)
    _refuse_repeated_keys(keys, of_options, options)
    refuse_too_many(seed_count * math.prod(len(values) for _, values in varied))
    by_options = {}
    for values in itertools.product(*(values for _, values in varied)):
        combination = _combination(dict(zip(keys, values, strict=True)), of_options, options)
        by_options[combination.options] = combination
    return list(by_options.values())


def refuse_too_many(run_count: int) -> None:
    """Raise PlanError if a comparison may not have so many runs."""
    if run_count > MOST_RUNS:
        raise PlanError(f"these values and seeds make {run_count:,} runs; a comparison has at most {MOST_RUNS:,}")


def further_combinations(
    cell: FurtherCell, combined: Sequence[Combination], options: RunOptions, is_setting: Callable[[str], bool]
) -> list[Combination]:
    """Return a further cell once for each combination of the varied values that it does not set itself.

    Raises PlanError.
    """
    own_values = _values_of(cell)
    of_options = _keys_of_options([*combined[0].values, *own_values], is_setting)
    own_keys = {_name_of(key): key for key in own_values}
    by_options = {}
    for other in combined:
        shared = {key: value for key, value in other.values.items() if value and _name_of(key) not in own_keys}
        whole = _combination(shared | own_values, of_options, options)
        fixed = {key: own_values[own_keys[_name_of(key)]] for key in other.values if _name_of(key) in own_keys}
        by_options[whole.options] = Combination(other.values | fixed, whole.options, cell.name, own_values | fixed)
    return list(by_options.values())


def is_overruled(cell: FurtherCell, vary: Sequence[str], options: RunOptions) -> bool:
    """Return whether the command line gives a value to a key that a further cell sets, with or without its table."""
    taken = {name.rpartition(".")[2] for name in _taken_names(vary, options)}
    return any(_name_of(key).rpartition(".")[2] in taken for key in _values_of(cell))


def _values_of(cell: FurtherCell) -> dict[str, str]:
    return {key.strip(): value.strip() for key, _, value in (text.partition("=") for text in cell.set)}


def _taken_names(vary: Sequence[str], options: RunOptions) -> set[str]:
    """Return the options and the settings that get values on the command line."""
    return _given_names(options) | {_name_of(_key_and_values(text)[0]) for text in vary}


def _keys_of_options(keys: Sequence[str], is_setting: Callable[[str], bool]) -> list[str]:
    """Return those keys that stand for an option of `lab run`."""
    return [key for key in keys if key in _OPTION_OF_KEY and (_name_of(key) in _NEVER_SETTINGS or not is_setting(key))]


def _combination(values: dict[str, str], of_options: Collection[str], options: RunOptions) -> Combination:
    """Lay the values over the options. Among several systems, a version is not meant for our nodes, which have none."""
    chosen = {_name_of(key): _option_value(key, values[key], options) for key in of_options}
    if "system" in chosen and not takes_version(chosen["system"]):
        chosen["version"] = None
        values = {key: "" if _OPTION_OF_KEY.get(key) == "version" else value for key, value in values.items()}
    settings = [f"{key}={value}" for key, value in values.items() if key not in of_options]
    return Combination(values, replace(options, settings=(*options.settings, *settings), **chosen))


def _name_of(key: str) -> str:
    return _OPTION_OF_KEY.get(key, key)


def _option_value(key: str, text: str, options: RunOptions) -> Any:
    name = _name_of(key)
    if name in _REPEATABLE:
        return (*getattr(options, name), text)
    try:
        return int(text) if name in _NUMBERS else text
    except ValueError:
        raise PlanError(f"--vary {key}: {text!r} is not a whole number") from None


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


def _given_names(options: RunOptions) -> set[str]:
    """Return the options and the settings that have one value for all cells."""
    of_options = {name for name in _OPTION_OF_KEY.values() if getattr(options, name) and name not in _REPEATABLE}
    return of_options | set(map(_name_of, parse_properties(options.settings)))


def _refuse_repeated_keys(keys: Sequence[str], of_options: Collection[str], options: RunOptions) -> None:
    """Raise PlanError for a key that gets a value twice. A varied value replaces that of an option such as --rate, but
    not one of --set, nor the choice of the system or the client."""
    taken_settings = set(parse_properties(options.settings))
    taken_options = {name for name in _NEVER_SETTINGS if getattr(options, name)} | set(map(_name_of, taken_settings))
    for key in keys:
        name, taken = (_name_of(key), taken_options) if key in of_options else (key, taken_settings)
        if name in taken:
            raise PlanError(f"--vary {key}: another option gives {key} a value, too; list all its values in one --vary")
        taken.add(name)
