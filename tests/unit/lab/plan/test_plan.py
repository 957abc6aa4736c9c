"""Plans: which are accepted, which are refused with the most similar correct name, and that a stored plan is read back
unchanged."""

import tomllib
from pathlib import Path

import pytest

from lab.apps.background.startup import with_spare_hosts
from lab.cli.options.plan_with_options import tables_to_run
from lab.errors import PlanError
from lab.plan.duration import Duration
from lab.plan.plan import Plan
from lab.plan.planfile import build_plan, read_plan, write_plan
from lab.plan.topology import site_latencies, topology_of
from lab.stages.checking.checked_plan import check_plan, plan_of_tables, refuse_mistakes
from lab.stages.checking.options import RunOptions, apply_options
from lab.stages.journaling.meta_event import expected_faults
from lab.systems.registry import driver_of
from lab.systems.rocketmq.plan_checks.properties import check_settings
from lab.systems.rocketmq.send_ok import copies_of
from lab.systems.rocketmq.setting_values import settings_of, values_of

PLANS = Path(__file__).resolve().parents[4] / "plans"
NOT_SINGLE_PLANS = ("partition-matrix", "partitions", "flaws", "which-mode")
FILES = sorted(path for path in PLANS.glob("*.toml") if path.stem not in NOT_SINGLE_PLANS)


def plan(**tables: object) -> Plan:
    return build_plan(tables, "plan.toml")


def refusal(**tables: object) -> str:
    def start() -> None:
        built = plan(**tables)
        refuse_mistakes(built)
        check_settings(built)

    with pytest.raises(PlanError) as caught:
        start()
    assert caught.value.exit_code == 2
    return str(caught.value)


def test_name_servers_that_would_forget_living_brokers_are_refused() -> None:
    words = refusal(namesrv={"brokerChannelExpiredTime": 10_000})
    assert "brokerChannelExpiredTime = 10000" in words
    assert "registerNameServerPeriod = 10000 ms" in words
    refusal(namesrv={"brokerChannelExpiredTime": 12_000}, broker={"registerNameServerPeriod": 30_000})
    possible = plan(namesrv={"brokerChannelExpiredTime": 12_000})
    refuse_mistakes(possible)


def test_access_keys_are_refused_since_the_labs_clients_have_none() -> None:
    assert "aclEnable in [master]" in refusal(master={"aclEnable": True})
    assert check_settings(plan(broker={"aclEnable": False})) == []


@pytest.mark.parametrize("path", FILES, ids=lambda path: path.stem)
def test_every_plan_in_the_repository_is_possible(path: Path) -> None:
    """A plan file that ships is accepted, and its text form gives the same plan again."""
    built = build_plan(read_plan(path), str(path))
    refuse_mistakes(built)
    review = driver_of(built).settings_review(built)
    for_apache = ["flushCommitLogTimed"] if built.name == "power-then-failover" else []  # it runs on both systems
    assert (list(review.mistakes), list(review.without_effect)) == ([], for_apache)
    assert build_plan(tomllib.loads(write_plan(built)), "stored") == built


@pytest.mark.parametrize(
    ("text", "ns"),
    [
        ("300ms", 300_000_000),
        ("1.5s", 1_500_000_000),
        ("2m", 120_000_000_000),
        (3, 3_000_000_000),
        ("4", 4_000_000_000),
    ],
)
def test_durations_have_units(text: object, ns: int) -> None:
    """A bare number means seconds."""
    assert Duration.parse(text).ns == ns
    assert Duration.parse(str(Duration(ns))).ns == ns


