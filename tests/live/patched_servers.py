"""Starts a real server with the files of an audit's example, in a network and with a /var/lib of its own."""

import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
from types import SimpleNamespace

from lab.systems.kafka.java_command import java
from lab.systems.kafka.servers import CLUSTER_ID
from lab.systems.rabbitmq.server import environment
from lab.systems.rocketmq.apache import release
from lab.systems.rocketmq.apache.jvm_programs import java_program
from lab.systems.servers import server_folder

VERSIONS = {"nats": "2.12.1", "valkey": "9.1.0", "rabbitmq": "4.2.5", "kafka": "4.1.0", "rocketmq": "5.3.3"}
PATIENCE_S = 120
ISOLATION = "ip link set lo up; mount -t tmpfs none /var/lib; mkdir /var/lib/nats /var/lib/valkey"


def prints(folder, text, *commands):
    """Run a script, and return whether it prints a text before it ends. All its processes end with it."""
    script = "\n".join([ISOLATION, *(one if isinstance(one, str) else shlex.join(map(str, one)) for one in commands)])
    argv = ["timeout", str(PATIENCE_S), "unshare", "-rnm", "sh", "-ec", script]
    options = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True, "start_new_session": True}
    with subprocess.Popen(argv, cwd=folder, **options) as shell:
        try:
            for line in shell.stdout:
                sys.stdout.write(line)  # pytest shows it after a failure
                if text in line:
                    return True
            return False
        finally:
            os.killpg(shell.pid, signal.SIGKILL)


def _nats(folder):
    return prints(
        folder, "Server is ready", [server_folder("nats", VERSIONS["nats"]) / "nats-server", "-c", "nats.conf"]
    )


def _valkey(folder):
    program = server_folder("valkey", VERSIONS["valkey"]) / "bin/valkey-server"
    has_started = prints(folder, "Ready to accept connections", [program, "valkey.conf"])
    return has_started and prints(folder, "+monitor", [program, "sentinel.conf", "--sentinel"])


def _rabbitmq(folder):
    """The node starts without its peers, and imports the definitions, which then need their virtual host."""
    libraries = server_folder("rabbitmq", VERSIONS["rabbitmq"]) / "lib"
    conf = folder / "rabbitmq.conf"
    definitions = folder / "definitions.json"
    definitions.write_text(json.dumps({"vhosts": [{"name": "/"}]} | json.loads(definitions.read_text())))
    more = f"log.console = true\nload_definitions = {definitions}\n"
    conf.write_text(re.sub(r"(?m)^cluster_formation.*", "", conf.read_text()) + more)
    node = SimpleNamespace(folder=folder, address="127.0.0.1", store="/var/lib/rabbitmq")
    variables = [f"{name}={value}" for name, value in environment(node, libraries).items()]
    return prints(folder, "Server startup complete", ["env", *variables, libraries / "rabbitmq/sbin/rabbitmq-server"])


def _kafka(folder):
    """One controller and one broker start, with addresses that exist here."""
    command = java(VERSIONS["kafka"])
    lines = []
    for name, listener in (("controller", "CONTROLLER://localhost:9093"), ("broker-1", "PLAINTEXT://localhost:9092")):
        with (folder / f"{name}.properties").open("a") as file:
            file.write(f"listeners={listener}\ncontroller.quorum.voters=11@localhost:9093\nlog.dirs=/var/lib/{name}\n")
        lines.append([*command, "kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", f"{name}.properties"])
    server = [*command, "-Dorg.slf4j.simpleLogger.defaultLogLevel=info", "kafka.Kafka"]
    controller = f"{shlex.join([*server, 'controller.properties'])} > controller.log 2>&1 &"
    return prints(folder, "Kafka Server started", *lines, controller, [*server, "broker-1.properties"])


def _rocketmq(folder):
    """A master and a slave start without their name servers."""
    for name in ("broker-a-0", "broker-a-1"):
        (home := folder / name).mkdir()
        shutil.copy(folder / f"{name}.conf", home / "broker.conf")
        program = java_program(release.resolve(VERSIONS["rocketmq"], "server"), "broker", home)
        variables = (f"{key}={value}" for key, value in program.env.items())
        if not prints(home, "boot success", ["env", *variables, *program.argv]):
            return False
    return True


STARTS = {"nats": _nats, "valkey": _valkey, "rabbitmq": _rabbitmq, "kafka": _kafka, "rocketmq": _rocketmq}
"""Each returns whether the server starts with the files of a folder."""
