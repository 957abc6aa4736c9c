"""Redis 6, which many files still name, in an image like that of `valkey`."""

import tempfile
from pathlib import Path

from lab.systems.toolchains.conda import fetch_from_conda_forge
from tests.stand_in_images import valkey

VERSION = "6.2.6"


def image(layer):
    with tempfile.TemporaryDirectory() as scratch:
        fetch_from_conda_forge("redis-server", VERSION, Path(scratch))
        layer.program(Path(scratch, "server/bin/redis-server"), "opt/redis/redis-server")
        layer.program(Path(scratch, "server/bin/redis-cli"), "usr/local/bin/redis-cli")
    layer.put("usr/local/bin/redis-server", valkey.SERVER.replace("valkey", "redis"))
    layer.put("usr/local/bin/redis-sentinel", link="/opt/redis/redis-server")
    layer.put("usr/local/bin/docker-entrypoint.sh", valkey.START.replace("valkey", "redis"))
    layer.accounts(("redis", 999, "/data"))
    layer.put("data", owner=999)
    return [f"redis:{VERSION}"], {
        "Entrypoint": ["docker-entrypoint.sh"],
        "Cmd": ["redis-server"],
        "WorkingDir": "/data",
        "Volumes": {"/data": {}},
        "ExposedPorts": {"6379/tcp": {}},
    }
