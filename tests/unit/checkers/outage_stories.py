"""Histories in which sends fail for a time."""

from tests.unit.checkers.story import NODES, Story

PERIOD_S = 0.1


def send(story, number, answer):
    """Let a send begin, and end with `!STATUS`, `x` (refused), `?` (no answer) or `<` (SEND_OK)."""
    text = f"s({number})@{number}{answer}" if answer[0] == "!" else f"s({number})"
    kind = "<" if answer[0] == "!" else answer
    story.tell(f"{number}>s({number}) {number}{kind}{text}" + (f"@{number}" if answer == "<" else ""))


def history_of(answers, faults, *other_answers, **meta):
    """Return the events of a load that sends every tenth of a second. `answers` has (seconds, answer from then on),
    `faults` has (seconds, name). For each of `other_answers` another queue gets as many sends."""
    story = Story(**meta)
    pending = list(faults)
    queues = [f"t/broker-a/{number}" for number in range(1 + len(other_answers))]
    for number in range(300):
        at = number * PERIOD_S
        while pending and pending[0][0] <= at + 1e-9:
            story.at(at).fault(pending.pop(0)[1], "partition", targets=[NODES[0]], lasts=0.001)
        story.at(at + 0.01)
        for story.queue, changes in zip(queues, (answers, *other_answers), strict=True):
            answer = next(answer for since, answer in reversed(changes) if since <= at + 1e-9)
            send(story, 1000 * queues.index(story.queue) + number, answer)
    return story.drain("[]").events


CUT_THEN_LOST = ([(0, "<"), (5, "!FLUSH_SLAVE_TIMEOUT"), (12, "x"), (16, "<")], [(5, "cut"), (12, "lost")])
