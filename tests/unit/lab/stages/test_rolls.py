"""Rolls of our own nodes in virtual time, and the plans that have them."""

import asyncio
import signal
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from checkers.facts.facts import gather
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.restarts import failed_starts, rolls
from checkers.history.builder import load_history
from checkers.judging.judgement import judge
from lab.cli.options.plan_with_options import tables_to_run
from lab.errors import PlanError, SetupError
from lab.hosts.processes.log_causes import cause_line
from lab.plan.planfile import build_plan
from lab.simulation.processes import SimulatedProcesses
from lab.stages.checking.checked_plan import check_plan
from lab.stages.checking.options import RunOptions
from lab.stages.draining.store_evidence import hits_stores
from lab.stages.starting.start_logs import cause_since, log_sizes
from lab.systems import driver_of
from lab.systems.compose.compose_file import image_name
from lab.systems.rocketmq.built_in.own_nodes import PythonSystem
from lab.systems.system_files.changes import names_version
from lab.version import VERSION
from nemesis.catalogue import CatalogueError, parse
from nemesis.injectors.planned_restarts import Change, Handover
from tests.live import versioned_system
from tests.simulated import SMALL, simulate
from tests.unit.checkers.partitioned import PartitionedStory

VERSIONED = {"system": versioned_system.__file__, "version": "1.0", "replicas": 2}
CHANGE = "set=flushDiskType=ASYNC_FLUSH"


def rolled(tmp_path, *faults, **tables):
    result = simulate({**SMALL, **tables, "fault": list(faults)}, tmp_path)
    return result.verdict, load_history(result.folder.history)


def checked(*kinds, **tables):
    return check_plan(build_plan({**tables, "fault": [{"kind": kind, "at": "3s"} for kind in kinds]}, "test")).plan


@pytest.fixture
def refusing_brokers(monkeypatch):
    """Brokers that were started before do not start again if their configuration has the text in the returned list."""
    serve = SimulatedProcesses._serve
    refused = ["ASYNC_FLUSH"]

    async def refusing(self, spec, process):
        conf = spec.folder / "broker.conf"
        if process.incarnation > 1 and conf.exists() and refused[0] in conf.read_text():
            raise OSError("cannot read the old store")
        await serve(self, spec, process)

    monkeypatch.setattr(SimulatedProcesses, "_serve", refusing)
    return refused


@pytest.mark.slow
def test_a_roll_takes_the_leader_last_after_a_handover_and_waits_for_a_fault_during_it(tmp_path):
    pause = {"kind": "pause:follower", "during": "f1", "at": "1500ms", "for": "3s"}
    verdict, history = rolled(tmp_path, {"kind": f"roll,{CHANGE}", "at": "2s"}, pause)
    assert verdict, verdict.why
    assert str(verdict).splitlines()[0] == f"valid: {verdict.summary.why[0]}"
    assert len(str(verdict)) < 2000
    first, paused, *brokers = verdict.faults
    assert (first["id"], first["targets"], paused["id"]) == ("f1.1", ["namesrv-1"], "f2")
    assert brokers[0]["from"][0] > paused["to"][1]
    assert [step["evidence"]["inject"]["handover"] for step in brokers] == ["none", "none", "done"]
    assert [(roll.is_complete, len(roll.restarted), roll.untold) for roll in rolls(history)] == [(True, 4, ())]
    assert not history.meta.claims.synced, "the run is judged by the weaker promise"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "sent"),
    [("roll:follower", "SIGUSR2"), ("roll:follower,handover=no", "SIGTERM"), ("roll:follower,wait=port", "SIGTERM")],
)
def test_only_a_patient_roll_drains_a_node(tmp_path, monkeypatch, kind, sent):
    spec = SimulatedProcesses.spec
    monkeypatch.setattr(SimulatedProcesses, "spec", lambda *both: replace(spec(*both), drain_signal=signal.SIGUSR2))
    result = simulate({**SMALL, "fault": [{"kind": kind, "at": "2s"}]}, tmp_path)
    assert result.verdict, result.verdict.why
    assert [step["done"].split()[0] for step in result.verdict.faults] == [sent]
    assert (f'"{Handover.DRAINED}"' in result.folder.faults.read_text()) is (sent == "SIGUSR2")


