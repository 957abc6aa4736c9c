"""A clock, programs and a cluster on which `lab try` runs in virtual time."""

from collections import Counter
from contextlib import nullcontext
from types import MappingProxyType

import msgspec

from checkers.programs.observations import Exit, Keys, Start, Stop
from lab.apps.control.program_requests import RecordingStart
from lab.apps.program_faults.fault_play import FaultPlay, Half, PlayState
from lab.apps.programs import application_report, messages
from lab.apps.programs.program_output import Acknowledged
from lab.apps.programs.reporter import Reporter
from lab.recording.rundir import RunDir
from lab.systems.interface.programs import ProgramGuide
from tests.control_stand_ins import typed_ask

S = 1_000_000_000
NEVER = 200
RESTART = "kill:leader,signal=TERM"


class Clock:
    now = 0.0

    def monotonic(self):
        return self.now

    def monotonic_ns(self):
        return round(self.now * S)

    def sleep(self, seconds):
        self.now += max(seconds, 0.25)


class Program:
    """Prints the key N at second N, for each of the ``seconds``. It ends by itself at ``ends`` with ``code``. At the
    second ``restarts`` it has exited, and gets a new process."""

    output = "sent 1\nsent 2"
    pid = 0
    was_stopped = False
    requests = None

    def __init__(self, seconds=range(NEVER), *, ends=NEVER, code=0, late=(), name="", restarts=None):
        self.restarts = restarts
        self.printed = sorted([*((second, str(second)) for second in seconds), *late])
        self.ends = ends
        self.code = code
        self.name = name

    def so_far(self):
        return [(at, key) for at, key in self.printed if at <= min(self.clock.now, self.ends)]

    @property
    def ended(self):
        return self.clock.now >= self.ends

    @property
    def acknowledged(self):
        return Acknowledged(Counter(key for _, key in self.so_far()))

    @property
    def acknowledged_ns(self):
        return [round(at * S) for at, _ in self.so_far()]

    @property
    def acknowledged_lines(self):
        return [(key,) for _, key in self.so_far()]

    @property
    def times(self):
        return {key: round(at * S) for at, key in reversed(self.so_far())}

    handled = acknowledged
    handled_ns = acknowledged_ns
    handled_times = times

    @property
    def has_handled_since_start(self):
        return any(at >= (self.restarts or 0) for at, _ in self.so_far())

    def observations(self):
        name = self.name
        flags = {"acknowledges": self.is_producer, "handles": self.is_consumer}
        seen = [Start(t_ns=0, program=name, **flags)]
        if self.restarts is not None and self.restarts <= self.clock.now:
            t_ns = round(self.restarts * S)
            seen += [Exit(t_ns=t_ns, program=name, code=1, is_own=True), Start(t_ns=t_ns, program=name, **flags)]
        role = "acknowledged" if self.is_producer else "handled"
        seen += [Keys(t_ns=round(at * S), program=name, **{role: (key,)}) for at, key in self.so_far()]
        if self.was_stopped:
            seen.append(Stop(t_ns=round(self.ends * S), program=name))
        if self.ended:
            seen.append(Exit(t_ns=round(self.ends * S), program=name, code=self.code, is_own=not self.was_stopped))
        return seen

    def stop(self, grace_s=0):
        self.was_stopped = not self.ended
        self.ends = min(self.ends, self.clock.now)

    def end_requests(self):
        pass

    def failure_at_start(self):
        return f"{self.name} exited with code {self.code} at its start" if self.ended and self.code else ""

    def pattern_doubts(self):
        return []

    def wait(self):
        return self.code


