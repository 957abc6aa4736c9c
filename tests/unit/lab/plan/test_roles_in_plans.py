"""Plans for a system file with roles and partitions: the names of their nodes, their settings, and what is refused."""

import re

import pytest
from click.testing import CliRunner

from lab.cli.main import main
from lab.cli.options.plan_with_options import tables_of
from lab.errors import PlanError
from lab.plan.mistakes import ParsedToml
from lab.plan.planfile import plan_tables, write_plan
from lab.plan.schedules.threads import Kind, threads_of
from lab.stages.checking.checked_plan import check_tables
from lab.stages.checking.options import RunOptions
from lab.stages.preview import preview
from lab.stages.results.settings import changed_settings
from lab.systems.system_files.system_file import system_file_of
from lab.systems.system_files.templates import first_plan, first_system_file
from tests.unit.lab.file_clusters import checked
from tests.unit.lab.systems.system_files.in_memory import checked as checked_system_file

ROLES = 'roles = [Role("server", after=["keeper"]), Role("keeper", 2, restarts=True)]'


def test_nodes_have_the_names_of_their_roles_and_each_partition_is_a_group(tmp_path):
    topology = checked(tmp_path, plan="roles = {keeper = 3}\nreplicas = 2\n[load]\nqueues = 2").topology
    assert topology.roles == {"server": ("server-1", "server-2"), "keeper": ("keeper-1", "keeper-2", "keeper-3")}
    assert [str(queue) for queue in topology.queues] == ["lab/partition-0/0", "lab/partition-1/0"]
    assert {group.nodes for group in topology.groups} == {topology.brokers}
    assert set(topology.hosts) >= {"keeper-3", "server-2"}
    assert list(checked(tmp_path, plan="roles = {keeper = 0}").topology.roles) == ["server"]


def test_a_file_without_roles_keeps_the_names_and_the_stored_plans_of_the_releases(tmp_path):
    plan = 'mode = "dledger"\nreplicas = 3\n[load]\nqueues = 1\nconsumers = 0\n[versions]\nsystem-file = "0123456789ab"'
    topology = checked_system_file(tmp_path, plan=plan, nemesis=("kill:broker-a/leader",)).topology
    assert topology.roles == {"broker": ("broker-a-0", "broker-a-1", "broker-a-2")}
    assert [str(queue) for queue in topology.queues] == ["lab/broker-a/0"]


@pytest.mark.parametrize(
    "attribute",
    [
        "leaders = {}", "partitioned = set()", "other_settings = lambda self: True", "consumer_reconnects = 'yes'",
        "roles = {'a': 1}", "modes = ['a']", "words = ['a']", "workloads = ['a']",
    ],
)  # fmt: skip
def test_an_attribute_of_a_wrong_type_is_refused(attribute, tmp_path):
    with pytest.raises(PlanError, match=rf"mine.py:\d+: class System needs .* as {attribute.split()[0]}"):
        checked_system_file(tmp_path, "election_s = 5", f"election_s = 5; {attribute}")


def test_a_stored_plan_with_roles_means_the_same_again(tmp_path):
    first = checked(tmp_path, plan="[load]\nqueues = 2\n[topic]\nttl = 7", nemesis=("kill:keeper/leader",))
    (tmp_path / "stored.toml").write_text(write_plan(first.plan))
    assert check_tables(*tables_of(tmp_path / "stored.toml", RunOptions())).plan == first.plan


def test_the_file_gets_the_settings_of_topic_and_client_and_the_command_line_wins(tmp_path):
    plan = checked(tmp_path, plan="[topic]\nttl = 7\n[client]\nlinger = 5", settings=("client.linger=9",)).plan
    settings = system_file_of(plan).settings(plan)
    assert (settings.below("topic"), settings.below("client")) == ({"ttl": "7"}, {"linger": "9"})
    assert settings.given == {"topic.ttl", "client.linger"}
    plan = checked(tmp_path, {"partitioned": "other_settings = partitioned"}, "[topic]\nother = true").plan
    assert system_file_of(plan).settings(plan)["topic.other"] == "true"


@pytest.mark.parametrize(
    "fault",
    [
        *("kill:keeper", "pause:keepers", "kill:keeper/leader", "kill:keeper/majority", "kill:keeper-2+server"),
        *("partition:isolate-keeper", "kill:partition-1/leader", "partition:replication:partition-1", "kill:servers"),
    ],
)
def test_every_role_and_partition_is_a_target(fault, tmp_path):
    assert checked(tmp_path, plan="[load]\nqueues = 2", nemesis=(fault,)).plan.nemesis.faults == (fault,)


