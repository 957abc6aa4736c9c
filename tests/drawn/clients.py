"""Draws the operations of producers, consumers and other readers."""

from collections import Counter, defaultdict

from checkers.history.event import DAMAGED

PRODUCERS = (0, 1, 2)
GROUP_OF_THREAD = {3: "g", 4: "g", 5: "h"}
READER = 6
OFFSET_CLIENTS = (7, 8)


def acknowledgement(run, queue, offset):
    """Return the fields of the answer to a send."""
    chance = run.chance
    group = run.group_of[queue]
    _, term, node = chance.pick("old leader", *group.leaders) if chance.flaw("deposed leader") else group.leaders[-1]
    answer = {"queue": queue, "offset": offset, "flushed": chance.has(f"{group.name} syncs", 0.5)}
    answer["ack"] = "replicated" if chance.has(f"{group.name} replicates", 0.6) else "local"
    if run.is_rocketmq:
        answer |= {"status": "SEND_OK", "node": f"{node}:1", "epoch": None if run.system == "controller" else term}
    if run.system == "work queue":
        del answer["offset"]
    return {key: value for key, value in answer.items() if not chance.rare_flaw(f"answer without {key}")}


def entries(run, messages, name):
    """Return the messages as the answer of a read, in which some may be missing, misplaced or foreign."""
    chance = run.chance
    pairs = [[message.offset, message.value] for message in messages if not chance.flaw(f"{name} skips", 0.12)]
    if pairs and chance.flaw(f"{name} reorders"):
        pairs = chance.pick("order", pairs[::-1], pairs + pairs[-1:])
    if pairs and chance.flaw(f"{name} invents", 0.1):
        pairs[-1][1] = chance.pick("invented", None, "r/9/99", "r/0/0", "r/1/9")
    return pairs