@pytest.mark.slow
def test_a_roll_without_a_handover_still_waits_for_the_replicas(tmp_path):
    result = simulate({**SMALL, "fault": [{"kind": "roll:brokers,handover=no", "at": "2s"}]}, tmp_path)
    assert result.verdict, result.verdict.why
    steps = [step["evidence"]["inject"] for step in result.verdict.faults]
    assert [(step["handover"], step.get("patient", True)) for step in steps] == [("none", True)] * 3


@pytest.mark.thorough
def test_a_setting_that_does_not_arrive_is_not_proven(tmp_path, monkeypatch):
    async def old_settings(self, node):
        return {"flushDiskType": "SYNC_FLUSH"}

    monkeypatch.setattr(PythonSystem, "reported_settings", old_settings)
    verdict, _ = rolled(tmp_path, {"kind": f"roll:brokers,{CHANGE}", "at": "2s"})
    assert verdict.valid.word == "unknown"
    assert "runs with flushDiskType=SYNC_FLUSH" in " ".join(verdict.summary.why)
    assert len(verdict.faults) == 1


@pytest.mark.thorough
@pytest.mark.parametrize("flaw", ["no-kill", "kill-unasked", "no-start"])
def test_an_injector_that_does_not_do_its_work_makes_a_roll_unknown(tmp_path, flaw):
    verdict, history = rolled(tmp_path, {"kind": "roll:brokers", "at": "2s"}, lever_flaws=[flaw])
    assert verdict.valid.word == "unknown", verdict.why
    assert [(roll.is_complete, len(roll.steps)) for roll in rolls(history)] == [(False, 1)]


@pytest.mark.slow
def test_a_node_that_does_not_come_back_stops_the_roll_and_what_follows_it(tmp_path, refusing_brokers):
    verdict, _ = rolled(tmp_path, {"kind": f"roll:brokers,{CHANGE}", "at": "2s"}, {"kind": "kill:all", "after": "f1"})
    ((node,),) = (fault["targets"] for fault in verdict.faults)
    result, quotation, *others = verdict.summary.why
    assert verdict.valid.word == "invalid"
    assert result.startswith(f"{node} did not start with {VERSION} and flushDiskType=ASYNC_FLUSH")
    assert "cannot read the old store" in quotation
    assert f"The roll stopped there, and {node} started again as it had run before." in others
    assert (verdict.summary.lost, verdict.summary.undecided) == (0, 0)


@pytest.mark.thorough
def test_nodes_that_do_not_come_back_outside_a_roll_are_named_and_no_message_may_be_lost(tmp_path, refusing_brokers):
    refusing_brokers[0] = "brokerName"
    verdict, history = rolled(tmp_path, {"kind": "kill:all", "at": "3s", "for": "1s"})
    text = " ".join(verdict.summary.why)
    assert verdict.valid.word == "invalid"
    assert {failure.node for failure in failed_starts(history)} == {"broker-a-0", "broker-a-1", "broker-a-2"}
    assert "did not start again" in verdict.summary.why[0]
    assert "cannot read the old store" in text
    assert "may be lost" not in text
    assert "no fault explains it" not in text


def test_a_spec_has_its_change():
    assert parse("roll,version=9.1.0,set=save=60 1+notify=a+b").change == Change(
        "9.1.0", {"save": "60 1", "notify": "a+b"}
    )
    assert not parse("roll:brokers,wait=port").change


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("roll,version=", "name a version"),
        ("roll,set=appendfsync", "write set=KEY=VALUE"),
        ("roll,wait=prot", "did you mean port"),
        ("roll,when=elected", "waits for a healthy cluster"),
    ],
)
def test_a_wrong_roll_is_refused(text, words):
    with pytest.raises(CatalogueError, match=words):
        parse(text)


@pytest.mark.parametrize(
    ("kind", "cluster", "words"),
    [
        ("roll:client", {}, "cannot roll clients"),
        ("roll,set=flushDiskTyp=SYNC_FLUSH", {}, "flushDiskTyp"),
        ("roll,version=5.3.3", {}, "is of system rocketmq"),
        ("roll,set=catchup=1", VERSIONED, "no setting 'catchup'"),
        ("roll,set=client.linger=1", VERSIONED, "no setting of the servers"),
    ],
)
def test_a_change_that_cannot_work_is_refused_before_the_start(kind, cluster, words):
    with pytest.raises(PlanError, match=words):
        checked(kind, cluster=cluster)


def test_a_file_without_version_cannot_prove_one(tmp_path):
    source = Path(versioned_system.__file__).read_text().replace("def version(", "def unused(")
    (tmp_path / "mine.py").write_text(source)
    with pytest.raises(PlanError, match=r"no method version\(\)"):
        checked("roll,version=2.0", cluster={**VERSIONED, "system": str(tmp_path / "mine.py")})


