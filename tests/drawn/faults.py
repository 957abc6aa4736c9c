"""Draws faults with their events, and what they do to the cluster."""

from itertools import product

from tests.drawn.reports import report_extents
from tests.drawn.run import CONTROLLERS, NAME_SERVERS, SECOND, THREADS_BY_HOST, Message

EFFECTS = {
    "kill": ["ends-process"],
    "pause": ["freezes-process"],
    "power": ["ends-process", "loses-unsynced"],
    "destroy": ["ends-process", "loses-store"],
    "roll": ["restarts-process"],
    "remove": ["removes-member"],
    "partition": ["cuts-network"],
    "hold": ["degrades-network"],
    "disk": ["fails-disk"],
    "corrupt": ["corrupts-store"],
    "starve": ["limits-resources"],
    "clock": ["shifts-clock"],
    "promote": ["promotes"],
    "add": ["adds-member"],
    "add-group": ["adds-group"],
    "remove-group": ["removes-group"],
    "alter": ["alters-topic", "adds-partitions"],
    "command": ["runs-command"],
    "idle": ["stops-load"],
}
FREQUENT = ("kill", "kill", "kill", "pause", "power", "destroy", "partition", "partition", "promote", "command", "idle")
STOPPING = ("kill", "pause", "power", "destroy", "roll", "remove")
PERMANENT = ("promote", "add", "remove", "add-group", "remove-group", "alter", "command")
NEVER = 999 * SECOND


def elect(run, group, leader):
    """Begin a new term, which may lack the newest messages."""
    chance = run.chance
    group.leaders.append((run.now, group.term + (not chance.flaw("same term", 0.5)), leader))
    for queue in group.queues:
        if chance.has("failovers lose", 0.5) and (lost := run.queues[queue][-chance.pick("lost", 1, 2, 4) :]):
            run.remove(lost)
            run.next_offset[queue] = lost[0].offset
    if run.system != "raft":
        return
    group.log.append(Message(None, None, None, group.term, run.now))
    for node in (*group.nodes, leader):
        line = {"node": node, "group": group.name, "term": group.term - 2 * chance.flaw("old term in log", 0.3)}
        line |= {} if chance.flaw("log without clock", 0.7) else {"t": run.now}
        vote = chance.pick("vote", *group.nodes) if chance.flaw("other vote", 0.5) else leader
        run.note("election", chance.damaged("election", line | {"event": "granted", "to": vote}, 0.4))
    run.note("election", line | {"event": "elected"})


