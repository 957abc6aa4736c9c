"""The nouns that a broker uses for its parts, such as "stream" for a topic, for the sentences of reports."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Words:
    """Nouns in the singular, whose plural ends with an s."""

    leader: str = "leader"  # the replica that takes the sends
    follower: str = "follower"  # any other replica
    term: str = "term"  # the time of one leader
    topic: str = "topic"  # what producers send to, such as a stream
    queue: str = "queue"  # an ordered part of a topic, such as a partition
    position: str = "position"  # of a message in its queue
    acknowledgement: str = ""  # the name of the answer that promises a message, if it has one
