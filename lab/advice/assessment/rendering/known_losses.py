"""Phrases the known ways in which a broker loses messages, for `lab assess` and the manual's tables."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from checkers.text.formatting import listed, sentence
from lab.advice.assessment.conclusions.known_losses import (
    SharedLoss,
    defects_added_by_move,
    losses_added_by_upgrade,
    losses_by_system,
)
from lab.advice.assessment.rendering.phrases import quoted
from lab.advice.assessment.result import AdviceStep, Assessment, Candidate
from lab.advice.events.added_defects import defects_phrase
from lab.advice.events.known_defects import defects_sentence
from lab.systems.interface.defect_sentences import remedies_text, versions_text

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


def known_loss_sections(assessment: Assessment) -> list[tuple[str, list[ShownLoss], str]]:
    """Return a section for each tested system that has known losses: its name with the versions, those losses in words,
    and sentences about what the list means."""
    return [
        (f"{system.title} {listed(system.versions)}".strip(), [*map(_describe_loss, system.losses)], MEANING)
        for system in losses_by_system(assessment.candidates)
    ]


def unavoidable_loss_texts(assessment: Assessment) -> list[str]:
    """Return a sentence for each known loss that no setting avoids. Of several clusters, it names those affected."""
    has_several = len(assessment.candidates) > 1
    texts = []
    for system in losses_by_system(assessment.candidates):
        for shared in system.losses:
            if not shared.unavoidable_for:
                continue
            loss = shared.loss
            text = sentence(f"{loss.what.rstrip('.')} (seen in {system.title} {', '.join(loss.seen_in)})")
            texts.append(f"{text} It may affect {quoted(shared.unavoidable_for)}." if has_several else text)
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
    """Yield a warning for each known loss that the version of --upgrade-to adds, with a version or a setting that
    avoids it, if one is known."""
    for exposure in losses_added_by_upgrade(candidate):
        loss = exposure.loss
        harm = "outage" if loss.ends_service else "loss"
        text = (
            f"Before you upgrade: {candidate.upgrade_to} has a known {harm} that {candidate.version} does not have: "
            f"{loss.what.rstrip('.')} ({versions_text(loss)}). These events do not cover it; `lab run {loss.run}` "
            "shows it."
        )
        if sound := exposure.sound_version:
            text += f" Consider {sound} instead, which does not have it; `--upgrade-to {sound}` tries that upgrade."
            if added := exposure.added_by_sound_version:
                text += f" But {sound} adds {defects_phrase(added)}."
            text = f"{text} {exposure.drawback_of_sound_version}".strip()
        elif not exposure.is_unavoidable:
            text += f" To avoid it: {remedies_text(loss)}."
        yield text


def move_texts(first: Candidate, others: Sequence[Candidate]) -> Iterator[str]:
    """Yield a warning for each of the `others` that has known defects which the `first` cluster lacks. It describes one
    of them, if possible one that breaks a promise."""
    for other in others:
        if defects := defects_added_by_move(other, first):
            example = next((loss for loss in defects if loss.breaks), defects[0])
            described = f"`{example.id}`: " if len(defects) > 1 else ""
            yield (
                f"A move to “{other.name}” adds {defects_phrase(defects)}, which these runs need not show. "
                f"{described}{sentence(example.what)}"
            )


def step_defect_texts(candidate: Candidate, step: AdviceStep) -> Iterator[str]:
    """Yield a warning for each known defect that a step of the advice exposes the cluster to, or that breaks what the
    step promises."""
    for loss in (exposure.loss for exposure in step.defects):
        yield (
            f"Even with this step, {candidate.title} may lose messages by {defects_phrase([loss])} "
            f"({versions_text(loss)}): {loss.what.rstrip('.')}."
        )


def _describe_loss(shared: SharedLoss) -> ShownLoss:
    """Return the texts for the table of losses that the lab has reproduced in other tests. The text about how to avoid
    the loss names the assessed clusters that have such a remedy."""
    loss = shared.loss
    tested = f" (as tested in {quoted(shared.remedied)})" if shared.remedied else ""
    return ShownLoss(loss.what, versions_text(loss), remedies_text(loss) + tested, loss.run, loss.source)
