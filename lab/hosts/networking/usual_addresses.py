"""Builds the nftables rules that lead an application's connections to, say, localhost:9092 to one of several brokers.

They change a packet's destination in the sender's host, so it crosses the switch and meets every fault. An open
connection stays with its node when the rules change.
"""

from collections.abc import Mapping, Sequence
from typing import Final

TABLE: Final = "usual"
SYSCTLS: Final = {"net.ipv4.conf.all.route_localnet": "1"}
LATE_SYSCTLS: Final = {"net.netfilter.nf_conntrack_tcp_be_liberal": "1"}
"""Exists once the rules do. Without it, a late retransmission is not translated, and resets its connection."""

Address = tuple[str, int]


def usual_address_rules(targets: Mapping[Address, Sequence[Address]], own_address: str) -> str:
    """Return the nftables commands that let the new connections to each address go to its targets in turn. The
    published ports of a compose file come first."""
    rules = [
        f"ip daddr {address} tcp dport {port} {f'numgen inc mod {left} 0' * (left > 1)} dnat to {node}:{node_port};"
        for (address, port), nodes in targets.items()
        for left, (node, node_port) in zip(range(len(nodes), 0, -1), nodes, strict=True)
    ]
    return f"""add table ip {TABLE}
flush table ip {TABLE}
table ip {TABLE} {{
 chain out {{ type nat hook output priority -99; {" ".join(rules)} }}
 chain back {{ type nat hook postrouting priority 99; ip saddr 127.0.0.0/8 oifname != "lo" snat to {own_address}; }}
}}"""
