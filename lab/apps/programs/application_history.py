"""Converts the output of a user's applications to a Jepsen-style history, for the same checks and report as any run.

A program's output says that a message was acknowledged, and nothing of when it was sent or which broker took it. So
each acknowledged key becomes a send that takes no time, and whose queue is its topic.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from checkers.declarations.check_names import is_check_file
from checkers.declarations.drain_rules import DrainRule
from checkers.declarations.workload_traits import Traits
from checkers.history.meta import APPLICATION
from checkers.programs.observations import EVENTS, MissingKeys, Observation, Obstacle
from checkers.programs.recording import event_value
from lab.apps.programs.plan_demands import NOT_APPLICABLE, gates_for_programs, left_out_gate_remarks
from lab.recording.event import LAB, Event, event
from lab.systems.interface.programs import ProgramGuide


@dataclass(frozen=True, slots=True)
class Acknowledgement:
    """A key that a program reported as acknowledged at this time of the machine's monotonic clock."""

    key: str
    program: str
    t_ns: int


@dataclass(frozen=True, slots=True)
class Reading:
    """One reading of a whole topic, in which the test looked for acknowledged keys.

    ``found`` has for each text that a program printed the keys that it names (one, or those of a batch), and for each
    of these keys the queue and the offset of every message that has it. A key without a message is missing.
    ``doubt`` says why the missing keys need not be lost.
    """

    topic: str
    begun_ns: int
    ended_ns: int
    found: Mapping[str, Mapping[str, Sequence[tuple[str, int]]]]
    doubt: str = ""


def with_other_client(
    cluster_meta: Mapping[str, Any], guide: ProgramGuide, behaviours: Sequence[str]
) -> dict[str, Any]:
    """Return the description of a cluster whose messages come from programs, and not from the lab's client. No setting
    of that client is advised then, and its promise is not theirs. ``behaviours`` say how the programs were seen to
    send."""
    claims = dict(cluster_meta.get("claims", {}))
    meta = {**cluster_meta, "program_habits": list(behaviours)}
    if not guide.waits_for:
        return meta

    def of_servers(settings: Mapping[str, str]) -> dict[str, str]:
        return {k: v for k, v in settings.items() if not k.startswith("client.") and k not in guide.client_settings}

    for name in ("to_copy", "to_copy_after_promotion", "to_sync", "to_write"):
        settings = of_servers((claims.get(name) or {}).get("settings", {}))
        is_futile = bool(behaviours) and name.startswith("to_copy")
        claims[name] = {"settings": settings} if settings and not is_futile else None
    promise = f"a message is safe only if your producer waits for {guide.waits_for}"
    settings = of_servers(meta.get("settings") or {})
    return meta | {"claims": claims, "settings": settings, "promise": promise, "programs_wait_for": guide.waits_for}


def application_meta(
    cluster_meta: Mapping[str, Any],
    name: str,
    started: Mapping[str, Any],
    programs: Sequence[str],
    gates: Mapping[str, float] | None = None,
) -> Event:
    """Return the first event of the history. ``cluster_meta`` describes the cluster, as for a run of the lab, and
    ``name`` is that of the test. ``gates`` are the plan's."""
    value = {
        **cluster_meta,
        "run": name,
        "workload": APPLICATION,
        "traits": Traits(from_programs=True).to_json(),
        "client": ", ".join(programs),
        "programs": list(programs),
        "topics": {},
        "consumer_groups": [],
        "gates": gates_for_programs(gates or {}),
        "required": list(filter(is_check_file, cluster_meta.get("required", ()))),
        "not_applicable": {**cluster_meta["not_applicable"], **NOT_APPLICABLE},
        "expected_faults": {},
        "started": dict(started),
    }
    if remarks := list(left_out_gate_remarks(gates or {})):
        claims = cluster_meta["claims"]
        value["claims"] = {**claims, "caveats": [*claims.get("caveats", ()), *remarks]}
    return event(0, LAB, "info", "meta", value)


def with_proven_losses(readings: Iterable[Reading], losses: Sequence[MissingKeys]) -> list[Reading]:
    """Return the last reading of each topic, in which the keys of all ``losses`` are missing. That reading may have
    looked for other keys, or have found a message that was sent again after its loss. One with a doubt does not
    replace the proof of a loss."""
    with_loss = {loss.topic for loss in losses}
    last_readings = {one.topic: one for one in readings if not (one.doubt and one.topic in with_loss)}
    for loss in losses:
        reading = last_readings.get(loss.topic) or Reading(loss.topic, loss.t_ns, loss.t_ns, {})
        lost = set(loss.keys)
        found: dict[str, Mapping[str, Sequence[tuple[str, int]]]] = {}
        for text, keys in reading.found.items():
            found[text] = {key: () if key in lost else places for key, places in keys.items()}
        for key in loss.keys:
            found.setdefault(key, {key: ()})
        last_readings[loss.topic] = replace(reading, found=found)
    return list(last_readings.values())


