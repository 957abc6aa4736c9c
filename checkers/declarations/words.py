"""`Words`: what the broker under test calls its parts, such as "master" or "leader", so that reports use its terms."""

import msgspec


class Words(msgspec.Struct, frozen=True):
    """What the system calls its parts, for sentences: nouns in the singular, whose plural ends with an s.
    `acknowledgement` is the name of the answer that promises a message; it is empty if that has none."""

    leader: str = "leader"
    follower: str = "follower"
    term: str = "term"
    topic: str = "topic"
    queue: str = "queue"
    position: str = "position"
    acknowledgement: str = ""

    @property
    def acknowledged(self) -> str:
        """Return the participle for a send that got the promise, as in "3 sends were acknowledged"."""
        return f"answered {self.acknowledgement}" if self.acknowledgement else "acknowledged"

    @property
    def an_acknowledgement(self) -> str:
        """Return the name of one answer that promises a message, with its article if it needs one."""
        return self.acknowledgement or "an acknowledgement"

    @property
    def acknowledgements(self) -> str:
        """Return the name of several answers that promise a message."""
        return self.acknowledgement or "acknowledgements"
