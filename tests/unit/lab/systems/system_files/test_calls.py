"""Workloads without messages: their files, their plans, and what their clients record."""

import asyncio
import json
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from checkers.declarations.workload_traits import ModelTraits
from lab.errors import PlanError, SetupError
from lab.load.workloads.api import Operation
from lab.load.workloads.client_process import WorkerContext
from lab.load.workloads.clients import Clocks, Host
from lab.load.workloads.final_read_types import FinalReads, QueueDrain
from lab.load.workloads.final_state import needed_reads
from lab.load.workloads.load_clock import LoadClock
from lab.plan.duration import Duration
from lab.plan.mistakes import ParsedToml
from lab.plan.plan import WORKLOAD_DIGEST_KEY, ClusterTable, Load, Plan
from lab.plan.schedules.threads import threads_of
from lab.plan.toml_reader import read_source
from lab.plan.topology import topology_of
from lab.recording.journal import Journal
from lab.recording.rundir import RunDir
from lab.stages.checking.checked_plan import check_tables
from lab.stages.foreign_programs import render_foreign_programs
from lab.stages.journaling.run_recording import with_copied_system_file
from lab.stages.loading.send_watch import JournalSends
from lab.systems.system_files.api import Node, Settings
from lab.systems.system_files.calls.clients import CallClients
from lab.systems.system_files.calls.workload import workload_in_file
from lab.systems.system_files.changes import FileChanges
from lab.systems.system_files.system_file import system_file_of

SYSTEM = str(Path(__file__).parents[4] / "live" / "register_system.py")
TEXT = """from brokerlab.workload import NotApplied, Operation, Pause, Rejected
class Workload:
    model = "register"
    reads = {"read"}
    settings = {"style": "plain"}
    def operations(self, process):
        while True:
            yield Operation("write", key=7, value=process.fresh())
            yield Operation("read", key=7)
    def client(self, node):
        return Client(node.name)
class Client(str):
    def invoke(self, operation, timeout_s):
        return None
    def close(self):
        pass
"""
TURNS = 4


class InstantClock(LoadClock):
    """Jumps to the time of each turn."""

    def now(self):
        return self.begin

    async def wait_until_unless_stopped(self, at_ns):
        self.begin = at_ns
        return True

    def too_late(self, at_ns):
        return False


def written(folder, old="", new=""):
    assert old in TEXT
    (folder / "mine.py").write_text(TEXT.replace(old, new, 1))
    return str(folder / "mine.py")


def checked(**tables):
    return check_tables({"cluster": {"system": SYSTEM}, **tables}, ParsedToml("")).plan


def recorded(folder, old="", new="", *, count=4, work=None):
    """Let some clients of two nodes take their turns, or do other work; return their events, counts and results."""
    load = Load(workload=written(folder, old, new), rate=count, clients=count, hosts=1, queues=1)
    plan = Plan(cluster=ClusterTable(system=SYSTEM, mode=""), load=load, time_limit=Duration.seconds(TURNS))
    threads = threads_of(plan, topology_of(plan))
    context = WorkerContext(plan, "run", 1, len(threads), (), "", Journal(folder / "journal", 0))
    nodes = [Node(name, "", folder, folder, {}, Settings()) for name in "ab"]
    clients = CallClients(Host(context, threads.all, folder, None, None), workload_in_file(plan), nodes)

    async def run():
        try:
            clocks = Clocks(InstantClock(0), InstantClock(0), 0)
            return await (work(clients) if work else asyncio.gather(*clients.load(clocks)))
        finally:
            await clients.close()
            await asyncio.gather(*context.closing)
            context.journal.close()

    result = asyncio.run(run())
    return [json.loads(line) for line in (folder / "journal").read_text().splitlines()], context.tally, result


def test_each_node_has_a_client_that_writes_and_one_that_only_reads(tmp_path):
    events, tally, _ = recorded(tmp_path)
    calls = {(event["process"], event["node"], event["value"][0]) for event in events}
    readers = {(0, "a", "read"), (1, "b", "read"), (2, "a", "read"), (3, "b", "read")}
    assert calls == readers | {(0, "a", "write"), (1, "b", "write")}
    values = [event["value"][1] for event in events if event["type"] == "ok" and event["value"][0] == "write"]
    assert len(set(values)) == tally.ok == 4
    assert tally.polled == 12


