"""Collects a history's events about a user's producers and consumers, and converts them to and from JSON."""

import math
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import msgspec

from checkers.programs.faults import FaultTimes
from checkers.programs.keys import printing_times_by_key
from checkers.programs.observations import (
    EVENTS,
    DeadLetters,
    FaultSeen,
    FaultsEnd,
    FurtherFaults,
    LastCrash,
    Observation,
    Obstacle,
    Start,
)
from checkers.programs.output import RecordedProgram
from checkers.results.risk import Hit

_KINDS = {name: kind for kind, name in EVENTS.items()}


class Recording:
    """The observations of one history, in the order of time."""

    def __init__(self, observations: Iterable[Observation]) -> None:
        self._observations = list(observations)
        self._by_kind: dict[type[Observation], list[Any]] = {}
        for seen in self._observations:
            self._by_kind.setdefault(type(seen), []).append(seen)
        self._programs: dict[tuple[str, ...], RecordedProgram] = {}
        self.faults = [_fault_times(seen) for seen in self.all(FaultSeen)]
        self.names = list(dict.fromkeys(start.program for start in self.all(Start)))
        self.is_interrupted = any(obstacle.is_interruption for obstacle in self.all(Obstacle))
        self._further_ns = min((seen.t_ns for seen in self.all(FurtherFaults)), default=math.inf)
        self._continued_ns = self._continuation_ns()
        self.last_crash_ns = min((seen.t_ns for seen in self.all(LastCrash)), default=None)
        self.dead_letters = {key for seen in self.all(DeadLetters) for key in seen.keys}
        self.required_faults = [fault for fault in self.faults if self.is_required(fault.at_ns)]
        """Those after which the consumers must go on."""

    def is_further(self, t_ns: int) -> bool:
        """Return whether a moment belongs to the `FurtherFaults`."""
        return self._further_ns <= t_ns < self._continued_ns

    def is_required(self, t_ns: int) -> bool:
        """Return whether the consumers are sure to have work at a moment. After a `LastCrash` they may get only
        keys that they know."""
        return not (self.is_after_last_crash(t_ns) or self.is_further(t_ns))

    def is_after_last_crash(self, t_ns: int) -> bool:
        """Return whether a moment follows the `LastCrash`, before which the lab has found all keys."""
        return self.last_crash_ns is not None and self.last_crash_ns <= t_ns < self._continued_ns

    def may_fail(self, t_ns: int) -> bool:
        """Return whether programs were free to crash or to stall at a moment."""
        return self.is_further(t_ns) and not self.all(FurtherFaults)[0].must_go_on

    def _continuation_ns(self) -> float:
        """Return when a test went on after the default faults, with a fault or a program of its own."""
        since_ns = min([self._further_ns, *(seen.t_ns for seen in self.all(LastCrash))])
        end_ns = min((end.t_ns for end in self.all(FaultsEnd) if end.t_ns >= since_ns), default=math.inf)
        first_starts_ns = {start.program: start.t_ns for start in reversed(self.all(Start))}
        steps_ns = [*first_starts_ns.values(), *(fault.asked_ns for fault in self.faults)]
        return min((t_ns for t_ns in steps_ns if t_ns > end_ns), default=math.inf)

    def all[Kind: Observation](self, kind: type[Kind]) -> Sequence[Kind]:
        """Return the observations of one kind."""
        return self._by_kind.get(kind, ())

    def until(self, t_ns: int) -> Recording:
        """Return the recording as it was at this moment."""
        return Recording(seen for seen in self._observations if seen.t_ns <= t_ns)

    def extended(self, observations: Iterable[Observation]) -> Recording:
        """Return the recording with further observations at its end."""
        return Recording([*self._observations, *observations])

    def program(self, *names: str) -> RecordedProgram:
        """Return the program with this name, or those with these names as if they were one."""
        if names not in self._programs:
            self._programs[names] = RecordedProgram(names, self._observations)
        return self._programs[names]

    def judged_producer(self, names: Sequence[str]) -> RecordedProgram:
        """Return the producers as far as their keys are judged. After a `LastCrash` that is until the last restart,
        since no further one would let a durable outbox send the later keys."""
        crashes = [seen for seen in self.all(LastCrash) if (seen.program,) == tuple(names)]
        starts_ns = [
            one.t_ns for one in self.all(Start) if crashes and one.program in names and one.t_ns > crashes[0].t_ns
        ]
        return (self.until(starts_ns[-1]) if starts_ns and self._continued_ns == math.inf else self).program(*names)

    def keys_to_handle(self, keys: Iterable[str], producer: RecordedProgram) -> list[str]:
        """Return those of a producer's keys that it has not printed first during the further faults. A test that goes
        on after those has had no consumer during them, so it gets all keys. Dead letters are left out."""
        keys = [key for key in keys if key not in self.dead_letters]
        if self._continued_ns < math.inf:
            return list(keys)
        times_ns = printing_times_by_key(producer.acknowledged.first_ns)
        return [key for key in keys if not self.is_further(times_ns.get(key, 0))]

    def programs(self, names: Iterable[str]) -> list[RecordedProgram]:
        """Return the program of each name."""
        return [self.program(name) for name in names]


def event_value(observation: Observation) -> dict[str, Any]:
    """Return an observation as the JSON value of its event in a history. The time is left out, since the event has
    it."""
    value: dict[str, Any] = msgspec.to_builtins(observation, str_keys=True)
    del value["t_ns"]
    return value


def parse_observation(name: str, t_ns: int, value: object) -> Observation:
    """Convert an event of a history, which has one of the names of `EVENTS`, to its observation. A damaged one becomes
    an `Obstacle`."""
    fields = value if isinstance(value, Mapping) else {}
    try:
        return msgspec.convert({**fields, "t_ns": t_ns}, _KINDS[name], str_keys=True)
    except msgspec.ValidationError as error:
        return Obstacle(t_ns=t_ns, text=f"an event {name} cannot be read: {error}")


def fault_observation(fault: FaultTimes) -> FaultSeen:
    """Return a fault as the observation that a history stores. Its times count from the moment of the injection."""
    at_ns = fault.at_ns
    return FaultSeen(
        t_ns=at_ns,
        id=fault.id,
        spec=fault.spec,
        phrase=fault.phrase,
        hit=fault.hit.name,
        lasts=fault.lasts,
        programs=fault.programs,
        misses_replicas=fault.misses_replicas,
        asked_ns=(fault.asked_ns or at_ns) - at_ns,
        healed_ns=None if fault.healed_ns is None else fault.healed_ns - at_ns,
        windows_ns=tuple((begin_ns - at_ns, end_ns - at_ns) for begin_ns, end_ns in fault.windows_ns),
    )


def _fault_times(seen: FaultSeen) -> FaultTimes:
    """Return the times of a fault from its stored observation; the inverse of `fault_observation`."""
    at_ns = seen.t_ns
    return FaultTimes(
        id=seen.id,
        spec=seen.spec,
        phrase=seen.phrase,
        done="",
        lasts=seen.lasts,
        at_ns=at_ns,
        healed_ns=None if seen.healed_ns is None else at_ns + seen.healed_ns,
        programs=seen.programs,
        asked_ns=at_ns + seen.asked_ns,
        hit=Hit[seen.hit],
        misses_replicas=seen.misses_replicas,
        windows_ns=[(at_ns + begin_ns, at_ns + end_ns) for begin_ns, end_ns in seen.windows_ns],
    )