def test_a_role_may_be_called_proxy(tmp_path):
    faults = ("kill:proxy", "pause:proxies", "partition:isolate-proxy")
    topology = checked(tmp_path, {ROLES: 'roles = [Role("server"), Role("proxy", 1)]'}, nemesis=faults).topology
    assert topology.roles["proxy"] == ("proxy-1",)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("changes", "plan", "words"),
    [
        ({}, "roles = {keepr = 1}", "mine.toml:3: .* no further role 'keepr'; did you mean 'keeper'"),
        ({}, "roles = {server = 1}", "cluster.replicas is their number"),
        ({}, "[topic]\ntll = 1", "mine.toml:4: mine.py has no setting 'topic.tll'; did you mean 'topic.ttl'"),
        ({}, "[client]\nttl = 1", "has no setting 'client.ttl'"),
        ({}, '[nemesis]\nfaults = ["kill:keepr"]', "did you mean .*keeper"),
        ({}, '[nemesis]\nfaults = ["kill:proxy"]', "nobody is proxy"),
        ({}, '[nemesis]\nfaults = ["partition:isolate-sentinel"]', "sentinel"),
        ({}, '[nemesis]\nfaults = ["kill:partition-1/leader"]', "partition-1"),
        ({}, '[nemesis]\nfaults = ["corrupt:keeper"]', "corrupt acts on brokers"),
        ({}, 'roles = {keeper = 0}\n[nemesis]\nfaults = ["kill:keeper"]', "keeper"),
        ({"def leads": "def follows"}, '[nemesis]\nfaults = ["kill:keeper/leader"]', r"no method leads\(\)"),
        ({'"keeper", 2,': '"keeper", 2, ["server"],'}, "", "mine.py:8: .* in a circle"),
        ({'["keeper"]': "None"}, "", "mine.py:8: .* a list of its roles as `after`"),
        ({ROLES: 'roles = [Role("leader")]'}, "", "another name than 'leader'"),
        ({"Promise(1, True": "Promise(1, True, needs={'keeper': 3}"}, "", "needs={'keeper': 3}; the cluster has"),
        ({"timeout_s, partition": "timeout_s", "True": "'true'"}, "", "mine.py:7: .* True or False as partitioned"),
    ],
)
def test_what_the_roles_and_partitions_do_not_allow_is_refused(changes, plan, words, tmp_path):
    with pytest.raises(PlanError, match=words):
        checked(tmp_path, changes, plan)


def test_several_partitions_need_a_file_that_has_them(tmp_path):
    with pytest.raises(PlanError, match=r"a topic of mine\.py has one partition"):
        checked_system_file(tmp_path, plan="[load]\nqueues = 2")


@pytest.mark.parametrize("tables", [{"topic": {"a": 1}}, {"cluster": {"roles": {"a": 1}}}])
def test_rocketmq_refuses_the_keys_of_system_files(tables):
    with pytest.raises(PlanError, match="is for systems with a system file"):
        check_tables(tables, ParsedToml("plan"))


@pytest.mark.parametrize(("changes", "readers"), [({}, 2), ({"partitioned": "positions = False; partitioned"}, 0)])
def test_each_partition_is_read_under_load_unless_reading_changes_it(changes, readers, tmp_path):
    plan = checked(tmp_path, changes, "[load]\nqueues = 2")
    threads = threads_of(plan.plan, plan.topology)
    read = [thread.queues for host in plan.topology.clients for thread in threads.on(host) if thread.kind is Kind.READ]
    assert sorted(map(str, read)) == [str((queue,)) for queue in plan.topology.queues[:readers]]


@pytest.mark.parametrize(
    ("old", "new", "place"),
    [
        ("election_s = None", "election_s = property(lambda self: 1 / 0)", "1 / 0"),
        ("election_s = None", "election_s = None\n    start_s = 10**400", "10**400"),
        ('"-P"', '"-P\\0"', "def program"),
        ("PORT = 7000", "raise type('Odd', (Exception,), {'__str__': lambda self: 1 / 0})()", "Odd"),
        ("PORT = 7000", "raise BaseException('x')", "BaseException"),
        ("copies=1", "copies=10**5000", "def promise"),
    ],
)
def test_a_broken_system_file_ends_the_trial_with_one_line_that_has_its_place(old, new, place, tmp_path, monkeypatch):
    monkeypatch.setattr("lab.cli.system_commands.enter_namespace", lambda: None)
    text = first_system_file(None).replace(old, new, 1)
    (tmp_path / "mine.py").write_text(text)
    (tmp_path / "mine.toml").write_text(first_plan(tmp_path / "mine.toml", tmp_path / "mine.py", None))
    result = CliRunner().invoke(main, ["try-system", str(tmp_path / "mine.toml"), "--out", str(tmp_path / "runs")])
    (line,) = result.output.splitlines()
    assert result.exit_code == 2
    assert re.search(r"mine\.py:(\d+)", line)[1] == str(text[: text.index(place)].count("\n") + 1)


def test_the_preview_does_not_say_which_nodes_hold_a_partition(tmp_path):
    text = preview(checked(tmp_path, plan="replicas = 2\n[load]\nqueues = 4").plan)
    assert ("servers       server-1 server-2: 4 partitions" in text, "partition-0" in text) == (True, False)


def test_the_role_of_the_brokers_is_no_change_of_a_plan(tmp_path):
    changed = changed_settings(plan_tables(checked(tmp_path, plan="replicas = 2").plan))
    assert ("replicas" in changed, "broker_role" in changed) == (True, False)
