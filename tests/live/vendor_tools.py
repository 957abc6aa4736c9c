"""The vendors' command-line tools under their usual names, as scripts that run them from the downloaded servers."""

import shlex
import shutil

import pytest

from lab.errors import SetupError
from lab.systems.downloads.downloading import run_tool
from lab.systems.kafka.java_command import jvm
from lab.systems.rabbitmq.server import COOKIE
from lab.systems.rocketmq.apache import release
from lab.systems.rocketmq.apache.jvm_programs import java_program
from lab.systems.servers import server_folder
from tests.servers import server_or_skip

KAFKA_CLASSES = {
    "kafka-configs.sh": "kafka.admin.ConfigCommand",
    "kafka-topics.sh": "org.apache.kafka.tools.TopicCommand",
    "kafka-reassign-partitions.sh": "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
    "kafka-features.sh": "org.apache.kafka.tools.FeatureCommand",
    "kafka-metadata-quorum.sh": "org.apache.kafka.tools.MetadataQuorumCommand",
}


def install_tools(system, version, folder):
    """Write the tools of a system into a new folder. rabbitmqctl asks the node that RABBITMQ_NODENAME names."""
    folder.mkdir()
    if system != "rocketmq":
        server_or_skip(system, version)
    try:
        tools = _TOOLS[system](version, folder)
    except (SetupError, release.ReleaseMissing) as error:
        pytest.skip(f"this machine lacks the tools of {system} {version}: {error}")
    for name, words in tools.items():
        (folder / name).write_text(f'#!/bin/sh\nexec {shlex.join(map(str, words))} "$@"\n')
        (folder / name).chmod(0o755)


def install_nats_program(folder):
    """Link the program nats into a folder of tools. Building it takes minutes, so it has to be on the PATH."""
    if (program := shutil.which("nats")) is None:
        pytest.skip("this machine lacks the program nats: go install github.com/nats-io/natscli/nats@latest")
    (folder / "nats").symlink_to(program)


def _kafka(version, folder):
    goal = release.COPY_GOAL.removesuffix("-dependencies")
    artifact = f"org.apache.kafka:kafka-tools:{version}"
    run_tool(["mvn", "-B", goal, f"-Dartifact={artifact}", f"-DoutputDirectory={folder}"], "Maven", folder)
    java = [
        *jvm(),
        "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
        "-cp",
        f"{server_folder('kafka', version)}/*:{folder}/*",
    ]
    return {name: [*java, main] for name, main in KAFKA_CLASSES.items()}


def _rocketmq(version, folder):
    program = java_program(release.resolve(version, "server"), "namesrv", folder)
    conf = folder / "home/conf"
    (conf / "logback_namesrv.xml").rename(conf / "logback_tools.xml")
    variables = [f"{name}={value}" for name, value in program.env.items()]
    java = [
        release.java(),
        "-XX:TieredStopAtLevel=1",
        f"-Duser.home={folder}",
        "-cp",
        release.resolve(version, "client").classpath,
    ]
    return {"mqadmin": ["env", *variables, *java, "org.apache.rocketmq.tools.command.MQAdminStartup"]}


def _rabbitmq(version, folder):
    libraries = server_folder("rabbitmq", version) / "lib"
    variables = [
        f"PATH={libraries}/erlang/bin:/usr/bin:/bin",
        f"HOME={folder}",
        f"ERL_ROOTDIR={libraries}/erlang",
        "RABBITMQ_USE_LONGNAME=true",
        f"RABBITMQ_CTL_ERL_ARGS=-setcookie {COOKIE} +S 1:1 +sbwt none",
    ]
    return {
        name: ["env", *variables, libraries / "rabbitmq/sbin" / name] for name in ("rabbitmqctl", "rabbitmq-queues")
    }


_TOOLS = {
    "kafka": _kafka,
    "rocketmq": _rocketmq,
    "rabbitmq": _rabbitmq,
    "valkey": lambda version, folder: {"redis-cli": [server_folder("valkey", version) / "bin/valkey-cli"]},
    "nats": lambda version, folder: {},
}
