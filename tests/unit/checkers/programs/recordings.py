"""Short ways to write what the lab records about users' programs. Times are in seconds, and each letter is a key."""

from collections import Counter

from checkers.programs.faults import FaultTimes
from checkers.programs.observations import GroupState, KeyMessages, Keys, PendingSpan, Start, TopicReading
from checkers.programs.older_kills import with_judged_kills
from checkers.programs.recording import Recording


def ns(seconds):
    return round(seconds * 1e9)


def times(*seconds):
    return [ns(second) for second in seconds]


def fault(at, healed=None, name="f1", spec="kill:leader", **fields):
    return FaultTimes(name, spec, "", False, ns(at), None if healed is None else ns(healed), **fields)


def produced(keys, first=1.0, name="producer"):
    """Return the start of a producer, and one acknowledged key in each second from `first` on."""
    lines = [Keys(t_ns=ns(first + number), program=name, acknowledged=(key,)) for number, key in enumerate(keys)]
    return [Start(t_ns=ns(first - 0.1), program=name, acknowledges=True), *lines]


def consumed(keys, first=1.5, name="consumer"):
    """Return the start of a consumer, and one handled key in each second from `first` on."""
    lines = [Keys(t_ns=ns(first + number), program=name, handled=(key,)) for number, key in enumerate(keys)]
    return [Start(t_ns=ns(first - 0.1), program=name, handles=True), *lines]


def reading(keys, topic="t", bodies=1, **fields):
    """Return a read of a topic that has these keys in one queue."""
    messages = {}
    for key, count in Counter(keys).items():
        places = [("t/p/0", offset) for offset, other in enumerate(keys) if other == key]
        messages[key] = KeyMessages(places, {0: count}, bodies)
    return TopicReading(t_ns=ns(99), topic=topic, keys=messages, **fields)


def group(count, *spans, name="g", **fields):
    """Return a consumer group that holds `count` messages, in these spans of positions if any are given."""
    ranges = tuple(PendingSpan("p", *span) for span in spans) or None
    return GroupState(group=name, held=count, unacknowledged=count, ranges=ranges, **fields)


def recording(*observations):
    return with_judged_kills(Recording(sorted(observations, key=lambda seen: seen.t_ns)))


def consumer(keys, first=1.5, name="consumer"):
    return recording(*consumed(keys, first, name)).program(name)
