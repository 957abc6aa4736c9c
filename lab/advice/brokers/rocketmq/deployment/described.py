"""Generates a configuration file for each broker of a saved topology or a live RocketMQ cluster, to audit it as usual.

The same reader and the same rules then apply as to a user's own files.
"""

from collections.abc import Iterator
from pathlib import Path

from msgspec.structs import replace

from lab.advice.brokers.rocketmq.deployment.cluster import Broker, DeployedCluster
from lab.advice.config_parsing.unwrapping import Form, Unwrapped
from lab.plan.settings.deployment import Deployment, Fact
from lab.plan.settings.formats.text_files import Place, TextFile, unwrapped_file

ONLY_SOME_SETTINGS = (
    "Only the settings about replication, flushing and addresses are known; others have their defaults."
)


def unwrapped_cluster(cluster: DeployedCluster, source: Path | None, version: str | None) -> Unwrapped:
    """Return a cluster with one file for each broker. ``source`` is the topology's file, beside which the files that
    it names may lie. ``version`` replaces the releases of the brokers."""
    if version:
        brokers = (replace(broker, version=f"V{version.replace('.', '_')}") for broker in cluster.broker)
        cluster = replace(cluster, broker=tuple(brokers))
    files = [_file(number, broker, source) for number, broker in enumerate(cluster.broker)]
    versions = (
        Fact(".".join(map(str, broker.release)), file.place())
        for broker, file in zip(cluster.broker, files, strict=True)
        if broker.release
    )
    deployment = Deployment(next(versions, None))
    names = [source.name] if source else []
    return Unwrapped(Form.DUMP, "", names, files, deployment=deployment, conditions=[ONLY_SOME_SETTINGS], nodes=cluster)


def _file(number: int, broker: Broker, source: Path | None) -> TextFile:
    def place(name: str, line: int = 0, key: str = "") -> Place:
        path = source.parent / name if source and name else Path()
        return Place(name or broker.address, path if path.is_file() else source or Path(), line, key)

    def lines() -> Iterator[tuple[str, Place]]:
        role = {"brokerRole": broker.role} if broker.master else {}
        for key, value in (broker.settings | role).items():
            text = " ".join(value.replace("\\", "\\\\").splitlines())
            yield f"{key}={text}", place(broker.other_files.get(key, broker.file), broker.lines.get(key, 0), key)

    return unwrapped_file(f"broker-{number}.conf", place(broker.file), lines())
