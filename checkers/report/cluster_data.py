"""Prepares the data from which the HTML report of a run draws the cluster and its nodes. Times are seconds."""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Final

from checkers.cluster_state.from_history import Changes, ClusterHistory, cluster_history
from checkers.cluster_state.state import Condition, Links, NodeState, isolation_texts
from checkers.cluster_state.table import role_and_term
from checkers.declarations.words import Words
from checkers.facts.facts import Facts
from checkers.history.meta import Meta
from checkers.history.stored_plan import secrets_of_run
from checkers.node_logs.kinds import LINE_CHARS
from checkers.node_logs.reading import Start, log_files, node_entries
from checkers.node_logs.unusual import first_unusual_entries
from checkers.report.key_moment import deciding_moment
from checkers.report.unreplicated_messages import sole_copies
from checkers.results.verdict import Verdict
from checkers.text.escaping import clipped
from checkers.text.passwords import masked_text

LOG_ENDS_KEPT: Final = 1000
"""About how many reports of its log's end the page has for each node."""


def cluster_data(
    verdict: Verdict, facts: Facts, folder: Path | None, start: Start | None, drops_ns: Sequence[int] = ()
) -> dict[str, Any]:
    """Return the JSON from which the HTML report draws the cluster: the states of nodes and links over time, and the
    `moment` that it shows first.

    Nodes are referred to by their position in `nodes`. `folder` is that of the run, for the nodes' logs. `drops_ns`
    is as for `deciding_moment`.
    """
    cluster = cluster_history(facts)
    words = facts.history.meta.words
    number = {node: position for position, node in enumerate(cluster.nodes)}
    alone = sole_copies(facts, cluster)
    logged = sorted(_unusual_lines(verdict, facts, cluster, folder, start))
    nodes = [
        {
            "name": clipped(node),
            "states": [_node_state_json(time, state, words) for time, state in changes],
            "ends": _thinned_log_ends(cluster.log_ends.get(node, ())),
            "alone": [
                {"acknowledged": [round(time / 1e9, 3) for time in copies.acknowledged], "to": copies.until / 1e9}
                for copies in alone
                if copies.node == node
            ],
            "logged": [{"from": time, "text": text} for time, name, text in logged if name == node],
        }
        for node, changes in cluster.nodes.items()
    ]
    return {
        "nodes": nodes,
        "groups": [[clipped(name), [number[node] for node in nodes]] for name, nodes in cluster.groups.items()],
        "helpers": [[_role_heading(role), [number[node] for node in nodes]] for role, nodes in cluster.helpers.items()],
        "zones": _zones_json(facts.history.meta, number),
        "clients": [number[host] for host in cluster.clients],
        "links": [_links_json(time, links, cluster, number) for time, links in cluster.links],
        "moment": deciding_moment(verdict, facts, cluster, drops_ns) / 1e9,
    }


def _zones_json(meta: Meta, number: dict[str, int]) -> list[tuple[str, list[int]]]:
    """Return each availability zone with the positions of its nodes."""
    zones = []
    for zone, hosts in meta.zones.items():
        positions = [position for node, position in number.items() if meta.host_of(node) in hosts]
        zones.append((clipped(zone), positions))
    return zones


def _role_heading(role: str) -> str:
    """Return the heading for the nodes of a role, such as "name servers"."""
    return {"namesrv": "name servers", "proxy": "proxies"}.get(role, f"{clipped(role)}s")


def _node_state_json(time: int, state: NodeState, words: Words) -> dict[str, Any]:
    """Return the page's JSON for the state that a node has from `time` on."""
    role, term = role_and_term(state, words)
    return {
        "from": time / 1e9,
        "condition": state.condition.value,
        "isDown": state.condition.is_down and state.condition is not Condition.ABSENT,
        "role": clipped(role),
        "term": clipped(term),
        "leads": [clipped(group) for group in state.led_groups],
    }


def _links_json(time: int, links: Links, cluster: ClusterHistory, number: dict[str, int]) -> dict[str, Any]:
    """Return the page's JSON for the links that are cut from `time` on. `number` has the position of each node in the
    page's list."""
    isolation = isolation_texts(links.cuts, cluster.servers, cluster.clients)
    return {
        "from": time / 1e9,
        "cuts": sorted((number[sender], number[receiver]) for sender, receiver in links.cuts),
        "hasUnknown": links.has_unknown,
        "isolation": {number[node]: clipped(text) for node, text in isolation.items()},
    }


def _thinned_log_ends(ends: Changes[int]) -> list[dict[str, float]]:
    """Return the reports of a log's end as JSON, thinned out evenly to about LOG_ENDS_KEPT. The last one is always
    kept."""
    step = len(ends) // LOG_ENDS_KEPT + 1
    kept_newest_first = ends[::-step]
    return [{"from": round(time / 1e9, 3), "end": end} for time, end in reversed(kept_newest_first)]


def _unusual_lines(
    verdict: Verdict, facts: Facts, cluster: ClusterHistory, folder: Path | None, start: Start | None
) -> Iterator[tuple[float, str, str]]:
    """Yield the time, the node and the masked text of each unusual line in the nodes' logs.

    If the verdict quotes lines of a node, these are taken. The logs of the other nodes are searched from the first
    fault on.
    """
    quoted = [(line.first_s, line.node, line.text) for line in verdict.logged if line.first_s is not None]
    yield from ((time, node, clipped(text, LINE_CHARS)) for time, node, text in quoted)
    if folder is None or start is None or not facts.faults:
        return
    folders = [path for path in sorted((folder / "nodes").glob("*")) if path.name in cluster.nodes]
    logs = {path.name: node_entries(path.name, log_files(path), folder, start) for path in folders}
    secrets = secrets_of_run(folder)
    for entry in first_unusual_entries(logs, facts.faults[0].disturbs_from, facts.span.load_end):
        if all(node != entry.node for _, node, _ in quoted):
            yield (entry.time or 0) / 1e9, entry.node, clipped(masked_text(entry.text, secrets), LINE_CHARS)