@pytest.mark.parametrize("text", ["", "s", "-1s", "3 fortnights", "1h30", True, None, [1]])
def test_other_durations_are_refused(text: object) -> None:
    """The refusal says how to write one."""
    with pytest.raises(ValueError, match="for example"):
        Duration.parse(text)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("tables", "words"),
    [
        ({"fault": [{"kind": "kill", "target": "voter", "at": "4s"}]}, "'voter' needs groups that elect their leader"),
        ({"fault": [{"kind": "kill", "target": "one,when=elected", "at": "4s"}]}, "'elected' needs groups that elect"),
        ({"tim_limit": "10s"}, "unknown key 'tim_limit'; did you mean 'time_limit'?"),
        ({"load": {"clinets": 3}}, "unknown key 'clinets' in [load]; did you mean 'clients'?"),
        ({"fault": [{"kind": "kill", "att": "3s"}]}, "unknown key 'att' in [fault]; did you mean 'at'?"),
        ({"time_limit": "soon"}, "write for example 30s"),
        ({"load": {"rate": 0}}, "load.rate = 0: a whole number from 1 to 100000 is expected here"),
        ({"time_limit": "soon"}, "plan.toml: time_limit: 'soon' is not a length of time"),
        ({"fault": [{"at": "2s"}]}, "fault 1 lacks kind (what happens: a word of `lab faults`"),
        ({"judge": {"bounds": {"rto_s": "x"}}}, "judge.bounds.rto_s = 'x': a number is expected here"),
        ({"load": {"topic": "a/b"}}, "load.topic = 'a/b': RocketMQ takes 1 to 127 letters"),
        ({"load": {"topic": ""}}, "load.topic = ''"),
        ({"load": {"group": "all readers"}}, "load.group = 'all readers'"),
        (
            {
                "cluster": {"mode": "dledger", "spares": 1},
                "fault": [{"kind": "add", "target": "broker-a-3", "at": "2s"}],
            },
            "add:broker-a-3: unknown target broker-a-3; did you mean broker-a?",
        ),
        ({"load": {"rate": "many"}}, "plan.toml: load.rate = 'many': a whole number from 1"),
        ({"load": 3}, "load = 3: a table of keys is expected here"),
        ({"time_limit": "9s"}, "from 10s"),
        ({"load": {"route_poll": "0s"}}, "load.route_poll = 0s: 100ms or more"),
        ({"cluster": {"mode": "dleger"}}, "did you mean 'dledger'?"),
        ({"cluster": {"mode": "dledger", "replicas": 4}}, "has 1, 3, 5, 7 replicas; an even number"),
        ({"cluster": {"mode": "dledger"}, "master": {"brokerRole": "SYNC_MASTER"}}, "elects its leader, so"),
        ({"cluster": {"mode": "dledger"}, "fault": [{"kind": "promote", "at": "3s"}]}, "ask for transfer"),
        ({"fault": [{"kind": "remove", "at": "3s"}]}, 'set cluster.mode = "dledger"'),
        ({"cluster": {"system": "pyton"}}, "did you mean 'python'?"),
        ({"cluster": {"lever": "ntf"}}, "did you mean 'nft'?"),
        ({"load": {"workload": "qeue"}}, "did you mean 'queue'?"),
        ({"flaws": ["reply-before-fsink"]}, "did you mean 'reply-before-fsync'?"),
        ({"lever_flaws": ["no-cuts"]}, "did you mean 'no-cut'?"),
        ({"judge": {"remove": ["C99"]}}, "unknown word 'C99'"),
        ({"client_flaws": ["commit-at-end"], "load": {"consume": "push"}}, "affects RocketMQ's pull consumers only"),
        ({"client_flaws": ["overlook"]}, 'set load.consume = "push"'),
        ({"fault": [{"kind": "kil", "at": "3s"}]}, "did you mean kill?"),
        ({"fault": [{"kind": "kill", "at": "3s", "target": "mastr"}]}, "did you mean master?"),
        ({"fault": [{"kind": "kill", "at": "3s", "target": "broker-c-0"}]}, "unknown target broker-c-0"),
        ({"fault": [{"kind": "kill", "at": "40s"}]}, "after the time limit"),
        ({"fault": [{"kind": "kill", "at": "3s", "id": "x"}, {"kind": "kill", "at": "4s", "id": "x"}]}, "two faults"),
        ({"cluster": {"replicas": 1}, "fault": [{"kind": "kill", "at": "3s", "target": "slave"}]}, "needs followers"),
        ({"cluster": {"replicas": 1}, "nemesis": {"faults": ["promote"]}}, "needs followers"),
        ({"cluster": {"replicas": 1}, "nemesis": {"faults": ["partition:replication"]}}, "needs followers"),
        ({"cluster": {"replicas": 1}, "nemesis": {"faults": ["partition:halves"]}}, "at least two brokers"),
        ({"time_limit": "10s", "nemesis": {"faults": ["kill:one"] * 4}}, "4 faults are to be drawn"),
        ({"time_limit": "10s", "nemesis": {"faults": ["kill:one"], "count": 4}}, "has room for 3"),
        ({"cluster": {"replicas": 1}, "master": {"brokerRole": "SYNC_MASTER"}}, "would need 2 copies"),
        ({"master": {"brokerRole": "SYNC_MASTER", "inSyncReplicas": 3}}, "would need 3 copies"),
        ({"master": {"brokerRole": "SLAVE"}}, "brokerRole = 'SLAVE' of masters"),
        ({"broker": {"flushDiskTyp": "SYNC_FLUSH"}}, "did you mean 'flushDiskType'?"),
        ({"broker": {"transientStorePoolEnable": True}}, "is refused"),
        ({"sites": {"hosts": {"site-a": ["broker-a-7"]}}}, "site-a: no host is called broker-a-7"),
        (
            {"sites": {"hosts": {"site-a": ["client-1"], "site-b": ["client-1"]}}},
            "client-1 is in site-a and in site-b",
        ),
        ({"sites": {"hosts": {"berlin": ["client-1"]}}}, "a zone's name is site- and lower-case letters"),
        ({"sites": {"latency": "20ms"}}, "sites.latency = 20ms is between zones, and sites.hosts names none"),
        ({"sites": {"latencies": {"site-a site-b": "2ms"}}}, "two zones with a blank between them"),
        ({"fault": [{"kind": "power:site-b", "at": "3s"}]}, "unknown target site-b"),
        ({"fault": [{"kind": "unplug:leader", "at": "3s"}]}, "set cluster.lines = 2"),
        ({"fault": [{"kind": "line", "at": "3s", "options": {"loss": 0.3}}]}, "is not a share of 1% to 90%"),
        ({"name": "../elsewhere"}, "name = '../elsewhere': the runs lie in a folder"),
        ({"name": ""}, "begins with a letter or digit"),
        ({"name": "latest"}, "is not 'latest'"),
        ({"judge": {"gates": {"send_okay": 3}}}, "'send_okay' in [judge.gates]; did you mean 'send_ok'?"),
        ({"judge": {"gates": {"send_ok": float("nan")}}}, "a number from 0 on"),
        ({"judge": {"bounds": {"rto": 3}}}, "'rto' in [judge.bounds]; did you mean 'rto_s'?"),
        ({"judge": {"bounds": {"rto_s": -1}}}, "rto_s = -1.0 in [judge.bounds]"),
        ({"judge": {"bounds": {"rpo_count": 0.5}}}, "rpo_count = 0.5 in [judge.bounds]: a whole number"),
        ({"judge": {"bounds": {"send_ms": 5}}}, "unknown key 'send_ms' in [judge.bounds]"),
        ({"fault": [{"kind": "kill", "at": "3s", "options": {"whn": "voter"}}]}, "unknown option whn of kill"),
        ({"fault": [{"kind": "destroy", "at": "3s", "options": {"rejoin": "maybe"}}]}, "rejoin is yes or no"),
        ({"broker": {"brokerName": "mine"}}, "brokerName in [broker]: the lab gives each node its own"),
        ({"broker": {"enableDLedgerCommitLog": False}}, "enableDLedgerCommitLog in [broker]: the lab"),
        ({"master": {"storePathCommitLog": "/srv"}}, "storePathCommitLog in [master]: the lab"),
        ({"slave": {"brokerRole": "SYNC_MASTER"}}, "brokerRole in [slave]: the lab"),
        ({"namesrv": {"listenPort": 9877}}, "listenPort in [namesrv]: the lab"),
        ({"namesrv": {"brokerChannelExpiredTim": 3}}, "did you mean 'brokerChannelExpiredTime'?"),
    ],
)
def test_what_cannot_be_meant_is_refused(tables: dict[str, object], words: str) -> None:
    """It is refused before anything starts. For a wrong name, the message has the most similar correct one."""
    assert words in refusal(**tables)


