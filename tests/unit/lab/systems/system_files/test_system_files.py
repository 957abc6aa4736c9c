"""System files without a cluster: what every implementation must keep, and how mistakes in a file are told."""

import asyncio
import contextlib
import dataclasses
import shutil
import threading
import tomllib
from pathlib import Path
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from lab.cli.main import main
from lab.cli.options.plan_with_options import plan_of, tables_of
from lab.errors import PlanError, SetupError
from lab.hosts.storage.corruption import Corruption
from lab.infrastructure import NodeSpec
from lab.load.workloads.client_process import Sentinel
from lab.load.workloads.draining import drain_queue
from lab.load.workloads.values import body_of, whole_body
from lab.plan.duration import Duration
from lab.plan.plan import SHIPPED_SYSTEMS, Drain
from lab.plan.planfile import write_plan
from lab.plan.shipped_plans import shipped_plans
from lab.plan.topology import topology_of
from lab.recording.rundir import RunDir
from lab.stages.checking.checked_plan import check_tables
from lab.stages.checking.options import RunOptions
from lab.stages.checking.remedied import with_changes
from lab.stages.draining.drain_limits import drain_bounds
from lab.stages.draining.store_evidence import holds
from lab.stages.journaling.run_recording import with_copied_system_file
from lab.stages.results.settings import stored_plan
from lab.systems.interface.contract import View
from lab.systems.registry import driver_of
from lab.systems.servers import server_folder, server_named
from lab.systems.system_files.adapter import SystemOfFile
from lab.systems.system_files.api import NotStored
from lab.systems.system_files.load_clients.clients import FileProcess, numbered
from lab.systems.system_files.node_calls import CALLS_MAX
from lab.systems.system_files.system_file import CallFailedError, SystemFile
from nemesis.injectors.disk_injectors import LOOK, SYNCED
from nemesis.world import InjectorError
from tests.unit.lab.systems.system_files.in_memory import IN_MEMORY, checked
from tests.unit.lab.worker_contexts import worker_context

ROOT = Path(__file__).resolve().parents[5]


class Hosts:
    def address(self, name):
        return f"192.0.2.{name[-1]}"

    def enter(self, name):
        pass


def system(folder, old="", new=""):
    plan = checked(folder, old, new).plan
    return SystemOfFile(plan, topology_of(plan), RunDir(folder), Hosts())


def sent_and_read(described):
    async def work():
        connection = described.connection()
        try:
            return [await connection.send("t", b"%d" % n, 20) for n in range(5)], await connection.read_all("t")
        finally:
            await connection.close()

    return asyncio.run(work())


def test_subclasses_of_int_become_plain_numbers(tmp_path):
    source = IN_MEMORY + "class Long(int): pass\n"
    for number in ("3 * len(System.log)", "System.log[-1][0] + 1", "7000", "4"):
        source = source.replace(number, f"Long({number})")
    described = system(tmp_path, IN_MEMORY, source.replace("Promise(2", "Promise(Long(2)"))
    sent, read = sent_and_read(described)
    (view,) = asyncio.run(described.observe("broker-a-0", "t")).values()
    numbers = [sent[1], read[1][0], view.event["term"], described.promise.copies, described.prepare("broker-a-0").port]
    assert (numbers, {*map(type, numbers)}) == ([3, 3, 4, 2, 7000], {int})


@pytest.mark.parametrize(("term", "kind"), [("True", "bool"), ("4.0", "float")])
def test_a_refused_number_is_named_with_its_field_and_type(term, kind, tmp_path):
    described = system(tmp_path, "term=4", f"term={term}")
    assert asyncio.run(described.observe("broker-a-0", "t")) is None
    assert f"term={term} of type {kind}" in str(described.failures["broker-a-0"])


@pytest.mark.parametrize(("error", "later"), [("NoSuchTopic", True), ("RuntimeError", False)])
def test_without_a_ping_an_error_of_status_is_an_answer_only_at_the_first_start(error, later, tmp_path):
    source = IN_MEMORY.replace(', b"ping"', "").replace("return Status(", f"raise {error}  # ")
    spec = system(tmp_path, IN_MEMORY, source).prepare("broker-a-0")
    assert [asyncio.run(spec.answers(60)) for _ in range(2)] == [True, later]