class Clients:
    """All clients of a run, with what they have sent, read and committed."""

    def __init__(self, run):
        self.run = run
        self.chance = run.chance
        self.sent = Counter()
        self.positions = Counter()
        self.commits = defaultdict(lambda: [0])
        self.elements = []

    def act(self):
        """Let each client that is free begin an operation."""
        run = self.run
        is_idle = run.is_down("load") and not self.chance.flaw("sends while idle")
        for thread in () if is_idle else filter(run.is_free, PRODUCERS):
            if self.chance.has("dense load", 0.4) or run.has_response_times or self.chance.pick("sends", True, False):
                self._send(thread)
        self.consume()
        if self.chance.has("reader", 0.6) and run.is_free(READER):
            self._read(READER, None)
        for thread in filter(run.is_free, OFFSET_CLIENTS):
            if self.chance.has("offset requests", 0.35):
                self._use_offset(thread)
            elif self.chance.has("objects", 0.1) and run.ticks < 30:
                self._use_object(thread)

    def consume(self):
        for thread in filter(self.run.is_free, GROUP_OF_THREAD):
            if self.run.uses_grpc:
                self._receive(thread)
            elif GROUP_OF_THREAD[thread] in self.run.consumer_groups:
                self._read(thread, GROUP_OF_THREAD[thread])

    def _outcome(self, queue, operation):
        if not self.run.serves(self.run.group_of[queue]) or self.chance.flaw(f"{operation} fails", 0.1):
            return None if self.chance.flaw(f"{operation} stays open") else self.chance.pick("failure", "fail", "info")
        return "ok"

    def _duration(self, queue, operation, outcome):
        if outcome == "info" and self.chance.has("timeouts", 0.6):
            return self.run.span("time until timeout", 1, 2, 4, 10 if self.run.has_response_times else 1)
        return self.run.response_time(self.run.group_of[queue].leader, operation)

    def _store(self, queue, value, attempts):
        run = self.run
        chance = self.chance
        for _ in range(chance.flaw("duplicate", 0.1) + (attempts > 1 and chance.pick("first attempt", True, False))):
            run.store(chance.pick("queue of copy", queue, queue, *run.queues), value)
        if chance.flaw("wrong queue", 0.06):
            queue = chance.pick("other queue", *run.queues)
        if chance.flaw("damaged body", 0.06):
            value = chance.pick("body", value + DAMAGED, None)
        offset = run.store(queue, value)
        if chance.flaw("dropped", 0.12):
            run.remove(run.queues[queue][-1:], from_log=chance.pick("is stranded", True, False))
        return offset + chance.flaw("wrong offset", 0.08)

    def _send(self, thread):
        run = self.run
        chance = self.chance
        queue = chance.pick("queue", *run.queues)
        is_transaction = run.workload in ("transactions", "pipeline")
        count = chance.pick("batch", 1, 2, 3) if is_transaction or chance.has("batches", 0.1) else 1
        values = [f"r/{thread}/{self.sent[thread] + number}" for number in range(count)]
        self.sent[thread] += count
        outcome = self._outcome(queue, "send")
        attempts = 1 + chance.flaw("retries", 0.4)
        offsets = []
        for value in values:
            may_be_stored = outcome != "fail" or chance.flaw("failed send is stored", 1)
            if outcome == "ok" or (may_be_stored and chance.pick("is stored", True, False)):
                offsets.append(self._store(queue, value, attempts))
        if count > 1 and chance.flaw("reversed batch", 0.3):
            values.reverse()
            offsets.reverse()
        request = {"value": values if count > 1 else values[0]}
        request["queue"] = None if chance.has("client chooses queue", 0.2) else queue
        request["intended"] = run.now // (2 * run.tick) * 2 * run.tick if chance.has("open loop", 0.6) else None
        answer = acknowledgement(run, queue, offsets if count > 1 else offsets[0]) if outcome == "ok" else {}
        if answer and (chance.flaw("weak answers", 0.3) or chance.has(f"{queue[:3]} never promises", 0.04)):
            answer |= {"ack": "weak", "status": "FLUSH_SLAVE_TIMEOUT" if run.is_rocketmq else None}
        if chance.rare_flaw("odd status", 0.2):
            answer["status"] = chance.pick("status", "SEND_OK", "ODD")
        if is_transaction:
            self._note_transaction(thread, values)
        f = (
            "rollback"
            if is_transaction and count == 1 and chance.pick("visible rollback", True, False, False)
            else "send"
        )
        duration = self._duration(queue, f"send {thread}", outcome)
        self._overtake(thread)
        run.operation(thread, f, outcome, duration, request, answer | {"attempts": attempts})

    def _overtake(self, thread):
        """Perhaps swap the messages of the two last answered sends of a thread, so that the later is stored first."""
        if not self.chance.flaw("overtaking", 0.2):
            return
        own = [event for event in self.run.events if event.f == "send" and event.process == thread][-4:]
        if [event.type for event in own] == ["invoke", "ok"] * 2:
            times = [event.time for event in own]
            for event, time in zip(own, times[2:] + times[:2], strict=True):
                event.time = time

    def _note_transaction(self, thread, values):
        run = self.run
        chance = self.chance
        if run.meta["claims"]["transactions"] != "checked-back":
            first = max(0, self.sent[thread] - len(values) - chance.flaw("input again", 0.4))
            inputs = list(range(first, first + len(values))) if run.workload == "pipeline" else None
            run.note("transaction", {"name": f"p{thread}", "values": values, "inputs": inputs})
        details = {"value": values[0], "answer": "commit", "code": 1, "text": chance.pick("error", *"wxyz")}
        for name in ("check-back", "end-failed", "begin-failed"):
            if chance.has(f"has {name}", 0.6) and chance.pick(name, True, False):
                run.note(name, details)

    def _next_messages(self, reader, queue):
        """Return what a reader gets from a queue, and move its position."""
        run = self.run
        if self.chance.flaw("delivery stalls", 0.05):
            run.down_until[reader, queue[:3]] = run.now + run.span("stall", 3, 6, 12, 24)
        if run.is_down((reader, queue[:3])):
            return []
        waiting = [message for message in run.queues[queue] if message.offset >= self.positions[reader, queue]]
        messages = waiting[: 1 if self.chance.has("slow readers", 0.25) and run.progress < 1 else 6]
        if messages and not self.chance.flaw("redelivery"):
            self.positions[reader, queue] = messages[-1].offset + 1
        return messages

    def _read(self, thread, group):
        run = self.run
        chance = self.chance
        queue = chance.pick("read queue", *run.queues)
        is_assigned = group is None or (run.is_rocketmq and chance.has("assigned", 0.6))
        if is_assigned and group == "g" and queue not in list(run.queues)[thread - 3 :: 2]:
            return
        outcome = self._outcome(queue, "read")
        request = {"queue": queue, "group": group, "mode": "assign" if is_assigned else "subscribe"}
        if chance.flaw("seeks", 0.3):
            self.positions[group, queue] = max(0, self.positions[group, queue] + chance.pick("seek", -2, 0, 0, 1))
            request["seek"] = {queue: self.positions[group, queue] + chance.flaw("seek is ignored", 0.5)}
        f = "read" if group is None and chance.has("reads by offset", 0.4) else "poll"
        if f == "read":
            request = {"queue": queue, "value": {queue: self.positions[group, queue]}}
        has_messages = outcome == "ok" or (outcome == "info" and chance.flaw("partial read", 0.6))
        messages = self._next_messages(group, queue) if has_messages else []
        pairs = entries(run, messages, "read")
        if group and run.system == "work queue":
            run.remove(messages)
            pairs = [[None, value] for _, value in pairs]
        source = f"%RETRY%{queue}" if group and chance.rare_flaw("retry topic", 0.3) else queue
        answer = {"value": {source: pairs}, "filtered": chance.rare_flaw("filter")}
        answer["node"] = f"{run.group_of[queue].leader}:1" if run.is_rocketmq else None
        run.operation(thread, f, outcome, self._duration(queue, "read", outcome), request, answer)
        if group and pairs and chance.has("handlers", 0.8) and not self._drops_messages():
            handling = {"group": group, "value": {source: pairs}}
            duration = run.span("handling", 0.25, 1, 3) if "handling_ns" in run.meta else 0
            run.operation(thread, "handle", self._outcome(queue, "handle"), duration, handling, {})

    def _drops_messages(self):
        is_killed = self.chance.has("consumers are killed", 0.12) and self.chance.pick("killed", True, False, False)
        return is_killed or self.chance.flaw("unhandled", 0.25)

    def _receive(self, thread):
        run = self.run
        queue = self.chance.pick("read queue", *run.queues)
        outcome = self._outcome(queue, "receive")
        pairs = entries(run, self._next_messages("grpc", queue), "receive") if outcome == "ok" else []
        answer = {"value": [[value, 1] for _, value in pairs]}
        run.operation(thread, "receive", outcome, self._duration(queue, "receive", outcome), {}, answer)
        for _, value in pairs:
            if value and not self.chance.flaw("unacknowledged"):
                run.operation(thread, "ack", self._outcome(queue, "ack"), run.tick // 8, {"value": value}, {})

    def _use_offset(self, thread):
        run = self.run
        chance = self.chance
        queue = chance.pick("offset queue", *list(run.queues)[-2:])
        group = chance.pick("offset group", "g", "g", "g", "h")
        outcome = self._outcome(queue, "offset")
        commits = self.commits[group, queue]
        request = {"queue": queue, "group": None if chance.rare_flaw("no group", 0.1) else group}
        answer = {"node": f"{run.group_of[queue].leader}:1" if chance.has("offsets name node", 0.8) else None}
        if thread == OFFSET_CLIENTS[0] or chance.flaw("second committer"):
            f = "commit"
            commits.append(run.next_offset[queue] + 2 * chance.flaw("commit beyond end", 0.4))
            request["value"] = None if chance.rare_flaw("no offset", 0.2) else commits[-1]
            if chance.has("tables of offsets", 0.2):
                request |= {"queue": None, "value": {"u/a/0": 1, queue: commits[-1]}}
        else:
            f = "fetch-offset"
            wrong = chance.pick("wrong fetch", None, 0, 1, "x", commits[-1] + 1, commits[-1] - 1, *commits[-3:])
            answer["value"] = wrong if chance.has("wrong fetches", 0.7) and chance.pick("wrong", 1, 0) else commits[-1]
        run.operation(thread, f, outcome, self._duration(queue, f, outcome), request, answer)

    def _use_object(self, thread):
        """Use a set or a register, which may lose what was added or written."""
        chance = self.chance
        outcome = chance.pick("object outcome", *["ok"] * 7, "fail", "info", None)
        number = chance.pick("element", *range(12))
        last = self.elements[-1] if self.elements else None
        f = chance.pick("set operation", "add", "read")
        request = {"value": number if f == "add" else None}
        answer = {"value": sorted(set(self.elements)), "node": f"a-{thread}"} if f == "read" else {}
        if chance.has("register", 0.4):
            f = chance.pick("register operation", "write", "cas", "read")
            request = {"key": "k", "value": {"write": number, "cas": [last, number]}.get(f)}
            answer = {"value": last} if f == "read" else {}
        if f != "read" and outcome != "fail" and chance.pick("is kept", True, True, False):
            self.elements.append(number)
        self.run.operation(thread, f, outcome, self.run.response_time("", f), request, answer)
