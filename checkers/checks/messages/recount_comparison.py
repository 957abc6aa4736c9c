"""Compares what the checks say became of each message with the independent second count of `checkers.recount`.

If the two differ, the check acknowledged-survive cannot be valid.
"""

from typing import Final

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.fates import Fate
from checkers.facts.text import value_text
from checkers.recount import Difference, Recount
from checkers.results.reasons import ReasonKind
from checkers.results.verdict import Findings
from checkers.text.formatting import many

MAX_RECOUNTED: Final = 2_000_000
"""The recount is left out if a run has more sent and read messages together, since it is plain Python. Ten
minutes at the default rate have 600,000."""


def compare_with_recount(facts: Facts, findings: Findings) -> None:
    """Keep a check from being valid if the recount contradicts a fate. A broken history is unknown without it."""
    history = facts.history
    is_recounted = len(history.sends) + len(history.entries) <= MAX_RECOUNTED and not history.breaches
    findings.details["recounted"] = is_recounted
    if is_recounted and (differences := recount_differences(facts)):
        first = differences[0]
        example = f"{value_text(history, first.message)} counts as “{first.stated}”, but is “{first.expected}”"
        text = f"the lab's two counts differ for {many(len(differences), 'message')}; {example}"
        findings.doubt(text, ReasonKind.MISCOUNTED)


def recount_differences(facts: Facts) -> list[Difference]:
    """Return the messages about which the facts say something that the recount does not allow."""
    dumped: set[int] = set()
    for dumps in facts.replicas.final.values():
        dumped.update(*(dump.value.tolist() for dump in dumps))
    queues = np.unique(facts.send_queue).tolist()
    is_conclusive = all(queue >= 0 and facts.drain.is_conclusive_by_queue[queue] for queue in queues)
    recount = Recount(facts.history, dumped, is_read_doubted=not is_conclusive or facts.restart is not None)
    words = [fate.word for fate in Fate]
    reported = np.concatenate([facts.lost.lost, facts.lost.vanished, facts.lost.undecided])
    return list(recount.differences([words[fate] for fate in facts.fates.tolist()], set(reported.tolist())))
