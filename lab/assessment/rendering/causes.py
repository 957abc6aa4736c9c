"""The line under a row of the table: why it has failed, or why it has no result."""

from collections.abc import Iterator, Sequence
from typing import Final

from checkers.explanation.responsible_settings import UNLIMITED
from checkers.summary import Cause
from checkers.text.formatting import listed, many, sentence
from lab.assessment.conclusions.table import Result, result_of
from lab.assessment.result import Row
from lab.settings.sentences import ShownSetting

_SHORT_CAUSES: Final = {
    "power-lost": "were acknowledged before they were safe on disk",
    "taken-over": "had not reached the node that took over",
    "died-in-memory": "were acknowledged before they were written to a file",
    "acknowledged-alone": "were acknowledged with one copy, while the leader reached no follower",
    "gap-after-power-cut": "are still on a replica, but out of the readers' reach since the power cut",
    "past-the-index": "are in the log, but the index of their queue skips them",
    "position-reused": "were skipped by consumers, which had read discarded messages at the same offsets",
    "unknown": "were lost for no known cause",
}
"""By the name of a cause. For any other cause, the row has the sentences of its run's verdict."""


def cause_line(row: Row, settings: Sequence[ShownSetting] = ()) -> str:
    """Return sentences about a row that has not passed; else an empty text. `settings` are those of its run."""
    result = result_of(row)
    if result is Result.LOSS:
        return " ".join(filter(None, (_cause_of_loss(row, settings), _promotion(row))))
    if result is Result.LONG_DOWNTIME:
        return "Producers or consumers stalled for longer than --downtime allows."
    if result is Result.AT_RISK and row.evidence and not row.contradicted_by:
        return row.evidence.text
    if row.contradicted_by and row.promise:
        return sentence(row.promise)
    return sentence(row.reason)


def _cause_of_loss(row: Row, settings: Sequence[ShownSetting]) -> str:
    by_name: dict[str, list[Cause]] = {}
    for cause in row.causes:
        by_name.setdefault(cause.name, []).append(cause)
    is_complete = sum(cause.messages for cause in row.causes) == row.lost
    if not is_complete or not by_name.keys() <= _SHORT_CAUSES.keys() or row.known_losses:
        return sentence(row.reason)
    sentences = []
    for name, causes in by_name.items():
        subject = "The messages" if len(by_name) == 1 else f"Some messages ({sum(one.messages for one in causes):,})"
        responsible = listed(dict.fromkeys(_responsible(causes, settings)))
        sentences.append(f"{subject} {_SHORT_CAUSES[name]}{responsible and f', because {responsible}'}.")
    return " ".join(sentences)


def _responsible(causes: Sequence[Cause], settings: Sequence[ShownSetting]) -> Iterator[str]:
    """Yield a clause for each setting that would have avoided a loss, with its present value if all nodes have one."""
    for key, safe_value in (pair for cause in causes for pair in cause.remedy.settings.items()):
        values = {setting.value for setting in settings if setting.name == key}
        is_plain = len(values) == 1 and values.isdisjoint((safe_value, UNLIMITED, ""))
        yield f"`{key}` is `{values.pop()}`" if is_plain else f"`{key}` is not `{safe_value}`"


def _promotion(row: Row) -> str:
    if not row.lost_by_promotion:
        return ""
    which = "them" if row.lost_by_promotion == row.lost else many(row.lost_by_promotion, "message")
    return f"You lose {which} only if you promote a follower, as the lab did, rather than wait for the old leader."
