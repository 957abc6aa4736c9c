"""Reads the faults of a run from the nemesis's events in the history: which nodes and links were broken, and when.

A fault has four instants. The injection was requested at `inject_begin` (or took effect then, if the fault had waited
for a certain moment) and was done at `inject_end`. Healing was requested at `heal_begin` and was done at `heal_end`. So
the fault was certainly active during `[inject_end, heal_begin]` and certainly not outside of `[inject_begin,
heal_end]`. In between nothing is certain.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from checkers.facts.faults.fault_effects import NEEDS_HEALING, Effect
from checkers.facts.faults.fault_sizes import fault_size
from checkers.facts.faults.link_cuts import apply_probe_results, cut_links, drop_ambiguous_cut
from checkers.facts.faults.older_faults import PERMANENT_KINDS, effects_by_name, family
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.run_phases import Phases as Phases
from checkers.facts.run_phases import phases as phases
from checkers.history.columns import History
from checkers.history.event import Event
from checkers.results.fault_row import Proof as Proof


def _parse_proof(value: Any) -> Proof:
    """Convert the field `verified` of a fault's event to a `Proof`. Any unknown value counts as missing."""
    if value is True or value == "true":
        return Proof.TRUE
    if value is False or value == "false":
        return Proof.FALSE
    return Proof.UNSUPPORTED if value == "unsupported" else Proof.MISSING


def _flat_names(value: Any) -> tuple[str, ...]:
    """Return all names in a fault's targets, which may be grouped, for example by the two sides of a network cut."""
    if isinstance(value, str):
        return (value,)
    if isinstance(value, Mapping):
        return tuple(name for part in value.values() for name in _flat_names(part))
    if isinstance(value, Sequence):
        return tuple(name for part in value for name in _flat_names(part))
    return ()


def _recorded_effects(value: Mapping[str, Any]) -> frozenset[Effect] | None:
    """Return the effects listed in the `value` of a fault's event, ignoring unknown names; None without a list."""
    words = value.get("effects")
    return frozenset(effect for effect in Effect if effect.value in words) if isinstance(words, list) else None


def _event_fields(event: Event) -> dict[str, Any]:
    """Return an event's JSON payload; {} if it is not an object."""
    return event.value if isinstance(event.value, dict) else {}


def _is_result_event(event: Event) -> bool:
    """Tell whether an event reports the end of an injection or a healing, as opposed to its request."""
    value = _event_fields(event)
    return any(key in value for key in ("targets", "t_done", "verified", "done"))  # only results have these keys


def _is_skip(history: History, event: Event) -> bool:
    """Tell whether an event reports an injection as skipped, for example for lack of a target.

    The report counts only if the plan allows skips, and the event shows that nothing was done.
    """
    value = _event_fields(event)
    plan_allows_skips = history.meta.skip_missed
    is_injection = value.get("action", "inject") == "inject"
    return plan_allows_skips and is_injection and value.get("skipped") is True and _did_nothing(value)


def _did_nothing(injection: Mapping[str, Any]) -> bool:
    """Tell whether an injection's event lists neither targets nor cut links, and says `verified: false`."""
    has_hit = injection.get("targets") or injection.get("cut")
    return not has_hit and _parse_proof(injection.get("verified")) is Proof.FALSE


def skipped_faults(history: History) -> list[Event]:
    """Return the last event of each fault that was skipped, since it found no target or its trigger never fired."""
    return [event for event in history.nemesis if _is_skip(history, event)]


def wanted_faults(history: History) -> dict[str, int]:
    """Return how many faults of each kind must be proven: those that the plan has asked for, less the skipped ones."""
    skipped = Counter(str(_event_fields(event).get("kind", event.f)) for event in skipped_faults(history))
    return {kind: count - skipped[kind] for kind, count in history.meta.expected_faults.items()}


def _effect_begin(value: Mapping[str, Any], requested_ns: int, injected_ns: int) -> int:
    """Return when a fault may first have taken effect: its recorded `t_begun`, kept between its request and the end of
    its injection. Before that it only waited for a trigger, such as an election."""
    begun_ns = value.get("t_begun")
    return max(requested_ns, min(begun_ns, injected_ns)) if isinstance(begun_ns, int) else requested_ns


def recorded_faults(history: History, span: Phases) -> tuple[RecordedFault, ...]:
    """Return each fault, from its injection to its healing, in the order of injection.

    The faults are all steps of the plan but those that only pause the load, which do nothing to the cluster.
    """
    return tuple(step for step in _recorded_steps(history, span) if not step.has_only(Effect.STOPS_LOAD))