@pytest.mark.parametrize(
    ("error", "kind", "code", "writers"),
    [("Rejected", "fail", "REJECTED", 2), ("NotApplied", "fail", "NOT_APPLIED", 2), ("OSError", "info", "OSError", 8)],
)
def test_only_a_write_with_an_unknown_outcome_retires_its_process(tmp_path, error, kind, code, writers):
    events, _, _ = recorded(tmp_path, "return None", f"raise {error}")
    ends = [event for event in events if event["type"] != "invoke"]
    assert {(end["value"][0], end["type"]) for end in ends} == {("write", kind), ("read", "fail")}
    assert {end["error"]["code"] for end in ends} == {code}
    assert len({end["process"] for end in ends if end["value"][0] == "write"}) == writers


def test_the_turns_of_a_pause_are_not_missed(tmp_path):
    events, tally, _ = recorded(tmp_path, 'Operation("read", key=7)', "Pause(1.5)", count=1)
    assert [event.get("paused") for event in events if event["type"] == "invoke"] == [None, 2]
    assert tally.skipped == 0


def test_a_fault_that_waits_for_sends_counts_the_writes(tmp_path):
    (tmp_path / "journal").touch()
    look = JournalSends([tmp_path / "journal"], {"read"}).watch(())
    recorded(tmp_path)
    assert look().acknowledged == 4


def test_a_key_that_was_only_written_gets_a_final_read(tmp_path):
    recorded(tmp_path, '"write", key=7', '"write", key="other"')
    reads = needed_reads([tmp_path / "journal"], ModelTraits(name="register", reads=("read",)), "run")
    assert reads.operations == (Operation("read", key=7), Operation("read", key="other"))


@pytest.mark.parametrize(
    ("answer", "at_least", "unread", "calls"),
    [
        ("return None", 2, 0, 1),
        ("return 5", 2, 0, 3),
        ("raise Rejected", 2, 1, 1),
        ("raise OSError", 0, 0, 1),
        ("raise OSError", 2, 1, 6),
        ("if self == 'a': raise OSError", 2, 0, 1),
    ],
)
def test_a_queue_is_unread_while_it_owes_items_and_was_not_found_empty(tmp_path, answer, at_least, unread, calls):
    queue = QueueDrain(Operation("dequeue"), at_least, at_most=3)
    reads = FinalReads((), 1, time.monotonic_ns() + 600 * 10**9, queues=(queue,), first_node="b")
    events, tally, result = recorded(tmp_path, "return None", answer, work=lambda clients: clients.read_keys(reads))
    assert (result.count, len(events) // 2, tally.ok) == (unread, calls, 0)


@pytest.mark.parametrize(("failing", "seconds", "unread"), [("self == 'a'", 60, 0), ("operation.key == 1", 0.5, 1)])
def test_a_key_is_unread_if_no_node_answers_for_it(tmp_path, failing, seconds, unread):
    def read(clients):
        operations = (Operation("read", key=1), Operation("read", key=2))
        return clients.read_keys(FinalReads(operations, 1, time.monotonic_ns() + int(seconds * 1e9)))

    _, _, result = recorded(tmp_path, "return None", f"if {failing}: raise NotApplied", work=read)
    assert result.count == unread


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("while True:", "while True", "7: SyntaxError"),
        ('"register"', '"regster"', "3: unknown model .*register"),
        ('model = "register"', "", "2: the workload needs a model"),
        ('{"read"}', '"read"', "4: reads must be a set"),
        ('reads = {"read"}', "locks_expire = -5", "4: locks_expire must be True, False or a lease in seconds"),
        ("def client", "def connect", "2: class Workload lacks the method client"),
        ("self, process", "self", "6: operations.. takes other arguments"),
        ("def operations", "async def operations", "6: .*cannot be async"),
        ("process.fresh()", "1 / 0", "8: .*ZeroDivisionError"),
        ("process.fresh()", "b'1'", "8: .*a JSON value"),
        ("process.fresh()", "float('nan')", "8: .*a JSON value"),
        ("process.fresh()", "'x' * 10**6", "8: .*at most 1,000,000 bytes"),
        ("key=7", "key=[7]", "8: .*a key"),
        ('Operation("read", key=7)', "None", "9: .*an Operation or a Pause"),
        ('Operation("read", key=7)', "Pause(-1)", "9: .*seconds"),
        ("return Client", "Client", "10: client.. returned None"),
        ("def close", "def end", "12: class Client lacks the method close"),
        ("return None", "return {1}", "13: .*a JSON value"),
        ("return None", "return reslt", "14: .*NameError"),
    ],
)
def test_a_mistake_is_reported_with_its_line(tmp_path, old, new, message):
    with pytest.raises((PlanError, SetupError), match=f"mine.py:{message}"):
        recorded(tmp_path, old, new, count=1)


