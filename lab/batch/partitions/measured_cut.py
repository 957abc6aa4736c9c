"""Reads from a run's history which links a network partition has cut, for how long, and who took over meanwhile."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

import msgspec

from checkers.history.event import Event
from checkers.history.files import read_events
from lab.plan.fault_tables import STEADY
from lab.recording.rundir import RunDir
from lab.stages.results.outcome import Outcome

CUT: Final = "cut"
"""The key in `Outcome.examined`."""
LEADING_LABELS: Final = ("master", "leader")


class Cut(msgspec.Struct, frozen=True):
    """A partition as the lab's probes have measured it."""

    labels: dict[str, str]
    """By host, its name in a drawing; that of a broker is its role before the cut."""
    lost: list[tuple[str, str]]
    """The ordered pairs of hosts whose packets were lost."""
    successor: str = ""
    """The broker that became master or leader during the cut, if any."""
    begin_ns: int = 0
    end_ns: int = 0
    brokers: list[str] = []
    ended_steady: bool = False
    """It was healed before its limit, since the service had come back and stayed."""

    @property
    def lasted_s(self) -> float:
        """The time from the cut to its healing."""
        return (self.end_ns - self.begin_ns) / 1e9


def with_cut(outcome: Outcome) -> Outcome:
    """Return the outcome with the `Cut` of its run."""
    if outcome.folder is None or not outcome.ran:
        return outcome
    history = RunDir(Path(outcome.folder)).history
    cut = cut_in(list(read_events(history))) if history.exists() else None
    return replace(outcome, examined=outcome.examined | {CUT: msgspec.to_builtins(cut)})


def cut_of(outcome: Outcome) -> Cut | None:
    """Return what `with_cut` has added; None if the run has no partition that was proven and healed."""
    return msgspec.convert(outcome.examined.get(CUT), Cut | None)


def cut_in(events: Sequence[Event]) -> Cut | None:
    """Return the partition of a history; None unless it has exactly one that was proven and healed."""
    proven = [event.value for event in events if event.f == "partition" and event.value.get("verified") is True]
    if len(proven) != 2:
        return None
    begin_ns, end_ns = (half["t_done"] for half in proven)
    hosts = proven[0]["evidence"]["hosts"]
    rows = proven[0]["evidence"]["new_flows"]
    lost = [
        (a, hosts[place]) for a, row in zip(hosts, rows, strict=True) for place, sign in enumerate(row) if sign == "0"
    ]
    answers = [event for event in events if event.f == "status" and event.value["answered"] and "role" in event.value]
    first_group = min((event.value.get("group") or "" for event in answers), default="")
    answers.sort(key=lambda event: (event.value.get("group") or "") == first_group)  # its roles replace the others
    roles = {event.value["node"]: _label(event.value["role"]) for event in answers if event.time < begin_ns}
    during = (event.value for event in answers if begin_ns <= event.time < end_ns)
    leaders = (status["node"] for status in during if _label(status["role"]) in LEADING_LABELS)
    successor = next((node for node in leaders if roles.get(node) not in LEADING_LABELS), "")
    labels = {host: roles.get(host) or host for host in hosts}
    ended_steady = bool(proven[1]["evidence"].get("reaction", {}).get(STEADY))
    return Cut(labels, lost, successor, begin_ns, end_ns, [host for host in hosts if host in roles], ended_steady)


def _label(role: str | None) -> str:
    return "master" if (role or "").endswith("MASTER") else (role or "").lower()
