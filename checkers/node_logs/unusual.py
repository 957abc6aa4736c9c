"""Chooses and ranks the server log lines that may explain a run's failure, for the verdict to quote.

What a healthy cluster logs is left out: the lines of recorded healthy runs (`Routine`), and those from the beginning of
this run. Each other kind of line gets a weight, mostly from its distance to the failure's beginning and from its level.
A wrong hint costs more than none, so a line below `LEAST_WEIGHT` is only listed as minor.
"""

import functools
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final, NamedTuple

from checkers.node_logs.kinds import exception_message, is_about_connection, is_error, is_uncaught, is_warning
from checkers.node_logs.reading import LogEntry
from checkers.results.summary import LoggedKind

KINDS_PER_NODE: Final = 12
ORDINARY_PER_NODE: Final = 5
"""How many of them may be neither warnings nor evidence."""
RESOLUTION_NS: Final = 1_000_000_000
REPEATS: Final = 3
LASTING_NS: Final = 5_000_000_000
"""So many lines of a kind over so long a time are a repetition."""
RECOVERY_NS: Final = 30_000_000_000
ORDINARY, WARNING, ERROR = -2, 2, 3
"""The weights of the levels."""
LEAST_WEIGHT: Final = 4
"""That of an error after the onset, or of a warning after it on an affected node. A line of a lower level must also
begin at the onset, and repeat. A server without a recording needs one more, since its routine is not known."""
SEEN_WITHOUT_HARM: Final = 6
ABOUT_CONNECTION: Final = 5
"""By so much less weigh a line of a run that has survived its faults, and one that nearly every fault causes."""


class Period(NamedTuple):
    """A span of time in a run."""

    begin: int
    end: int

    def covers(self, time: int | None) -> bool:
        """Tell whether a line with this time may have been logged in it."""
        return time is not None and self.begin - RESOLUTION_NS <= time <= self.end


@dataclass(frozen=True, slots=True, kw_only=True)
class Scene:
    """When and where the harms of a run happened."""

    onsets: Sequence[Period] = ()  # in these, a harm began
    affected: Collection[str] = ()  # the nodes that led or were hit
    clients: Collection[str] = ()  # who has logs, and is no server
    load_begin: int = 0
    calm_until: int = 0  # when the first fault or harm began
    healed_at: int = 0  # when the last fault ended
    gave_up_at: int | None = None  # when the lab restarted all nodes, which provokes errors of its own


def unusual_lines(
    logs: Mapping[str, Sequence[LogEntry]], scene: Scene, evidence: Collection[LogEntry], routine: Routine
) -> list[LoggedKind]:
    """Return each unusual kind of line once for each node, with its first line and its count, the most telling first.

    The kinds of the lines in `evidence` come first and are always included. The texts may hold passwords.
    """
    proving = {(entry.node, entry.gist): entry for entry in reversed(list(evidence))}
    alike: dict[tuple[str, str], list[LogEntry]] = {}
    for node, entries in logs.items():
        for entry in sorted(entries, key=lambda entry: entry.time or 0):
            alike.setdefault((node, entry.gist), []).append(entry)
    of_calm = {gist for (_, gist), entries in alike.items() if _is_before(_first_timed(entries), scene.calm_until)}
    least_weight = LEAST_WEIGHT + (not routine.knows_server(of_calm))
    weighted = [
        (least_weight, gist, _counted(alike.get((node, gist), [entry]), entry))
        for (node, gist), entry in proving.items()
    ]
    unusual: dict[str, list[Sequence[LogEntry]]] = {}
    for (node, gist), entries in alike.items():
        has_words = any(map(str.isalpha, gist))  # unlike a rule of dashes
        if has_words and (node, gist) not in proving and gist not in routine.healthy:
            unusual.setdefault(gist, []).append(_unusual_entries(entries, scene, is_new=gist not in of_calm))
    for gist, by_node in unusual.items():
        for weight, entries in _weights(list(filter(None, by_node)), scene, is_new=gist not in of_calm):
            if gist in routine.with_faults and not _outlasts_faults(entries, scene):
                weight -= SEEN_WITHOUT_HARM
            weighted.append((weight, gist, replace(_counted(entries, None), is_minor=weight < least_weight)))
    return list(_first_of_each_node(_ranked(weighted)))


