"""The type for something that may affect a cluster and that `lab audit` could not check, such as a script.

Each is reported as a finding.
"""

import hashlib
from dataclasses import dataclass
from enum import Enum, StrEnum, auto
from typing import Any

from lab.advice.findings.forecast import Failure
from lab.plan.settings.formats.text_files import Place


class UnjudgedKind(StrEnum):
    """What was not judged. The values are the ids of the findings."""

    FILE = "not-read"  # also a part of one: a profile, a resource or a command of a script
    SETTING = "left-out"
    TOPIC_OR_CLUSTER = "not-audited"
    NODE = "not-told"  # its settings are unknown
    SOURCE = "code-not-read"  # a client's source code, or a value in it; a baseline compares its lines instead
    BROKER = "unknown-broker"  # a product that the lab does not know


class Relevance(Enum):
    """How much an unjudged item takes from the result."""

    DECIDING = auto()  # it creates a topic or gives a deciding value, so the audit cannot pass
    MINOR = auto()  # as far as the lab can tell, it does neither
    DEVELOPMENT = auto()  # it is meant for tests, examples or development


@dataclass(frozen=True, slots=True)
class UnjudgedItem:
    """The texts are clauses, and quote no value that may be a secret."""

    kind: UnjudgedKind
    place: Place
    what: str  # "a script creates the topic refunds"
    relevance: Relevance
    next_step: str = ""  # how to get it judged
    command: str = ""  # the complete command for that
    digest: str = ""
    """The `digest_of` the text that was not judged. A baseline with an equal one has the same, wherever it is."""
    cost: str = ""  # if that of its rule does not fit
    topics: tuple[str, ...] = ()  # those that it concerns; empty if it is about the whole cluster
    harmed_by: tuple[frozenset[Failure], ...] = ()  # as of a `Finding`
    doubts_guess: bool = False  # a comparison with a baseline settles that guess itself
    parts: tuple[UnjudgedItem, ...] = ()  # one for each of several settings, so that a baseline finds the changed one

    def to_json(self) -> dict[str, Any]:
        """Return the unjudged item as plain JSON values."""
        return {
            "id": self.kind.value,
            "where": str(self.place),
            "what": self.what,
            "weight": self.relevance.name.lower(),
            "next_step": self.next_step or None,
            "command": self.command or None,
        }


def digest_of(*texts: str) -> str:
    """Return a checksum of texts that ignores their line endings, empty lines and lines with only a comment."""
    lines = (line.rstrip() for text in texts for line in text.splitlines())
    content = "\n".join(line for line in lines if line and not line.lstrip().startswith("#"))
    return hashlib.sha256(content.encode(errors="replace")).hexdigest()