class Fault:
    """One fault, whose injection begins at the present time of the run."""

    def __init__(self, run, name, kind):
        chance = run.chance
        self.run = run
        self.name = name
        self.kind = kind
        self.group = run.groups[-1] if chance.has("one group is hit", 0.4) else chance.pick("hit group", *run.groups)
        self.targets = self._targets()
        self.is_permanent = self.kind in PERMANENT or (self.kind == "destroy" and chance.has("for good", 0.6))
        self.injected = run.now + run.span("injection", 0, 0.5, 1, 1, 2, 3)
        self.healing = self.injected + run.span("length", 0, 1, 2, 4, 6, 9, 14, 20)
        self.healed = self.healing + run.span("healing", 0, 0.5, 1, 1, 2, 3)
        self.cut = self._cut() if self.kind == "partition" else []
        self.successor = None

    def _targets(self):
        chance = self.run.chance
        nodes = self.group.nodes
        if self.kind == "command" or chance.rare_flaw("no target"):
            return []
        if self.kind == "idle":
            return ["client-1"]
        if self.kind.endswith("group"):
            return nodes
        if self.kind == "kill" and chance.has("consumers are killed", 0.12):
            return [chance.pick("killed host", "client-1", "client-2")]
        if self.kind in ("kill", "pause", "partition") and chance.pick("hits clients", True, False, False, False):
            return chance.pick("hosts", ["client-1"], ["client-2"], ["client-3", "client-2"], ["client-1", nodes[0]])
        others = chance.pick("others", NAME_SERVERS[1:], NAME_SERVERS, CONTROLLERS[1:], ["spare"], ["stranger"])
        return chance.pick("targets", *[[self.group.leader]] * 3, nodes[-1:], nodes[-2:], nodes, others)

    def _cut(self):
        chance = self.run.chance
        hosts = [*self.run.nodes, *NAME_SERVERS, *CONTROLLERS, *THREADS_BY_HOST]
        peers = chance.pick("peers", hosts, self.group.nodes, chance.some("some peers", hosts))
        outward = [[target, peer] for target, peer in product(self.targets, peers) if peer not in self.targets]
        inward = [pair[::-1] for pair in outward]
        return chance.pick("direction", outward, inward, outward + inward, outward + inward)

    def _matrices(self, cut):
        hosts = self.group.nodes
        evidence = {"hosts": hosts}
        for name in ("new_flows", "established_flows"):
            marks = "01" if self.run.chance.flaw("wrong matrix", 0.3) else "10"
            evidence[name] = []
            for source in hosts:
                evidence[name].append("".join(marks[[source, destination] in cut] for destination in hosts))
        return evidence

    def _evidence(self):
        run = self.run
        chance = run.chance
        command = {"argv": ["trim"], "output": chance.pick("output", "", "one\ntwo\n  frame", " one\n two")}
        command["exit_code"] = chance.pick("exit code of command", 0, 0, 1)
        by_kind = {
            "partition": self._matrices(self.cut),
            "clock": {node: chance.damaged("clock", {"step_s": -2, "rate": 0.5}, 0.5) for node in self.targets},
            "hold": {"holds_producers": True},
            "roll": {"roll": f"roll-{self.name}"},
            "alter": {"request": {"topic": chance.pick("altered", "t", "t", "u"), "value": 3}},
            "command": {"command": command | {"may_remove": chance.pick("may remove", "", "all", "all", "consumed")}},
        }
        evidence = by_kind.get(self.kind, {})
        opened = run.now - run.span("window length", 1, 2, 3)
        if self.kind in STOPPING and chance.has("windows", 0.35) and opened >= 4 * run.tick:
            evidence["window"] = {
                "stopped": "replication",
                "from": opened,
                "to": run.now,
                "groups": chance.pick("window groups", [], [self.group.name], [self.group.name]),
                "earlier": chance.some(
                    "earlier", [[opened - n * run.tick, opened - (n - 1) * run.tick] for n in (4, 2)]
                ),
                "may_be_stuck": chance.flaw("stuck", 0.5),
            }
        evidence |= {key: "x" for key in ("programs", "unknown_outcome") if chance.flaw(key, 0.2)}
        return chance.damaged("evidence", evidence, 0.4)

    def _record(self, action, begin, end, **fields):
        run = self.run
        chance = run.chance
        asked = "consumer" if set(self.targets) & set(THREADS_BY_HOST) else "leader"
        start = {"id": self.name, "action": action, "kind": self.kind, "asked": asked, "effects": EFFECTS[self.kind]}
        if chance.has("recorded without effects", 0.1) and self.kind != "idle":
            del start["effects"]
            start["asked"] = chance.pick("options", "", "how=slow", "how=full")
        is_unproven = chance.flaw("unproven", 0.3) if action == "inject" else chance.rare_flaw("unproven healing")
        verified = chance.pick("proof", False, False, "unsupported", "true", "false", None) if is_unproven else True
        done = {"targets": self.targets, "t_done": end, "verified": verified, "permanent": self.is_permanent}
        run.note(self.kind, start, begin, f"nemesis/{self.name}")
        if not chance.rare_flaw("no end of fault", 0.3):
            run.note(self.kind, start | done | fields, end + run.span("proof time", 0, 0, 1), f"nemesis/{self.name}")

    def inject(self):
        """Record the injection and the healing, and change the cluster."""
        run = self.run
        chance = run.chance
        if run.meta.get("skip_missed") and chance.pick("skipped", True, False, False):
            skip = {"targets": [], "verified": False, "skipped": True, "evidence": {"reason": "no moment"}}
            self._record("inject", run.now, self.injected, **chance.damaged("skip", skip, 0.5))
            return
        fields = chance.damaged("cut", {"cut": self.cut}, 0.7) if self.cut else {}
        fields |= {"t_begun": run.now + run.tick} if chance.flaw("waited", 0.5) else {}
        if not chance.rare_flaw("no injection", 0.3):
            self._record("inject", run.now, self.injected, evidence=self._evidence(), **fields)
        if not self.is_permanent and not chance.flaw("unhealed", 0.1):
            self._heal()
        self._disturb()
        self._change_cluster()

    def _heal(self):
        chance = self.run.chance
        evidence = self._matrices([]) if self.cut else {}
        if self.kind == "disk":
            evidence = {node: {"refused_writes": chance.pick("refused", 0, 0, 1, None)} for node in self.targets}
            evidence["gave_up"] = chance.some("gave up", self.group.nodes)
        if chance.flaw("no effect", 0.4):
            evidence["no_effect"] = "nobody gave up"
        self.healing = max(self.healing, self.run.events[-1].time)
        self.healed = max(self.healed, self.healing)
        self._record("heal", self.healing, self.healed, evidence=evidence)
        if "ends-process" in EFFECTS[self.kind]:
            for node in self.targets:
                self._crash(node)

    def _crash(self, node):
        run = self.run
        chance = run.chance
        run.note("crash", {"node": node, "fault": self.name, "operation": chance.pick("at", "", "write")}, self.healing)
        later = self.healed + run.span("after crash", 0, 2, 9)
        if chance.flaw("failed start", 0.7):
            details = {"ending": "code 1", "is_final": True, "line": "torn", "fault": self.name, "pid": 7}
            details |= {"version": "2", "previous": "1", "settings": {"x": "1", "y": "2"}}
            details |= {"awaited": ["a-0"]} if chance.flaw("deadlock", 1) else {}
            run.note("failed-start", {"node": node, **dict(chance.some("start", details.items()))}, later)
        if chance.flaw("vanishing", 0.7):
            missing = chance.pick("missing", "vanished-topic", "vanished-group")
            is_recreated = chance.pick("recreated", True, False)
            run.note("vanished", {"node": node, "missing": missing, "name": "t", "is_recreated": is_recreated}, later)
        if chance.flaw("group creation", 0.8):
            run.note("group-created", {"group": "g", "t_asked": self.healed}, later)

    def _disturb(self):
        run = self.run
        chance = run.chance
        if self.kind == "idle":
            run.down_until["load"] = self.healing
        for node in self.targets if self.kind in STOPPING and not chance.flaw("fault misses", 0.5) else ():
            run.down_until[node] = NEVER if self.is_permanent else self.healed + run.span("start", 0, 0, 1, 3, 6)
            run.incarnations[node] += self.kind != "pause"
        for node in self.targets if chance.flaw("exits", 0.8) else ():
            details = {"expected": chance.pick("expected", True, False), "signal": "SIGKILL", "code": 0, "pid": 7}
            at = chance.pick("exit time", run.now, self.injected, self.healed, self.healed + SECOND)
            run.note("node-exit", {"node": node, **dict(chance.some("exit", details.items()))}, at)
        others = [node for node in self.group.nodes if node != self.group.leader]
        if self.group.leader in self.targets or self.kind == "promote":
            self.group.silent_until = run.now + run.span("failover", 0, 1, 3, 5, 8, 14)
            if others and (self.is_permanent or chance.pick("fails over", True, True, False)):
                self.successor = chance.pick("successor node", *others)

    def _change_cluster(self):
        run = self.run
        chance = run.chance
        group = self.group
        if self.is_permanent and self.kind in STOPPING:
            run.excluded += self.targets
        if self.kind in ("add", "remove") or chance.flaw("membership", 0.5):
            voters = [node for node in group.nodes if node not in run.excluded] + ["spare"] * (self.kind != "remove")
            change = {"group": group.name, "voters": voters, "quorum": chance.pick("new quorum", None, None, 1, 2, 4)}
            run.note("membership", chance.damaged("membership", change | {"t": run.now}, 0.5), self.injected)
        if self.kind == "add-group" and "groups" in run.meta:
            run.note("late-groups", [group.name])
        if self.kind == "roll" and chance.pick("roll ends", True, True, True, False):
            end = dict(chance.some("roll", [("verified", True), ("skipped", True), ("steps", [self.name])]))
            run.note("roll", {"id": f"roll-{self.name}", **end}, self.healed)
        if self.kind == "command":
            report_extents(run, run.now)
            for queue, messages in run.queues.items():
                run.remove(messages[: chance.pick("trimmed", 0, 2, 99, 99)])
                if not messages and chance.has("commands delete", 0.4):
                    run.next_offset[queue] = 0
            report_extents(run, self.injected)
