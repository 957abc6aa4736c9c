"""Records where measurements come from: the lab's code, the machine, and how busy that was with other work."""

import os
import platform
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime
from time import monotonic
from typing import Final

import msgspec
import psutil

from lab.batch.machine_load import machine_load
from lab.version import ROOT, UNKNOWN, VERSION, commit

MOST_OTHER_CPUS: Final = 0.3
"""The machine is quiet if other processes keep at most so many CPUs busy."""
_KERNEL_THREADS_PARENT: Final = (2, "kthreadd")


class Origin(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Where the figures of one measurement come from. What was not recorded is empty or None."""

    release: str = ""  # empty in a checkout, whose code lies between two releases
    commit: str = ""  # ends with a plus if the checkout had changes
    date: str = ""
    machine: str = ""
    is_quiet: bool | None = None
    other_cpus: float | None = None  # how many CPUs other processes kept busy, on average


class OriginPhrases(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The templates of `render_origins` in one language."""

    code: str = "Measured with {code}{dates}."
    dates: str = " on {dates}"
    until: str = " to "
    commit: str = "commit {commit}"
    changed_commit: str = "commit {commit} with uncommitted changes"
    unknown_code: str = "an unrecorded version"
    machine: str = " Machine: {machine}."
    load: str = " Load: {load}."
    quiet: str = "quiet"
    busy: str = "busy"
    unknown: str = "not recorded"
    share: str = "{load} in {count} of {total} measurements"
    other_cpus: str = " (other processes used {cpus} CPUs)"
    comma: str = ", "
    separator: str = "; "
    nothing: str = "The origin of these figures was not recorded."


ENGLISH: Final = OriginPhrases()


def present_origin() -> Origin:
    """Return the origin of figures that are measured now, without the load."""
    memory_gb = psutil.virtual_memory().total / 1e9
    is_known = commit() != UNKNOWN
    return Origin(
        release="" if is_known and (ROOT / ".git").exists() else VERSION,
        commit=commit() if is_known else "",
        date=datetime.now(UTC).date().isoformat(),
        machine=f"{os.cpu_count()} CPUs, {memory_gb:.0f} GB, {platform.system()} {platform.release()}",
    )


class OriginMeter:
    """Observes the machine from its creation on.

    The load average cannot tell whether other work disturbed a measurement, since its own clusters raise it. So the
    meter subtracts the CPU time of this process and its descendants from that of the whole machine.
    """

    def __init__(self) -> None:
        self._start = present_origin()
        self._other_s = _other_cpu_s()
        self._began_s = monotonic()

    def origin(self) -> Origin:
        """Return the origin of what was measured until now."""
        other_cpus = round(max(0.0, (_other_cpu_s() - self._other_s) / (monotonic() - self._began_s)), 2)
        return msgspec.structs.replace(self._start, is_quiet=other_cpus <= MOST_OTHER_CPUS, other_cpus=other_cpus)


def _other_cpu_s() -> float:
    return machine_load().budgets["machine"].used_s - _own_cpu_s()


def _own_cpu_s() -> float:
    """Return the CPU time of this process and its descendants, and of the kernel's threads, which serve their disks and
    networks. A process that has ended counts through the parent that waited for it."""
    children = defaultdict[int, list[int]](list)
    used_s = {}
    pending = [os.getpid()]
    for process in psutil.process_iter(["ppid", "name", "cpu_times"]):
        children[process.info["ppid"]].append(process.pid)
        if times := process.info["cpu_times"]:
            used_s[process.pid] = times.user + times.system + times.children_user + times.children_system
        if (process.pid, process.info["name"]) == _KERNEL_THREADS_PARENT:
            pending.append(process.pid)
    total_s = 0.0
    while pending:
        pid = pending.pop()
        total_s += used_s.get(pid, 0.0)
        pending += children.pop(pid, ())
    return total_s


def render_origins(origins: Iterable[Origin | None], phrases: OriginPhrases = ENGLISH) -> str:
    """Render the origins of a table's figures as one line. None stands for a measurement that recorded none."""
    every = [origin or Origin() for origin in origins]
    if all(origin == Origin() for origin in every):
        return phrases.nothing
    code = phrases.comma.join(dict.fromkeys(_code_text(origin, phrases) for origin in every))
    dates = _range_text(sorted(origin.date for origin in every if origin.date), phrases.until)
    machine = phrases.separator.join(dict.fromkeys(origin.machine for origin in every if origin.machine))
    return (
        phrases.code.format(code=code, dates=dates and phrases.dates.format(dates=dates))
        + (machine and phrases.machine.format(machine=machine))
        + phrases.load.format(load=phrases.separator.join(_load_texts(every, phrases)))
    )


def _code_text(origin: Origin, phrases: OriginPhrases) -> str:
    template = phrases.changed_commit if origin.commit.endswith("+") else phrases.commit
    commit_text = origin.commit and template.format(commit=origin.commit.removesuffix("+"))
    if origin.release:
        return f"brokerlab {origin.release}" + (commit_text and f" ({commit_text})")
    return commit_text or phrases.unknown_code


def _load_texts(origins: Sequence[Origin], phrases: OriginPhrases) -> Iterator[str]:
    for is_quiet, word in ((True, phrases.quiet), (False, phrases.busy), (None, phrases.unknown)):
        if not (alike := [origin for origin in origins if origin.is_quiet is is_quiet]):
            continue
        is_all = len(alike) == len(origins)
        text = word if is_all else phrases.share.format(load=word, count=len(alike), total=len(origins))
        used = sorted(origin.other_cpus for origin in alike if origin.other_cpus is not None)
        cpus = _range_text([f"{each:.1f}" for each in used], "–")
        yield text + (cpus and phrases.other_cpus.format(cpus=cpus))


def _range_text(ascending: Sequence[str], separator: str) -> str:
    return separator.join(dict.fromkeys([*ascending[:1], *ascending[-1:]]))