def test_as_many_faults_as_there_is_room_for_may_be_drawn() -> None:
    """The history must then contain all of them."""
    built = build_plan({"time_limit": "10s", "nemesis": {"faults": ["kill:one", "pause:one", "kill:slave"]}}, "plan")
    refuse_mistakes(built)
    assert expected_faults(built, 1) == {"kill": 2, "pause": 1}


def test_unreadable_plans_are_refused(tmp_path: Path) -> None:
    """Missing, not TOML, not text."""
    with pytest.raises(PlanError, match="No such file"):
        read_plan(tmp_path / "none.toml")
    (tmp_path / "bad.toml").write_text("a = ")
    with pytest.raises(PlanError, match="not TOML"):
        read_plan(tmp_path / "bad.toml")
    (tmp_path / "bytes.toml").write_bytes("seed = 1\nname = '分区'".encode("gb18030"))
    with pytest.raises(PlanError, match=r"bytes.toml:2: this is not UTF-8 text; save the file as UTF-8"):
        read_plan(tmp_path / "bytes.toml")


def test_genuine_settings_without_effect_are_listed() -> None:
    """They are accepted, and named."""
    assert check_settings(
        plan(broker={"mappedFileSizeConsumeQueue": 6_000_000, "osPageCacheBusyTimeOutMills": 1000})
    ) == ["osPageCacheBusyTimeOutMills"]


