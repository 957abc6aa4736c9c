"""Renders the state of a cluster as text: the roles of a node, and a table of all nodes for a terminal."""

from collections.abc import Collection, Mapping
from typing import Final

from checkers.cluster_state.state import FOLLOWER, LEADER, ClusterState, Condition, NodeState, isolation_texts
from checkers.declarations.words import Words
from checkers.text.escaping import visible_line
from checkers.text.formatting import term_text
from checkers.text.tables import render_columns

ROWS: Final = 9
GROUPS_NAMED: Final = 2


def role_and_term(state: NodeState, words: Words) -> tuple[str, str]:
    """Return the role and the term that a node reported last, in the system's words, such as "master" and "epoch 2".
    Either may be empty. A node in several groups has no single term."""
    if len(state.roles) == 1:
        role = state.roles[0]
        title = {LEADER: words.leader, FOLLOWER: words.follower}.get(role.name, role.name)
        return title, "" if role.term is None else f"{words.term} {term_text(role.term)}"
    led = [role.group for role in state.roles if role.name == LEADER]
    if not led:
        return words.follower if state.roles else "", ""
    groups = ", ".join(led) if len(led) <= GROUPS_NAMED else f"{len(led)} {words.queue}s"
    return f"{words.leader} of {groups}", ""


def node_table(state: ClusterState, log_ends: Mapping[str, int], clients: Collection[str], words: Words) -> list[str]:
    """Return a line for each node, at most ROWS. Of a larger cluster, the disturbed nodes and the leaders are shown."""
    isolation = isolation_texts(state.links.cuts, list(state.nodes), clients)
    rivals = {node for nodes in state.rivals().values() for node in nodes}
    rows = {}
    for name, node in state.nodes.items():
        role = ", ".join(filter(None, role_and_term(node, words)))
        remarks = (isolation.get(name, ""), f"not the only {words.leader}" if name in rivals else "")
        rows[name] = [
            visible_line(name),
            node.condition.value,
            visible_line(role if node.condition is Condition.UP or not role else f"was {role}"),
            f"log end {log_ends[name]:,}" if name in log_ends else "",
            visible_line("; ".join(filter(None, remarks))),
        ]
    if len(rows) <= ROWS:
        return [line.rstrip() for line in render_columns(list(rows.values()))]

    def importance(name: str) -> tuple[bool, bool]:
        """Return the sort key by which a node gets a row in a short table: disturbed nodes first, then leaders."""
        node = state.nodes[name]
        return node.condition.is_down or name in isolation or name in rivals, bool(node.led_groups)

    shown = sorted(rows, key=importance, reverse=True)[: ROWS - 1]
    lines = render_columns([row for name, row in rows.items() if name in shown])
    return [*(line.rstrip() for line in lines), f"and {len(rows) - len(shown)} more nodes"]