def _first_timed(entries: Sequence[LogEntry]) -> LogEntry:
    return next((entry for entry in entries if entry.time is not None), entries[0])


def _is_before(entry: LogEntry, instant: int) -> bool:
    return entry.time is not None and entry.time + RESOLUTION_NS <= instant


def _unusual_entries(entries: Sequence[LogEntry], scene: Scene, *, is_new: bool) -> Sequence[LogEntry]:
    """Return those of a node's lines of one kind that may tell something. An error that has come all along counts,
    since it may have prepared the harm."""
    entries = [
        entry
        for entry in entries
        if not _is_before(entry, scene.load_begin)
        and (entry.time is None or scene.gave_up_at is None or entry.time < scene.gave_up_at)
    ]
    has_come_all_along = _repeats(entries) and _is_before(entries[0], scene.calm_until)  # and not only at each start
    return entries if is_new or (has_come_all_along and _level(entries[0]) == ERROR) else ()


def _level(entry: LogEntry) -> int:
    if not is_warning(entry.text):
        return ORDINARY
    return ERROR if is_error(entry.text) or is_uncaught(entry.text) else WARNING


def _repeats(entries: Sequence[LogEntry]) -> bool:
    times = [entry.time for entry in entries if entry.time is not None]
    return len(times) >= REPEATS and max(times) - min(times) >= LASTING_NS


def _outlasts_faults(entries: Sequence[LogEntry], scene: Scene) -> bool:
    """Tell whether lines are still repeated when a sound cluster would have recovered from all faults."""
    return _repeats([entry for entry in entries if (entry.time or 0) > scene.healed_at + RECOVERY_NS])


def _weights(
    by_node: Sequence[Sequence[LogEntry]], scene: Scene, *, is_new: bool
) -> Iterator[tuple[int, Sequence[LogEntry]]]:
    """Yield how much the lines of one kind are likely to tell, for each node that has logged them.

    Below the level of a warning, they count only if they began at an onset, and on a node that has more of them than
    any unaffected one. What several nodes begin to repeat at another time is probably a timer that no recording has.
    """
    began = min((entries[0].time for entries in by_node if entries[0].time is not None), default=None)
    begins_at_onset = is_new and any(onset.covers(began) for onset in scene.onsets)
    is_timer = not begins_at_onset and sum(map(_repeats, by_node)) > 1
    most_if_unaffected = max((len(one) for one in by_node if one[0].node not in scene.affected), default=0)
    for entries in by_node:
        first = entries[0]
        is_client = first.node in scene.clients  # its lines mostly repeat what the history has
        weight = _level(first)
        if weight == ORDINARY and not (begins_at_onset and len(entries) > most_if_unaffected):
            continue
        if first.time is None:
            weight += 3 if is_uncaught(first.text) and not is_client else 0
        elif begins_at_onset:
            weight += 5 if _repeats(entries) else 3
        elif not is_timer:
            weight += any(onset.begin <= (entries[-1].time or 0) for onset in scene.onsets)
        weight += (first.node in scene.affected) - is_client - is_timer
        yield weight - (ABOUT_CONNECTION if is_about_connection(first.text) else 0), entries


def _ranked(weighted: Iterable[tuple[int, str, LoggedKind]]) -> list[LoggedKind]:
    """Sort lines that come with their weight and their gist. Of equal ones the earlier may be the other's cause.

    A line with the gist or the exception of a better one is minor. One from the same instant on the same node follows
    the others, since one crash often causes many lines.
    """
    keyed = []
    seen: set[str] = set()
    instants: set[tuple[str, float | None]] = set()
    for _, gist, line in sorted(weighted, key=_order):
        subjects = {gist, exception_message(line.text) or gist}
        is_repetition = not line.is_evidence and not seen.isdisjoint(subjects)
        is_minor = line.is_minor or is_repetition
        key = (not line.is_evidence, is_minor, is_repetition, not is_minor and (line.node, line.first_s) in instants)
        keyed.append((key, replace(line, is_minor=is_minor)))
        seen |= subjects
        instants.add((line.node, line.first_s))
    return [line for _, line in sorted(keyed, key=lambda pair: pair[0])]


