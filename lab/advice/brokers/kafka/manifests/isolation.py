"""Tells whether Kafka's containers have separate networks, so that an address on localhost reaches no other node."""

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from lab.advice.config_parsing.container_servers import Server

SHARED_LOOPBACK: Final = re.compile(
    r"network_mode[\"']?:\s*[\"']?(service:|container:|\$)|hostNetwork\W+true|localhost[:=]\s?(host-gateway|\d+\.|\$)"
)
"""With such a line, localhost in one container may lead to another."""


def mark_own_loopbacks(cluster: Sequence[Server]) -> None:
    """Mark the files of a cluster's containers if none of these can reach another through the loopback."""
    workloads = {server.start.workload for server in cluster}
    if len(workloads) < max(len(cluster), 2) or not all(server.start.container.own_network for server in cluster):
        return
    sources = {name for workload in workloads for name in (workload.place.name, *workload.sources)}
    if not any(SHARED_LOOPBACK.search(file.text) for file in cluster[0].user_files if file.name in sources):
        for server in cluster:
            server.files = [replace(file, has_own_loopback=True) for file in server.files]
