"""Finds the acknowledged messages that a user's consumers have not handled, and words the report and the advice."""

from collections import Counter
from collections.abc import Collection, Container, Mapping, Sequence

from checkers.programs.faults import FaultTimes, last_end_ns
from checkers.programs.keys import is_among, keys_found_too_seldom, keys_text, single_keys
from checkers.programs.observations import ObservedBehaviours
from checkers.programs.output import Consumer
from checkers.programs.result import NEVER_HANDLED, STANDSTILL, ProgramFinding
from checkers.programs.standstill import LATE_ANSWER_NS, last_fault_before_silence, standstill_text
from checkers.results.verdict import Severity


def handled_counts(programs: Sequence[Consumer], known: Container[str] = ()) -> Counter[str]:
    """Return how often the user's consumers together have printed each key (message id) as handled.

    A printed batch such as "a,b" counts for "a" and for "b" if these are among the `known` keys. The rows of a database
    that several programs share count once.
    """
    printed = Counter[str]()
    by_database: dict[str, Counter[str]] = {}
    for handled in (program.handled for program in programs):
        if handled.database:
            by_database[handled.database] = by_database.get(handled.database, Counter()) | Counter(handled.counts)
        else:
            printed.update(handled.counts)
    return single_keys(sum(by_database.values(), printed), known)


def handled_times_ns(programs: Sequence[Consumer]) -> list[int]:
    """Return when the programs have printed handled keys, in rising order."""
    return sorted(t_ns for program in programs for t_ns in program.handled_ns)


def unhandled_keys(keys: Collection[str], programs: Sequence[Consumer]) -> list[str]:
    """Return those of the keys that none of the programs has handled."""
    handled = handled_counts(programs, set(keys))
    return [key for key in keys if key not in handled and not is_among(key, handled)]


def keys_handled_too_seldom(acknowledged: Mapping[str, int], programs: Sequence[Consumer]) -> dict[str, int]:
    """Return the keys that several messages share, and that were handled less often than acknowledged, each with how
    often it was handled."""
    handled = handled_counts(programs, acknowledged)
    return {key: handled[key] for key in keys_found_too_seldom(single_keys(acknowledged, handled), handled)}


def consumers_silent_since[AnyConsumer: Consumer](since_ns: int, programs: Sequence[AnyConsumer]) -> list[AnyConsumer]:
    """Return those of the programs that have handled nothing after this moment."""
    return [program for program in programs if max(program.handled_ns[-1:], default=0) <= since_ns]


def idle_consumers[AnyConsumer: Consumer](
    programs: Sequence[AnyConsumer], faults: Sequence[FaultTimes], last_acknowledged_ns: int
) -> list[AnyConsumer]:
    """Return the consumers that have handled nothing after the last fault; none if that is true of all.

    Such a consumer may hang unnoticed, because the others do its work.
    """
    since_ns = last_end_ns(faults)
    # A key right after the healing may be from earlier work. Ignore it if the producer went on for long enough to give
    # the consumers new work.
    if last_acknowledged_ns > since_ns + LATE_ANSWER_NS:
        since_ns += LATE_ANSWER_NS
    idle = consumers_silent_since(since_ns, programs)
    return idle if len(idle) < len(programs) else []


def was_killed(programs: Sequence[Consumer], faults: Sequence[FaultTimes]) -> bool:
    """Return whether one of the faults has killed one of the programs."""
    names = {program.name for program in programs}
    return any(fault.spec.startswith("kill") and not names.isdisjoint(fault.programs) for fault in faults)


def shared_keys_text(behind: Sequence[str]) -> str:
    """Return the message that the keys in `behind` were acknowledged more often than handled, with the advice to print
    a unique key for each message."""
    return (
        f"keys were acknowledged more often than handled ({keys_text(behind)}), and several messages share a key: have "
        "the programs print something unique, such as the message's id"
    )