def idle_steps(history: History, span: Phases) -> tuple[RecordedFault, ...]:
    """Return the steps that only stop the load, in their order. They do nothing to the cluster, and are no faults."""
    if not any(map(_stops_load, history.nemesis)):  # saves pairing all events, since most runs have no such step
        return ()
    return tuple(step for step in _recorded_steps(history, span) if step.has_only(Effect.STOPS_LOAD))


def _stops_load(event: Event) -> bool:
    """Tell whether an event of the nemesis lists stopping the load among its effects."""
    effects = _recorded_effects(_event_fields(event))
    return effects is not None and Effect.STOPS_LOAD in effects


def _recorded_steps(history: History, span: Phases) -> tuple[RecordedFault, ...]:
    """Return each fault or other step, from its injection to its healing, in the order of injection.

    A network cut or its healing is marked as disproven if the connectivity probes contradict it.
    """
    pairing = _EventPairing(history, span)
    for event in history.nemesis:
        pairing.add(event)
    paired = pairing.faults()
    corrected = [
        apply_probe_results(fault, paired, probes_ended_at=_last_event_time(history, fault)) for fault in paired
    ]
    return tuple(sorted(corrected, key=lambda fault: (fault.inject_begin, fault.ops)))


def _last_event_time(history: History, fault: RecordedFault) -> int:
    """Return the time of the last event that belongs to a fault."""
    return max(history.time_of(index) for index in fault.ops)


class _EventPairing:
    """Builds the record of each fault from its events: the request and the end of its injection and of its healing."""

    def __init__(self, history: History, span: Phases) -> None:
        """Start without faults. `add` builds a record for each from the events of the nemesis."""
        self._history = history
        self._span = span
        self._open_requests: dict[tuple[int | str, str, str], Event] = {}  # by process, fault name and action
        self._fault_by_id: dict[str, RecordedFault] = {}
        self._ordered_ids: list[str] = []
        self._latest_id_by_name: dict[str, str] = {}
        self._ambiguous_cuts: set[str] = set()  # ids of network faults whose events do not list the cut links

    def add(self, event: Event) -> None:
        """Update the record of a fault with the next event of the nemesis.

        An injection and a healing each write two events: a request, and later its result. A skipped fault leaves no
        record.
        """
        value = _event_fields(event)
        name = str(value.get("id", event.f))
        action = str(value.get("action", "inject"))
        # For a result, its request; a request is stored and gives None.
        request = self._match_request(event, name, action)
        if _is_skip(self._history, event):
            if request is not None:
                self._remove_latest(name)  # the fault was skipped, so drop the record that its request opened
        elif action == "heal":
            self._add_healing(name, request or event, event)  # the healing's first and latest event
        else:
            self._add_injection(name, request, event)

    def faults(self) -> list[RecordedFault]:
        """Return the faults in the order of their first events.

        Probes cannot tell which of two overlapping faults cut a link, so links found that way become unknown.
        """
        paired = []
        for fault_id in self._ordered_ids:
            fault = self._fault_by_id[fault_id]
            if fault_id in self._ambiguous_cuts:
                fault = drop_ambiguous_cut(fault, self._fault_by_id.values())
            paired.append(fault)
        return paired

    def _match_request(self, event: Event, name: str, action: str) -> Event | None:
        """Return the request that an event completes, if any. An event that is itself a request is kept for later."""
        key = (event.process, name, action)
        if _is_result_event(event):
            return self._open_requests.pop(key, None)
        self._open_requests[key] = event
        return None

    def _remove_latest(self, name: str) -> None:
        """Forget the latest fault with this name."""
        fault_id = self._latest_id_by_name.pop(name)
        self._ordered_ids.remove(fault_id)
        self._ambiguous_cuts.discard(fault_id)
        del self._fault_by_id[fault_id]

    def _add_healing(self, name: str, first_event: Event, event: Event) -> None:
        """Add a healing to the latest fault with this name, if there is one."""
        if (fault_id := self._latest_id_by_name.get(name)) is not None:
            self._fault_by_id[fault_id] = _with_healing(self._fault_by_id[fault_id], first_event, event, self._span)

    def _add_injection(self, name: str, request: Event | None, event: Event) -> None:
        """Store the record of a fault from an event of its injection.

        If the event is the result of an earlier `request`, it replaces that request's record. Otherwise it adds one.
        `request` is None if no request came before this event.
        """
        has_record_of_request = request is not None and name in self._latest_id_by_name
        fault_id = self._latest_id_by_name[name] if has_record_of_request else self._register_id(name)
        fault = _injected_fault(fault_id, first_event=request or event, event=event, span=self._span)
        size = fault_size(self._history.meta, fault.effects, fault.asked, fault.evidence["inject"])
        self._fault_by_id[fault_id] = replace(fault, size=size)
        self._track_ambiguous_cut(fault, event)

    def _register_id(self, name: str) -> str:
        """Register and return the id for a new fault: its name, or one like `f1#3` if that is taken."""
        fault_id = f"{name}#{len(self._ordered_ids)}" if name in self._fault_by_id else name
        self._latest_id_by_name[name] = fault_id
        self._ordered_ids.append(fault_id)
        return fault_id

    def _track_ambiguous_cut(self, fault: RecordedFault, latest_event: Event) -> None:
        """Keep a network fault marked as ambiguous for as long as its latest event does not list the cut links."""
        if fault.has(Effect.CUTS_NETWORK) and "cut" not in _event_fields(latest_event):
            self._ambiguous_cuts.add(fault.id)
        else:
            self._ambiguous_cuts.discard(fault.id)


