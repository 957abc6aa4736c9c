"""Phrases for the histories of workloads without messages, in addition to those of phrases.py.

workload cas-register read          its model and the names of its reads; the gates get their defaults
call write value=1 key=a node=2     a call to the third node that succeeds; `: rejected`, `: failed` or `: unknown`
call read result=1                  with its result
calls until 5 s: ok ok unknown      every 50 ms each node gets a write with that outcome, and a correct read
read back                           the drain, which reads the key of `calls`; more may follow until `end`
"""

from itertools import count

from tests.unit.checkers.phrases import OUTCOME, SECOND, Teller
from tests.unit.checkers.raft import THREE
from tests.unit.checkers.story import MS

LOAD_KEY = "load"


class CallTeller(Teller):
    def do_workload(self, words, _answer, fields):
        self.model = words[0]
        self.reads = words[1:]
        self.numbers = count(1)
        self.stored = None
        traits = {"model": {"name": self.model, "reads": self.reads, **fields}}
        self.story.events[0].value.update(traits=traits, gates={})

    def do_call(self, words, answer, fields):
        self.call(words[0], *answer, **fields)

    def call(self, name, outcome="ok", value=None, result=None, key="a", node=0, **extras):
        process = next(self.numbers)
        extras.update(key=key, node=THREE[node])
        self.add(process, "invoke", "call", [name, value], **extras)
        error = None if outcome == "ok" else {"code": outcome.upper()}
        answer = [name, value if result is None else result]
        self.add(process, OUTCOME.get(outcome, "fail"), "call", answer, error=error, **extras)

    def do_calls(self, words, answer, _fields):
        for now in range(self.story.now, round(float(words[1]) * SECOND), 50 * MS):
            self.story.now = now
            for node, outcome in enumerate(answer or ["ok"]):
                self.write(node, outcome)
                if self.reads:
                    self.call("read", result=self.stored, key=LOAD_KEY, node=node)

    def write(self, node, outcome):
        if self.model == "mutex":
            self.call("acquire", outcome, key=LOAD_KEY, node=node)
            if outcome == "ok":
                self.call("release", key=LOAD_KEY, node=node)
        elif outcome == "rejected":
            self.call("cas", outcome, [-1, -2], key=LOAD_KEY, node=node)
        else:
            value = next(self.numbers)
            self.call("write", outcome, value, key=LOAD_KEY, node=node)
            if outcome == "ok":
                self.stored = value

    def do_read(self, _words, _answer, fields):
        self.story.begin_drain()
        self.story.step("D4", fields.get("ready", True))
        if self.reads and self.stored is not None:
            self.call("read", result=self.stored, key=LOAD_KEY, round=1)
        self.story.step("D6")
