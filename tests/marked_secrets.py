"""A marked secret, a setting of each broker that takes it, and the search for it in all that is made to be read."""

from compression import zstd
from pathlib import Path

MARK = "Tulip"
SECRET = f"{MARK}-4711"
SERVER_SECRETS = {
    "kafka": "ssl.keystore.password",
    "nats": "jetstream.key",
    "rabbitmq": "ssl_options.password",
    "rocketmq": "metricsGrpcExporterHeader",
    "valkey": "tls-key-file-pass",
}
"""The servers start with any value of these."""


def cluster_table(system: str) -> dict[str, str]:
    """Return the table [cluster] of a plan for a system. Only RocketMQ needs a version there."""
    return {"system": system, "version": "5.3.3" if system == "rocketmq" else ""}


def marked_lines(text: str) -> list[str]:
    """Return each place in a text that has the mark, with what precedes it."""
    return [f"{before[-100:]}{MARK}" for before in text.split(MARK)[:-1]]


def marked_files(folder: Path) -> dict[str, list[str]]:
    """Return the files below a folder of runs that have the mark, except for plans and the nodes' own files."""
    found = {}
    for path in folder.rglob("*"):
        if path.is_file() and path.suffix != ".toml" and "nodes" not in path.relative_to(folder).parts:
            with (zstd.open if path.suffix == ".zst" else open)(path, "rb") as file:
                if lines := marked_lines(file.read().decode(errors="replace")):
                    found[path.name] = lines
    return found