def test_options_overrule_the_plan() -> None:
    """brokerRole applies to masters only, and a name server's key to name servers. The input is not modified."""
    tables = {"seed": 1, "broker": {"slaveTimeout": 5}, "master": {"brokerRole": "SYNC_MASTER"}}
    options = RunOptions(
        seed=2,
        groups=3,
        time_limit="12s",
        route_poll="1s",
        nemesis=("kill:master",),
        settings=("brokerRole=ASYNC_MASTER", "slaveTimeout=7", "brokerChannelExpiredTime=9"),
    )
    built = build_plan(apply_options(tables, options), "options")
    assert (built.seed, built.cluster.groups, built.time_limit) == (2, 3, Duration.seconds(12))
    assert built.load.route_poll == Duration.seconds(1)
    assert built.nemesis.faults == ("kill:master",)
    of_lab = settings_of(build_plan({}, "plan"), master=True)
    assert settings_of(built, master=True) == of_lab | {"brokerRole": "ASYNC_MASTER", "slaveTimeout": "7"}
    assert settings_of(built, master=False) == of_lab | {"slaveTimeout": "7"}
    assert built.namesrv == {"brokerChannelExpiredTime": "9"}
    assert tables["seed"] == 1
    assert tables["master"] == {"brokerRole": "SYNC_MASTER"}


@pytest.mark.parametrize("text", ["brokerRole", "=3", ""])
def test_settings_without_a_key_are_refused(text: str) -> None:
    """The refusal shows the form."""
    with pytest.raises(PlanError, match="key=value"):
        apply_options({}, RunOptions(settings=(text,)))


@pytest.mark.parametrize(
    ("settings", "copies"),
    [
        ({}, 1),
        ({"brokerRole": "ASYNC_MASTER"}, 1),
        ({"brokerRole": "ASYNC_MASTER", "inSyncReplicas": "2"}, 1),
        ({"brokerRole": "SYNC_MASTER"}, 2),
        ({"brokerRole": "SYNC_MASTER", "inSyncReplicas": "1"}, 1),
        ({"brokerRole": "SYNC_MASTER", "inSyncReplicas": "3"}, 3),
    ],
)
def test_copies_are_what_the_settings_guarantee(settings: dict[str, str], copies: int) -> None:
    """SYNC_MASTER waits for one slave as in 4.9; inSyncReplicas counts the master."""
    assert copies_of(values_of(build_plan({"master": settings}, "plan"))) == copies


