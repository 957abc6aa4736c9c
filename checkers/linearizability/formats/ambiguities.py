"""Types for what a history file can leave open, such as the meaning of a failed compare-and-set, and its readings.

None is resolved silently: wherever the verdict depends on it, the history is decided under each interpretation.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final, Protocol

from checkers.linearizability.findings import FileAnomaly
from checkers.linearizability.operations import Operation

Interpretation = Mapping[str, Any]
"""An interpretation of a file: the chosen value of each ambiguity, by name."""


@dataclass(frozen=True, slots=True)
class Resolution:
    """One way to resolve an ambiguity: its value, the option of `lab check` that selects it, and what it means."""

    value: Any
    option: str
    means: str


@dataclass(frozen=True, slots=True)
class Ambiguity:
    """An ambiguity of a file.

    If `ordered` is true, a history that is valid under `strict` is valid under `loose` too; otherwise neither
    resolution allows more than the other. `usual` is the resolution for purposes other than a verdict, such as a list
    of operations. `description` describes the ambiguity in a sentence for users.
    """

    name: str
    description: str
    strict: Resolution
    loose: Resolution
    ordered: bool = True
    usual: str = "strict"
    more: tuple[Resolution, ...] = ()
    """Further resolutions, of an ambiguity that is not ordered."""

    @property
    def usual_value(self) -> Any:
        """Return the value of the usual resolution."""
        return (self.loose if self.usual == "loose" else self.strict).value


ASSUMPTIONS: Final[Mapping[str, tuple[str, ...]]] = {
    "order": ("lines", "time"),
    "failed": ("never", "unknown"),
    "failed-dequeue": ("empty", "dropped"),
    "failed-enqueue": ("dropped", "unknown"),
    "set-reads": ("all", "last"),
    "bank-reads": ("all", "total"),
    "counter-reads": ("all", "bounds", "final"),
    "uninvoked": ("missing", "skipped"),
    "unseen": ("lost", "unread"),
    "skipped": ("unknown", "harmless"),
    "not-ok": ("answer", "unknown"),
}
"""The names and values that `--assume NAME=VALUE` accepts."""


def assumable(
    name: str, asks: str, strict: str, loose: str, *, ordered: bool = True, usual: str = "strict"
) -> Ambiguity:
    """Return an ambiguity that `--assume` resolves; `strict` and `loose` tell what its first two values mean."""
    first, second = (
        Resolution(value, f"--assume {name}={value}", means)
        for value, means in zip(ASSUMPTIONS[name][:2], (strict, loose), strict=True)
    )
    return Ambiguity(name, asks, first, second, ordered=ordered, usual=usual)


def order_ambiguity() -> Ambiguity:
    """Return the ambiguity of events without an index that are not in the order of their times."""
    return assumable(
        "order",
        "the events are not in the order of their times",
        "the order of the lines is right",
        "the times are right",
        ordered=False,
    )


READS_AMBIGUITIES: Final[Mapping[str, Ambiguity]] = {
    "set": assumable(
        "set-reads", "Jepsen's checker of sets looks at the last read only", "every read counts",
        "only the last read counts",
    ),
    "bank": assumable(
        "bank-reads", "Jepsen's checker of banks looks at the total of each read only, however old its balances are",
        "every read shows the balances of its time", "only the total of a read counts",
    ),
    "counter": assumable(
        "counter-reads", "Jepsen's checker of counters looks at each read alone", "the reads must fit each other too",
        "a read only has to lie between the least and the greatest sum of its time",
    ),
}  # fmt: skip
"""By model, the ambiguity of a history from Jepsen, whose checker of the same name demands less of reads."""

FINAL_READS_AMBIGUITY: Final = replace(
    READS_AMBIGUITIES["counter"],
    description="some reads are marked as final, and Maelstrom's checker of counters looks at no others",
    loose=Resolution("final", "--assume counter-reads=final", "only the final reads have to show the sum"),
)


def judges_reads_alone(resolutions: Interpretation, model: Any) -> bool:
    """Tell whether resolutions say that each read of a bank or a counter is judged alone."""
    if model not in ("bank", "counter"):
        return False
    return bool(resolutions.get(READS_AMBIGUITIES[model].name) == READS_AMBIGUITIES[model].loose.value)


FAILED_CAS_NOTE: Final = (
    "a compare-and-set that failed is left out, as Jepsen defines :fail; with --failed-cas observed one without an "
    "error shows that the value was another"
)

NIL_READS_NOTE: Final = (
    "only its reads of nil make this history invalid, and Jepsen would pass it, since Knossos takes nil for an unknown "
    "value; --null-read unknown leaves these reads out"
)


@dataclass(frozen=True, slots=True)
class MissingOperation:
    """Something that happened and is not among the operations, so that neither valid nor invalid is certain.

    `ignored` is the resolution by which users can say that it does not matter, if there is one.
    """

    description: str
    ignored: Resolution | None = None


def failed_cas_ambiguity(usual: str) -> Ambiguity:
    """Return the ambiguity of a compare-and-set that failed without an error."""
    return Ambiguity(
        "failed-cas",
        "a compare-and-set failed without an error: the value was a different one, or there was another reason",
        Resolution("observed", "--failed-cas observed", "the server found a value other than the expected one"),
        Resolution(
            "dropped", "--failed-cas dropped", "it failed for another reason, and tells nothing about the value"
        ),
        usual=usual,
    )


def delivery_ambiguity() -> Ambiguity:
    """Return the ambiguity whether an unordered queue may deliver a value again, which Jepsen's total-queue allows."""
    return Ambiguity(
        "delivery",
        "a value was delivered more than once, which Jepsen's total-queue allows",
        Resolution("exactly-once", "--delivery exactly-once", "the queue promises to deliver each value only once"),
        Resolution("at-least-once", "--delivery at-least-once", "the queue may deliver a value again"),
    )


class AmbiguousHistory(Protocol):
    """A history file that can be interpreted in several ways."""

    @property
    def ambiguities(self) -> Sequence[Ambiguity]:
        """Return the ambiguities of the file."""

    @property
    def findings(self) -> Sequence[FileAnomaly]:
        """Return the anomalies that the harness names beside linearizability."""

    @property
    def doubts(self) -> Sequence[str]:
        """Return where the last result of `operations` allows more than the file does."""

    @property
    def missing_operations(self) -> Sequence[MissingOperation]:
        """Return what was left out and may have changed the object."""

    @property
    def real_time_doubt(self) -> str:
        """Return why the file does not tell when some transactions began; empty if it does."""

    def operations(self, reading: Interpretation) -> Sequence[Operation]:
        """Return the operations under an interpretation."""
