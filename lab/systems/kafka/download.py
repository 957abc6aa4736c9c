"""Fetches the jars of Apache Kafka with Maven, or takes those of an unpacked release."""

import contextlib
import io
import re
import zipfile
from functools import partial
from pathlib import Path
from typing import Final

from lab.errors import PlanError, SetupError
from lab.plan.system_names import ENTRIES
from lab.systems.downloads.downloading import Server, ToolFailed, UsersServer
from lab.systems.interface.versions import version_numbers
from lab.systems.toolchains.maven import artifact_versions, copy_dependencies

KAFKA_POM: Final = """<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>brokerlab</groupId><artifactId>kafka</artifactId><version>1</version><packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>{version}</version>
    </dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version></dependency>
  </dependencies>
</project>
"""
TOOLS_POM: Final = """<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>brokerlab</groupId><artifactId>kafka-tools</artifactId><version>1</version><packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId><artifactId>kafka-tools</artifactId><version>{version}</version>
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>
    </dependency>
  </dependencies>
</project>
"""
TOOLS_FOLDER: Final = "tools"
"""Holds the jar of Kafka's scripts below those of the server, so that it is not on the server's class path."""
NEEDED_LIBRARIES: Final = ("kafka-clients", "scala-library")
"""Every release has them. Gradle's core/build/libs has only the server's own jar."""
LOGGING_JAR: Final = "logging.jar"
LOG_SETTINGS: Final = {
    "log4j.properties": (
        "log4j.rootLogger=INFO,err log4j.appender.err=org.apache.log4j.ConsoleAppender "
        "log4j.appender.err.Target=System.err log4j.appender.err.layout=org.apache.log4j.TTCCLayout"
    ),
    "log4j2.properties": (
        "rootLogger.level=INFO rootLogger.appenderRef.err.ref=err appender.err.type=Console appender.err.name=err "
        r"appender.err.target=SYSTEM_ERR appender.err.layout.type=PatternLayout "
        r"appender.err.layout.pattern=[%t]\u0020%p\u0020%c\u0020-\u0020%m%n"
    ),
}
"""An unpacked release logs through Log4j. With these files it writes to stderr, as the downloaded jars do."""


def _fetch(version: str, scratch: Path) -> None:
    try:
        copy_dependencies(KAFKA_POM.format(version=version), scratch)
    except ToolFailed as failure:
        raise SetupError(f"mvn could not download it: {failure.reason}") from None
    (scratch / TOOLS_FOLDER).mkdir()
    with contextlib.suppress(ToolFailed):  # only a plan's commands need it, and those name the tool that is missing
        copy_dependencies(TOOLS_POM.format(version=version), scratch / TOOLS_FOLDER)
        (scratch / TOOLS_FOLDER / "server").rename(scratch / "server" / TOOLS_FOLDER)


def _recognize(path: Path) -> UsersServer:
    home = path.parent.parent if path.is_file() else path  # of bin/kafka-server-start.sh
    jars = sorted(home.glob("libs/*.jar")) or sorted(home.glob("*.jar"))
    releases = [found[1] for jar in jars if (found := re.match(r"kafka_2\.\d+-(\d+(?:\.\d+)+)", jar.name))]
    missing = [] if releases else ["kafka_2.13"]
    missing += [name for name in NEEDED_LIBRARIES if not any(jar.name.startswith(f"{name}-") for jar in jars)]
    if missing:
        raise PlanError(
            f"{path} is not an unpacked release of Kafka: it has no libs/{missing[0]}-VERSION.jar. In a checkout, run "
            "`./gradlew releaseTarGz`, and unpack the archive from core/build/distributions"
        )
    links = {jar.name: jar for jar in jars}
    # A file would be written through a link of the same name, into the user's folder.
    return UsersServer("kafka", releases[0], links, {} if LOGGING_JAR in links else {LOGGING_JAR: _logging_jar()})


def _logging_jar() -> bytes:
    log_settings = io.BytesIO()
    with zipfile.ZipFile(log_settings, "w") as archive:
        for name, settings in LOG_SETTINGS.items():
            archive.writestr(name, "\n".join(settings.split()))
    return log_settings.getvalue()


def _oldest_java(version: str) -> int:
    return 17 if version_numbers(version) >= (4,) else 8


ORIGIN: Final = "from Maven Central"
SERVER: Final = Server(
    ENTRIES["kafka"].default_release,
    _fetch,
    "confluent_kafka",
    "confluent-kafka>=2.17,<3",
    ORIGIN,
    partial(artifact_versions, "org.apache.kafka", "kafka_2.13"),
    _recognize,
    _oldest_java,
)
