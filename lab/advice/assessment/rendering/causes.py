"""Renders the line below a failure scenario in the table of `lab assess`: why it has failed, or has no result."""

from collections.abc import Iterator, Sequence
from typing import Final

from checkers.explanation.losses.responsible_settings import UNLIMITED
from checkers.results.summary import Cause
from checkers.text.formatting import listed, many, sentence
from lab.advice.assessment.conclusions.table import Result, row_result
from lab.advice.assessment.event_result import Row
from lab.advice.events.added_defects import defects_phrase
from lab.plan.settings.sentences import ShownSetting
from lab.systems.interface.defect_sentences import help_text
from lab.systems.interface.known_losses import KnownLoss

_SHORT_CAUSES: Final = {
    "power-lost": "were acknowledged before they were safe on disk",
    "taken-over": "had not reached the node that took over",
    "died-in-memory": "were acknowledged before they were written to a file",
    "acknowledged-alone": "were acknowledged with one copy, while the leader reached no follower",
    "gap-after-power-cut": "are still on a replica, but out of the readers' reach since the power cut",
    "past-the-index": "are in the log, but the index of their queue skips them",
    "position-reused": "were skipped by consumers, which had read discarded messages at the same offsets",
    "known-defect": "were lost by the broker",
    "unknown": "were lost for no known cause",
}
"""By the name of a cause. For any other cause, the row has the sentences of its run's verdict."""


def cause_line(row: Row, settings: Sequence[ShownSetting] = (), defects: Sequence[KnownLoss] = ()) -> str:
    """Return the sentences below an event in the table, which say why it has not passed; empty if it has. `settings`
    are those of its run. A known defect among `defects` is only named with its remedy, and not explained."""
    result = row_result(row)
    if result is Result.LOSS:
        return " ".join(filter(None, (_loss_causes_text(row, settings, defects), _promotion_text(row))))
    if result is Result.LONG_DOWNTIME:
        return "Producers or consumers stalled for longer than --downtime allows."
    if result is Result.AT_RISK and row.measured.evidence and not row.judgement.contradicted_by:
        return row.measured.evidence.text
    if row.judgement.contradicted_by and row.judgement.promise:
        return sentence(row.judgement.promise)
    return sentence(row.reason)


def _loss_causes_text(row: Row, settings: Sequence[ShownSetting], defects: Sequence[KnownLoss]) -> str:
    """Return a short sentence for each cause of an event's lost messages, with the settings that are responsible.

    Return the full reason from the run's verdict instead if the causes in `_SHORT_CAUSES` do not explain every lost
    message, or if the run matches a known defect that is not among `defects`. So it is if another release avoids the
    defect, since only the verdict says which defects that release adds.
    """
    causes_by_name: dict[str, list[Cause]] = {}
    for cause in row.measured.causes:
        causes_by_name.setdefault(cause.name, []).append(cause)
    explains_all = sum(cause.messages for cause in row.measured.causes) == row.measured.lost
    matching = [defect for defect in defects if defect.id in row.measured.known_losses]
    has_all_defects = {defect.id for defect in matching} == set(row.measured.known_losses)
    advises_release = any(remedy.version for defect in matching for remedy in defect.remedies)
    if advises_release or not (explains_all and has_all_defects and causes_by_name.keys() <= _SHORT_CAUSES.keys()):
        return sentence(row.reason)
    sentences = []
    for name, causes in causes_by_name.items():
        messages = sum(cause.messages for cause in causes)
        subject = "The messages" if len(causes_by_name) == 1 else f"Some messages ({messages:,})"
        responsible = listed(dict.fromkeys(_responsible_settings(causes, settings)))
        because = f", because {responsible}" if responsible else ""
        sentences.append(f"{subject} {_SHORT_CAUSES[name]}{because}.")
    sentences += [f"The evidence matches {defects_phrase([defect])}. {help_text(defect)}" for defect in matching]
    return " ".join(sentences)


def _responsible_settings(causes: Sequence[Cause], settings: Sequence[ShownSetting]) -> Iterator[str]:
    """Yield a clause for each setting that would have avoided these losses. It names the present value if all nodes
    have the same one, and else the safe value."""
    for cause in causes:
        for key, safe_value in cause.remedy.settings.items():
            values = {setting.value for setting in settings if setting.name == key}
            if values == {safe_value}:  # a remedy may also list what the cluster has already
                continue
            has_one_unsafe_value = len(values) == 1 and values.isdisjoint((safe_value, UNLIMITED, ""))
            yield f"`{key}` is `{values.pop()}`" if has_one_unsafe_value else f"`{key}` is not `{safe_value}`"


def _promotion_text(row: Row) -> str:
    """Return a sentence about the messages that were lost only because the lab promoted a follower; empty if there are
    none."""
    if not row.measured.lost_by_promotion:
        return ""
    which = (
        "them"
        if row.measured.lost_by_promotion == row.measured.lost
        else many(row.measured.lost_by_promotion, "message")
    )
    return f"You lose {which} only if you promote a follower, as the lab did, rather than wait for the old leader."