def test_the_only_workload_of_a_system_without_messages_is_its_default():
    assert checked().load == checked(load={"workload": "register"}).load


@pytest.mark.parametrize(
    ("tables", "message"),
    [
        ({"load": {"workload": "registr"}}, "no workload 'registr'.*register"),
        ({"load": {"workload": "log"}}, "lacks the method client"),
        ({"load": {"workload": "missing.py"}}, "cannot read the workload file"),
        ({"load": {"clients": 5}}, "6 or more"),
        ({"load": {"message_bytes": 99}}, "message_bytes is about messages"),
        ({"judge": {"bounds": {"rpo_count": 0}}}, "rpo_count is about messages"),
        ({"fault": [{"kind": "corrupt:leader", "at": "3s", "for": "1s"}]}, "sends none"),
        ({"fault": [{"kind": "kill:consumer", "at": "3s", "for": "1s"}]}, "consumer"),
        ({"cluster": {}, "load": {"workload": "mine.py"}}, "RocketMQ has none"),
    ],
)
def test_a_plan_that_makes_no_sense_is_refused(tables, message):
    with pytest.raises(PlanError, match=message):
        checked(**tables)


def test_a_setting_of_the_workload_does_not_reach_the_system(tmp_path):
    plan = checked(load={"workload": written(tmp_path)}, broker={"style": "fancy"})
    assert system_file_of(plan).settings(plan) == {"flaw": "none"}
    assert system_file_of(plan).workload_settings(plan) == {"flaw": "none", "style": "fancy"}


@pytest.mark.parametrize(
    ("method", "topic", "differs"), [("create", {}, False), ("create", {"discard": "old"}, True), ("other", {}, True)]
)
def test_the_defaults_for_topics_do_not_hold_for_that_of_a_workload(tmp_path, method, topic, differs):
    path = written(tmp_path, "    def client", f"    def {method}(self, node, topic): ...\n    def client")
    plan = Plan(cluster=ClusterTable(system="nats", mode=""), load=Load(workload=path, queues=1), topic=topic)
    calls = SimpleNamespace(plan_of=lambda _: plan, node=lambda name: SimpleNamespace(peers=[name]))

    async def read_settings(*_):
        return {"topic.discard": "new"}

    changes = FileChanges(system_file_of(plan), topology_of(plan), calls, read_settings, str)
    assert bool(asyncio.run(changes.odd_settings("broker-a-0"))) == differs


def test_a_run_keeps_the_file_beside_its_plan_as_it_was_checked(tmp_path):
    path = written(tmp_path)
    (tmp_path / "plan.toml").write_text(f'cluster.system = "{SYSTEM}"\nload.workload = "mine.py"')
    source = read_source(tmp_path / "plan.toml")
    plan = check_tables(source.tables, source).plan
    written(tmp_path, "plain", "edited")
    folder = RunDir.create(tmp_path, "run")
    assert (folder.path / with_copied_system_file(plan, folder).load.workload).read_text() == TEXT
    assert any(path in sentence for sentence in render_foreign_programs(plan))
    edited = check_tables(source.tables, source).plan
    assert edited.versions[WORKLOAD_DIGEST_KEY] != plan.versions[WORKLOAD_DIGEST_KEY]
