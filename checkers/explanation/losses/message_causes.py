"""Lists the cause of each lost message as data, and sums up the messages by cause for the verdict."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from checkers.explanation.losses.loss_faults import blames, explained_losses
from checkers.facts.facts import Facts
from checkers.results.summary import Cause


@dataclass(frozen=True, slots=True)
class MessageCause:
    """Why the message of the send `row` was lost or never handled. `faults` has the ids of the faults that are proven
    to have cost it, in the order of time, and `settings` what would have avoided that. Both may be empty."""

    row: int
    value: str
    name: str
    faults: tuple[str, ...]
    settings: Mapping[str, str]


def causes_of_lost(facts: Facts) -> list[MessageCause]:
    """Return the cause of each acknowledged message that is lost. Its name is `unknown` if none is proven."""
    values = facts.history.values
    sends = facts.history.sends
    return [
        MessageCause(
            row,
            values[sends.value[row]],
            explanation.cause,
            blame.faults if blame.is_proven else (),
            explanation.change.to_table(),
        )
        for loss, explanation in explained_losses(facts)
        for row, blame in zip(loss.rows.tolist(), blames(facts, loss.rows), strict=True)
    ]


def totals(facts: Facts, messages: Iterable[MessageCause], outcome: str) -> list[Cause]:
    """Return an entry for all messages with the same cause, faults and settings, the largest first."""
    rows: dict[tuple[str, tuple[str, ...], tuple[tuple[str, str], ...]], list[int]] = {}
    for message in messages:
        rows.setdefault((message.name, message.faults, tuple(message.settings.items())), []).append(message.row)
    struck = {fault.id: fault.inject_end for fault in facts.faults}
    causes = []
    for (name, faults, settings), mine in rows.items():
        age_s = None
        during = 0
        if faults:
            ages = (struck[faults[-1]] - facts.history.events.time[facts.history.sends.returned[mine]]) / 1e9
            age_s = round(max(0.0, float(ages.min())), 3), round(max(0.0, float(ages.max())), 3)
            during = int((ages < 0).sum())
        causes.append(Cause(name, outcome, len(mine), faults, age_s, during, dict(settings)))
    return sorted(causes, key=lambda cause: -cause.messages)
