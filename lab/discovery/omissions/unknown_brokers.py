"""Recognizes the brokers that the lab does not know, in deployments, in scripts and by their own files."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from lab.discovery.helm import CHART
from lab.discovery.layout import is_document
from lab.discovery.listing import WRITTEN, YAML
from lab.discovery.omissions.passages import Lines
from lab.findings.omission import Omission, Omitted, Weight, digest_of
from lab.settings.formats.text_files import Place, TextFile
from lab.systems.config_parsing.mentions import Extent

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
    digest: str  # as of an `Omission`

    def serves_clients_of(self, system: str) -> bool:
        """Return whether it can take the place of a system's servers, as Redpanda can that of Kafka's."""
        return self.product in _COMPATIBLE.get(system, ())

    def omission(self, weight: Weight) -> Omission:
        """Return the omission that names it."""
        what = f"{self.product} runs here, a broker that the lab does not know"
        step = "describe it in a system file, which `lab assess` runs"
        return Omission(Omitted.BROKER, self.place, what, weight, step, digest=self.digest)


def unknown_brokers(files: Sequence[TextFile]) -> Iterator[UnknownBroker]:
    """Yield such a broker for each workload, resource, chart or command that runs it, and for its own file."""
    for file in files:
        if product := _product_configured(file):
            yield UnknownBroker(product, file.place(), digest_of(file.text))
            continue
        if is_document(file.name) or not _has_product(file):
            continue
        keys = "name" if file.path.name in (CHART, "requirements.yaml") else "image|repository|chart|kind"
        lines = Lines(file)
        is_manifest = "apiversion" in lines.text
        digests: dict[str, list[str]] = {}
        first_lines: dict[str, int] = {}
        names = [(line, _image_of(command)) for line, command in lines.matches(_RUN)]
        if file.name.lower().endswith(YAML):
            names += [(line, text.partition(":")[2]) for line, text in lines.matches(_NAMED.format(keys=keys))]
        for line, name in names:
            if product := _product_named(name):
                first_lines.setdefault(product, line + 1)
                extent = lines.extent(Extent.RESOURCE if is_manifest else Extent.COMMAND, line)
                digests.setdefault(product, []).append(lines.digest(extent))
        for product, line in first_lines.items():
            yield UnknownBroker(product, file.place(line), digest_of(*sorted(digests[product])))


def _product_configured(file: TextFile) -> str | None:
    """Return the product whose server reads this file."""
    if named := _OWN_FILE.fullmatch(file.path.name):
        return _product_named(named[1])
    if not file.name.endswith(WRITTEN) and not (file.name.endswith(YAML) and "redpanda:" in file.text):
        return None
    return next((product for product, keys in _OWN_SETTINGS.items() if re.search(keys, file.text, re.MULTILINE)), None)


def _image_of(command: str) -> str:
    """Return the first argument of `docker run` that is neither an option nor the value of one."""
    words = iter(re.findall(r"""(?:"[^"]*"|'[^']*'|[^\s\\])+""", command.partition(" run")[2]))
    for word in words:
        if not word.startswith("-"):
            return str(word)
        if not _WITHOUT_VALUE.fullmatch(word):
            next(words, None)
    return ""


def _has_product(file: TextFile) -> bool:
    text = file.text.lower()
    return "kind: customresourcedefinition" not in text and any(word in text for word in _WORDS)


def _product_named(value: str) -> str | None:
    """Return the product of an image with its registry and tag, of a chart, or of a kind."""
    name = re.split("[:@}]", re.sub(r"^.*/|^\$\{\w+:?-", "", value.strip(" \"'")))[0]
    return next((product for product, names in PRODUCTS.items() if re.fullmatch(names, name)), None)
