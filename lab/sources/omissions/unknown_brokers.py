"""Recognizes the brokers that the lab does not know, in manifests, compose files and charts."""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from lab.findings.omission import Omission, Omitted, Weight, digest_of
from lab.settings.formats.text_files import TextFile
from lab.sources.helm import CHART
from lab.sources.listing import YAML
from lab.sources.omissions.passages import Lines
from lab.systems.reading.mentions import Extent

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
_WORDS: Final = (*(name.split()[0].lower() for name in PRODUCTS), "artemis", "amq-broker", "sn-platform", "pubsubplus")
_NAMED: Final = r"""(?:^[ \t-]*|[{{,] *)(?:{keys}): *["']?[^\s"',]+"""


def unknown_brokers(files: Sequence[TextFile]) -> Iterator[Omission]:
    """Yield an omission for each workload, resource or chart that runs such a broker."""
    for file in files:
        if not file.name.lower().endswith(YAML) or not _has_product(file):
            continue
        keys = "name" if file.path.name in (CHART, "requirements.yaml") else "image|repository|chart|kind"
        lines = Lines(file)
        is_manifest = "apiversion" in lines.text
        digests: dict[str, list[str]] = {}
        first_lines: dict[str, int] = {}
        for line, text in lines.matches(_NAMED.format(keys=keys)):
            if product := _product_named(text.partition(":")[2]):
                first_lines.setdefault(product, line + 1)
                extent = lines.extent(Extent.RESOURCE if is_manifest else Extent.COMMAND, line)
                digests.setdefault(product, []).append(lines.digest(extent))
        for product, line in first_lines.items():
            what = f"{product} runs here, a broker that the lab does not know"
            step = "describe it in a system file, which `lab assess` runs"
            digest = digest_of(*sorted(digests[product]))
            yield Omission(Omitted.BROKER, file.place(line), what, Weight.DECIDING, step, digest=digest)


def _has_product(file: TextFile) -> bool:
    text = file.text.lower()
    return "kind: customresourcedefinition" not in text and any(word in text for word in _WORDS)


def _product_named(value: str) -> str | None:
    """Return the product of an image with its registry and tag, of a chart, or of a kind."""
    name = re.split("[:@}]", re.sub(r"^.*/|^\$\{\w+:?-", "", value.strip(" \"'")))[0]
    return next((product for product, names in PRODUCTS.items() if re.fullmatch(names, name)), None)