def _end_and_proof(event: Event, span: Phases) -> tuple[int, Proof]:
    """Return when an injection or a healing ended, and whether probes confirmed it (`Proof`), from its latest event."""
    if not _is_result_event(event):  # only the request is recorded, so it may have gone on until the load ended
        return span.load_end, Proof.MISSING
    value = _event_fields(event)
    return min(int(value.get("t_done", event.time)), event.time), _parse_proof(value.get("verified"))


def _injected_fault(fault_id: str, first_event: Event, event: Event, span: Phases) -> RecordedFault:
    """Build the record of a fault from the first and the latest event of its injection.

    Add the links that it cuts. A permanent fault needs no healing, and an instantaneous one ends at once.
    """
    fault = _unhealed_fault(fault_id, first_event, event, span)
    fault = replace(fault, cut=cut_links(fault.effects, _event_fields(event)))
    if _is_permanent(_event_fields(event), fault.kind, fault.effects):
        fault = replace(fault, permanent=True, healed=Proof.NOT_NEEDED)
    return _ended_if_instantaneous(fault)


def _ended_if_instantaneous(fault: RecordedFault) -> RecordedFault:
    """Let a command, or a permanent change of consumers, end with its injection. Other faults stay as they are."""
    if fault.is_command or (fault.permanent and fault.has(Effect.CHANGES_CONSUMERS)):
        return replace(fault, heal_begin=fault.inject_end, heal_end=fault.inject_end, heal_seen=True)
    return fault


def _unhealed_fault(fault_id: str, request: Event, latest_event: Event, run_phases: Phases) -> RecordedFault:
    """Copy the fields of an injection's events into the record of a fault that lasts to the end of the load.

    `injected` and `healed` say whether each action was verified. A later healing replaces the healing's fields.
    """
    fields = _event_fields(latest_event)
    injected_at, injection_proof = _end_and_proof(latest_event, run_phases)
    lasts_until = max(run_phases.load_end, request.time)
    kind = str(fields.get("kind", latest_event.f))
    asked = str(fields.get("asked", ""))  # the targets as the plan names them, such as "leader"
    effects = _recorded_effects(fields)
    return RecordedFault(
        id=fault_id,
        kind=kind,
        asked=asked,
        targets=_flat_names(fields.get("targets", ())),
        done=str(fields.get("done", "")),
        inject_begin=_effect_begin(fields, request.time, injected_at),
        inject_end=max(injected_at, request.time),
        heal_begin=lasts_until,
        heal_end=lasts_until,
        injected=injection_proof,
        healed=Proof.MISSING,
        heal_seen=False,
        permanent=False,
        ops=tuple(sorted({request.index, latest_event.index})),
        evidence={"inject": fields.get("evidence")},
        effects=effects_by_name(kind, asked) if effects is None else effects,
        recorded_phrase=str(fields.get("phrase", "")),
    )


def _is_permanent(injection: Mapping[str, Any], kind: str, effects: frozenset[Effect]) -> bool:
    """Tell whether a fault is never healed, as its event says or else its kind implies. A network cut or a pause always
    needs healing."""
    is_declared_permanent = bool(injection.get("permanent", family(kind) in PERMANENT_KINDS))
    return is_declared_permanent and effects.isdisjoint(NEEDS_HEALING)


def _with_healing(fault: RecordedFault, first_event: Event, event: Event, span: Phases) -> RecordedFault:
    """Return the fault with its healing added. `first_event` began the healing, and `event` is its latest event."""
    end_time, proof = _end_and_proof(event, span)
    event_indices = {*fault.ops, first_event.index, event.index}
    return replace(
        fault,
        # A repeated healing counts from its first attempt.
        heal_begin=min(fault.heal_begin, first_event.time) if fault.heal_seen else first_event.time,
        heal_end=max(end_time, first_event.time),  # never before its beginning
        healed=proof,
        heal_seen=True,
        ops=tuple(sorted(event_indices)),
        evidence={**fault.evidence, "heal": _event_fields(event).get("evidence")},
    )