def test_a_missing_server_is_named_before_the_start(monkeypatch, tmp_path):
    pytest.importorskip("nats")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    (folder := tmp_path / "brokerlab/nats/2.12.1").mkdir(parents=True)
    (folder / "nats-server").symlink_to("/bin/true")
    with pytest.raises(SetupError, match=r"lab fetch nats 2\.99\.0"):
        checked("roll,version=2.99.0", cluster={"system": "nats", "version": "2.12.1"})


@pytest.mark.parametrize(("first", "later"), [("SYNC_MASTER", "ASYNC_MASTER"), ("ASYNC_MASTER", "SYNC_MASTER")])
def test_the_weaker_promise_counts_whenever_it_comes(first, later):
    plan = checked(f"roll,set=brokerRole={later}", master={"brokerRole": first})
    assert driver_of(plan).claims(plan).copies == 1


def test_a_folder_in_a_roll_is_announced_as_foreign_code(tmp_path):
    (tmp_path / "nodes").mkdir()
    (tmp_path / "nodes/__main__.py").touch()
    plan = checked(f"roll,version={tmp_path}")
    assert driver_of(plan).foreign_programs(plan) == [f"the brokers and name servers in the folder {tmp_path}"]
    assert not driver_of(plan).foreign_programs(checked("roll"))


def test_upgrade_to_makes_a_plan_that_goes_there_and_back():
    options = RunOptions(system=VERSIONED["system"], version="1.0", replicas=2, upgrade_to="2.0")
    tables, _ = tables_to_run(None, options)
    assert [(step["kind"], step.get("options")) for step in tables["fault"]] == [
        ("roll", {"version": "2.0"}),
        ("roll", {"version": "1.0"}),
    ]
    assert "nemesis" not in tables


def test_an_upgrade_has_a_failover_where_a_node_takes_over(tmp_path):
    (tmp_path / "nodes").mkdir()
    (tmp_path / "nodes/__main__.py").touch()
    tables, _ = tables_to_run(None, RunOptions(version=str(tmp_path), upgrade_to=VERSION))
    assert [step.id for step in check_plan(build_plan(tables, "test")).plan.fault] == ["forward", "failover", "back"]


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"version": "2.0"}, "begins with that version"),
        ({}, "name it with --version"),
        ({"version": "1.0", "nemesis": ("kill",)}, "chooses the faults"),
    ],
)
def test_an_upgrade_that_would_show_nothing_is_refused(options, words):
    with pytest.raises(PlanError, match=words):
        tables_to_run(None, RunOptions(system=VERSIONED["system"], upgrade_to="2.0", **options))


@pytest.mark.parametrize(
    ("reported", "wanted", "is_same"),
    [
        ("4.1.0", "4.1", True),
        ("(Redis 7.2.11)", "redis-7.2.11", True),
        ("2.1.0", "1.0", False),
        ("2.12.1", "registry-1.2/nats:2.15-alpine", False),
        ("8.0.1", "valkey/valkey:8", True),
        ("8.0.1", "valkey/valkey:latest", True),
        ("2.12.10", "2.12.1", False),
    ],
)
def test_a_reported_version_may_say_more_than_the_wanted_one(reported, wanted, is_same):
    assert names_version(reported, wanted) is is_same


@pytest.mark.parametrize(
    ("failed_start", "line"),
    [
        (
            (
                "*** FATAL CONFIG FILE ERROR (Version 9.0.3) ***\nReading the configuration file, at line 9\n"
                ">>> 'user default on alldbs'\nError in user declaration '~*': Syntax error\n"
            ),
            ">>> 'user default on alldbs' | Error in user declaration '~*': Syntax error",
        ),
        (
            (
                "7:M 02 Jan 2026 10:00:01.100 # Can't handle RDB format version 12\n"
                "7:M 02 Jan 2026 10:00:01.100 # Fatal error loading the DB: Invalid argument. Exiting.\n"
            ),
            "Can't handle RDB format version 12",
        ),
        ("cannot resolve the peer at 10:00:07\nerror: the store is too new\n", "error: the store is too new"),
        (
            "ERROR A fatal fault\njava.lang.IllegalArgumentException: No feature level 27\n\tat a.b(C.java:1)\n",
            "java.lang.IllegalArgumentException: No feature level 27",
        ),
        ("all is well\n", ""),
    ],
)
def test_the_cause_is_a_new_line_of_the_last_start(tmp_path, failed_start, line):
    (tmp_path / "stderr").write_text("cannot resolve the peer at 09:00:01\nfatal: an earlier crash\n")
    sizes = log_sizes(tmp_path, ["stderr"])
    with (tmp_path / "stderr").open("a") as log:
        log.write(failed_start)
    assert cause_since(tmp_path, ["stderr"], sizes) == line


