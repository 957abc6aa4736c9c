"""Draws the end of a run: the steps of the drain, its reads, and the dumps of the replicas."""

import zlib

import msgspec

from tests.drawn.clients import PRODUCERS, READER, acknowledgement, entries
from tests.drawn.reports import RECORD, report_routes, report_statuses
from tests.drawn.run import CONTROLLERS, Message


def _step(run, rule, scope="*", ok=True):
    chance = run.chance
    if not chance.rare_flaw(f"{rule} is not reported", 0.2):
        ok = ok and not chance.rare_flaw(f"{rule} is broken")
        excluded = run.excluded + run.nodes[-1:] * chance.rare_flaw("stray exclusion", 0.1)
        detail = chance.pick("detail", "", f"{scope} is silent")
        run.note("drain-step", {"rule": rule, "scope": scope, "ok": ok, "detail": detail, "excluded": excluded})


def _read_queue(run, queue, turn, hangs):
    chance = run.chance
    marker = {"value": f"r/end/{turn}{queue.replace('/', '')}", "queue": queue, "sentinel": True}
    if hangs:
        run.operation(READER, "send", "fail", run.tick, marker, {})
        _step(run, "D5", queue, ok=False)
        return
    answer = acknowledgement(run, queue, run.store(queue, marker["value"]))
    run.operation(READER, "send", "ok", run.tick // 4, marker, answer)
    _step(run, "D5", queue)
    for number in (2 * turn - 1, 2 * turn):
        pairs = [[message.offset, message.value] for message in run.queues[queue]]
        if chance.has("unstable drain", 0.15):
            pairs = entries(run, run.queues[queue], "drain")
        request = {"queue": queue, "round": number}
        if chance.flaw("drain is repeated", 0.4):
            run.operation(READER, "drain", "info", 0, request, {"value": {queue: pairs[: number - 1]}})
        answer = {"value": {queue: pairs}, "complete": not chance.rare_flaw("incomplete drain")}
        run.operation(READER, "drain", "ok", run.tick // 4, request, answer)
        if chance.flaw("stored after the marker", 0.3):
            run.store(queue, f"r/0/{number}")
    _step(run, "D6", queue)


def _records(run, group):
    chance = run.chance
    records = []
    for number, message in enumerate(group.log):
        record = {"o": number * RECORD, "s": RECORD, "t": message.term, "q": message.queue, "k": message.offset}
        record |= {"v": message.value, "x": bool(message.queue) or None, "d": f"{zlib.crc32(repr(message).encode()):x}"}
        wrong = {"s": 9, "t": message.term + 1, "k": number % 3, "v": None, "d": "other", "c": False}
        wrong |= {"x": (False, None)[number % 2], "q": (None, "%RETRY%t/a/0", "u/a/0", "t/a/0")[number % 4]}
        records.append(record | {key: value for key, value in wrong.items() if chance.flaw(f"record {key}", 0.08)})
    if chance.flaw("short replica", 0.5):
        del records[-chance.pick("lacking records", 1, 2, 5, 999) :]
    if chance.flaw("trimmed replica", 0.6):
        del records[: chance.pick("trimmed records", 1, 3)]
    if chance.flaw("no replica has some", 1):
        del records[1:6:2]
    return records


def _dump(run, group, node, folder):
    chance = run.chance
    records = _records(run, group)
    file = f"{len(run.events)}.jsonl"
    (folder / file).write_bytes(msgspec.json.Encoder().encode_lines(records))
    end = records[-1]["o"] + RECORD if records else 0
    epochs = []
    for _, term, leader in group.leaders if run.is_rocketmq else ():
        start = RECORD * sum(message.term < term for message in group.log)
        wrong = chance.pick(
            "wrong epoch", [term, node, start], [term, "", start], [term, leader, start + RECORD], [term, leader, 0]
        )
        epochs.append(wrong if chance.flaw("table of terms", 0.4) else [term, leader, start])
    commit = chance.pick("commit", 0, end // 2, end + RECORD, None) if chance.flaw("wrong commit", 0.6) else end
    dump = {"file": file, "begin": records[0]["o"] if records else 0, "end": end, "commit": commit, "epochs": epochs}
    dump["complete"] = not chance.flaw("incomplete dump", 0.3)
    run.note("dump", {"group": group.name, "node": node} | chance.damaged("dump", dump, 0.3))


def _read_back(run, turn, folder):
    """Record one reading of everything, and return the groups that have not recovered."""
    chance = run.chance
    unready = [group for group in run.groups if chance.has(f"{group.name} is not ready in turn {turn}", 0.12)]
    hung = [group for group in run.groups if chance.has(f"{group.name} hangs", 0.1 / turn**2)]
    for _ in range(4 if unready or hung else 1):
        report_statuses(run)
        report_routes(run)
        run.now += run.span("wait until ready", 1, 2, 3)
    for group in run.groups:
        _step(run, "D4", group.name, group not in unready)
        for queue in group.queues:
            _read_queue(run, queue, turn, group in hung)
        if chance.flaw("short replica", 1):
            group.log.append(Message(None, None, None, group.term, run.now))
    run.await_clients()
    for group in run.groups if chance.has("dumps", 0.7) and not run.has_response_times else ():
        for node in group.nodes:
            if node not in run.excluded and not chance.flaw("no dump", 0.3):
                _dump(run, group, node, folder)
        _step(run, "D7", group.name)
    _step(run, "D10", ok=not chance.flaw("trimming", 1))
    return [group for group in run.groups if group in unready or group in hung]


def _record_final_states(run, clients):
    chance = run.chance
    for scope in ("*", *run.queues):
        _step(run, "D9", scope)
    for group in run.consumer_groups:
        lag = {queue: int(chance.rare_flaw("lag")) for queue in run.queues if not chance.rare_flaw("unknown lag")}
        state = {"group": group, "lag": lag, "ok": not chance.rare_flaw("no final state")}
        if chance.flaw("dead letters", 1):
            state |= {"retry": [f"r/1/{number}" for number in range(6)], "dead": ["r/0/0", "r/9/99", "r/9/98"]}
        if chance.flaw("subscriptions", 1):
            state["topics"] = ["u", "t"]
        if not chance.rare_flaw("no final event"):
            run.note("group-final", state)
    for thread in PRODUCERS[chance.flaw("no progress", 1) :] if run.workload == "pipeline" else ():
        inputs = list(range(clients.sent[thread] + chance.pick("committed inputs", -2, 0, 1)))
        run.note("pipeline-progress", {"name": f"p{thread}", "inputs": inputs})
    for name in chance.pick("stores", [], ["stores"], ["stores"], ["stores", "stores"], ["stores-empty"]):
        stores = {key: chance.some(key, run.nodes + CONTROLLERS) for key in ("asked", "with_messages", "with_data")}
        if not run.is_rocketmq:
            run.note(name, stores | {"how": chance.pick("how", "", "by a search")})


def drain(run, clients, folder):
    """Record all that follows the load. The dumps are written to `folder`."""
    chance = run.chance
    if not chance.flaw("early drain", 0.3):
        run.now = max(run.now, *(event.time for event in run.events))
    run.note("phase", "drain-begin")
    for rule in ("D1", "D2", "D3"):
        _step(run, rule)
    for messages in run.queues.values() if chance.flaw("trimming", 1) else ():
        run.remove(messages[: chance.pick("deleted", 0, 1, 3)])
    unrecovered = _read_back(run, 1, folder)
    if chance.has("restart", 0.6 if unrecovered else 0.15):
        for group in unrecovered:
            run.note("hang", {"group": group.name, "sign": "not-ready", "waited_s": chance.pick("hung", 2, 3, 9)})
        _step(run, "D3" if unrecovered else "D8", ok=not chance.flaw("restart fails", 1))
        for messages in run.queues.values() if chance.has("restart loses", 0.5) else ():
            run.remove(messages[-chance.pick("lost by restart", 3, 5) :][:3], from_log=chance.has("log loses", 0.6))
        _read_back(run, 2, folder)
    for _ in range(chance.pick("last reads", 0, 6, 14)):
        run.now += run.tick
        clients.consume()
    run.await_clients()
    _record_final_states(run, clients)
    if chance.rare_flaw("interrupted"):
        run.note("phase", "interrupted")
    if not chance.rare_flaw("no end"):
        run.note("phase", "drain-end")
