"""`LossExplanation`: how messages were lost, which faults did it, and which settings would have kept them."""

from dataclasses import dataclass, field

from checkers.declarations.remedy import Remedy
from checkers.facts.causes.loss_evidence import Loss
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.takeovers import Takeover
from checkers.results.reasons import Sentence, SentenceKind


@dataclass(frozen=True, slots=True)
class LossExplanation:
    """How messages were lost, in sentences, the settings (`change`) that would have kept them, and the `faults` that
    the sentences blame. `reason` says without a subject why the messages were acknowledged too early.

    The first sentence of `story` lacks its subject, the lost messages. `missing_topic` is a sentence if the whole topic
    is gone.
    """

    cause: str
    story: tuple[str, ...]
    change: Remedy = field(default_factory=Remedy)
    faults: tuple[RecordedFault, ...] = ()
    reason: str = ""
    afterword: tuple[str, ...] = ()
    missing_topic: str = ""
    takeover: Takeover | None = None  # if the answers around it prove the cause

    def sentences(self, loss: Loss, subject: str = "", *, with_reason: bool = True) -> list[Sentence]:
        """Return all sentences about a loss. `subject` names its messages in place of a pronoun."""
        pronoun, noun = ("It", "The lost message") if len(loss.rows) == 1 else ("They", "The lost messages")
        predicate, *further = self.story
        sentences = [Sentence(SentenceKind.LOSS, f"{subject or pronoun} {predicate}", standalone=f"{noun} {predicate}")]
        sentences += [Sentence(SentenceKind.LOSS, text) for text in further]
        if self.reason and with_reason:
            kind = SentenceKind.LOSS if loss.acknowledger else SentenceKind.SHARED_CAUSE
            sentences.append(Sentence(kind, f"{loss.acknowledger or 'The cluster'} {self.reason}."))
        sentences += [Sentence(SentenceKind.LOSS, text) for text in self.afterword]
        if self.missing_topic:
            sentences.append(Sentence(SentenceKind.TOPIC_GONE, self.missing_topic))
        return sentences