class Background:
    """Plays faults one after the other, in place of the background process; tests/model has the real scheduler."""

    def __init__(self, cluster, faults):
        self.cluster = cluster
        self.clock = cluster.clock
        self.remaining = list(faults)
        self.open = None
        self.due_ns = self.clock.monotonic_ns() + faults[0].plan.at_ns

    @typed_ask
    def ask(self, command):
        if command["do"] == "play":
            return {}
        is_over = command["stops"] or not (self.remaining or self.open)
        state = PlayState([], [], "", is_over)
        if not is_over and self.clock.monotonic_ns() >= self.due_ns:
            state = self.heal() if self.open else self.inject(command["released"])
        return msgspec.to_builtins(state)

    def inject(self, released):
        fault = self.remaining[0]
        if fault.awaits_programs and released != fault.plan.id:
            return PlayState([], [], fault.plan.id, False)
        self.open = self.remaining.pop(0).plan
        self.cluster.hit.append((fault.action or fault.plan.spec, *fault.programs))
        return self.half(self.open, False, self.open.heal_ns - self.open.at_ns)

    def heal(self):
        healed = self.open
        self.open = None
        return self.half(healed, True, self.remaining[0].plan.delay_ns if self.remaining else 0)

    def half(self, fault, is_healing, next_in_ns):
        now_ns = self.clock.monotonic_ns()
        self.due_ns = now_ns + next_in_ns
        half = Half(fault.id, fault.spec, "done", is_healing, False, now_ns, now_ns, now_ns, self.cluster.refused)
        return PlayState([half], [], "", False)


class Cluster:
    """Its topic has each key once, except the ``lost`` ones and the ``copies``. With ``is_passed`` all are in one
    queue, and otherwise each is in its own. The recording, the checkers and the explanations are the real ones."""

    clients = ("client-1", "client-2")
    environment = MappingProxyType({})
    resume_s = 35
    began_ns = 0
    redelivery_s = 0.0
    is_passed = is_never_complete = False

    def __init__(self, producer, *consumers, lost=(), copies=(), refused="", creates=(), sends=()):
        self.programs = [*consumers, producer]
        self.missing = list(lost)
        self.copies = dict(copies)
        self.refused = refused
        self.creates = creates
        self.failed = False
        self.hit = []
        self.opened = []
        self.sends = sends
        self.pending = {"groups": []}

    def open(self, plan, topics, out, addresses):
        self.plan, self.topics, self.unstarted = getattr(plan, "plan", plan), topics, list(self.programs)
        self.opened.append((self.plan.load.topic, topics))
        meta = {"format": 1, "not_applicable": {}, "claims": {}, "groups": {"p": {"nodes": ["a"], "copies": 1}}}
        self.recording = application_report.ApplicationRecording(RecordingStart(0, meta, ProgramGuide()), self.ask)
        self.recording.redelivery_s = self.redelivery_s
        folder = RunDir(out)
        folder.journals.mkdir(exist_ok=True)
        self.reporter = Reporter(folder, self.recording, self.habits, "orders")
        self.note = self.recording.notes.append
        self.report = folder.report
        return nullcontext(self)

    def spawn(self, name, host="client-1", acknowledged=None, handled=None, supervision=None, env=None, request=None):
        program = self.unstarted.pop(0)
        twins = sum(other.name.startswith(name) for other in self.recording.programs)
        program.name = program.name or name + "2" * twins
        program.host = host
        program.clock = self.clock
        program.is_producer = bool(acknowledged)
        program.is_consumer = bool(handled)
        self.recording.programs.append(program)
        return program

    def play(self, faults, producer, consumers):
        self.last_play = FaultPlay(Background(self, faults).ask, self.recording.faults, faults, producer, consumers)
        return self.last_play

    @typed_ask
    def ask(self, command):
        if command["do"] != "read":
            return {"pending": self.pending, "memberships": {}, "missed": {}, "other-topics": {"names": []}}[
                command["do"]
            ]
        keys = [key for key in self.programs[-1].acknowledged if key not in self.missing]
        stored = [
            ("p" if self.is_passed else f"p{key}", 10 * int(key) + copy, key.encode(), [], None)
            for key in keys
            for copy in range(self.copies.get(key, 1))
        ]
        final = "consumers remove messages" if self.is_never_complete else ""
        return {"messages": stored, "why": [], "doubts": [], "standstill_s": 0, "final": final}

    def habits(self, programs=()):
        return {"sends": list(self.sends), "receives": [], "creates": list(self.creates)}

    def new_differences(self):
        return ["the property TTL: Apache's proxy refuses the send"]

    def messages(self, topic, key=None):
        return messages.Messages(topic, key, None, self.ask, None, self.recording.readings.append)

    def story(self, *, brief=False):
        return "the story"

    def follow(self, topic):
        self.opened.append(topic)
        return True

    def nodes(self, own_words):
        return {}

    heal = end_programs = store_doubts = lambda self: []
