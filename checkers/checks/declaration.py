"""`Checker`, with which each check declares its name, its function, when it applies and what it can report."""

from collections.abc import Callable, Mapping
from dataclasses import KW_ONLY, dataclass, field
from enum import Enum, auto

from checkers.facts.facts import Facts
from checkers.history.meta import Meta
from checkers.results.verdict import Record


class AfterRestart(Enum):
    """Whether a check also judges what came after the lab had restarted a cluster that hung."""

    NEVER = auto()
    IF_NOTHING_REMOVED = auto()
    """Only if the restart has removed no message. Otherwise the check would report the consequences of the restart."""
    ALWAYS = auto()


@dataclass(frozen=True, slots=True)
class Checker:
    """One check: its code (`name`), its title, the function that judges the facts of a run, and when it runs."""

    name: str
    title: str
    check: Callable[[Facts], Record]
    applies: Callable[[Facts], bool] = lambda facts: True
    """Tells whether a run has anything to judge. A check that is required or selected runs in any case."""
    _: KW_ONLY
    question: str = ""
    """What the check asks, for the reference."""
    runs: str = ""
    """In which runs it does so, for the reference."""
    findings: Mapping[str, str] = field(default_factory=dict, hash=False)
    """The meaning of each finding by its name, for the reference and `lab show CHECK`. A finding is a violation unless
    its text begins with "Note" or "Undecided". Names in braces stand for the system's own `Words`."""
    phrases: Mapping[str, str] = field(default_factory=dict, hash=False)
    """What screens print in place of each finding's name: a singular noun, such as "skip between two batches"."""
    is_required: bool = False
    """No run is valid without this check, unless the run declares it as not applicable."""
    required_if: Callable[[Meta], bool] = lambda meta: False
    """Tells whether a check that is not required of every run is required of this one."""
    can_be_waived: bool = True
    """Whether a run may declare the check as not applicable."""
    after_restart: AfterRestart = AfterRestart.NEVER


def has_events(*names: str) -> Callable[[Facts], bool]:
    """Return a predicate for `Checker.applies` that is true if the lab recorded an event with one of these names in the
    run."""
    return lambda facts: any(facts.history.lab(name) for name in names)
