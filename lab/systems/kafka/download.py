"""Fetches the jars of Apache Kafka with Maven."""

from pathlib import Path
from typing import Final

from lab.systems.downloading import Server, run_tool
from lab.systems.kafka.settings import DEFAULT_VERSION
from lab.systems.rocketmq.apache.release import COPY_GOAL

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


def _fetch(version: str, scratch: Path) -> None:
    (scratch / "pom.xml").write_text(KAFKA_POM.format(version=version), encoding="utf-8")
    options = ["-DincludeScope=runtime", f"-DoutputDirectory={scratch / 'server'}"]
    run_tool(["mvn", "-B", "--strict-checksums", COPY_GOAL, *options], "Maven and Java 17", scratch)


ORIGIN: Final = "from Maven Central; needs Java 17 and Maven"
SERVER: Final = Server(
    ".".join(map(str, DEFAULT_VERSION)), _fetch, "confluent_kafka", "confluent-kafka>=2.6,<3", ORIGIN
)