def test_packets_between_sites_take_half_of_what_ping_tells() -> None:
    """A host that is in no zone has no added latency."""
    hosts = {"site-a": ["namesrv-1", "broker-a-0"], "site-b": ["broker-a-1"], "site-c": ["client-1"]}
    sites = {"hosts": hosts, "latency": "20ms", "latencies": {"site-c site-a": "2ms"}}
    plan = build_plan({"sites": sites}, "plan.toml")
    far = site_latencies(plan, topology_of(plan))
    assert far["broker-a-0", "broker-a-1"] == far["broker-a-1", "namesrv-1"] == 0.01
    assert far["client-1", "broker-a-0"] == 0.001
    assert not any("client-2" in pair for pair in far)


def test_the_topology_names_everything_once() -> None:
    """Masters come first, spare nodes exist only if something is destroyed, and each node has a host."""
    built = plan(
        cluster={"groups": 2, "replicas": 2, "namesrvs": 3},
        fault=[{"kind": "destroy", "at": "3s", "target": "broker-a/master"}],
    )
    topology = topology_of(built)
    assert topology.namesrvs == ("namesrv-1", "namesrv-2", "namesrv-3")
    assert topology.brokers == ("broker-a-0", "broker-a-1", "broker-b-0", "broker-b-1")
    assert topology.spares == ("broker-a-2", "broker-b-2")
    assert topology_of(plan(cluster={"replicas": 2, "namesrvs": 1})).size_text() == "1 name server, 2 brokers"
    assert topology.clients == ("client-1", "client-2")
    assert len(set(topology.hosts)) == len(topology.hosts) == 11
    assert [str(queue) for queue in topology.queues][:5] == [f"lab/broker-a/{n}" for n in range(4)] + ["lab/broker-b/0"]
    assert expected_faults(built, 1) == {"destroy": 1}


@pytest.mark.parametrize(
    ("options", "mode", "faults"),
    [
        (RunOptions(), "dledger", ("partition:isolate-leader", "kill:leader")),
        (RunOptions(nemesis=("pause:leader",)), "dledger", ("pause:leader",)),
        (RunOptions(settings=("flushDiskType=ASYNC_FLUSH",)), "dledger", ("partition:isolate-leader", "kill:leader")),
        (RunOptions(mode="master-slave"), "master-slave", ("partition:isolate-leader", "kill:leader")),
        (RunOptions(settings=("brokerRole=SYNC_MASTER",), nemesis=("kill:master",)), "master-slave", ("kill:master",)),
        (RunOptions(mode="master-slave", settings=("nemesis.adaptive=true",)), "master-slave", ()),
        (RunOptions(nemesis=("promote:slave",)), "master-slave", ("promote:slave",)),
    ],
)
def test_a_run_without_a_plan_elects_unless_it_asks_for_masters(
    options: RunOptions, mode: str, faults: tuple[str, ...]
) -> None:
    """The default is three name servers, a DLedger group of three, a partition and a kill of the leader. Options
    overrule it."""
    built = plan_of_tables(*tables_to_run(None, options))
    refuse_mistakes(built)
    assert (built.cluster.mode, built.nemesis.faults) == (mode, faults)
    assert (built.cluster.namesrvs, built.cluster.replicas) == ((3, 3) if mode == "dledger" else (1, 2))


def test_a_cluster_by_hand_has_room_to_grow() -> None:
    """A group has hosts for two more nodes, unless the plan sets a number. A master without slaves has none."""
    for tables, spares in (
        ({"mode": "dledger"}, ("broker-a-3", "broker-a-4")),
        ({"mode": "dledger", "spares": 1}, ("broker-a-3",)),
        ({}, ("broker-a-2", "broker-a-3")),
        ({"replicas": 1}, ()),
    ):
        assert topology_of(with_spare_hosts(plan(cluster=tables))).groups[0].spares == spares


def test_a_timeout_that_was_meant_in_milliseconds_is_told_and_not_refused() -> None:
    (words,) = check_plan(plan(load={"operation_timeout": "3000s"})).remarks
    assert "written 3000ms" in words
    assert check_plan(plan(load={"operation_timeout": "3s"})).remarks == ()
