"""Draws the history of a seed."""

from tests.drawn import reports
from tests.drawn.clients import Clients
from tests.drawn.drain import drain
from tests.drawn.faults import EFFECTS, FREQUENT, Fault, elect
from tests.drawn.meta import draw_meta
from tests.drawn.run import SECOND, Run

JUNK = (
    *("status", "route", "election", "membership", "node-samples", "node-exit", "log-pattern", "alert", "drain-step"),
    *("dump", "group-final", "client-threads", "phase", "roll", "crash", "program-finding", "stores", "meta"),
)
"""The events that some histories also have with a value that is no object."""


def _apply_limits(run):
    for limit in run.meta["claims"].get("limits", ()):
        for messages in run.queues.values():
            if "messages" in limit:
                run.remove(messages[: run.chance.flaw("early removal") - limit["messages"]])
            else:
                run.remove(message for message in messages if run.now - message.stored_at >= limit["age_s"] * SECOND)
    if run.chance.pick("extent is read", True, False, False, False, False):
        reports.report_extents(run, run.now)


def _fail_without_fault(run):
    chance = run.chance
    group = chance.pick("failing group", *run.groups)
    if chance.flaw("stall", 0.08):
        group.silent_until = run.now + run.span("length of stall", 2, 5, 9, 16, 30)
    if chance.flaw("election", 0.1):
        elect(run, group, chance.pick("elected", *group.nodes))
    if chance.flaw("paused machine", 0.08):
        run.down_until["machine"] = run.now + run.span("machine pause", 2, 4, 8)
    if chance.flaw("paused load", 0.04):
        run.down_until["load"] = run.now + run.span("load pause", 4, 8, 30)


def _load(run, clients):
    chance = run.chance
    count = (
        chance.pick("faults", 0, 0, 1, 2) if run.has_response_times else chance.pick("faults", 0, 1, 2, 2, 3, 4, 6, 8)
    )
    fault_ticks = [chance.pick("fault tick", *range(run.ticks)) for _ in range(count)]
    usual_kind = chance.pick("usual kind", *EFFECTS, *FREQUENT, "command", "command", "destroy", "roll", "disk")
    if chance.has("consumers are killed", 0.12):
        usual_kind = "kill"
    faults = []
    if chance.has("begins idle", 0.06):
        Fault(run, "f", "idle").inject()
    for tick in range(run.ticks):
        for _ in range(fault_ticks.count(tick)):
            kind = chance.pick("kind", *EFFECTS, *FREQUENT, *FREQUENT, *[usual_kind] * 35)
            faults.append(Fault(run, f"f{len(faults)}", kind))
            faults[-1].inject()
        for fault in faults:
            if fault.successor and fault.injected < run.now <= fault.injected + run.tick:
                elect(run, fault.group, fault.successor)
        if not run.has_response_times:
            _fail_without_fault(run)
            _apply_limits(run)
            reports.report_incidents(run)
        if not run.is_down("machine"):
            if not chance.has("no load", 0.015):
                clients.act()
            if tick % 2 == 0:
                reports.report_statuses(run)
            if tick % 2 == 0 or not run.has_response_times:
                reports.report_routes(run)
        run.now += run.tick


def drawn_events(seed, folder):
    """Return the events of a history, and write its dumps to `folder`."""
    run = Run(seed)
    chance = run.chance
    draw_meta(run)
    if chance.has("monitor", 0.4):
        run.note("monitor", {})
    if not chance.rare_flaw("no mark of the beginning"):
        run.note("phase", "load-begin", run.now + 2 * SECOND * chance.flaw("late mark", 0.4))
    clients = Clients(run)
    _load(run, clients)
    if not chance.rare_flaw("no mark of the end"):
        run.note("phase", "load-end", run.now - run.span("early mark", 1, 3) * chance.flaw("marked early", 0.6))
    if run.has_response_times or chance.has("samples", 0.3):
        reports.report_samples(run)
    for name in JUNK if chance.rare_flaw("junk", 1) else ():
        run.note(name, ["junk"], run.load_begin)
    if not chance.has("no load", 0.008) and not chance.has("no drain", 0.01):
        drain(run, clients, folder)
    events = sorted(run.events, key=lambda event: (event.time, event.f != "meta", event.type != "invoke"))
    for index, event in enumerate(events):
        event.index = index + chance.rare_flaw("wrong index", 0.002)
    return events
