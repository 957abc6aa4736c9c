"""Recognizes the brokers that the lab does not know, in deployments, in scripts and by their own files."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from lab.advice.config_parsing.mentions import Surroundings
from lab.advice.discovery.helm import CHART
from lab.advice.discovery.layout import is_document
from lab.advice.discovery.listing import WRITTEN, YAML
from lab.advice.discovery.unjudged.passages import Lines
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.plan.settings.formats.text_files import Place, TextFile

PRODUCTS: Final = {
    "Redpanda": r"redpanda",
    "Pulsar": r"pulsar(?:-all)?|pulsarbroker|pulsarcluster|sn-platform",
    "Dragonfly": r"dragonfly(?:db)?",
    "KeyDB": r"keydb",
    "Garnet": r"garnet",
    "Kvrocks": r"kvrocks",
    "ActiveMQ": r"activemq(?:-?(?:classic|artemis(?:-broker)?))?|artemis|amq-broker(?:-rhel\d)?",
    "AutoMQ": r"automq",
    "WarpStream": r"warpstream(?:[-_]agent)?",
    "EMQX": r"emqx(?:-enterprise)?",
    "Mosquitto": r"(?:eclipse-)?mosquitto",
    "HiveMQ": r"hivemq(?:4|-ce|-platform)?",
    "VerneMQ": r"vernemq",
    "NSQ": r"nsqd?",
    "LavinMQ": r"lavinmq",
    "NATS Streaming": r"nats-streaming",
    "Solace": r"solace-pubsub-\w+|pubsubplus",
    "Beanstalkd": r"beanstalkd",
}
"""By product, the whole name of its images, charts and resources, in lower case."""
_COMPATIBLE: Final = {
    "kafka": ("Redpanda", "AutoMQ", "WarpStream"),
    "nats": ("NATS Streaming",),
    "rabbitmq": ("LavinMQ",),
    "valkey": ("Dragonfly", "KeyDB", "Garnet", "Kvrocks"),
}
"""By system, the products that serve its clients."""
_WORDS: Final = (*(name.split()[0].lower() for name in PRODUCTS), "artemis", "amq-broker", "sn-platform", "pubsubplus")
_NAMED: Final = r"""(?:^[ \t-]*|[{{,] *)(?:{keys}): *["']?[^\s"',]+"""
_OWN_SETTINGS: Final = {
    "Pulsar": r"^(?:managedLedgerDefault\w+|brokerServicePort) *=",
    "Redpanda": r"^redpanda:\s*\n(?:[ #].*\n|\n){0,50}? +(?:data_directory|kafka_api|seed_servers):",
}
_OWN_FILE: Final = re.compile(r"(mosquitto|emqx|vernemq|lavinmq|nsqd|garnet)\.(?:conf|ini|cfg)")
_RUN: Final = r"\b(?:docker|podman|nerdctl) +(?:container +)?run\b(?:\\\n|[^\n;&|]){1,2000}"
_WITHOUT_VALUE: Final = re.compile(r"-[dit]+|--(?:rm|detach|init|privileged|interactive|tty|read-only)|-.*=.*")


@dataclass(frozen=True, slots=True)
class UnknownBroker:
    """A product that the lab does not know, and where it is deployed."""

    product: str
    place: Place
    digest: str  # as of an `UnjudgedItem`

    def serves_clients_of(self, system: str) -> bool:
        """Return whether it can take the place of a system's servers, as Redpanda can that of Kafka's."""
        return self.product in _COMPATIBLE.get(system, ())

    def unjudged_item(self, relevance: Relevance) -> UnjudgedItem:
        """Return the unjudged item which says that this broker runs in the source and is not judged."""
        what = f"{self.product} runs here, a broker that the lab does not know"
        step = "describe it in a system file, which `lab assess` runs"
        return UnjudgedItem(UnjudgedKind.BROKER, self.place, what, relevance, step, digest=self.digest)


def find_unknown_brokers(files: Sequence[TextFile]) -> Iterator[UnknownBroker]:
    """Yield the brokers that the lab does not know, such as Pulsar: one for each file that configures or runs one."""
    for file in files:
        if product := _product_configured(file):
            yield UnknownBroker(product, file.place(), digest_of(file.text))
        elif not is_document(file.name) and _mentions_product(file):
            yield from _brokers_run_by(file)


def _brokers_run_by(file: TextFile) -> Iterator[UnknownBroker]:
    """Yield each unknown broker that a file runs as an image, a chart, a resource or with `docker run`. It has the
    place of its first mention, and a checksum of all."""
    lines = Lines(file)
    names = [(line, _docker_run_image(command)) for line, command in lines.matches(_RUN)]
    if file.name.lower().endswith(YAML):
        keys = "name" if file.path.name in (CHART, "requirements.yaml") else "image|repository|chart|kind"
        names += [(line, text.partition(":")[2]) for line, text in lines.matches(_NAMED.format(keys=keys))]
    lines_by_product: dict[str, list[int]] = {}
    for line, name in names:
        if product := _product_named(name):
            lines_by_product.setdefault(product, []).append(line)
    extent = Surroundings.RESOURCE if "apiversion" in lines.text else Surroundings.COMMAND
    for product, indexes in lines_by_product.items():
        digests = sorted(lines.digest(lines.extent(extent, index)) for index in indexes)
        yield UnknownBroker(product, file.place(indexes[0] + 1), digest_of(*digests))


def _product_configured(file: TextFile) -> str | None:
    """Return the unknown broker whose configuration file this is, by its name or its keys; None for any other file."""
    if named := _OWN_FILE.fullmatch(file.path.name):
        return _product_named(named[1])
    if not file.name.endswith(WRITTEN) and not (file.name.endswith(YAML) and "redpanda:" in file.text):
        return None
    return next((product for product, keys in _OWN_SETTINGS.items() if re.search(keys, file.text, re.MULTILINE)), None)


def _docker_run_image(command: str) -> str:
    """Return the image of a `docker run` command: its first argument that is neither an option nor the value of one."""
    words = iter(re.findall(r"""(?:"[^"]*"|'[^']*'|[^\s\\])+""", command.partition(" run")[2]))
    for word in words:
        if not word.startswith("-"):
            return str(word)
        if not _WITHOUT_VALUE.fullmatch(word):
            next(words, None)
    return ""


def _mentions_product(file: TextFile) -> bool:
    """Return whether a file has the name of an unknown broker. A CustomResourceDefinition does not count."""
    text = file.text.lower()
    return "kind: customresourcedefinition" not in text and any(word in text for word in _WORDS)


def _product_named(value: str) -> str | None:
    """Return the unknown broker that an image (with registry and tag), a chart or a resource's kind names; None if it
    names none."""
    name = re.split("[:@}]", re.sub(r"^.*/|^\$\{\w+:?-", "", value.strip(" \"'")))[0]
    return next((product for product, names in PRODUCTS.items() if re.fullmatch(names, name)), None)
