"""The words for known losses, which the assessment and the manual's tables share."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from checkers.text.formatting import listed, sentence
from lab.assessment.conclusions.known_losses import SharedLoss, added_by_move, added_by_upgrade, losses_by_system
from lab.assessment.rendering.phrases import quoted
from lab.assessment.result import AdviceStep, Assessment, Candidate
from lab.events.added_defects import defects_phrase
from lab.events.known_defects import defects_sentence
from lab.systems.interface.known_loss_texts import remedies_text, versions_text

MEANING: Final = (
    "The lab has reproduced these losses, some only with other settings than yours. A version in which a loss was "
    "not seen may have it, too, unless its range of versions says otherwise."
)


@dataclass(frozen=True, slots=True)
class ShownLoss:
    """A known loss in words."""

    what: str
    versions: str
    avoided_by: str
    run: str
    source: str


def known_losses(assessment: Assessment) -> list[tuple[str, list[ShownLoss], str]]:
    """Return for each tested system its name with the versions, its losses, and sentences about what the list means."""
    return [
        (f"{system.title} {listed(system.versions)}".strip(), [*map(_shown, system.losses)], MEANING)
        for system in losses_by_system(assessment.candidates)
    ]


def unavoidable_losses(assessment: Assessment) -> list[str]:
    """Return a sentence for each known loss that no setting avoids. Of several candidates, it names those affected."""
    has_several = len(assessment.candidates) > 1
    texts = []
    for system in losses_by_system(assessment.candidates):
        for each in (each for each in system.losses if each.unavoidable_for):
            text = sentence(f"{each.loss.what.rstrip('.')} (seen in {system.title} {', '.join(each.loss.seen_in)})")
            texts.append(f"{text} It may affect {quoted(each.unavoidable_for)}." if has_several else text)
    if texts and has_several:
        texts.append("Not every candidate had these tests, so the number of its known losses does not rank it.")
    return texts


def defect_texts(assessment: Assessment) -> list[str]:
    """Return a sentence with all known defects of each candidate that has any, and its name if there are several."""
    has_several = len(assessment.candidates) > 1
    return [
        (f"{candidate.name}: " if has_several else "") + defects_sentence(candidate.known_defects, names_all=True)
        for candidate in assessment.candidates
        if candidate.known_defects
    ]


def upgrade_texts(candidate: Candidate) -> Iterator[str]:
    """Yield sentences about each known loss that the upgrade adds."""
    for exposure in added_by_upgrade(candidate):
        loss = exposure.loss
        text = (
            f"Before you upgrade: {candidate.upgrade_to} has a known loss that {candidate.version} does not have: "
            f"{loss.what.rstrip('.')} ({versions_text(loss)}). These events do not cover it; `lab run {loss.run}` "
            "shows it."
        )
        if sound := exposure.sound_version:
            text += f" Consider {sound} instead, which does not have it; `--upgrade-to {sound}` tries that upgrade."
            if added := exposure.added_by_sound_version:
                text += f" But {sound} adds {defects_phrase(added)}."
            text = f"{text} {exposure.drawback_of_sound_version}".strip()
        elif not exposure.is_unavoidable:
            text += f" It is avoided by {remedies_text(loss)}."
        yield text


def move_texts(first: Candidate, others: Sequence[Candidate]) -> Iterator[str]:
    """Yield sentences for each further candidate that has defects which the first one lacks, and describe one."""
    for other in others:
        if defects := added_by_move(other, first):
            example = next((loss for loss in defects if loss.breaks), defects[0])
            described = f"`{example.id}`: " if len(defects) > 1 else ""
            yield (
                f"A move to “{other.name}” adds {defects_phrase(defects)}, which these runs need not show. "
                f"{described}{sentence(example.what)}"
            )


def step_texts(candidate: Candidate, step: AdviceStep) -> Iterator[str]:
    """Yield a sentence for each defect into which a step of the advice leads, or that breaks what it promises."""
    for loss in (exposure.loss for exposure in step.defects):
        yield (
            f"Even with this step, {candidate.title} may lose messages by {defects_phrase([loss])} "
            f"({versions_text(loss)}): {loss.what.rstrip('.')}."
        )


def _shown(shared: SharedLoss) -> ShownLoss:
    loss = shared.loss
    tested = f" (as tested in {quoted(shared.remedied)})" if shared.remedied else ""
    return ShownLoss(loss.what, versions_text(loss), remedies_text(loss) + tested, loss.run, loss.source)
