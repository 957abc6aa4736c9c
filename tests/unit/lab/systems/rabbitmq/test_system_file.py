"""The system file of RabbitMQ without a server: its promise, where settings go, and when a queue may be read."""

import subprocess
from pathlib import Path

import pytest

from lab.errors import PlanError, SetupError
from lab.plan.planfile import build_plan
from lab.systems.rabbitmq import download, empty_node, server
from lab.systems.rabbitmq import system as rabbitmq
from lab.systems.registry import driver_of
from lab.systems.system_files.api import NeverComplete, NoSuchTopic, Status
from lab.systems.system_files.programs import node_of, program_of
from lab.systems.system_files.system_file import system_file_of

SCHEMA = """
{mapping, "net_ticktime", "kernel.net_ticktime", []}.
{mapping, "cluster_partition_handling", "rabbit.cluster_partition_handling", []}.
{mapping, "loopback_users", "rabbit.loopback_users", []}.
{mapping, "collect_statistics", "rabbit.collect_statistics", []}.
{mapping, "listeners.tcp.$name", "rabbit.tcp_listeners", []}.
%% {mapping, "withdrawn", "rabbit.withdrawn", []}.
"""
CLASSIC = {"x-queue-type": "classic"}
TO_QUORUM = {"topic.x-queue-type": "quorum"}


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(0o755)


