"""Collects what `lab try` or a test observes of the user's applications, and writes it to the cluster's event logs."""

import os
import shlex
import sys
import time
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from checkers.explanation.warnings.declared_warnings import declared_warnings
from checkers.history.meta import parse_meta
from checkers.programs.faults import FaultTimes
from checkers.programs.handling import handled_counts
from checkers.programs.observations import (
    DeadLetters,
    Groups,
    Membership,
    MissingKeys,
    Observation,
    ObservedBehaviours,
    Pending,
    Start,
)
from checkers.programs.recording import Recording, fault_observation
from checkers.results.result_warnings import ResultWarning
from checkers.safe_files import replace_file
from checkers.text.passwords import masked_command, masked_text
from lab.apps.control.program_requests import GetBehaviours, GetMemberships, GetMissed, RecordingStart
from lab.apps.control.request import Ask
from lab.apps.control.topic_requests import GetPending
from lab.apps.programs.addresses import LOCALHOST
from lab.apps.programs.application_history import (
    Acknowledgement,
    Reading,
    application_events,
    application_meta,
    interruption_events,
    observation_events,
    with_other_client,
    with_proven_losses,
)
from lab.apps.programs.database import Database
from lab.apps.programs.missed_addresses import missed_address_texts
from lab.apps.programs.program import Program
from lab.apps.programs.topic_copy import TopicCopy
from lab.errors import LabError
from lab.recording.event import Event, encode_line
from lab.recording.rundir import RunDir
from lab.stages.journaling.lab_journal import started
from lab.systems.interface.programs import HABIT_KINDS

PROGRAMS: Final = "programs"
"""The journal with the observations. The faults are in the journal of the lab."""
SENDS: Final = "program-sends"
"""The journal with the meta event, and with the keys and readings as sends and drains. It is empty beside a load."""
SAMPLE_KEYS: Final = 100  # so many first keys of each program are looked for in its connections
THE_TEST: Final = "the test"  # stands for a program in the report