@pytest.mark.parametrize("earlier_failures", [0, 1])
@pytest.mark.parametrize("ending", ["journal 7 ends in zeros\n", "cannot read journal 7\nbye\n"])
def test_a_complaint_of_every_start_is_not_the_cause_of_an_exit(tmp_path, earlier_failures, ending):
    start = "ERR unknown command\n"
    (tmp_path / "stderr").write_text(f"{start}ready\n" + earlier_failures * (start + ending))
    sizes = log_sizes(tmp_path, ["stderr"])
    with (tmp_path / "stderr").open("a") as log:
        log.write(start + ending)
    assert cause_since(tmp_path, ["stderr"], sizes, has_exited=True) == ending.splitlines()[0]


@pytest.mark.parametrize("earlier_failures", [0, 1])
@pytest.mark.parametrize("banner", ["NOTE: Picked up JDK_JAVA_OPTIONS: -Da=b", "Picked up JAVA_TOOL_OPTIONS: -Da=b"])
def test_a_server_may_log_its_failure_below_the_level_of_errors(tmp_path, earlier_failures, banner):
    start = "WARN failed to read an optional file\n"
    ending = "WARN file 7 is empty\nINFO loading has failed\nWARN interrupted\nINFO a thread has ended\n"
    files = ["stderr", "server.log"]

    def log_start(lines):
        for name, text in zip(files, [f"{banner}\n", start + lines], strict=True):
            with (tmp_path / name).open("a") as log:
                log.write(text)

    for lines in ["INFO ready\n", *earlier_failures * [ending]]:
        log_start(lines)
    sizes = log_sizes(tmp_path, files)
    log_start(ending)
    assert cause_since(tmp_path, files, sizes, has_exited=True) == "WARN file 7 is empty | INFO loading has failed"


@pytest.mark.parametrize(
    ("node", "version", "image"),
    [
        ("kafka", "4.1.0", "registry:5000/kafka:4.1.0"),
        ("kafka", "apache/kafka:4.1.0", "apache/kafka:4.1.0"),
        ("kafka", "original", "registry:5000/kafka:3.9.1"),
        ("controller", "4.1.0", "registry:5000/kafka:4.1.0"),
        ("zookeeper", "4.1.0", "zookeeper"),
    ],
)
def test_a_version_replaces_only_the_images_of_the_brokers_repository(node, version, image):
    images = {"kafka": "registry:5000/kafka:3.9.1", "controller": "registry:5000/kafka", "zookeeper": "zookeeper"}
    project = SimpleNamespace(services={name: SimpleNamespace(image=one) for name, one in images.items()})
    members = {name: SimpleNamespace(role="broker" if name == "kafka" else name) for name in images}
    assert image_name(project, SimpleNamespace(survey=SimpleNamespace(members=members)), node, version) == image


def test_a_roll_without_a_recorded_end_does_not_spoil_the_answer_before_it():
    story = PartitionedStory().load(1, 2)
    for roll, begin in (("forward", 3), ("back", 6)):
        for action, second in (("inject", begin), ("heal", begin + 1)):
            story.at(second).fault(f"{roll}.1", "roll", action, targets=["broker-a-1"])
            story.events[-1].value |= {"evidence": {"roll": roll}, "effects": ["restarts-process"]}
        if roll == "forward":
            ended = {"id": roll, "verified": True, "steps": ["forward.1"], "previous": "1.0", "version": "2.0"}
            story.add("lab", "info", "roll", ended)
    story.add("lab", "info", "failed-start", {"node": "broker-a-1", "fault": "back.1", "ending": "exit code 1"})
    verdict = judge(story.load(8).end().history())
    assert verdict.valid.word == "invalid"
    assert [way.verdict == "invalid" for way in verdict.ways] == [False]


@pytest.mark.parametrize(("given", "in_force"), [((), "earliest"), (("auto.offset.reset=latest",), "latest")])
def test_the_consumers_of_an_upgrade_read_from_the_start_unless_the_user_has_chosen(given, in_force):
    pytest.importorskip("confluent_kafka")
    tables, _ = tables_to_run(None, RunOptions(system="kafka", version="3.9.1", upgrade_to="4.1.0", settings=given))
    assert tables["broker"] == {"auto.offset.reset": in_force}