def unhandled_finding(
    missing: Sequence[str], keys: Sequence[str], programs: Sequence[Consumer], faults: Sequence[FaultTimes]
) -> ProgramFinding:
    """Return the finding about ``missing`` keys: a violation if the consumers have skipped them, or else a stall.

    ``keys`` are all keys in the order of their acknowledgement. Consumers that have handled the newest key have skipped
    the others. A caller with other proof of that puts any handled key last, so the last key alone does not show that
    they went on.
    """
    names = ", ".join(program.name for program in programs)
    counted = f"{len(missing)} of {len(keys)} acknowledged keys"
    if missing[-1] != keys[-1]:
        later = keys[keys.index(missing[-1]) + 1 : -1]
        went_on = len(unhandled_keys(later, programs)) < len(later)
        by = f", although {names} went on with later ones" if went_on else f" by {names}"
        text = f"{counted} were never handled{by}: {keys_text(missing)}"
        return ProgramFinding(NEVER_HANDLED, Severity.VIOLATION, text)
    return stall_finding(missing, keys, programs, faults)


def stall_finding(
    missing: Sequence[str], keys: Sequence[str], programs: Sequence[Consumer], faults: Sequence[FaultTimes]
) -> ProgramFinding:
    """Return an undecided finding that these consumers have stalled, and left the ``missing`` ones of all ``keys``
    unhandled.

    It names the fault after which they fell silent, if there is one.
    """
    names = ", ".join(program.name for program in programs)
    silence = f"{len(missing)} of {len(keys)} acknowledged keys are not handled: {keys_text(missing)}"
    last_ns = max((t_ns for program in programs for t_ns in program.handled_ns), default=0)
    if not last_ns:
        silence += f"; {names} handled nothing at all, or the pattern or query for handled keys finds nothing"
    elif faults:
        silence = standstill_text(names, last_fault_before_silence(faults, last_ns), silence)
    return ProgramFinding(STANDSTILL, Severity.UNDECIDED, silence, tuple(program.name for program in programs))


def skipped_at_start(missing: Sequence[str], times: Mapping[str, int], programs: Sequence[Consumer]) -> list[str]:
    """Return the unhandled keys that the consumers have probably skipped because they joined after these were sent.

    They are those that were acknowledged before the programs handled their first key, provided that the very first key
    is among them. ``times`` says when each key was acknowledged.
    """
    if not all(program.handled_ns for program in programs):  # a silent one may have got them
        return []
    first_ns = min((program.handled_ns[0] for program in programs), default=0)
    early = [key for key in missing if key in times and times[key] <= first_ns]
    return early if early and times[early[0]] == min(times.values()) else []


def unhandled_advice(
    missing: Sequence[str], keys: Sequence[str], behaviours: ObservedBehaviours, *, was_killed: bool
) -> list[str]:
    """Return sentences with the likely reasons why consumers left the ``missing`` keys unhandled, and the remedies.

    A gap at the beginning of ``keys`` (all keys, in the order of acknowledgement) suggests that a consumer joined late.
    Other gaps suggest that it acknowledges messages before handling them. ``behaviours`` is what the consumers'
    connections showed, and ``was_killed`` whether a fault killed one.
    """
    unhandled = set(missing)
    leading_unhandled = next((number for number, key in enumerate(keys) if key not in unhandled), 0)
    receives = behaviours.seen.get("receives", ())
    rules = []
    start_remedy = " or ".join(behaviours.seen.get("starts", ())) or behaviours.early_start
    acknowledgement_remedy = " or ".join(behaviours.seen.get("commits", ())) or behaviours.late_acknowledgement
    if leading_unhandled:
        first = f"The first {leading_unhandled} keys are" if leading_unhandled > 1 else "The first key is"
        rules.append((f"{first} among them, and a consumer may skip what was sent before it joined", start_remedy))
    if leading_unhandled < len(missing) and (receives or was_killed):
        rule = "A consumer loses what it has acknowledged and not yet handled when it is stopped or cut off"
        rules.append((rule, acknowledgement_remedy))
    return [*receives, *(f"{rule}: {remedy}." if remedy else f"{rule}." for rule, remedy in rules)]
