"""Reads the list of drills (shipped failure tests of RocketMQ), with their texts in English and Chinese."""

import functools
from collections.abc import Sequence
from enum import StrEnum
from pathlib import Path
from typing import Final

import msgspec

from lab.batch.origin import OriginPhrases
from lab.errors import PlanError
from lab.plan.shipped_plans import SHIPPED, SUFFIX
from lab.plan.synonyms import nearest

PREFIX: Final = "drills/"
FOLDER: Final = SHIPPED / PREFIX
ENGLISH: Final = "en"
CHINESE: Final = "zh"


class Extra(StrEnum):
    """A figure that only the drills show whose question is about it."""

    ELECTION = "election"
    SLAVE_READS = "slave-reads"
    CONSUMER_STALL = "consumer-stall"


class Texts(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """What is said about a drill in one language."""

    question: str
    answer: str
    advice: str


class Drill(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A drill, with its `texts` by language."""

    name: str
    texts: dict[str, Texts]
    needs_root: bool = False
    shows: Extra | None = None

    @property
    def plan(self) -> Path:
        """The file of its plan."""
        return FOLDER / f"{self.name}{SUFFIX}"

    def command(self, *, simulated: bool = False) -> str:
        """Return the command that runs it, without the options that choose a system. A simulation needs no root."""
        command = f"lab run {PREFIX}{self.name}"
        return f"{command} --sudo" if self.needs_root and not simulated else command


class Belief(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A common belief about RocketMQ, and the command that tests it."""

    command: str
    texts: dict[str, tuple[str, str]]  # by language, the belief and whether it is true


class PagePhrases(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The first paragraph and the headings of the drills' page in the manual."""

    purpose: str
    running: str
    beliefs: str
    beliefs_head: tuple[str, str, str]
    questions: str


class Phrases(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The headings, and the templates for measured figures, in one language."""

    introduction: str
    own_nodes: str
    simulated: str
    with_java_client: str
    separator: str
    colon: str
    not_run: str
    no_outage: str
    topic_down: str
    groups_down: str
    some_sends_fail: str
    unacknowledged: str
    all_acknowledged: str
    new_client_sends: str
    new_client_fails: str
    elected: str
    slave_reads: str
    consumers_stalled: str
    noticed: str
    noticed_within: str
    lost: str
    nothing_lost: str
    duplicates: str
    page: PagePhrases
    origin: OriginPhrases = OriginPhrases()


class Catalogue(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """All drills and beliefs in the order of their page, and the `phrases` by language."""

    drills: tuple[Drill, ...]
    beliefs: tuple[Belief, ...]
    phrases: dict[str, Phrases]


@functools.cache
def catalogue() -> Catalogue:
    """Return the shipped catalogue."""
    return msgspec.toml.decode((FOLDER / "catalogue.toml").read_bytes(), type=Catalogue)


def drills_named(arguments: Sequence[str]) -> list[Drill]:
    """Return the drills with these names, or all without any. An argument may have several names, separated by commas.
    Raises PlanError for an unknown name."""
    by_name = {drill.name: drill for drill in catalogue().drills}
    if not arguments:
        return list(by_name.values())
    names = [name.strip().removeprefix(PREFIX) for name in ",".join(arguments).split(",")]
    for name in names:
        if name not in by_name:
            raise PlanError(f"unknown drill {name!r}{nearest(name, by_name)}")
    return [drill for name, drill in by_name.items() if name in names]