@pytest.fixture
def servers(tmp_path, monkeypatch):
    """A cache with a stand-in for the program of every shipped system."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("JAVA_HOME", str(tmp_path / "cache"))
    for name in (
        "nats/2.12.1/nats-server",
        "nats/2.10.17/nats-server",
        "nats/2.10.22/nats-server",
        "nats/2.15.3/nats-server",
        "nats/2.15.4/nats-server",
        "valkey/9.1.0/bin/valkey-server",
        "valkey/9.0.3/bin/valkey-server",
        "redis/7.4.7/bin/redis-server",
        *(
            f"rabbitmq/{version}/lib/{program}"
            for version in ("3.10.5", "3.10.8", "3.12.13", "3.13.7", "4.2.5")
            for program in ("rabbitmq/sbin/rabbitmq-server", "erlang/bin/epmd")
        ),
        "../bin/java",
    ):
        path = (tmp_path / "cache" / "brokerlab" / name).resolve()
        path.parent.mkdir(parents=True)
        shutil.copy(shutil.which("true"), path)
        with path.open("ab") as program:  # the lab looks for the names of Valkey's other settings in its program
            program.write(b"\0maxmemory\0maxmemory-policy\0")
    for version in ("4.4.0", "4.1.0", "3.9.1", "3.7.0"):
        (tmp_path / "cache" / "brokerlab" / "kafka" / version).mkdir(parents=True)


@pytest.mark.slow
@pytest.mark.parametrize("name", [name for name in shipped_plans() if name.partition("-")[0] in SHIPPED_SYSTEMS])
def test_every_shipped_file_takes_its_plans_and_its_own_advice(name, servers, tmp_path):
    def tables_without_java():  # the stand-in of Kafka has no jars to ask about a client's settings
        tables, source = tables_of(Path(name), RunOptions())
        tables.get("load", {}).pop("client", None)
        return tables, source

    plan = check_tables(*tables_without_java()).plan
    before = SystemOfFile(plan, topology_of(plan), RunDir(tmp_path), Hosts()).promise
    tables, source = tables_without_java()
    plan = check_tables(with_changes(tables, before.to_copy or before.to_sync), source).plan
    after = SystemOfFile(plan, topology_of(plan), RunDir(tmp_path), Hosts()).promise
    assert after.copies >= min(2, plan.cluster.replicas)
    assert after.synced or before.to_copy or plan.cluster.version in ("2.10.17", "2.10.22"), (
        "these NATS releases cannot sync"
    )


@pytest.mark.parametrize("source", [[], ["--from", "nats"]], ids=["starter", "nats"])
def test_a_new_system_file_and_its_plan_are_accepted(source, servers, tmp_path):
    arguments = ["new", "--system", str(tmp_path / "sub" / "my broker.py"), *source]
    assert CliRunner().invoke(main, arguments).exit_code == 0
    plan = check_tables(*tables_of(tmp_path / "sub" / "my broker.toml", RunOptions())).plan
    assert "from brokerlab.system import" in Path(plan.cluster.system).read_text()
    assert CliRunner().invoke(main, arguments).exit_code == 2, "nothing is overwritten"


def test_a_missing_server_is_told_with_its_command(servers):
    with pytest.raises(SetupError, match=r"lab fetch nats 2\.11\.0"):
        server_folder("nats", "2.11.0")
    with pytest.raises(PlanError, match="is not a version"):
        server_folder("nats", "../valkey/9.1.0")


def test_the_downloaded_libraries_are_those_of_the_extras():
    extras = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["optional-dependencies"]
    assert {name: [server_named(name).requirement] for name in SHIPPED_SYSTEMS} == {
        name: extras[name] for name in SHIPPED_SYSTEMS
    }


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "words"),
    [
        ("def create(self, node, topic):", "def create(self, node, topic)", "mine.py:12: SyntaxError"),
        ("import threading", "import no_such_library", "mine.py:1: ModuleNotFoundError"),
        ("import threading", "raise SystemExit(0)", "mine.py:1: SystemExit"),
        ("class System", "class Broker", "defines no class System"),
        ("def create", "def make", r"lacks the method create\(self, node, topic\)"),
        ("status(self, node, topic)", "status(self, node)", r"mine.py:14: status\(\) takes other arguments"),
        (
            "election_s = 5",
            "election_s = 5; read_settings = lambda self, node: {}",
            r"read_settings\(self, node, topic\)",
        ),
        ("election_s = 5", "", "needs election_s"),
        ("election_s = 5", "election_s = 5; resends = 'false'", "True or False as resends"),
        ("election_s = 5", "election_s = 5; positions = 'false'", "True or False as positions"),
        ("Promise(2,", "Promise(4,", "mine.py:8: .* copies=4; the cluster has 3"),
        ('settings["sync"] == "true"', 'settings["sync"]', "synced='false'; True or False"),
        ('settings["sync"]', 'settings["snyc"]', r"mine.py:9: promise\(\): KeyError"),
        ('["sleep", "60"]', '"sleep 60"', "mine.py:10: .* a list of strings"),
        ('b"ping"', '"ping"', "bytes that the node answers"),
        ("return Program", "(node.store / 'a').mkdir(parents=True); return Program", "writes into node.store"),
    ],
)
def test_a_mistake_in_the_file_is_told_with_its_line(old, new, words, tmp_path):
    with pytest.raises(PlanError, match=words):
        checked(tmp_path, old, new)


@pytest.mark.parametrize(
    ("plan", "words"),
    [
        ("[broker]\nsnyc = true", "mine.toml:4: mine.py has no setting 'snyc'; did you mean 'sync'"),
        ("[load]\nconsumers = 2", "load.consumers = 2 needs load.handling"),
        ('[load]\nhandling = "5ms"', r"mine.py has no method consumer\(self, nodes, topic, group, name\)"),
        ("groups = 2", "mine.toml:3: cluster.groups = 2 is for RocketMQ"),
        ('[[fault]]\nkind = "transfer:follower"\nat = "2s"', r"mine.toml:4: .* has no method hand_over\(\)"),
        ('[nemesis]\nfaults = ["destroy:leader"]', "write destroy:leader,rejoin=yes"),
        ('[nemesis]\nfaults = ["partition:isolate-namesrv"]', "no name servers"),
        ('[nemesis]\nfaults = ["kill:one,when=voter"]', "needs the election log"),
    ],
)
def test_what_the_system_does_not_have_is_refused_by_name(plan, words, tmp_path):
    with pytest.raises(PlanError, match=words):
        checked(tmp_path, plan=plan)


def test_a_file_with_consumers_must_say_how_long_a_redelivery_takes(tmp_path):
    with_consumer = ("    def program(", "    def consumer(self, nodes, topic, group, name): ...\n    def program(")
    checked(tmp_path, *with_consumer)
    with pytest.raises(PlanError, match="redelivery_s=None; consumers need it"):
        checked(tmp_path, *with_consumer, plan='[load]\nhandling = "5ms"')


def test_clock_is_refused_for_a_go_program_only(tmp_path):
    checked(tmp_path, nemesis=("clock:leader", "destroy:leader,rejoin=yes"))
    program = tmp_path / "server"
    shutil.copy(shutil.which("true"), program)
    program.write_bytes(program.read_bytes() + b"\xff Go buildinf:")
    with pytest.raises(PlanError, match="the fault clock is refused: server is written in Go"):
        checked(tmp_path, '"sleep"', repr(str(program)), nemesis=("clock:leader",))


def test_a_file_as_editors_save_it_is_read(tmp_path):
    assert SystemFile(tmp_path / "mine.py", IN_MEMORY.replace("\n", "\r\n").encode("utf-8-sig")).system.election_s == 5
    with pytest.raises(PlanError, match=r"mine\.py"):
        SystemFile(tmp_path / "mine.py", IN_MEMORY.encode("utf-16"))


def test_a_run_keeps_a_copy_which_reading_its_plan_does_not_execute(tmp_path):
    folder = RunDir.create(tmp_path, "mine")
    plan = checked(tmp_path).plan
    (tmp_path / "mine.py").write_text("edited while the run starts")
    folder.write_plan(write_plan(with_copied_system_file(plan, folder)))
    moved = RunDir(folder.path.rename(tmp_path / "moved"))
    copy = moved.path / "system" / "mine.py"
    assert copy.read_text() == IN_MEMORY
    copy.write_text("raise RuntimeError('executed')")
    assert stored_plan(moved).cluster.system == plan_of(moved.plan, RunOptions()).cluster.system == str(copy)


def test_blocking_and_asynchronous_methods_and_positions_with_gaps(tmp_path):
    positions, entries = sent_and_read(system(tmp_path))
    assert positions == [0, 3, 6, 9, 12]
    assert entries == [(0, b"0"), (3, b"1"), (6, b"2"), (9, b"3"), (12, b"4")]


@pytest.mark.parametrize(
    ("old", "new", "words", "is_mistake"),
    [
        ("return System.log[-1][0]\n", "return None\n", r"mine.py:20: send\(\) returned None", True),
        ("return System.log[-1][0]\n", "return False\n", "returned False", True),
        ("return System.log[-1][0]\n", "return 2**40\n", "a position below", True),
        ("System.log.append", "System.lgo.append", r"mine.py:21: send\(\): AttributeError", True),
        ("return System.log[-1][0]\n", "raise OSError('reset')\n", r"mine.py:22: send\(\): OSError: reset", False),
        (">= position]", ">= 0]", "a position from 4 on", True),
        (">= position]", "in (position, position + 3)]", "returned nothing at position 4", False),
        ("def close", "def shut", "lacks the method close", True),
        ("return Client()", "raise NotStored()", r"client\(\): NotStored", False),
    ],
)
def test_a_client_that_breaks_the_contract_never_counts_as_an_answer(old, new, words, is_mistake, tmp_path):
    with pytest.raises(CallFailedError, match=words) as caught:
        sent_and_read(system(tmp_path, old, new))
    assert caught.value.is_mistake is is_mistake


def test_a_queue_without_positions_may_merge_the_copies_of_a_message():
    numbers = {}
    assert numbered(["a", "a", "end"], "end", numbers) == numbered(["a", "end"], "end", numbers)


def test_reads_without_positions_differ_only_by_what_the_second_one_lacks():
    numbers = {}
    assert numbered(["a", "end", "b", "b"], "end", numbers) == [(0, "a"), (1, "b"), (2, "b"), (3, "end")]
    assert numbered(["late", "b", "end", "b"], "end", numbers) == [(1, "b"), (2, "b"), (3, "end"), (4, "late")]


def test_a_message_without_a_position_keeps_its_number_after_a_restart_of_all_nodes(tmp_path, monkeypatch):
    plan = checked(tmp_path, "election_s = 5", "election_s = 5; positions = False").plan
    described = SystemOfFile(plan, topology_of(plan), RunDir(tmp_path), Hosts())
    context = dataclasses.replace(worker_context(tmp_path, {}), plan=plan)
    queue = topology_of(plan).queues[0]
    reads = []
    process = FileProcess(context, 0, described.file, described.brokers(), {queue.group: 0})
    monkeypatch.setattr(process, "complete", lambda f, value, *_, **__: reads.append(value[str(queue)]))
    for names in ("abx", "bxay"):  # the last one is the sentinel
        bodies = [body_of(f"r/0/{name}", plan.load.message_bytes) for name in names]
        described.file.system.log[:] = enumerate(bodies)
        assert asyncio.run(drain_queue(process, Sentinel(queue, f"r/0/{names[-1]}", None, "local"), 1, 2**62))
    assert reads[1] == [*reads[0], [3, "r/0/y"]]


def test_the_first_read_with_messages_has_its_whole_time_and_shows_how_long_later_ones_may_take(tmp_path):
    plan = checked(tmp_path).plan
    described = SystemOfFile(plan, topology_of(plan), RunDir(tmp_path), Hosts())
    (queue,) = topology_of(plan).queues
    context = dataclasses.replace(worker_context(tmp_path, {}), plan=plan)
    process = FileProcess(context, 0, described.file, described.brokers(), {queue.group: 0})
    limits = []

    async def read():
        described.file.system.log[:] = [(0, b"a")]
        for position in (1, 0):
            await process.read(queue, position)
            limits.append(process.guard_s)
        await process._connect().close()

    asyncio.run(read())
    assert limits[1] < 20 < limits[0]


@pytest.mark.parametrize(("grows", "clients"), [(True, 1), (False, 2)])
def test_a_reader_takes_a_new_client_when_its_partition_stands_still(grows, clients, tmp_path, monkeypatch):
    """Its node may be a deposed leader."""
    monkeypatch.setattr("lab.systems.system_files.load_clients.clients.STALE_NS", 0)
    plan = checked(tmp_path).plan
    described = SystemOfFile(plan, topology_of(plan), RunDir(tmp_path), Hosts())
    (queue,) = topology_of(plan).queues
    context = dataclasses.replace(worker_context(tmp_path, {}), plan=plan)
    process = FileProcess(context, 0, described.file, described.brokers(), {queue.group: 0})

    async def read():
        for number in range(3):
            described.file.system.log[:] = enumerate([b"a"] * (1 + number * grows))
            await process.read(queue, 0)
        process.drop_client()
        await asyncio.gather(*context.closing)

    asyncio.run(read())
    assert process._connections_made == clients


def test_a_send_that_outlasts_its_timeout_is_no_acknowledgement(tmp_path, monkeypatch):
    monkeypatch.setattr("lab.systems.system_files.load_clients.connection.SEND_GRACE_S", 0)
    described = system(tmp_path, "System.log.append", "System.hanging.wait(); System.log.append")

    async def send():
        connection = described.connection()
        try:
            await connection.send("t", b"late", 0.01)
        finally:
            described.file.system.hanging.set()
            await connection.close()

    with pytest.raises(CallFailedError, match="did not return within"):
        asyncio.run(send())


def test_a_refusal_is_handed_on(tmp_path):
    with pytest.raises(NotStored):
        sent_and_read(system(tmp_path, "return System.log[-1][0]\n", "raise NotStored()\n"))


def test_only_the_nodes_own_answer_says_that_the_topic_is_missing(tmp_path):
    def status(new):
        return asyncio.run(system(tmp_path, "return Status(", f"{new}Status(").observe("broker-a-1", "lab"))

    (view,) = status("return ").values()
    assert (view.leads, view.lacks_topic) == (True, False)
    assert status("raise NoSuchTopic from None; ")["broker-a"].lacks_topic
    assert status("raise TimeoutError from None; ") is None


KEEPING_STATUS = """\
from lab.systems.system_files.kept_connections import kept
        with kept("node", lambda: self.connect(node.name)):
            if self.is_down:
                raise ConnectionError
        return Status("""


def test_polls_keep_their_connection_until_one_fails_or_the_cluster_ends(tmp_path):
    described = system(tmp_path, "return Status(", KEEPING_STATUS)
    events = []

    @contextlib.contextmanager
    def connect(node):
        events.append(f"open {node[-1]}")
        yield
        events.append(f"close {node[-1]}")

    async def ask(node, *, is_down=False):
        described.file.system.connect, described.file.system.is_down = connect, is_down
        assert (await described.observe(node, "lab") is None) == is_down

    def await_threads(threads):
        for thread in threads:
            thread.join(60)

    async def story():
        before = set(threading.enumerate())
        await ask("broker-a-0")
        await ask("broker-a-0")
        await ask("broker-a-0", is_down=True)
        await_threads(set(threading.enumerate()) - before)
        assert events == ["open 0", "close 0"]
        for node in ("broker-a-0", "broker-a-1") * 2:
            await ask(node)
        assert events[2:] == ["open 0", "open 1"]
        await described.close()
        await_threads(set(threading.enumerate()) - before)
        assert sorted(events[4:]) == ["close 0", "close 1"]

    asyncio.run(story())


def test_calls_that_hang_take_a_bounded_number_of_threads(tmp_path, monkeypatch):
    monkeypatch.setattr("lab.systems.system_files.adapter.STATUS_S", 0.001)
    described = system(tmp_path, "return Status(", "self.hanging.wait(); return Status(")

    async def ask():
        return [await described.observe("broker-a-0", "lab") for _ in range(2 * CALLS_MAX)]

    before = set(threading.enumerate())
    try:
        assert asyncio.run(ask()) == [None] * 2 * CALLS_MAX
        threads = set(threading.enumerate()) - before
    finally:
        described.file.system.hanging.set()
    assert len(threads) == CALLS_MAX
    for thread in threads:
        thread.join()


def test_optional_methods_are_called_with_leader_and_node(tmp_path):
    method = "def add_member(self, leader, node, topic): self.calls.append((leader.name, node.address, topic))\n    "
    described = system(tmp_path, "def client", f"{method}def client")
    asyncio.run(described.add_member("broker-a-1", "broker-a-3"))
    assert described.file.system.calls == [("broker-a-1", "192.0.2.3", "lab")]
    with pytest.raises(InjectorError, match="no method remove_member"):
        asyncio.run(described.remove_member("broker-a-1", "broker-a-3"))


def test_corrupt_finds_a_message_by_its_content_and_spares_a_rewritten_file(tmp_path):
    records = b"".join(b"\x07head" + body_of(f"0badcafe/1/{number}", 300) for number in range(21))
    (tmp_path / "raft.log").write_bytes(records * 2)
    (stream := tmp_path / "1.blk").write_bytes(records)
    spec = NodeSpec("n", "n", (), 0, tmp_path, store=tmp_path, message_files="*.blk")
    corruption = Corruption(
        SimpleNamespace(spec=lambda node: spec, parent_thread=SimpleNamespace(view=lambda path: path))
    )

    asyncio.run(corruption.corrupt("n", "f1"))
    assert [whole_body(body, 300) for body in stream.read_bytes().split(b"\x07head")[1:]].count(False) == 1
    asyncio.run(corruption.restore("n", "f1"))
    assert stream.read_bytes() == records

    asyncio.run(corruption.corrupt("n", "f2"))
    stream.write_bytes(b"/" * len(records))  # the flipped byte has this value, too
    asyncio.run(corruption.restore("n", "f2"))
    assert stream.read_bytes() == b"/" * len(records)


def test_folders_links_and_the_labs_own_files_are_no_data_in_a_store(tmp_path):
    store = system(tmp_path).store_of("broker-a-1")
    (store / "data").mkdir(parents=True)
    (store / SYNCED).write_text(SYNCED)
    (store / f"{LOOK}-1").write_text("a failing disk did not delete this")
    (store / "lock").touch()
    (store / "link").symlink_to(tmp_path / "mine.py")
    assert not holds(store, ())
    (store / "data" / "log").write_text("a message")
    assert holds(store, ())


@pytest.mark.parametrize(("planned_s", "waited_s"), [(60, 120), (300, 300)])
def test_the_drain_waits_for_a_start_and_an_election_or_as_long_as_planned(planned_s, waited_s, tmp_path):
    slow = system(tmp_path, "election_s = 5", "election_s = 90")
    planned = Drain(recover_within=Duration.seconds(planned_s))
    assert drain_bounds(planned, slow.declaration).recover_within.s == waited_s


def test_a_replica_is_dumped_when_it_has_the_sentinel(tmp_path):
    """Its status need not tell how much it holds. This one gets a further message after each call."""
    replica = "def replica(self, node, topic): self.calls.append(node); return self.log[: len(self.calls)]"
    described = system(tmp_path, "def client", f"{replica}\n    def client")
    plan = checked(tmp_path).plan
    described.file.system.log[:] = [(n, body_of(f"0badcafe/0/{n}", plan.load.message_bytes)) for n in range(4)]
    (group,) = topology_of(plan).groups
    view = View("broker-a-2", leads=False, serves=True)
    assert asyncio.run(described.dump(group, view, ["0badcafe/0/1"], tmp_path / "dump")).records == 2
    described.declaration = dataclasses.replace(described.declaration, recover_s=0)
    assert (
        asyncio.run(described.dump(group, view, ["0badcafe/0/9"], tmp_path / "dump")).problem == "it was still copying"
    )


@pytest.mark.parametrize(
    ("options", "advice"),
    [({}, {"fsync": "always"}), ({"version": "2.0"}, {}), ({"settings": ("sync=always",)}, {})],
)
def test_advice_may_name_a_declared_setting_that_no_plan_gives(tmp_path, options, advice):
    """The class is that of the manual, with the other methods of the file above."""
    manual = (Path(__file__).parents[5] / "docs/your-system.md").read_text()
    example = manual.partition("## Settings that depend on")[2].partition("```python")[2].partition("```")[0]
    example = example.replace("class System:", "class System(System):\n    settings = {}")
    plan = checked(tmp_path, "class Client:", f"{example}\nclass Client:", **options).plan
    claims = driver_of(plan).claims(plan)
    assert (claims.synced, claims.to_sync.settings) == (not advice, advice)
