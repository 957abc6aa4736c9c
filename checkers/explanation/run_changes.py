"""Builds the command that repeats an inconclusive run with what it lacked, such as a higher rate or a longer wait."""

import math
import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from checkers.history.meta import Meta
from checkers.results.reasons import Sentence

MARGIN: Final = 2.0
"""A change aims at this multiple of what was required, since the next run differs by chance."""
HIGHEST_RATE: Final = 2000
"""No higher rate is advised, since a small machine would not keep up with it."""
MOST_CLIENTS: Final = 256
_KEY_OF_OPTION: Final = {"--rate": "load.rate", "--clients": "load.clients", "--time-limit": "time_limit"}


@dataclass(frozen=True, slots=True, kw_only=True)
class RunChange:
    """New values for a run; 0 keeps the present one. `settings` has keys of the plan, as --set takes them."""

    rate: int = 0
    clients: int = 0
    time_limit_s: int = 0
    settings: Mapping[str, str] = field(default_factory=dict)
    added_faults: tuple[str, ...] = ()
    needs_real_cluster: bool = False


class Advised(NamedTuple):
    """A sentence about what a run lacks, with the change that provides it; None if no change of the plan does."""

    text: Sentence | str
    change: RunChange | None


def scaled_rate(meta: Meta, factor: float) -> RunChange | None:
    """Return the change to this multiple of a run's rate; None if that is the same rate, or too high a one."""
    if not meta.rate:
        return None
    rate = max(1, math.ceil(meta.rate * factor))
    return None if rate == meta.rate or rate > max(HIGHEST_RATE, meta.rate) else RunChange(rate=rate)


def longer_wait(key: str, waited_ns: float) -> RunChange:
    """Return the change of a time limit of the plan, such as `drain.budget`, that ran out after at most so long."""
    return RunChange(settings={key: f"{math.ceil(MARGIN * waited_ns / 1e9)}s"})


def changed_command(command: str, meta: Meta, changes: Sequence[RunChange]) -> str | None:
    """Return a command of `lab run` with all changes. Return None for another command, and if some changes raise the
    rate while others lower it."""
    words = shlex.split(command)
    rates = [change.rate for change in changes if change.rate]
    is_faster = {rate > (meta.rate or 0) for rate in rates}
    if words[:2] != ["lab", "run"] or len(is_faster) > 1:
        return None
    if rates:
        words = with_option(words, "--rate", str(max(rates) if True in is_faster else min(rates)))
    if clients := max(change.clients for change in changes):
        words = with_option(words, "--clients", str(clients))
    if time_limit_s := max(change.time_limit_s for change in changes):
        words = with_option(words, "--time-limit", f"{time_limit_s}s")
    for key, text in {key: text for change in changes for key, text in change.settings.items()}.items():
        words = [*_without(words, "", key), "--set", f"{key}={text}"]
    for fault in dict.fromkeys(fault for change in changes for fault in change.added_faults):
        words += ["--nemesis", fault]
    if any(change.needs_real_cluster for change in changes):
        words = on_real_cluster(words, meta)
    return shlex.join(words)


def with_option(words: Sequence[str], option: str, value: str) -> list[str]:
    """Return the words of a `lab run` with a new value of --rate, --clients or --time-limit."""
    return [*_without(words, option, _KEY_OF_OPTION[option]), option, value]


def on_real_cluster(words: Sequence[str], meta: Meta) -> list[str]:
    """Return the words of a `lab run` without the simulation that they or their plan ask for."""
    if "--simulated" in words:
        return [word for word in words if word != "--simulated"]
    return [*words, "--set", "simulated=false"] if meta.simulated else list(words)


def _without(words: Sequence[str], option: str, key: str) -> Iterator[str]:
    """Yield the words of a command without an option and its value, and without --set for a key."""
    remaining = iter(words)
    for word in remaining:
        name, equals, value = word.partition("=")
        if not name or name not in (option, "--set"):
            yield word
            continue
        value = value if equals else next(remaining, "")
        if name == "--set" and value.partition("=")[0].strip() != key:
            yield from (name, value)
