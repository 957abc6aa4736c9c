"""Parts of facts, made directly. Times are in seconds."""

from dataclasses import replace

import numpy as np

from checkers.facts.facts import gather
from checkers.facts.faults.nemesis_events import Proof
from checkers.facts.faults.older_faults import effects_by_name
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.observations import Observed, Status
from tests.unit.checkers.phrases import Teller
from tests.unit.checkers.programs.recordings import ns
from tests.unit.checkers.raft import RaftStory
from tests.unit.checkers.story import GROUP


def instants(*seconds):
    return np.array([ns(second) for second in seconds], dtype=np.int64)


def span(begin, end):
    return ns(begin), ns(end)


def fault(kind, *targets, at=(10, 11, 20, 21), **fields):
    """Return a proven fault. `at` has the beginning and the end of its injection and of its healing."""
    times = map(ns, at)
    window = RecordedFault(
        f"{kind}@{at[0]}", kind, "", targets, "", *times, Proof.TRUE, Proof.TRUE, True, False, (0,), {}
    )
    effects = effects_by_name(kind, fields.get("asked", ""))
    return replace(window, **{"effects": effects, **fields})


def status(node, asked, took=0, **fields):
    """Return the answer of a ready follower in term 1, with these fields changed."""
    answer = Status(0, node, GROUP, "1", ns(asked), ns(asked + took), True, role="follower", term=1, ready=True)
    return replace(answer, **fields)


def facts_of(phrases="wait 1 ms", faults=None, statuses=(), routes=(), claims=(), **meta):
    """Return the facts of a Raft group of three. Faults, statuses and routes replace those of the phrases."""
    story = RaftStory(**meta)
    if claims:
        story.events[0].value["claims"] = story.history().meta.claims.to_json() | claims
    Teller(story, None).tell(phrases)
    story.events.sort(key=lambda event: event.time)
    for index, event in enumerate(story.events):
        event.index = index
    facts = gather(story.history())
    observed = Observed(statuses=statuses, routes=routes) if statuses or routes else facts.observed
    return replace(facts, faults=facts.faults if faults is None else tuple(faults), observed=observed)