@pytest.fixture(autouse=True)
def libraries(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    folder = tmp_path / "brokerlab/rabbitmq/3.10.8/lib"
    write(folder / "rabbitmq/plugins/rabbit-3.10.8/priv/schema/rabbit.schema", SCHEMA)
    for name in ("rabbitmq/sbin/rabbitmq-server", "erlang/bin/epmd"):
        write(folder / name, "#!/bin/sh\n")
    return folder


def plan_with(**tables):
    cluster = {"system": "rabbitmq", "version": "3.10.8", "replicas": 3, **tables.pop("cluster", {})}
    return build_plan({"cluster": cluster, **tables}, "the test's plan")


def promise(**tables):
    plan = plan_with(**tables)
    return system_file_of(plan).promise(plan)


def node(folder=Path(), **tables):
    plan = plan_with(**tables)
    return node_of(system_file_of(plan), plan, "broker-a-0", lambda host: f"at-{host}", folder)


class Answering(rabbitmq.System):
    """Gets one fixed answer from every node."""

    def __init__(self, answer):
        self.answer = answer
        self.expression = ""

    def evaluate(self, node, expression):
        self.expression = expression
        return self.answer


@pytest.mark.parametrize(
    ("tables", "copies", "needed", "to_sync"),
    [
        ({}, 2, 2, {}),
        ({"cluster": {"replicas": 5}}, 3, 3, {}),
        ({"cluster": {"replicas": 5}, "topic": {"x-quorum-initial-group-size": 3}}, 2, 2, {}),
        ({"cluster": {"replicas": 5}, "broker": {"quorum_queue.initial_cluster_size": 3}}, 2, 2, {}),
        ({"client": {"delivery_mode": 1}}, 2, 2, {}),  # a quorum queue ignores it
        ({"client": {"confirms": False}}, 1, 2, {"client.confirms": "true"}),
        ({"topic": CLASSIC}, 1, 1, {}),
        ({"topic": CLASSIC, "client": {"delivery_mode": 1}}, 1, 1, {"client.delivery_mode": "2"}),
        ({"topic": CLASSIC, "client": {"mandatory": False}}, 1, 1, {"client.mandatory": "true"}),
        ({"topic": CLASSIC | {"x-queue-version": 2}}, 1, 1, TO_QUORUM),
        ({"topic": CLASSIC, "cluster": {"version": "4.1.5"}}, 1, 1, TO_QUORUM),
        ({"topic": CLASSIC, "broker": {"classic_queue.default_version": 2}}, 1, 1, TO_QUORUM),
    ],
)
def test_the_promise_follows_from_queue_client_and_version(tables, copies, needed, to_sync):
    found = promise(**tables)
    assert (found.copies, found.needs, found.to_sync) == (copies, {"replica": needed}, to_sync)
    assert found.synced == (not to_sync)


def test_a_classic_queue_is_advised_to_become_a_quorum_queue_on_three_nodes():
    assert promise(topic=CLASSIC).to_copy == TO_QUORUM
    assert promise(topic=CLASSIC, cluster={"replicas": 1}).to_copy == {
        "topic.x-queue-type": "quorum",
        "--replicas": "3",
    }


def test_stalls_and_needed_nodes_follow_from_the_settings_of_the_server():
    assert promise().stall_s - promise(broker={"net_ticktime": 20}).stall_s == 50
    paused = promise(topic=CLASSIC, broker={"cluster_partition_handling": "pause_minority"})
    assert paused.needs == {"replica": 1, "broker": 2}
    assert promise(topic=CLASSIC, cluster={"version": "4.2.5"}).needs == {"replica": 1, "broker": 2}  # for Khepri


@pytest.mark.parametrize(
    ("tables", "words"),
    [
        ({"client": {"confirm": False}}, "the client has no setting 'confirm'"),
        ({"client": {"confirms": "no"}}, "write true or false"),
        ({"client": {"content_type": 5, "priority": "high"}}, "not properties of a message"),
        ({"topic": {"x-queue-type": "stream"}}, "write quorum or classic"),
        ({"topic": {"x-quorum-initial-group-size": 4}}, "write 1 or 2 or 3"),
        ({"broker": {"net_ticktime": "1m"}}, "a number of seconds"),
        ({"broker": {"log.dir": "a\nlog.file = b"}}, "line break"),
    ],
)
def test_a_setting_that_would_not_take_effect_is_refused(tables, words):
    with pytest.raises(PlanError, match=words):
        promise(**tables)


def test_only_the_settings_of_the_server_go_into_its_file(tmp_path):
    given = node(tmp_path, broker={"listeners.tcp.second": 5673}, topic={"x-max-length": 5}, client={"heartbeat": 3})
    program_of(system_file_of(plan_with()), given)
    text = (tmp_path / "rabbitmq.conf").read_text()
    assert "listeners.tcp.second = 5673\n" in text
    assert not any(word in text for word in ("x-max-length", "heartbeat"))


def test_only_a_node_that_returns_without_its_data_is_forgotten_and_restored(tmp_path, monkeypatch):
    monkeypatch.setattr(empty_node, "python_command", lambda module, step, details: ["echo", step])
    given = node(tmp_path)
    data = given.store / f"rabbit@{given.address}"

    def steps_of_a_start():
        done = [subprocess.check_output(command, text=True) for command in empty_node.commands(given, "cookie", {})]
        data.mkdir(parents=True, exist_ok=True)
        return "".join(done).split()

    assert steps_of_a_start() == steps_of_a_start() == []
    data.rmdir()
    assert steps_of_a_start() == ["forget", "restore"]
    assert steps_of_a_start() == []


@pytest.mark.parametrize(("key", "words"), [("net_tick", "did you mean net_ticktime"), ("withdrawn", "no setting")])
def test_a_key_that_the_schema_lacks_is_refused(key, words, tmp_path):
    with pytest.raises(PlanError, match=words):
        program_of(system_file_of(plan_with()), node(tmp_path, broker={key: 5}))


def test_the_status_has_the_members_and_the_topic_is_no_erlang():
    system = Answering([["rabbit@b", 4, ["rabbit@b", "rabbit@a"], 17]])
    assert system.status(node(), '">>), halt(') == Status("b", 4, 17, members=["a", "b"])
    assert "halt" not in system.expression


def test_only_a_running_broker_says_that_it_lacks_the_queue():
    system = Answering([])
    with pytest.raises(NoSuchTopic):
        system.status(node(), "t")
    assert system.expression.startswith("rabbit:is_running() orelse error(")


@pytest.mark.parametrize(
    ("counts", "words"),
    [([5, 1, 0, False], "1 message"), ([5, 0, 1, False], "1 consumer"), ([5, 0, 0, True], "delivery limit")],
)
def test_a_queue_is_not_read_if_that_could_miss_or_drop_a_message(counts, words):
    with pytest.raises((RuntimeError, NeverComplete), match=words):
        rabbitmq.Client(Answering([counts]), node(), None, None).ends("t")


def test_a_node_says_which_queues_have_had_consumers():
    topics = Answering([["jobs", False, False, True], ["orders", False, False, False]]).topics(node())
    assert topics == {"jobs": "the queue has had consumers, which remove its messages", "orders": ""}


@pytest.mark.parametrize(
    ("candidate", "source"), [("3.10.8-1.1+deb12u1", "apt"), ("4.0.5-1", "conda"), ("(none)", "conda")]
)
def test_the_server_comes_from_apt_only_if_that_has_the_version(candidate, source, tmp_path, monkeypatch):
    write(tmp_path / "bin/apt-cache", f"#!/bin/sh\necho '  Candidate: {candidate}'\n")
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    monkeypatch.setattr(download.platform, "machine", lambda: "x86_64")
    used = []
    monkeypatch.setattr(download, "_unpack_from_apt", lambda *arguments: used.append("apt"))
    monkeypatch.setattr(download, "fetch_from_conda_forge", lambda *arguments: used.append("conda"))
    download.SERVER.download("3.10.8", tmp_path)
    assert used == [source]


def test_arm64_gets_a_release_that_is_built_for_it(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(download.platform, "machine", lambda: "aarch64")
    fetched = []
    monkeypatch.setattr(download, "fetch_from_conda_forge", lambda package, version, scratch: fetched.append(version))
    download.SERVER.download(download.DEFAULT_RELEASE, tmp_path)
    with pytest.raises(SetupError, match="ARM64"):
        download.SERVER.download("3.10.8", tmp_path)
    assert fetched == ["4.2.5"]


def test_a_node_whose_raft_supervisor_has_ended_gave_up_until_its_next_start(tmp_path):
    def report(supervisor):
        return f"supervisor: {{local,{supervisor}}}\nerrorContext: shutdown\nreason: reached_max_restart_intensity\n"

    broker = node(tmp_path)
    start = "Starting RabbitMQ\n"
    (broker.folder / "stderr").parent.mkdir(parents=True, exist_ok=True)
    (broker.folder / "stderr").write_text(start + report("ra_systems_sup"))
    assert rabbitmq.System().status(broker, "t") == Status(None, gave_up=True)
    (broker.folder / "stderr").write_text(start + report("ra_systems_sup") + start + report("ra_log_sup"))
    assert not server.has_stopped_raft(broker)


@pytest.mark.parametrize(
    ("version", "next_version", "is_supported"),
    [
        ("3.11.17", "3.12.0", False),
        ("3.11.18", "3.12.13", True),
        ("3.11", "3.12", True),  # the tag of an image stands for its newest release
        ("3.11.2", "3.11.28", True),
        ("3.13.7", "4.2.5", True),
        ("3.13.7", "4.3.0", False),
        ("4.1.3", "4.3.0", False),
        ("4.2.0", "4.3.0", True),
    ],
)
def test_an_upgrade_may_not_skip_a_required_release(version, next_version, is_supported):
    assert (not rabbitmq.System().why_unsupported(version, next_version)) == is_supported


@pytest.mark.parametrize(("nodes", "changed"), [(3, None), (5, "5")])
def test_the_guide_names_the_number_of_replicas_only_if_it_is_not_the_default(nodes, changed):
    guide = rabbitmq.System().guide([node(cluster={"replicas": nodes})])
    assert guide.changed_settings.get("topic.x-quorum-initial-group-size") == changed


@pytest.mark.parametrize(
    ("version", "rerouting_s", "start_needs_last_node"),
    [("3.10.8", 25, True), ("3.13.7", 0, True), ("4.2.5", 0, False)],
)
def test_the_claims_say_where_mnesia_delays_a_failover(version, rerouting_s, start_needs_last_node, libraries):
    if version != libraries.parent.name:
        libraries.parent.with_name(version).symlink_to(libraries.parent)
    plan = plan_with(cluster={"version": version}, broker={"net_ticktime": 20})
    claims = driver_of(plan).claims(plan)
    assert claims.rerouting_s == rerouting_s
    assert claims.start_needs_last_node == start_needs_last_node
