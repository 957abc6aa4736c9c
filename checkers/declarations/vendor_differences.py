"""Types that say where a vendor's real servers are weaker than brokerlab's built-in imitation of them.

A run on the built-in broker warns of these differences, such as known defects. No verdict depends on them.
"""

from typing import Any

import msgspec

from checkers.text.formatting import joined


class FaultPattern(msgspec.Struct, frozen=True, omit_defaults=True):
    """At least `count` faults of brokers that have one of the `effects` and none of `without`, and whose target or
    options contain the text `asked`."""

    effects: tuple[str, ...]
    without: tuple[str, ...] = ()
    asked: str = ""
    count: int = 1


class PossibleDefect(msgspec.Struct, frozen=True):
    """A known defect that fits a run's mode, settings and load. The run can meet it if it has all these `faults`."""

    id: str
    faults: tuple[FaultPattern, ...]


class VendorClaims(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What is known about the vendor's servers before any fault."""

    release: str  # such as "Apache's 5.5.1"
    options: tuple[str, ...] = ()  # of `lab run`, to run the plan there; none if those servers cannot run it
    weaker_promises: tuple[str, ...] = ()  # each is a clause of which `release` is the subject
    defects: tuple[PossibleDefect, ...] = ()


class VendorDifferences(msgspec.Struct, frozen=True, kw_only=True):
    """Those of the `VendorClaims` that apply to a run's faults, and the `command` that repeats it on those servers."""

    release: str
    weaker_promises: tuple[str, ...]
    defects: tuple[str, ...]
    command: str | None

    def to_json(self) -> dict[str, Any]:
        """Return the differences as plain JSON values."""
        return msgspec.json.decode(msgspec.json.encode(self), type=dict[str, Any])

    def clauses(self, most_named: int | None = None) -> list[str]:
        """Return each difference as a clause of which `release` is the subject, with all defects or at most so many."""
        clauses = list(self.weaker_promises)
        if self.defects:
            names = joined(self.defects, most_named or len(self.defects))
            clauses.append(
                f"has the known {'defect' if len(self.defects) == 1 else 'defects'} {names} (lab docs defects)"
            )
        return clauses

    def render(self, most_named: int | None = None) -> str:
        """Return the `clauses` as one sentence."""
        return f"{self.release} {', and '.join(self.clauses(most_named))}."
