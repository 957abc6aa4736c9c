"""The columns for faults that a simulation cannot inject. It injects one that does the same to the nodes, and the
history is rewritten to what a real run records."""

from msgspec.structs import replace

MILD_LINK = "line:follower,delay=5ms"
BY_USER = "users-kill-and-pause"
"""In place of a step: a user's files do the row's kills and pauses of servers."""
EFFECT_BY_UNFELT_STEP = {
    "starve:follower,cpu=90%": "limits-resources",
    "block:follower,port=9": "degrades-network",
    "unfelt.py:follower": "user-defined",
}
"""No node feels these, so `MILD_LINK` runs in their place."""


def injected_step(step):
    """Return what the plan gets for a column; empty for nothing."""
    return "" if step == BY_USER else MILD_LINK if step in EFFECT_BY_UNFELT_STEP else step


def rewritten(events, step):
    """Return the events of a run with `injected_step(step)` as those of a run with `step`."""
    meta, *rest = events
    if step == BY_USER:
        changes = _users_kills_and_pauses(meta, rest)
    else:
        kind, _, asked = step.partition(":")
        change = {"kind": kind, "asked": asked, "effects": [EFFECT_BY_UNFELT_STEP[step]], "evidence": {}}
        changes = {one["id"]: change for one in _injections(rest) if f"{one['kind']}:{one['asked']}" == MILD_LINK}
    return [replace(meta, value=meta.value | {"expected_faults": {}}), *(_changed(event, changes) for event in rest)]


def without_step(events, step):
    """Return the events of a run as if an injected step had not been recorded."""
    meta, *rest = events
    ids = {one["id"] for one in _injections(rest) if f"{one['kind']}:{one['asked']}" == step}
    assert ids, f"{step} was not injected"
    kept = (event for event in rest if not (_is_of_fault(event) and event.value.get("id") in ids))
    renumbered = (replace(event, index=index) for index, event in enumerate(kept, 1))
    return [replace(meta, value=meta.value | {"expected_faults": {}}), *renumbered]


def _injections(events):
    values = (event.value for event in events if _is_of_fault(event))
    return [value for value in values if value.get("action") == "inject" and value.get("targets")]


def _is_of_fault(event):
    return str(event.process).startswith("nemesis")


def _users_kills_and_pauses(meta, events):
    return {
        injection["id"]: {"kind": f"{injection['kind']}.py", "effects": ["user-defined"]}
        for injection in _injections(events)
        if injection["kind"] in ("kill", "pause") and set(injection["targets"]).isdisjoint(meta.value["clients"])
    }


def _changed(event, changes):
    if _is_of_fault(event) and (change := changes.get(event.value.get("id"))):
        return replace(event, f=change["kind"], value=event.value | change)
    if event.f == "node-exit" and event.value["fault"] in changes:
        return replace(event, value=event.value | {"expected": False, "fault": None})
    return event