def test_the_exception_of_an_erlang_process_is_found_before_its_long_reports():
    report = ["[error] <0.676.0> ", *["[error] <0.605.0>     offender: [{pid,<0.676.0>},"] * 500]
    lines = ["[error] <0.709.0>   crasher:", "[error] <0.709.0>     exception exit: segment_write_failure", *report]
    assert cause_line("\n".join(lines)).endswith("exception exit: segment_write_failure")


@pytest.mark.parametrize(("retention", "handling"), [("workqueue", "67ms"), ("limits", "1ms")])
def test_an_upgrade_finds_messages_in_a_queue_from_which_consumers_remove_them(retention, handling):
    pytest.importorskip("nats")
    options = RunOptions(
        system="nats", version="2.12.1", upgrade_to="2.15.3", settings=(f"topic.retention={retention}",)
    )
    assert tables_to_run(None, options)[0]["load"]["handling"] == handling


def test_the_consumers_of_an_upgrade_keep_their_backlog_below_the_limit_of_the_queue():
    pytest.importorskip("nats")
    settings = ("topic.retention=workqueue", "topic.max_msgs=200")
    load = tables_to_run(None, RunOptions(system="nats", version="2.12.1", upgrade_to="2.15.3", settings=settings))[0][
        "load"
    ]
    assert (load["handling"], load["consumer_lag"]) == ("1ms", "400ms")


@pytest.mark.slow
@pytest.mark.parametrize(("ephemeral", "word"), [(1, "valid"), (2, "invalid")])
def test_a_roll_empties_ephemeral_stores_which_only_a_slave_gets_back(tmp_path, ephemeral, word):
    cluster = {"mode": "master-slave", "replicas": 2, "ephemeral": {"broker": ephemeral}}
    verdict, history = rolled(tmp_path, {"kind": "roll:brokers", "at": "2s"}, cluster=cluster)
    emptied = [fault.targets for fault in gather(history).faults if fault.has(Effect.LOSES_STORE)]
    assert emptied == [("broker-a-0",), ("broker-a-1",)][-ephemeral:]
    assert verdict.valid.word == word, verdict.why


@pytest.mark.thorough
def test_a_store_that_stays_is_not_proven_to_be_emptied(tmp_path, monkeypatch):
    async def keep(self, node):
        return "nothing"

    monkeypatch.setattr(SimulatedProcesses, "delete_store", keep)
    cluster = {"mode": "dledger", "ephemeral": {"broker": 3}}
    verdict, _ = rolled(tmp_path, {"kind": "roll:follower", "at": "2s"}, cluster=cluster)
    assert verdict.valid.word == "unknown"


@pytest.mark.parametrize(("kind", "count", "expected"), [("roll", 1, True), ("roll", 0, False), ("kill", 1, False)])
def test_a_roll_of_ephemeral_nodes_must_show_where_the_messages_lay(kind, count, expected):
    assert hits_stores(checked(kind, cluster={"ephemeral": {"broker": count}})) is expected


def test_only_a_role_with_stores_is_ephemeral():
    with pytest.raises(PlanError, match="brokers"):
        checked("roll", cluster={"ephemeral": {"brokers": 1}})


@pytest.mark.slow
@pytest.mark.parametrize(("start", "code"), [("together", 0), ("ordered", 1)])
def test_brokers_that_wait_for_a_peer_cannot_start_in_order(tmp_path, monkeypatch, start, code):
    serve = SimulatedProcesses._serve
    restarted = []
    has_peer = asyncio.Event()

    async def waiting(self, spec, process):
        if process.incarnation > 1:
            restarted.append(spec)
            if len(restarted) > 1:
                has_peer.set()
            await has_peer.wait()
        await serve(self, spec, process)

    monkeypatch.setattr(SimulatedProcesses, "_serve", waiting)
    monkeypatch.setattr("nemesis.restarts.full_restart.ALONE_S", 6.0)
    judged, history = rolled(tmp_path, {"kind": f"roll:brokers,stop=all,start={start}", "at": "2s"})
    assert judged.exit_code == code, judged.why
    assert max(step["from"][1] for step in judged.faults) < min(step["to"][0] for step in judged.faults)
    assert [one.awaited for one in failed_starts(history)] == [("broker-a-1", "broker-a-2")] * (start == "ordered")
