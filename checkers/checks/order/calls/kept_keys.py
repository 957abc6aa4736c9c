"""Decides whether a key that was written once, and is missing at the end of the run, was lost or has only expired.

In a user's workload the lab writes some *kept keys* once, and reads them only at the end. A correct server may have
expired such a key by then, or may reject the read that the lab has made up for it. If that also happens without a
fault, the kept keys prove neither loss nor safety. To find out, the lab repeats the calls of a missing key on a
*control key* after the faults.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any, Final

from checkers import api
from checkers.checks.order.calls.key_histories import KeyHistory, begin_ns, end_ns, key_histories
from checkers.declarations.workload_traits import ModelTraits
from checkers.facts.facts import Facts
from checkers.history.calls import CALL, kept_key_in
from checkers.history.columns import NEVER
from checkers.linearizability.formats.calls import Call
from checkers.linearizability.formats.kept_locks import disturbs_until
from checkers.linearizability.formats.lab_calls import model_of_run, model_operations, name_in_model
from checkers.linearizability.formats.recording import OK
from checkers.results.exemptions import LISTED, Exemption, ExemptionKind
from checkers.text.formatting import many

EXPIRY_MARGIN_NS: Final = 1_000_000_000
"""The ages at which two keys expire may differ by this much."""
SETTLING_NS: Final = 5_000_000_000
"""For so long after its healing, a fault may still lose a write, for example at a former leader."""
_FINAL_READS: Final = ("read", "get", "txn", "dequeue", "drain")


class KeyState(Enum):
    """What the final reads show of a kept key."""

    PRESENT = auto()
    VANISHED = auto()  # all answers fit a key that was never written
    VANISHED_LATER = auto()  # only the later ones do
    UNREADABLE = auto()


@dataclass(frozen=True, slots=True)
class KeptKey:
    """A kept key with its calls. Its `state` showed at `read_ns`; `is_control` if it was written after the load."""

    name: str
    calls: Sequence[Call]
    state: KeyState
    written_ns: int
    read_ns: int
    is_control: bool

    @property
    def age_ns(self) -> int:
        """How long after its change it was read."""
        return self.read_ns - self.written_ns


@dataclass(frozen=True, slots=True)
class KeptKeys:
    """The kept keys of a run that may expire, with an `exemption` if some are missing without a fault."""

    keys: Sequence[KeptKey] = ()
    exemption: Exemption | None = None

    def calls_to_judge(self, calls: Sequence[Call]) -> Sequence[Call]:
        """Return the calls without those on excused keys."""
        return self._without(calls, _missing(self.keys))

    def calls_that_show_safety(self, calls: Sequence[Call]) -> Sequence[Call]:
        """Return the calls that can show a change surviving a fault. A key whose loss would be excused cannot."""
        return self._without(calls, self.keys)

    def unread_names(self) -> list[str]:
        """Return the keys that could not be read, and have no exemption."""
        return [] if self.exemption else [key.name for key in self.keys if key.state is KeyState.UNREADABLE]

    def _without(self, calls: Sequence[Call], keys: Sequence[KeptKey]) -> Sequence[Call]:
        if self.exemption is None:
            return calls
        lines = {call.line for key in keys for call in key.calls}
        return [call for call in calls if call.line not in lines]


def kept_keys_of(facts: Facts, calls: Sequence[Call], traits: ModelTraits) -> KeptKeys:
    """Return the kept keys among the calls of a run; none if its workload says that they must survive."""
    model = model_of_run(facts.history, facts.model)
    if not traits.kept_keys_may_expire or model is None:
        return KeptKeys()
    rounds = {event.index + 1: event.round for event in facts.history.lab(CALL) if event.round}
    keys = list(read_kept_keys(calls, rounds, model, traits, facts.history.meta.run))
    return KeptKeys(keys, _exemption(facts, keys, rounds))


def read_kept_keys(
    calls: Sequence[Call], rounds: Mapping[int, int], model: Any, traits: ModelTraits, run: str
) -> Iterator[KeptKey]:
    """Yield the kept keys that were changed and then read. `rounds` has the round of each final read, by its line.

    A key whose answers no expiry can explain is left out, and so is judged like any other.
    """
    calls_by_name: dict[str, list[Call]] = {}
    for call in calls:
        if name := kept_key_in(call.key, call.argument, run):
            calls_by_name.setdefault(name, []).append(call)
    for name, own in calls_by_name.items():
        try:
            operations = model_operations(own, model if isinstance(model, str) else None).operations
            histories = list(key_histories(operations, model, traits.reads))
        except Exception as error:  # the check of all calls reports it
            if isinstance(model, str) and not isinstance(error, api.FormatError | api.HistoryError):
                raise
            continue
        if not histories:
            continue
        change = min((history.changes[0] for history in histories), key=end_ns)
        reads = [call for call in own if call.line in rounds and call.line > (change.invoked_line or 0)]
        if reads and (found := _state(histories, reads, traits)):
            state, read_ns = found
            yield KeptKey(name, own, state, begin_ns(change), read_ns, is_control=own[0].line in rounds)


def key_to_repeat(keys: Sequence[KeptKey]) -> KeptKey | None:
    """Return the youngest missing key, unless an older one shows that keys last so long."""
    youngest = min(_missing(keys), key=lambda key: key.age_ns, default=None)
    return None if youngest is None or _is_outlasted(youngest, keys) else youngest


def _state(histories: Sequence[KeyHistory], reads: Sequence[Call], traits: ModelTraits) -> tuple[KeyState, int] | None:
    """Return what the final `reads` show of a key, and when; None if they are illegal for an expired key, too."""
    if all(read.kind != OK and _is_read(read, traits) for read in reads):
        return KeyState.UNREADABLE, reads[0].time or 0
    illegal = [history for history in histories if history.is_illegal]
    if not illegal:
        return KeyState.PRESENT, reads[0].time or 0
    for read in reads:
        time_ns = read.time or 0
        if all(history.fits_expiry(time_ns) for history in illegal):
            return KeyState.VANISHED if read is reads[0] else KeyState.VANISHED_LATER, time_ns
    return None


def _is_read(call: Call, traits: ModelTraits) -> bool:
    return call.f in traits.reads or (not traits.is_own and name_in_model(call.f, traits.name) in _FINAL_READS)


def _missing(keys: Sequence[KeptKey]) -> list[KeptKey]:
    return [key for key in keys if key.state is not KeyState.PRESENT]


def _is_outlasted(missing: KeptKey, keys: Sequence[KeptKey]) -> bool:
    """Tell whether another key was still present at a greater age."""
    return any(key.state is KeyState.PRESENT and key.age_ns >= missing.age_ns + EXPIRY_MARGIN_NS for key in keys)


def _exemption(facts: Facts, keys: Sequence[KeptKey], rounds: Mapping[int, int]) -> Exemption | None:
    """Return the exemption for the missing keys, if each way in which they are missing also occurs without a fault."""
    missing = _missing(keys)
    faults = {key.name: _faults_in_lifetime(facts, key) for key in missing}
    witnesses = [
        key
        for key in missing
        if not faults[key.name] and key.state is not KeyState.VANISHED_LATER and not _spans_restart(key, rounds)
    ]
    has_vanished = any(key.state is not KeyState.UNREADABLE for key in missing)
    if not any(key.state is KeyState.VANISHED or not has_vanished for key in witnesses):
        return None
    were_readable = not _were_never_readable(facts, keys)
    doubtful = [
        key for key in missing if _is_outlasted(key, keys) or (key.state is KeyState.UNREADABLE and were_readable)
    ]
    outcome = "vanished" if has_vanished else "could not be read"
    return Exemption(
        kind=ExemptionKind.KEPT_KEY,
        source="the system's behaviour without faults",
        harm=f"{many(len(missing), 'key')} that the lab wrote, and that {outcome}",
        evidence=tuple(key.calls[-1].line - 1 for key in witnesses[:LISTED]),
        values=tuple(key.name for key in missing[:LISTED]),
        confounders=tuple(dict.fromkeys(fault for key in doubtful for fault in faults[key.name])),
    )


def _were_never_readable(facts: Facts, keys: Sequence[KeptKey]) -> bool:
    """Tell whether all reads of kept keys have failed, and one of them before the first fault."""
    reads = [call for key in keys for call in key.calls if (call.time or 0) > key.written_ns]
    first_ns = min(call.completed_time or int(NEVER) for call in reads)
    return all(call.kind != OK for call in reads) and all(first_ns < fault.inject_begin for fault in facts.faults)


def _faults_in_lifetime(facts: Facts, key: KeptKey) -> list[str]:
    """Return the ids of the faults that may have affected a key between its change and its read."""
    since_ns = key.written_ns - (0 if key.is_control else SETTLING_NS)  # a control key waits for the recovery
    return [one.id for one in facts.faults if one.inject_begin <= key.read_ns and disturbs_until(one) >= since_ns]


def _spans_restart(key: KeptKey, rounds: Mapping[int, int]) -> bool:
    """Tell whether the drain has restarted the cluster before the first answer about a key."""
    answered = [rounds[call.line] for call in key.calls if call.line in rounds and call.kind == OK]
    return not key.is_control and min(answered, default=1) > 1