class ApplicationRecording:
    """What one test saw of the user's programs. ``has_topics`` says whether the lab has created topics for them."""

    def __init__(self, start: RecordingStart, ask: Ask, *, has_topics: bool = True) -> None:
        """Begin an empty recording, and take the cluster's timers and caveats from ``start``."""
        self._ask = ask
        self.start_ns = start.start_ns
        self.gates: Mapping[str, float] = {}  # those of the plan
        self.guide = start.guide
        self.programs: list[Program] = []
        self.databases: dict[tuple[str, str], Database] = {}  # by program, and "acknowledged" or "handled"
        self.secrets: set[str] = set()  # hidden wherever the output of a program is shown
        self.named_topics: dict[str, str] = {}  # by program, where the test has said which topic it uses
        self.named_groups: dict[str, str] = {}  # by program, where the user has declared its consumer group
        self.requested_ports: set[int] = set()  # those that the requests to services may try before these listen
        self.in_python = True  # advice names arguments, and not the options of a command
        self.faults: list[FaultTimes] = []
        self.readings: list[Reading] = []
        self.notes: list[Observation] = []
        self.sent_ns: dict[str, int] = {}  # when the messages of the test's own producers were acknowledged
        self.sent_by_topic: dict[str, set[str]] = {}  # the same texts
        self._copies: dict[str, TopicCopy] = {}
        self._faults_before_copies: list[tuple[str, int | None]] = []
        claims = start.meta["claims"]
        self.recovery_s: float = claims.get("recovery_s", 0.0)
        self.redelivery_s: float = (claims.get("consumer_timer") or {}).get("seconds", 0.0)
        self.caveats: list[str] = claims.get("caveats", [])
        """What a reader of any result must know about the cluster."""
        settings = {
            key: value
            for key, value in self.guide.changed_settings.items()
            if has_topics or not key.startswith("topic.")
        }
        if changed := ", ".join(f"{key}={shlex.quote(value)}" for key, value in settings.items()):
            self.caveats = [*self.caveats, f"The servers differ from their vendor's defaults: {changed}."]
        self._cluster_meta: Mapping[str, Any] = {**start.meta, "claims": {**claims, "caveats": self.caveats}}

    def declared_warnings(self) -> tuple[ResultWarning, ...]:
        """Return what limits any result on this cluster."""
        return tuple(declared_warnings(parse_meta(dict(self._cluster_meta))))

    def note_sent(self, topic: str, texts: Sequence[str]) -> None:
        """Record that a message of the test's own producer was acknowledged. ``texts`` are its keys, id and body."""
        self.sent_by_topic.setdefault(topic, set()).update(texts)
        for text in texts:
            self.sent_ns.setdefault(text, time.monotonic_ns())

    def proven_losses(self) -> list[MissingKeys]:
        """Return what the test's calls of `lost` have found missing."""
        return [note for note in self.notes if isinstance(note, MissingKeys)]

    def so_far(self) -> Recording:
        """Return what has been observed until now, in the form that the checkers judge. Its times are of the monotonic
        clock."""
        return Recording(self._observations())

    def confirm_databases(self, option: str, programs: Sequence[Program]) -> None:
        """Bring the "acknowledged" or "handled" keys up to date, for those of the programs that have a query for them.
        Raises UnprovenError if an answer proves nothing."""
        for program in programs:
            if database := self.databases.get((program.name, option)):
                database.confirm()
                if option == "handled":
                    database.refuse_foreign_rows(self.key_times_ns())

    def remark(self, text: str) -> None:
        """Add a sentence to those that go with every result of this test."""
        self.caveats = [*self.caveats, text]
        self._cluster_meta = {**self._cluster_meta, "claims": {**self._cluster_meta["claims"], "caveats": self.caveats}}

    def ask_pending(self, topic: str) -> Pending | None:
        """Return what the brokers say of a topic's pending messages; None on a system that can never tell."""
        answer = self._ask(GetPending(topic))
        if answer.groups is None and not answer.unanswered:
            return None
        return Pending(t_ns=time.monotonic_ns(), topic=topic, groups=answer.groups or (), error=answer.unanswered)

    def ask_groups(self, topic: str, consumers: Sequence[Program]) -> Groups:
        """Return the consumer groups of these programs on a topic. A declared name replaces those that a program has
        told the brokers, and its filters stay."""
        seen = self._ask(GetMemberships(topic)).found
        memberships: list[Membership] = []
        for name in (consumer.name for consumer in consumers):
            own = [membership for membership in seen if membership.program == name]
            if declared := self.named_groups.get(name):
                own = [Membership(name, declared, one.selected) for one in own] or [Membership(name, declared)]
            memberships += own
        return Groups(t_ns=time.monotonic_ns(), topic=topic, memberships=tuple(memberships))

    def ask_behaviours(self, topics: Sequence[str], programs: Sequence[Program]) -> dict[str, list[str]]:
        """Return, by the kinds of `Habit`, what the connections of these programs, or of all, show about these topics.
        Nothing if the cluster is gone."""
        names = [program.name for program in programs]
        keys = [key[:200] for program in self.programs for key in list(program.times)[:SAMPLE_KEYS]]
        try:
            return self._ask(GetBehaviours(list(topics), keys[: 2 * SAMPLE_KEYS], names))
        except LabError:
            return {kind: [] for kind in HABIT_KINDS}

    def ask_missed_addresses(self) -> list[str]:
        """Return a sentence for each address that a program has tried and the lab does not offer, with the remedy.
        Nothing if the cluster is gone."""
        try:
            missed = self._ask(GetMissed())
        except LabError:
            return []
        addresses = [(at, port) for at, port in missed.addresses if at != LOCALHOST or port not in self.requested_ports]
        texts = missed_address_texts(addresses, missed.names, in_python=self.in_python)
        if missed.obstacle:
            texts.append(f"On this machine, localhost does not lead to the cluster: {missed.obstacle}")
        return [masked_text(text, self.secrets) for text in texts]

    def behaviours_observation(self, behaviours: Mapping[str, list[str]], topic: str = "") -> ObservedBehaviours:
        """Return a history event with how the programs were seen to use the broker, and this system's
        advice against skipped messages.

        With a ``topic`` it is about the consumers of that topic, and otherwise about all programs.
        """
        return ObservedBehaviours(
            t_ns=time.monotonic_ns(),
            topic=topic,
            seen=dict(behaviours),
            early_start=self.guide.early_start,
            late_acknowledgement=self.guide.late_acknowledgement,
        )

    def acknowledged_ns(self) -> list[int]:
        """Return when the programs have printed lines with acknowledged keys."""
        return [t_ns for program in self.programs for t_ns in program.acknowledged_ns]

    def key_times_ns(self) -> dict[str, int]:
        """Return, for each key, when a program or the test's producer acknowledged it first."""
        times = dict(self.sent_ns)
        for own in (dict(program.times) for program in self.programs):
            times |= own | {key: min(times[key], own[key]) for key in times.keys() & own.keys()}
        return times

    def copy_of(self, topic: str) -> TopicCopy:
        """Return what has been read of a topic since a fault of the cluster last began or ended. Such a fault may take
        any message away."""
        faults = [(fault.id, fault.healed_ns) for fault in self.faults if not fault.programs]
        if faults != self._faults_before_copies:
            self._faults_before_copies, self._copies = faults, {}
        return self._copies.setdefault(topic, TopicCopy(topic))

    def taken_keys(self) -> Counter[str]:
        """Return the keys that consumers have taken from a queue: the handled ones, and the dead letters."""
        dead = {key for note in self.notes if isinstance(note, DeadLetters) for key in note.keys}
        return handled_counts([program for program in self.programs if program.is_consumer]) | Counter(dead)

    def programs_with_lost_keys(self) -> list[Program]:
        """Return the producers that printed a message as acknowledged which the lab then did not find in the topic."""
        proofs = [reading for reading in self.readings if not reading.doubt]
        lost = {text for reading in proofs for text, keys in reading.found.items() if not all(keys.values())}
        return [program for program in self.programs if not lost.isdisjoint(dict(program.times))]

    def write_beside_load(self, folder: RunDir) -> None:
        """Write the event files for a run in which the lab's own clients ran beside the user's programs.

        Only the observations of the programs are written. The file for their sends stays empty, since the history's
        sends and its meta event come from the lab's clients.
        """
        self._write_observations(folder)
        _write_journal(folder, SENDS, ())

    def write_without_load(self, folder: RunDir, topic: str, behaviours: Sequence[str]) -> None:
        """Write the event files for a run that had only the user's programs, and none of the lab's own clients.

        Each acknowledged key becomes a send, and each read of a topic a final read, so that the usual checkers can
        judge them. Keys that were never looked for are assigned to ``topic``. ``behaviours`` describe how the programs
        were seen to send.
        """
        acknowledgements = [
            Acknowledgement(key, program.name, t_ns)
            for program in self.programs
            for key, t_ns in dict(program.times).items()
        ]
        looked_for = {text for reading in self.readings for text in reading.found}
        # Messages of the test's own producer count only if the test has looked for them.
        sent_by_test = [
            Acknowledgement(text, THE_TEST, t_ns) for text, t_ns in self.sent_ns.items() if text in looked_for
        ]
        names = [program.name for program in self.programs]
        if sent_by_test or not names:
            names.append(THE_TEST)
        cluster_meta = self._cluster_meta
        if acknowledgements or not sent_by_test:
            cluster_meta = with_other_client(cluster_meta, self.guide, behaviours)
        name, command = test_and_command()
        meta = application_meta(cluster_meta, name, {**started(self.start_ns), "command": command}, names, self.gates)
        readings = with_proven_losses(self.readings, self.proven_losses())
        events = application_events(
            [*acknowledgements, *sent_by_test], readings, names, topic, self.start_ns, time.monotonic_ns()
        )
        self._write_observations(folder)
        _write_journal(folder, SENDS, [meta, *events])

    def _write_observations(self, folder: RunDir) -> None:
        """Write all observations about the programs into their journal, in the order of time."""
        seen = self._observations()
        events = [
            *observation_events(seen, self.start_ns),
            *interruption_events(seen, self.start_ns),
        ]
        _write_journal(folder, PROGRAMS, sorted(events, key=lambda event: event["time"]))

    def _observations(self) -> list[Observation]:
        """Return all that was observed of the programs, the faults and the topics, in the order of time."""
        observations = [seen for program in self.programs for seen in program.observations()]
        if self.sent_ns:
            observations.append(Start(t_ns=min(self.sent_ns.values()), program=THE_TEST))
        observations += map(fault_observation, self.faults)
        observations += (note for note in self.notes if isinstance(note, Observation))
        return sorted(observations, key=lambda seen: seen.t_ns)


def test_and_command() -> tuple[str, str]:
    """Return the name of the running test, or of the program without one, and the command that repeats it."""
    test = os.environ.get("PYTEST_CURRENT_TEST", "").rpartition(" ")[0]  # "tests/test_orders.py::test_one (call)"
    if test:
        return test.rpartition("::")[2], shlex.join(["pytest", test])
    program = Path(sys.argv[0]).name
    return program, masked_command([program, *sys.argv[1:]])


def _write_journal(folder: RunDir, name: str, events: Iterable[Event]) -> None:
    """Replace a journal in the run's folder by these events, one line each."""
    replace_file(folder.journal(name), b"".join(encode_line(event) + b"\n" for event in events))