def _order(weighted: tuple[int, str, LoggedKind]) -> tuple[bool, int, bool, float]:
    weight, _, line = weighted
    return not line.is_evidence, -weight, line.first_s is None, line.first_s or 0


def _counted(entries: Sequence[LogEntry], evidence: LogEntry | None) -> LoggedKind:
    example = evidence or entries[0]
    return LoggedKind(
        node=example.node,
        text=example.text,
        count=len(entries),
        first_s=None if example.time is None else round(example.time / 1e9, 1),
        is_warning=is_warning(example.text),
        is_evidence=evidence is not None,
    )


def _first_of_each_node(lines: Iterable[LoggedKind]) -> Iterator[LoggedKind]:
    taken: dict[str, list[LoggedKind]] = {}
    for line in lines:
        of_node = taken.setdefault(line.node, [])
        ordinary = sum(not (other.is_warning or other.is_evidence) for other in of_node)
        if line.is_evidence or (len(of_node) < KINDS_PER_NODE and ordinary < ORDINARY_PER_NODE):
            of_node.append(line)
            yield line


def first_unusual_entries(logs: Mapping[str, Sequence[LogEntry]], calm_until: int, end: int) -> list[LogEntry]:
    """Return for each node the first line of each kind that no node logged before `calm_until`, up to `end`.

    This needs no loss. Only warnings count, and the events of our own nodes, which have no levels.
    """
    candidates = [
        (entry.time, entry.kind, entry)
        for entries in logs.values()
        for entry in entries
        if entry.time is not None and entry.time <= end and (entry.event or is_warning(entry.text))
    ]
    calm = {kind for time, kind, _ in candidates if time < calm_until}
    firsts: dict[str, dict[str, LogEntry]] = {}
    for _, kind, entry in sorted(candidates, key=lambda candidate: candidate[0]):
        of_node = firsts.setdefault(entry.node, {})
        if kind not in calm and len(of_node) < KINDS_PER_NODE:
            of_node.setdefault(kind, entry)
    return [entry for of_node in firsts.values() for entry in of_node.values()]


# --- Tells which lines servers also log in runs that do no harm. The folder `sound_lines` has the gists of the lines of
# recorded valid runs. The files of all systems and releases are used together, so a release without a recording, an
# image or a fork gets those of its relatives.


FOLDER: Final = Path(__file__).with_name("sound_lines")
HEALTHY: Final = ".healthy.txt"
WITH_FAULTS: Final = ".faults.txt"
COMMENT: Final = "// "  # Valkey's warnings begin with #


@dataclass(frozen=True, slots=True)
class Routine:
    """The gists of what a `healthy` cluster logs in some minutes with the lab's requests and a planned restart, and of
    what it logs beyond that when it survives faults."""

    healthy: frozenset[str] = frozenset()
    with_faults: frozenset[str] = frozenset()

    def knows_server(self, gists_of_start: Collection[str]) -> bool:
        """Tell whether the recordings are of this server or a close relative: they have most lines of its start."""
        return 2 * len(self.healthy.intersection(gists_of_start)) > len(gists_of_start)


@functools.cache
def recorded_routine() -> Routine:
    """Return the routine of all recorded releases."""
    healthy, with_faults = (
        frozenset(gist for path in FOLDER.glob(f"*{ending}") for gist in gists_in(path))
        for ending in (HEALTHY, WITH_FAULTS)
    )
    return Routine(healthy, with_faults)


def gists_in(path: Path) -> list[str]:
    """Return the gists in one file of `FOLDER`."""
    return [line for line in path.read_text(encoding="utf-8").splitlines() if not line.startswith(COMMENT)]
