"""The state of a drawn run, and the events that it has recorded so far."""

from collections import Counter
from dataclasses import dataclass, field

from checkers.history.event import Event
from tests.drawn.chance import Chance

SECOND = 1_000_000_000
THREADS = 10
THREADS_BY_HOST = {"client-1": [0, 1, 3, 6, 8], "client-2": [2, 4, 5, 7], "client-3": [9]}
NAME_SERVERS = ["ns-1", "ns-2"]
CONTROLLERS = ["controller-1", "controller-2", "controller-3"]


@dataclass(frozen=True)
class Message:
    queue: str | None
    offset: int | None
    value: str | None
    term: int
    stored_at: int


@dataclass
class Group:
    """A group of replicas. `leaders` has the beginning, the term and the leader of each term so far."""

    name: str
    nodes: list[str]
    queues: list[str]
    leaders: list[tuple[int, int, str]]
    log: list[Message] = field(default_factory=list)
    silent_until: int = 0

    @property
    def term(self):
        return self.leaders[-1][1]

    @property
    def leader(self):
        return self.leaders[-1][2]


class Run:
    """The time advances in ticks. A run with `has_response_times` has many short ones, and answers that take
    milliseconds."""

    def __init__(self, seed):
        self.chance = chance = Chance(seed)
        self.has_response_times = chance.has("response times", 0.1)
        self.tick = chance.pick("tick", SECOND // 4, SECOND // 2, SECOND // 2, SECOND, 437_123_456)
        self.ticks = chance.pick("ticks", 12, 24, 36, 48)
        if self.has_response_times:
            self.tick = SECOND // 20
            self.ticks = chance.pick("short ticks", 140, 200, 340)
        self.now = self.load_begin = chance.pick("load begin", 0, SECOND, 2 * SECOND)
        self.load_end = self.load_begin + self.ticks * self.tick
        self.system = chance.pick("system", "raft", "raft", "promoted", "controller", "file", "file", "work queue")
        self.workload = chance.pick("workload", *["queue"] * 9, "transactions", "pipeline", "timers", "ordered")
        self.uses_grpc = self.workload in ("timers", "ordered")
        self.consumer_groups = [] if self.uses_grpc else chance.pick("consumer groups", [], ["g"], ["g"], ["g", "h"])
        self.groups = [self._group(name) for name in chance.pick("groups", "a", "ab", "ab", "ab", "abc")]
        self.nodes = sorted({node for group in self.groups for node in group.nodes})
        self.group_of = {queue: group for group in self.groups for queue in group.queues}
        self.queues = {queue: [] for queue in self.group_of}
        self.next_offset = Counter()
        self.incarnations = Counter()
        self.down_until = Counter()
        self.excluded = []
        self.events = []
        self.meta = {}
        self._retired = Counter()
        self._busy_until = dict.fromkeys(range(THREADS), -1)

    def _group(self, name):
        owner = "a" if self.system == "file" and self.chance.has("partitions", 0.4) else name
        nodes = [f"{owner}-{number}" for number in range(self.chance.pick("replicas", 1, 2, 2, 3, 3, 3, 3, 4))]
        queues = [f"t/{name}/{number}" for number in range(self.chance.pick("queues", 1, 1, 2))]
        first_leader = (0, self.chance.pick("first term", 0, 1, 1), self.chance.pick("first leader", *nodes))
        return Group(name, nodes, queues, [first_leader])

    @property
    def is_rocketmq(self):
        return self.system in ("raft", "promoted", "controller")

    @property
    def progress(self):
        return (self.now - self.load_begin) / (self.load_end - self.load_begin)

    def span(self, name, *ticks):
        """Return one of these numbers of ticks, in nanoseconds."""
        return round(self.chance.pick(name, *ticks) * self.tick)

    def response_time(self, node, operation):
        """Return how long a node takes now for an operation."""
        chance = self.chance
        if not self.has_response_times:
            is_slow = chance.flaw(f"slow {operation}")
            return self.span("slow answer", 1, 2, 4, 8) if is_slow else self.span("answer", 0, 0.25, 0.5, 0.5)
        if chance.flaw(f"late {operation}", 0.02):
            return self.span("late answer", 7, 8, 10, 14)
        milliseconds = chance.pick("milliseconds", 0.31, 0.4, 0.5, 0.6234)
        milliseconds *= 1 + 8 * chance.has(f"{node} is slow", 0.2) + 40 * chance.has(f"{node} is slow", 0.08)
        milliseconds += 4 * self.progress * chance.has(f"{node} slows down", 0.3)
        milliseconds += 20 * self.progress**2 * chance.has(f"{operation} slows down", 0.2)
        milliseconds += 40 * max(0, self.progress - 0.6) * chance.has(f"{node} slows down late", 0.15)
        milliseconds += 45 * self.progress * chance.flaw("growing tail", 0.2)
        return round(milliseconds * 1e6)

    def is_down(self, name):
        return self.now < self.down_until[name]

    def serves(self, group):
        return self.now >= group.silent_until and (not self.is_down(group.leader) or self.chance.flaw("dead answer"))

    def store(self, queue, value):
        """Append a message to a queue, and return its offset."""
        group = self.group_of[queue]
        offset = self.next_offset[queue] + self.chance.flaw("hole", 0.08)
        self.next_offset[queue] = offset + 1
        group.log.append(Message(queue, offset, value, group.term, self.now))
        self.queues[queue].append(group.log[-1])
        return offset

    def remove(self, messages, *, from_log=True):
        for message in list(messages):
            self.queues[message.queue].remove(message)
            if from_log:
                self.group_of[message.queue].log.remove(message)

    def note(self, f, value, at=None, process="lab"):
        self.events.append(Event(0, self.now if at is None else at, process, "info", f, value))

    def is_free(self, thread):
        host = next(host for host, threads in THREADS_BY_HOST.items() if thread in threads)
        return self._busy_until[thread] < self.now and (not self.is_down(host) or self.chance.flaw("dead client works"))

    def operation(self, thread, f, outcome, duration, request, answer):
        """Record an operation of a client, as soon as its last one is over. Without an `outcome` it never ends."""
        process = thread + THREADS * self._retired[thread]
        begin = max(self.now, self._busy_until[thread] + 1)
        self.events.append(Event(0, begin, process, "invoke", f, **request))
        if outcome != "ok":
            answer = {"error": {"code": self.chance.pick("code", "timeout", "mismatch"), "text": "no"}} | answer
        if outcome:
            self.events.append(Event(0, begin + duration, process, outcome, f, **(request | answer)))
        self._busy_until[thread] = begin + duration
        self._retired[thread] += outcome in ("info", None)

    def await_clients(self):
        self.now = max(self.now, *self._busy_until.values())
