"""The registry of faults: finds a fault's declaration by its name, such as ``kill``, and has the options of all faults.

Each kind declares itself as a `Kind` in its own module, which is imported when the kind is first asked for. The words
for targets stand in `target_words`, and those for partitions in `shapes`.
"""

import importlib
from collections.abc import Mapping
from dataclasses import replace
from functools import cache, lru_cache
from typing import Final

from nemesis.effects import Effect, Effects, Need
from nemesis.injectors.watching import Lag, Moment
from nemesis.kind import Drawn, Kind, Option
from nemesis.timing.file_moments import WRITES, FileCall, calls_in

MODULES: Final[Mapping[str, str]] = {
    "kill": "nemesis.processes.process",
    "power": "nemesis.processes.power",
    "destroy": "nemesis.processes.process",
    "disk": "nemesis.resources.disk",
    "corrupt": "nemesis.resources.corrupt",
    "clock": "nemesis.resources.clock",
    "starve": "nemesis.resources.starve",
    "pause": "nemesis.processes.process",
    "partition": "nemesis.network.partition",
    "blackhole": "nemesis.network.partition",
    "line": "nemesis.network.degraded_link",
    "block": "nemesis.network.block",
    "hold": "nemesis.network.hold",
    "unplug": "nemesis.network.unplug",
    "roll": "nemesis.restarts.roll_options",
    "finalize": "nemesis.restarts.finalize",
    "promote": "nemesis.topology.promote",
    "transfer": "nemesis.topology.membership",
    "add": "nemesis.topology.membership",
    "remove": "nemesis.topology.membership",
    "add-group": "nemesis.topology.broker_groups",
    "remove-group": "nemesis.topology.broker_groups",
    "alter": "nemesis.topology.alter",
    "deploy": "nemesis.clients.deploy",
    "idle": "nemesis.clients.idle",
    "disconnect": "nemesis.clients.disconnect",
    "command": "nemesis.command_step",
}
"""The module that declares each kind, in the order of `lab faults`."""

EVERY_KIND: Final = (
    Option("when", "waits for a moment, and chooses the targets then", "partition:halves,when=elected"),
    Option("of", "only the moments of these nodes count", "kill:that-node,when=elected,of=followers"),
    Option("within", "waits so long for the moment of `when`; by default 20s", "kill:that-node,when=behind,within=60s"),
    Option("after", "strikes so long after that moment", "kill:elected,after=200ms"),
    Option(
        "nth",
        "which of a node's matching file operations is the moment, by default 1; new: the first one of a kind at which "
        "no node has crashed yet",
        "kill,when=file:sync:*,nth=100",
    ),
)
"""Options of every kind."""

MOMENTS: Final = {
    Moment.ELECTED.value: "a node has won an election",
    Moment.VOTER.value: "a node has given its vote to another (only the built-in broker with DLedger)",
    Lag.BEHIND.value: "a replica, running or not, holds less than its leader held a second ago",
    Lag.CATCHING_UP.value: "a replica that was behind has gained, and has not reached its leader yet",
    "log:PATTERN": (
        "a node logs a line that contains this; `*` stands for any characters, a vertical bar separates alternatives, "
        "and a comma ends the pattern"
    ),
    "file:CALL:PATTERN": (
        f"kill and power only: a node is about to change a file of its store, and is held until the fault has struck; "
        f"CALL is one of {', '.join(FileCall)}, and in the pattern `#` stands for a number"
    ),
}
"""The moments that a fault can wait for, as the option `when` names them."""


def is_fault_file(word: str) -> bool:
    """Tell whether the kind of a fault is a user's own file, such as ``stall.py``."""
    return word.endswith(".py")


def is_declared(word: str) -> bool:
    """Tell whether `declared_kind` knows a kind of fault."""
    return word in MODULES or is_fault_file(word)


@cache
def declared_kind(word: str) -> Kind:
    """Import the module of the fault named `word`, such as "kill", and return its `Kind`. Raises LookupError."""
    if is_fault_file(word):
        own_kind: Kind = importlib.import_module("nemesis.user_fault").kind_of_file(word)
        return own_kind
    for member in vars(importlib.import_module(MODULES[word])).values():
        if isinstance(member, Kind) and member.word == word:
            return member
    raise LookupError(f"{MODULES[word]} declares no Kind with the word {word}")


def all_kinds() -> tuple[Kind, ...]:
    """Return all kinds of faults. This imports their modules, so none of these may call it while it is imported."""
    return tuple(map(declared_kind, MODULES))


@cache
def drawn_kinds() -> Mapping[str, Drawn]:
    """Return the kinds of faults that a random search uses by default, by name, in the order in which it tries them."""
    drawn = {kind.word: kind.drawn for kind in all_kinds() if kind.drawn}
    return dict(sorted(drawn.items(), key=lambda pair: pair[1].turn))


def kind_of(text: str) -> str:
    """Return the kind of a fault: ``kill`` for ``kill:leader``, and ``add`` for ``add,back=yes``."""
    return text.strip().split(":")[0].split(",")[0]


def target_of(text: str) -> str:
    """Return the target of a fault: ``leader`` for ``kill:leader,after=1s``; empty if it names none."""
    return text.split(",")[0].partition(":")[2].strip()


def kinds_with(*members: Effect | Need) -> tuple[str, ...]:
    """Return the names of the faults, such as "kill", that by default have one of these effects or requirements."""
    return tuple(kind.word for kind in all_kinds() if kind.effects.has(*members))


def effects_of(text: str) -> Effects:
    """Return what a fault such as ``disk:leader,how=slow`` does, and what it requires of the cluster (`needs`).

    The text is not validated, and an unknown kind of fault has no effects. A fault that is triggered by a file
    operation also requires that the nodes' files are watched.
    """
    return _cached_effects(text)


@lru_cache(maxsize=1024)
def _cached_effects(text: str) -> Effects:
    if not is_declared(kind_of(text)):
        return Effects()
    options = _options_of(text)
    effects = _declared_effects(declared_kind(kind_of(text)), target_of(text), options)
    if awaited_file_calls := calls_in(options.get("when", "")):  # as in when=file:sync:*
        needs = {Need.WATCHED_FILES, Need.WATCHED_WRITES} if awaited_file_calls & WRITES else {Need.WATCHED_FILES}
        return replace(effects, needs=effects.needs | needs)
    return effects


def _options_of(text: str) -> dict[str, str]:
    """Return the unchecked options of a fault: ``{"how": "slow"}`` for ``disk:leader,how=slow``."""
    options = {}
    for option in text.split(",")[1:]:
        key, _, value = option.strip().partition("=")
        options[key] = value
    return options


def _declared_effects(kind: Kind, target: str, options: Mapping[str, str]) -> Effects:
    """Return the effects of a kind of fault, given its target and options.

    An option such as ``how=slow`` may override the default effects (`effects_with`). Otherwise the target may, as in
    ``deploy:stop`` (`effects_by_word`).
    """
    for key, value in options.items():
        for option in (f"{key}={value}", key):
            if option in kind.effects_with:
                return kind.effects_with[option]
    return kind.effects_by_word.get(target, kind.effects)
