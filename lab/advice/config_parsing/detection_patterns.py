"""Types for the patterns that spot a broker in files which the audit cannot parse, such as Helm charts and Terraform.

Each broker has its patterns in its own module ``detection_patterns``.
"""

import re
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from lab.advice.config_parsing.mentions import NOTHING, Mention
from lab.advice.config_parsing.saved_files import Saved
from lab.plan.settings.formats.text_files import TextFile


class Member(NamedTuple):
    """What the file of a server says about its place in a cluster."""

    name: Hashable  # no cluster has two servers with the same
    ties: frozenset[Hashable]  # servers that share one of these belong together


CHANGED_SETTINGS: Final = "changed settings"
"""The `Declaration.setting` of code that changes the settings of running servers or of their topics."""


class Declaration(NamedTuple):
    """Source code with which an application creates a topic, or changes settings."""

    pattern: str  # for code without comments, in its own case
    setting: str  # of the topic
    value: str  # empty if the code gives the setting a value that the lab cannot read
    is_weak: bool = False  # it keeps fewer than three copies, or only in memory; otherwise it asks for replicas


class DecidingWords(NamedTuple):
    """The words by which a baseline knows the lines of a program that may decide a loss. The patterns are for lower
    case, with an underscore between the words of a name such as autoAck."""

    own: str = NOTHING  # options and calls that count in any program
    common: str = NOTHING  # words that count only in a program that names the system or one of its libraries
    calls: str = NOTHING  # how the names of methods begin; they count likewise, and on an object such as `producer`
    libraries: tuple[str, ...] = ()  # plain texts that name a client, beside the cues of the known libraries


@dataclass(frozen=True, slots=True, kw_only=True)
class DetectionPatterns:
    """The patterns by which the files, images and settings of one system are recognized.

    The strings are regular expressions for text in lower case, apart from titles, words, notes and releases.
    """

    title: str = ""
    words: tuple[str, ...] = ()  # one of them is in the name of nearly every file, chart and image of the system
    servers: str = NOTHING  # the whole name of an image or a chart that runs servers
    kinds: str = NOTHING  # of the resources from which operators make servers
    topic_kinds: tuple[str, ...] = ()  # of those from which they make topics, policies and consumers
    unread_operators: Mapping[str, str] = field(default_factory=dict)  # by name, the API group as plain text
    keys: str = NOTHING  # settings that only servers have
    coordinators: str = NOTHING  # a line that only the files of nodes without messages have
    identity: str = NOTHING  # its group is the same in the files of all nodes of one cluster
    member: Callable[[str], Member | None] = lambda text: None  # tells more than `identity`, where a file has it
    options: str = NOTHING  # a command line or a variable that overrules the server's file
    mentions: tuple[Mention, ...] = ()  # what concerns a cluster wherever it stands; the first that fits counts
    hints: tuple[str, ...] = ()  # a file with a mention has one of these or of the words, as plain text
    client_keys: str = NOTHING  # the ends of the names of clients' deciding settings, as Spring spells them
    scripted_topics: Callable[[TextFile], Iterable[TextFile]] = lambda script: ()  # those that its commands create
    judged_commands: Callable[[Sequence[TextFile], Sequence[TextFile]], Iterable[TextFile]] = lambda files, topics: ()
    """Returns what the reader itself makes of the commands in these files, beside these files of topics."""
    clients: str = NOTHING  # found in the name of each package that sends or receives, whether the lab knows it or not
    declarations: tuple[Declaration, ...] = ()  # the first that is found counts
    deciding_words: DecidingWords = DecidingWords()  # noqa: RUF009
    archive: str = NOTHING  # the name of a release's archive, folder or image; its group is the version
    managed: Mapping[str, str] = field(default_factory=dict)  # by service, its resources in Terraform or CloudFormation
    managed_note: str = ""  # a sentence about dumps of such services
    unbuilt: Mapping[str, str] = field(default_factory=dict)  # by topology that the lab cannot build, its settings
    copies: str = NOTHING  # the names of the settings that ask for a number of nodes
    releases: tuple[str, ...] = ()
    """For each line of releases one that can be downloaded. It stands for a tag such as 4.1."""
    may_be_cache: bool = False  # many of its servers hold no messages
    stopped_by: tuple[Saved, ...] = ()  # its server does not start with a file that is saved so
    takes_any_indentation: bool = False  # its server skips a no-break space in front of a key
    reads_properties: bool = False  # Java reads its files, and its reader leaves their misread lines to the common rule
    follows_containers: bool = False
    """Whether its reader also follows the compose files and templates that start its servers."""
    sound_servers: Mapping[str, str] = field(default_factory=dict)
    """By name, the native files with which the audit judges clients whose cluster no file describes."""
    clients_are_rivals: bool = True  # whether its Spring settings alone make an assessment ask which system is meant

    def is_named_in(self, name: str) -> bool:
        """Return whether a path or a key has one of the words, and not only inside of another, as "gnats" has."""
        name = name.lower()
        return any(word in name and re.search(rf"(?<![a-z]){word}(?![a-z])", name) for word in self.words)
