"""Draws what nodes, name servers and the monitoring report to the lab."""

from tests.drawn.run import NAME_SERVERS, SECOND, THREADS_BY_HOST

RECORD = 10
"""The size of a record in a log."""


def _known_leader(run, group, observer):
    """Return the term and the leader as one node knows them, which may be out of date."""
    if run.chance.flaw(f"{observer[:2]} forgets"):
        return run.chance.pick("former leader", *group.leaders)[1:]
    delay = run.tick * (
        2 * run.chance.has(f"{observer} learns late", 0.4) + 8 * run.chance.has(f"{observer} learns late", 0.15)
    )
    return [leader for leader in group.leaders if leader[0] <= max(0, run.now - delay)][-1][1:]


def _positions(run, group, node):
    chance = run.chance
    lags = node != group.leader and chance.has(f"{node} lags", 0.4)
    behind = max(1, 6 - max(0, run.now - run.load_end) // (2 * run.tick)) * lags
    end = RECORD * len(group.log)
    positions = {"begin": 0, "end": end if chance.has("only commits lag", 0.3) else max(0, end - RECORD * behind)}
    positions["durable"] = positions["commit"] = max(0, end - RECORD * behind)
    if chance.has("logs begin late", 0.15) and run.progress > 0.5:
        positions["begin"] = RECORD
    if chance.flaw("wrong position", 0.1):
        positions[chance.pick("position", *positions)] = chance.pick("place", 0, 1, end, end + RECORD)
    positions["queues"] = {}
    for queue in group.queues[chance.rare_flaw("hidden queue", 1) :]:
        first = run.queues[queue][0].offset if run.queues[queue] else 0
        error = chance.pick("queue error", -3, -1, 1) * chance.flaw("wrong queue end")
        positions["queues"][queue] = [first, max(0, run.next_offset[queue] + error)]
    return positions


def _status(run, group, node):
    chance = run.chance
    status = {"node": node, "group": group.name, "incarnation": run.incarnations[node], "t_asked": run.now}
    if chance.has("cpu waits", 0.4):
        status["starved_ns"] = round(run.now * (0.8 if chance.has(f"{node} starves", 0.5) else 0.3))
        status["used_ns"] = round(run.now * 0.3) if chance.has(f"{node} is busy", 0.5) else 0
    if (run.is_down(node) and not chance.flaw("dead node reports")) or chance.flaw("silent node", 0.1):
        return status | {"answered": False}
    term, leader = _known_leader(run, group, node)
    is_ready = run.now >= run.down_until[node] + 4 * run.tick * chance.has(f"slow start in {group.name}", 0.5)
    status |= {"answered": True, "ready": is_ready, "disk_used": 0.8 if chance.has(f"{node} is full", 0.2) else 0.5}
    if run.incarnations[node] and chance.flaw("vanishing", 0.7):
        status["lacks"] = ["vanished-topic"]
    positions = _positions(run, group, node)
    serves = node == leader and not chance.flaw("leader does not serve", 0.3)
    if run.system in ("promoted", "controller"):
        status |= {"role": "SYNC_MASTER" if node == leader else "SLAVE", "state": "serving" if serves else ""}
        return status | {"epoch": {"number": term}, "min": positions["begin"], "max": positions["end"]}
    vote = chance.pick("reported vote", None, node) if chance.flaw("forgotten vote") else leader
    status |= {"role": "leader" if node == leader else "follower", "serving": serves, "term": term}
    return status | positions | {"leader": leader, "vote": vote}


def report_statuses(run):
    chance = run.chance
    for group in run.groups:
        for node in group.nodes:
            if not chance.rare_flaw(f"{node} is not asked", 0.9) and not chance.has("no statuses", 0.04):
                status = _status(run, group, node)
                is_timeout = run.has_response_times and not status["answered"]
                took = run.span("status timeout", 7, 8, 12) if is_timeout else run.response_time(node, "status")
                run.note("status", chance.damaged("status", status), run.now + took)


def _listing(run, group, server):
    chance = run.chance
    term, leader = _known_leader(run, group, server)
    followers = [node for node in group.nodes if node != leader]
    brokers = {}
    for number, node in enumerate([leader, *followers]):
        is_dropped = run.is_down(node) and chance.pick("deregistered", True, False) and chance.has("expiry", 0.7)
        if not is_dropped and not chance.flaw("unlisted broker"):
            brokers[str(number)] = f"{node}:1" if number else node
    queues = 3 if chance.flaw("wrong number of queues", 0.3) else len(group.queues)
    listing = {"brokers": brokers, "term": term if chance.has("routes have terms", 0.5) else None, "queues": queues}
    return chance.damaged("listing", listing)


def report_routes(run):
    chance = run.chance
    if not run.is_rocketmq or not chance.has("routes", 0.7):
        return
    source = chance.pick("source", "lab", "lab", "lab", "client-1", "client-2")
    for server in NAME_SERVERS[chance.rare_flaw("name server is not asked", 1) :]:
        listed = [group for group in run.groups if not chance.flaw("unlisted group")]
        route = {"ns": server, "incarnation": run.incarnations[server], "from": source, "t_asked": run.now}
        route |= {"answered": not run.is_down(server), "topic": "u" if chance.flaw("other topic") else "t"}
        route["groups"] = {group.name: _listing(run, group, server) for group in listed}
        run.note("route", chance.damaged("route", route), run.now + run.response_time(server, "route"))


def report_extents(run, at):
    for queue, messages in run.queues.items() if run.chance.has("extents", 0.7) else ():
        extent = {"queue": queue, "t_asked": at, "count": len(messages) if run.chance.has("counts", 0.7) else None}
        if run.system != "work queue":
            extent |= {
                "first": messages[0].offset if messages else run.next_offset[queue],
                "end": run.next_offset[queue],
            }
        run.note("extent", extent, at + run.span("extent time", 0, 0, 0, 0.5))


def report_incidents(run):
    """Record alerts, lines of logs and other events that may come at any time."""
    chance = run.chance
    node = chance.pick("reporting node", *run.nodes)
    if chance.has("monitor", 0.4) and chance.pick("alert", True, False, False, False):
        alert = {"name": chance.pick("alert name", "x", "y"), "state": chance.pick("state", "firing", "firing", "over")}
        run.note("alert", alert | {"text": node}, max(0, run.now - SECOND))
    pattern = "effective-settings" if chance.rare_flaw("odd setting") else "panic"
    severity = chance.pick("severity", "violation", "note", "")
    incidents = {
        "log-pattern": {"node": node, "pattern": pattern, "severity": severity, "line": node * 101},
        "node-exit": {"node": node, "code": chance.pick("exit code", 0, 1)},
        "monitor-failed": "timeout",
        "monitor-unheard": "no webhook",
        "invariant-broken": {"node": node, "invariant": "log-matching", "text": "logs differ"},
        "invariants-suspended": {"group": "a", "reason": "a disk is lost"},
        "invariants-checked": {"steps": run.now, "unit": "x", "terms": 2},
        "aging": {"lacking": chance.pick("lacking", "", "a snapshot", 1)},
        "program-finding": {"kind": chance.pick("finding", "standstill", "x"), "severity": severity, "text": node},
        "program-handling": {"never_handled": 1, **dict(chance.some("figures", [("redelivered", 2), ("stall_s", 3)]))},
    }
    for name, value in incidents.items():
        if chance.flaw(f"incident {name}", 0.06):
            run.note(name, value)


def report_samples(run):
    """Record what each process has used of the machine. Some figures grow, from the start or from the middle on."""
    chance = run.chance
    for name in (*run.nodes, *THREADS_BY_HOST):
        count = 65 if run.has_response_times else 5
        shares = [number / (count - 1) for number in range(count)]
        if chance.flaw("few samples", 0.3):
            shares = chance.pick("sampled", shares[:1], shares[:2], shares[count // 2 :], shares[: count // 2])
        seconds = run.load_end / SECOND
        samples = {"node": name, "incarnation": 1, "t": [round(share * run.load_end) for share in shares]}
        for figure, unit in (("cpu_s", seconds), ("delayed_ns", run.load_end), ("turns", 900 * seconds)):
            rate = unit * chance.pick(figure, 0, 0.02, 0.1, 0.35, 0.8)
            power = chance.pick("power", 1, 1, 2, 3)
            samples[figure] = [round(rate * share**power, 6) for share in shares]
        for figure, unit in (("private", 100_000), ("sockets", 1)):
            slope = chance.pick("slope", 0, 8, 20, 60, -9)
            begin = chance.pick("growth begins", 0, 0, 0.6)
            levels = [10 + slope * max(0, share - begin) + chance.pick("noise", 0, 0, 1) for share in shares]
            samples[figure] = [None if chance.flaw("missed sample", 0.05) else round(unit * level) for level in levels]
        samples["clients"] = THREADS_BY_HOST.get(name)
        run.note("node-samples", chance.damaged("samples", samples, 0.3))
