"""The part of a verdict that says whether the run's queues were linearizable logs, as data and as one line of text."""

from dataclasses import dataclass
from typing import Any, Final

lazy import msgspec

from checkers.results.call_results import ExampleOperation
from checkers.text.formatting import joined, many

SENDS: Final = "sends"
READS: Final = "reads"

YES: Final = "yes"
NO: Final = "no"
NOT_TESTED: Final = "not tested"
UNKNOWN: Final = "unknown"

LOST: Final = "lost"
DISPLACED: Final = "displaced"
ROLLED_BACK: Final = "rolled back"
UNWRITTEN: Final = "unwritten"
OUT_OF_ORDER: Final = "out of order"
SKIPPED: Final = "skipped"
STALE: Final = "stale"

PHRASES: Final = {
    LOST: "acknowledged send{s} {was} lost",
    DISPLACED: "acknowledged message{s} lost the assigned offset",
    ROLLED_BACK: "read{s} {was} undone",
    UNWRITTEN: "stored message{s} had no matching send",
    OUT_OF_ORDER: "message{s} {was} out of order",
    SKIPPED: "read{s} skipped a message",
    STALE: "read{s} {was} stale",
}
"""What follows the number of each kind of anomaly on a screen."""


@dataclass(frozen=True, slots=True)
class LogAnomaly:
    """`count` anomalies of one `kind`, `of` the sends or the reads. `stale_s` is the age of the oldest message that a
    stale read has missed. `text` explains one of them, and `example` has its operations."""

    of: str
    kind: str
    count: int
    is_allowed: bool = False
    stale_s: float | None = None
    text: str = ""
    example: tuple[ExampleOperation, ...] = ()
    queues: tuple[str, ...] = ()  # those with such messages; none for anomalies that count reads

    def render(self) -> str:
        """Return a text such as "64 stale, by up to 9.6 s"."""
        age = "" if self.stale_s is None else f", by up to {age_text(self.stale_s)}"
        return f"{self.count:,} {self.kind}{age}"

    def render_in_words(self) -> str:
        """Return a clause such as "64 reads were stale by up to 9.6 s"."""
        plural_ending, verb = ("", "was") if self.count == 1 else ("s", "were")
        phrase = PHRASES.get(self.kind, "{kind}").format(s=plural_ending, was=verb, kind=self.kind)
        return f"{self.count:,} {phrase}" + ("" if self.stale_s is None else f" by up to {age_text(self.stale_s)}")


def age_text(seconds: float) -> str:
    """Return a duration in a unit in which it is not rounded to 0."""
    return f"{seconds:.1f} s" if seconds >= 0.0995 else f"{seconds * 1000:.2g} ms"


@dataclass(frozen=True, slots=True)
class Linearizability:
    """`sends` answers for the sends with the final read, and `reads` for these together with all other reads.

    `empty_reads` counts the answers that there is nothing at an offset, which alone test freshness. `not_read_back`
    counts the acknowledged messages whose fate is undecided. After an incomplete final read no answer is yes.
    `reason` says why the run was not judged at all.
    """

    sends: str = UNKNOWN
    reads: str = UNKNOWN
    anomalies: tuple[LogAnomaly, ...] = ()
    empty_reads: int = 0
    not_read_back: int = 0
    reason: str = ""

    @property
    def is_allowed(self) -> bool:
        """Whether there are anomalies, and none of them breaks a promise."""
        return bool(self.anomalies) and all(anomaly.is_allowed for anomaly in self.anomalies)

    def allows_all_in(self, queue: str) -> bool:
        """Tell whether the run was judged, and no message of a queue has an anomaly that the settings rule out."""
        return not self.reason and all(anomaly.is_allowed for anomaly in self.anomalies if queue in anomaly.queues)

    @property
    def worst(self) -> LogAnomaly | None:
        """The anomaly to explain first."""
        return min(self.anomalies, key=lambda anomaly: (anomaly.is_allowed, not anomaly.example), default=None)

    def render(self) -> str:
        """Return the line, such as "linearizable: sends yes; reads no (3 rolled back), which breaks no promise"."""
        if self.reason:
            return f"linearizable: {UNKNOWN}, since {self.reason}"
        sends = self._answer_text(SENDS, self.sends)
        if self.sends == UNKNOWN:
            sends += f" ({self.not_read_back:,} not read back)" if self.not_read_back else " (incomplete final read)"
        reads = self._answer_text(READS, self.reads) + (", which breaks no promise" if self.is_allowed else "")
        if not self.empty_reads:
            reads = "freshness of reads not tested" if self.reads == NOT_TESTED else f"{reads}; freshness not tested"
        return f"linearizable: {sends}; {reads}"

    def render_in_words(self) -> str:
        """Return the line of a screen, such as "linearizable: no; 3 acknowledged sends were lost"."""
        if self.reason:
            return self.render()
        if self.anomalies:
            answer = "only the sends" if self.sends == YES else "no"
            text = f"{answer}; {joined([anomaly.render_in_words() for anomaly in self.anomalies], len(PHRASES))}"
            text += ", which breaks no promise" if self.is_allowed else ""
        elif self.sends == self.reads == YES:
            text = "yes, both sends and reads"
        elif self.sends == YES:
            text = "the sends are" + ("" if self.reads == NOT_TESTED else f"; for reads that is {self.reads}")
        else:
            text = self.sends
        if self.sends == UNKNOWN:
            unread = f"did not reach {many(self.not_read_back, 'message')}" if self.not_read_back else "was incomplete"
            text += f"; the final read {unread}"
        return f"linearizable: {text}" + ("" if self.empty_reads else "; stale reads were not tested")

    def _answer_text(self, of: str, answer: str) -> str:
        counts = "; ".join(anomaly.render() for anomaly in self.anomalies if anomaly.of == of)
        return f"{of} {answer} ({counts})" if counts else f"{of} {answer}"

    def to_json(self) -> dict[str, Any]:
        """Return the result as plain JSON values, with its line as `text`."""
        fields: dict[str, Any] = msgspec.json.decode(msgspec.json.encode(self))  # lists in place of tuples
        return {"text": self.render(), "is_allowed": self.is_allowed, **fields}
