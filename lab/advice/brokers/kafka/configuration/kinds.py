"""Tells by its content what a user's Kafka file configures, such as a broker or a client, and parses its properties."""

import functools
import re
import string
import textwrap
from collections.abc import Callable
from enum import Enum, auto
from typing import Final

from lab.advice.config_parsing.file_reading import Entry, Part, Reading
from lab.errors import SetupError
from lab.plan.settings.formats.properties import java_properties
from lab.plan.settings.formats.text_files import TextFile
from lab.systems.kafka.settings import UNCLEAN_INTERVAL
from lab.systems.servers import has_client_library
lazy from lab.systems.kafka.setting_names import documented_names

SERVER_KEYS: Final = re.compile(
    r"process\.roles|(node|broker)\.id|log\.(dirs?|retention\..*|flush\..*)|zookeeper\.connect|controller\.quorum\..*"
    r"|advertised\.listeners|default\.replication\.factor|offsets\.topic\..*"
)
CLIENT_KEYS: Final = re.compile(
    r"bootstrap\.servers|acks|(key|value)\.(de)?serializer|enable\.(auto\.commit|idempotence)|auto\.offset\.reset"
    r"|linger\.ms|group\.id|metadata\.broker\.list|request\.required\.acks|enable\.auto\.offset\.store"
    r"|message\.send\.max\.retries|queue\.buffering\.max\.\w+"
)
TOPIC_KEYS: Final = re.compile(
    r"cleanup\.policy|(retention|segment)\.(ms|bytes)|min\.insync\.replicas|flush\.(messages|ms)"
    r"|unclean\.leader\.election\.enable|replication[.-]factor"
)
ANY_KEY: Final = re.compile(rf"\n[ \t]*+(?:spring\.|{SERVER_KEYS.pattern}|{CLIENT_KEYS.pattern}|{TOPIC_KEYS.pattern})")
OTHER_PROGRAMS: Final = re.compile(r"key\.converter|connector\.class|clusters|kafkastore\..*|ksql\..*")
"""Keys of Kafka Connect, MirrorMaker and the like, whose files name bootstrap servers too."""
DESCRIPTION: Final = re.compile(r"^[ \t]*Topic:[ \t]*(\S+)[ \t].{0,80}?PartitionCount:", re.MULTILINE)
SPRING_YAML: Final = re.compile(
    r"""^["']?spring(?:\.[\w.]*kafka\b|["']?:(?:.*\n(?=[ \t#\n]))*?.*\bkafka["']?[.:])""", re.MULTILINE
)
"""The key "kafka" in the block "spring", which ends at the next line without indentation."""


class Kind(Enum):
    """What a file configures."""

    SERVER = auto()
    TOPIC = auto()
    DESCRIPTION = auto()  # the output of kafka-topics --describe
    CLIENT = auto()
    SPRING = auto()


def kind_of(file: TextFile) -> Kind | None:
    """Return what a file configures; None if it is not Kafka's."""
    name = file.name.lower()
    if name.endswith((".yml", ".yaml", ".json")) and "spring" not in file.text and "PartitionCount" not in file.text:
        return None
    text = "\n".join(file.lines)
    if name.endswith((".yml", ".yaml")):
        return Kind.SPRING if SPRING_YAML.search(textwrap.dedent(text)) else None
    if "PartitionCount" in text and DESCRIPTION.search(text):
        return Kind.DESCRIPTION
    if name.endswith(".json") or not ANY_KEY.search(f"\n{text}"):
        return None
    keys = re.findall(r"(?m)^[ \t]*([\w.-]+)[ \t=:]", text)
    if any(re.match(r"spring\.(cloud\.stream\.)?kafka\.", key) for key in keys):
        return Kind.SPRING
    if any(map(OTHER_PROGRAMS.fullmatch, keys)):
        return None
    kinds = ((Kind.SERVER, SERVER_KEYS), (Kind.CLIENT, CLIENT_KEYS), (Kind.TOPIC, TOPIC_KEYS))
    kind = next((kind for kind, pattern in kinds if any(map(pattern.fullmatch, keys))), None)
    return Kind.SERVER if kind is Kind.TOPIC and name.endswith("server.properties") else kind


def properties_of(reading: Reading, file: TextFile, *, is_of_client: bool = False) -> Part:
    """Return the settings of a file as Kafka reads them: the last value of a key counts, without blanks around it."""
    reading.used.add(file.name)
    try:
        settings = java_properties(file)
    except ValueError as error:
        if is_of_client:
            reading.cannot_read_client(file, str(error))
        else:
            reading.refuse(file.where(), str(error))
        settings = []
    entries = {key: Entry(key, plain_value(value), file, line) for key, value, line in settings}
    reading.ledger.enter(entries.values())
    return Part(file, entries)


def plain_value(text: str) -> str:
    """Return a value without the ASCII blanks around it or a plus sign, and a boolean in lower case."""
    value = re.sub(r"\A\+(?=\d+\Z)", "", text.strip(string.whitespace))
    return value.lower() if value.lower() in ("true", "false") else value


def known_by(version: str, kind: str) -> Callable[[str], bool]:
    """Return whether a version of Kafka has a setting of a "broker" or a "topic". Without that version on this machine
    every dotted name counts, and the start of a run checks it."""

    @functools.cache
    def names() -> frozenset[str]:
        if not has_client_library("kafka"):
            return frozenset()
        try:
            return frozenset([*documented_names(version, kind), *([UNCLEAN_INTERVAL] if kind == "broker" else ())])
        except SetupError, OSError:
            return frozenset()

    return lambda name: name in names() if names() else re.fullmatch(r"\w+(\.\w+)+", name) is not None
