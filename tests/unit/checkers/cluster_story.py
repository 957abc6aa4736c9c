"""Builds small histories of masters and slaves that the lab asks four times a second, with cuts and sends."""

from typing import Self

from tests.unit.checkers.story import MS, Story, value

CLIENT = "client-1"


class ClusterStory(Story):
    """Node 0 of each group is its master. `roles` has what each node answers; None is no answer, and a node without
    an entry is not asked. Each master in `serving` gets a send whenever the lab asks; without one the send fails."""

    def __init__(self, groups: int = 1, replicas: int = 2, **meta) -> None:
        names = [f"broker-{chr(ord('a') + number)}" for number in range(groups)]
        self.groups = {name: [f"{name}-{number}" for number in range(replicas)] for name in names}
        self.roles = {node: "SLAVE" for nodes in self.groups.values() for node in nodes}
        self.roles |= {nodes[0]: "ASYNC_MASTER" for nodes in self.groups.values()}
        self.serving = {name: nodes[0] for name, nodes in self.groups.items()}
        self.sent = 0
        groups_meta = {name: {"nodes": nodes} for name, nodes in self.groups.items()}
        super().__init__(groups=groups_meta, topics={"t": dict.fromkeys(names, 1)}, clients=[CLIENT], **meta)

    def until(self, seconds: float) -> Self:
        while self.now + 250 * MS <= seconds * 1e9:
            self.now += 250 * MS - self.now % (250 * MS)
            for node, role in self.roles.items():
                status = {"node": node, "incarnation": 1, "t_asked": self.now, "answered": role is not None}
                answer = {"role": role, "epoch": {"number": 1}, "max": self.sent, "state": "serving"}
                self.add("lab", "info", "status", status | (answer if role else {}))
            for group, node in self.serving.items():
                self.send_to(group, node)
        return self

    def send_to(self, group: str, node: str | None, number: int = 0) -> None:
        self.sent += 1
        message = value(f"m{self.sent}")
        queue = f"t/{group}/{number}"
        self.add(0, "invoke", "send", message, queue=queue)
        self.now += MS
        if node is None:
            self.add(0, "fail", "send", message, queue=queue, error="refused")
        else:
            self.add(0, "ok", "send", message, queue=queue, offset=self.sent, status="SEND_OK", ack="local", node=node)

    def cut(self, name: str, pairs, *, targets=(), verified: bool = True) -> Self:
        self.fault(name, "partition", targets=targets or [pairs[0][0]], lasts=0.001, verified=verified)
        self.events[-1].value["cut"] = [list(pair) for pair in pairs]
        return self

    def isolate(self, name: str, node: str) -> Self:
        others = [host for host in (*self.roles, CLIENT) if host != node]
        return self.cut(name, [pair for other in others for pair in ((node, other), (other, node))])

    def heal(self, name: str, kind: str = "partition") -> Self:
        return self.fault(name, kind, "heal", lasts=0.001)
