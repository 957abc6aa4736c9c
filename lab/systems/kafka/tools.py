"""Kafka's scripts, such as kafka-topics.sh, as the Java commands that they run."""

import zipfile
from functools import cache
from pathlib import Path
from typing import Final

from lab.errors import SetupError
from lab.systems.kafka.download import TOOLS_FOLDER
from lab.systems.kafka.java_command import jvm
from lab.systems.servers import server_folder

MAIN_CLASSES: Final = {
    "kafka-acls.sh": "AclCommand",
    "kafka-configs.sh": "ConfigCommand",
    "kafka-consumer-groups.sh": "ConsumerGroupCommand",
    "kafka-delete-records.sh": "DeleteRecordsCommand",
    "kafka-features.sh": "FeatureCommand",
    "kafka-get-offsets.sh": "GetOffsetShell",
    "kafka-leader-election.sh": "LeaderElectionCommand",
    "kafka-log-dirs.sh": "LogDirsCommand",
    "kafka-metadata-quorum.sh": "MetadataQuorumCommand",
    "kafka-reassign-partitions.sh": "ReassignPartitionsCommand",
    "kafka-topics.sh": "TopicCommand",
    "kafka-transactions.sh": "TransactionsCommand",
}
"""The class of each script, without its package, which differs between releases."""
QUIET: Final = "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"


def tools(version: str) -> dict[str, list[str]]:
    """Return the command of each script whose class the release has; none if the release is not on this machine."""
    try:
        jars = server_folder("kafka", version)
    except SetupError:
        return {}
    java = [*jvm(), QUIET, "-cp", f"{jars}/*:{jars / TOOLS_FOLDER}/*"]
    classes = _classes(jars)
    return {script: [*java, classes[name]] for script, name in MAIN_CLASSES.items() if name in classes}


@cache
def _classes(jars: Path) -> dict[str, str]:
    """Return the full name of each class in the jars of the server and of the tools, by its short name."""
    classes: dict[str, str] = {}
    for jar in (*jars.glob("kafka_2.*.jar"), *jars.glob("**/kafka-tools-*.jar")):
        with zipfile.ZipFile(jar) as archive:
            names = (entry.removesuffix(".class") for entry in archive.namelist() if entry.endswith(".class"))
            classes |= {name.rpartition("/")[2]: name.replace("/", ".") for name in names}
    return classes
