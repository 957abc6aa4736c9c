"""Builds the `java` command that runs the servers and tools of a Kafka release."""

from lab.systems.downloads.class_archives import ClassArchive
from lab.systems.downloads.jvm_locale import locale_prefix
from lab.systems.servers import server_folder
from lab.systems.toolchains.java_releases import UNVERIFIED
from lab.systems.toolchains.jdk import java_program

JVM = ("-Xmx384m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", *UNVERIFIED)
LOG_TIMES = (
    "-Dorg.slf4j.simpleLogger.showDateTime=true",
    "-Dorg.slf4j.simpleLogger.dateTimeFormat=yyyy-MM-dd'T'HH:mm:ss.SSS",
)


def jvm() -> list[str]:
    return [*locale_prefix(), java_program() or "java", *JVM]


def class_archive(version: str) -> ClassArchive:
    """Return the archive for the command of `java`."""
    return ClassArchive(java_program() or "java", server_folder("kafka", version))


def java(version: str) -> list[str]:
    return [*jvm(), *LOG_TIMES, "-cp", f"{server_folder('kafka', version)}/*"]