def application_events(
    acknowledgements: Iterable[Acknowledgement],
    readings: Iterable[Reading],
    programs: Sequence[str],
    topic: str,
    start_ns: int,
    end_ns: int,
) -> Iterator[Event]:
    """Yield what the programs reported and what the readings found, in the order of time. Each time is later than the
    one before.

    ``start_ns`` is the beginning of the history on the monotonic clock, and ``end_ns`` its end. Without a reading, all
    acknowledged keys belong to ``topic``, and nothing is known of what became of them.
    """
    reported = {entry.key: entry for entry in sorted(acknowledgements, key=lambda entry: entry.t_ns, reverse=True)}
    last_readings = {reading.topic: reading for reading in readings}
    timed: list[tuple[int, Event]] = []
    for number, reading in enumerate(last_readings.values(), len(programs)):
        others = [other for other in last_readings.values() if other is not reading]
        names: dict[str, str] = {}
        for text, keys in reading.found.items():
            entry = reported.get(text)
            t_ns = reading.begun_ns if entry is None else min(entry.t_ns, reading.begun_ns)
            process = 0 if entry is None else programs.index(entry.program)
            for key, places in keys.items():
                if key in names:  # reported alone and as a part of a batch
                    continue
                shared = any(key in other_keys for other in others for other_keys in other.found.values())
                names[key] = f"{key} in {reading.topic}" if shared else key
                timed += _send(t_ns, process, names[key], reading.topic, len(places))
        timed += _read(reading, number, names)
    if not last_readings:
        for entry in reported.values():
            timed += _send(entry.t_ns, programs.index(entry.program), entry.key, topic, 1)
    load_end = max((t_ns for t_ns, item in timed if item["f"] == "send"), default=end_ns)
    timed += [(start_ns, _phase("load-begin")), (load_end, _phase("load-end"))]
    if last_readings:
        timed.append((max(reading.ended_ns for reading in last_readings.values()), _phase("drain-end")))
    previous = 0
    for t_ns, item in sorted(timed, key=lambda pair: pair[0]):
        previous = max(previous + 1, t_ns - start_ns)
        yield {**item, "time": previous}


def observation_events(observations: Iterable[Observation], start_ns: int) -> Iterator[Event]:
    """Yield the event of each observation. ``start_ns`` is the beginning of the history on the monotonic clock."""
    for seen in observations:
        yield event(seen.t_ns - start_ns, LAB, "info", EVENTS[type(seen)], event_value(seen))


def interruption_events(observations: Iterable[Observation], start_ns: int) -> Iterator[Event]:
    """Yield the phase by which the checks know an interrupted run, if the observations have an interruption."""
    for seen in observations:
        if isinstance(seen, Obstacle) and seen.is_interruption:
            yield event(seen.t_ns - start_ns, LAB, "info", "phase", "interrupted")


def _phase(name: str) -> Event:
    return event(0, LAB, "info", "phase", name)


def _send(t_ns: int, process: int, value: str, topic: str, copies: int) -> list[tuple[int, Event]]:
    """Return an acknowledged message. It has no status, since only the program has seen that. If several messages
    have its key, the program has sent it as often."""
    answer = event(0, process, "ok", "send", value, attempts=max(1, copies))
    return [(t_ns, event(0, process, "invoke", "send", value, queue=topic)), (t_ns, answer)]


def _read(reading: Reading, process: int, names: Mapping[str, str]) -> list[tuple[int, Event]]:
    queues: dict[str, list[tuple[int, str]]] = {}
    for keys in reading.found.values():
        for key, places in keys.items():
            for queue, offset in places:
                queues.setdefault(queue, []).append((offset, names[key]))
    answer = event(0, process, "ok", "drain", {queue: sorted(entries) for queue, entries in queues.items()},
                   queue=reading.topic, round=1, complete=True)  # fmt: skip
    missing = sum(not places for keys in reading.found.values() for places in keys.values())
    step = {
        "rule": DrainRule.READ_BACK,
        "scope": reading.topic,
        "ok": not reading.doubt,
        "detail": reading.doubt or f"read to its end; {missing} keys are missing",
    }
    return [
        (reading.begun_ns, event(0, process, "invoke", "drain", None, queue=reading.topic, round=1)),
        (reading.ended_ns, answer),
        (reading.ended_ns, event(0, LAB, "info", "drain-step", {**step, "excluded": []})),
    ]
