"""The type `Kind`, with which each fault's module declares its syntax, options, effects and parser. Pure."""

from collections.abc import Callable, Mapping
from dataclasses import KW_ONLY, dataclass, field
from typing import Any

from nemesis.effects import Effects


@dataclass(frozen=True, slots=True)
class Option:
    """What may stand behind a fault's comma."""

    word: str
    says: str
    example: str


@dataclass(frozen=True, slots=True)
class Drawn:
    """How a search draws a kind of fault if the plan names no faults."""

    turn: int  # the kinds take turns as the first fault of a run, in this order
    plural: str  # the kind in a sentence
    weight: int = 1  # how likely it is to join the first fault of a run
    options: str = ""  # with which it is drawn
    with_restarts: bool = False  # it shows little unless nodes also restart, and then read their files or catch up
    joins_every: int = 0  # it takes no turn, and joins one seed in so many; the others keep their meaning


@dataclass(frozen=True, slots=True)
class Kind:
    """One kind of fault: how plans write it, what it does and needs, and the function that builds it."""

    word: str
    says: str  # what happens
    healing: str  # what healing does; empty for a permanent fault
    proven: str  # what its proofs observe
    example: str
    target: str = ""  # the target if a plan names none
    options: tuple[Option, ...] = ()
    waits: bool = False  # whether its target may be `voter` or `elected`, for which the fault waits
    elected: bool = False  # whether it needs groups that elect their leader
    grave: bool = False  # it ends a process or loses data, so it is not suggested for a word that is merely similar
    effects: Effects = field(default_factory=Effects)
    effects_with: Mapping[str, Effects] = field(default_factory=dict, hash=False)
    """The effects that take the place of `effects` with an option: `how=slow`, or `tail` for any value."""
    drawn: Drawn | None = None  # None if a search draws it only where the plan names it
    _: KW_ONLY
    parse: Callable[[Any], Any] | None = None
    """Returns the `FaultSpec` for a `Request`, and raises CatalogueError. Both classes are in
    `nemesis.parsing.request`, which is built on this module. No plan can name a kind without it."""
    effects_by_word: Mapping[str, Effects] = field(default_factory=dict, hash=False)
    """The same for a kind that takes a word of its own in place of a target."""
    phrase: str = ""
    """The fault on screens, as a noun without its article; `{}` stands for the targets: "kill of {}"."""
    phrases_with: Mapping[str, str] = field(default_factory=dict, hash=False)
    """The phrases that take its place with an option, written as in `effects_with`. The first that fits counts."""
    phrases_by_word: Mapping[str, str] = field(default_factory=dict, hash=False)
    """The same for a word of the kind's own behind the colon, which a target may follow."""

    @property
    def sentence(self) -> str:
        """The fault's help text: what it does (`says`), then what its healing does, or "it lasts" if it has none."""
        return f"{self.says}; {f'healing {self.healing}' if self.healing else 'it lasts'}"
