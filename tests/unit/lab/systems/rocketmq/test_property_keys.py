"""Property keys of a release, read out of class files: what it lacks is refused, other spellings are translated."""

import json
import struct
import zipfile
from pathlib import Path
from typing import Any

import pytest

from checkers.checks.soundness.processes_healthy import check_process_health
from checkers.explanation.promise import promise_text
from checkers.facts.facts import gather
from checkers.results.verdict import Validity
from lab.errors import PlanError
from lab.plan.plan import ClusterTable, Plan
from lab.plan.planfile import build_plan
from lab.plan.toml_repairs import source_of
from lab.recording.journal import Journal
from lab.stages.checking.checked_plan import check_tables, plan_of_tables, refuse_mistakes
from lab.stages.journaling.lab_journal import LabJournal
from lab.systems.rocketmq.apache.property_keys import constants, keys_of, translated
from lab.systems.rocketmq.apache.release import Release
from lab.systems.rocketmq.description import weakened
from lab.systems.rocketmq.send_ok import copies_of, send_ok_guarantee
from lab.systems.rocketmq.setting_values import values_of
from tests.unit.checkers.story import Story


def class_file(*texts: str) -> bytes:
    """The beginning of a class file whose pool holds these texts, a long and a method reference among them."""
    pool = [b"\x05" + bytes(8), b"\x0a" + bytes(4)]
    pool += [b"\x01" + struct.pack(">H", len(text)) + text.encode() for text in texts]
    return b"\xca\xfe\xba\xbe" + struct.pack(">HHH", 0, 52, len(pool) + 2) + b"".join(pool)


def release_with(folder: Path, version: str, *setters: str) -> Release:
    """A release with one broker class."""
    folder.mkdir()
    with zipfile.ZipFile(folder / f"rocketmq-common-{version}.jar", "w") as jar:
        jar.writestr("org/apache/rocketmq/common/BrokerConfig.class", class_file(*setters, "getOther", "settle"))
        jar.writestr("org/apache/rocketmq/common/Unrelated.class", class_file("setNothing"))
    return Release(version, folder)


def test_setters_are_keys(tmp_path: Path) -> None:
    """Only setters, only of the classes that hold settings, with their first letter small."""
    release = release_with(tmp_path / "lib", "5.3.3", "setBrokerRole", "setdLegerGroup")
    assert keys_of(release, "broker") == {"brokerRole", "dLegerGroup"}
    with pytest.raises(PlanError, match="no classes"):
        keys_of(release, "namesrv")


def test_garbage_is_no_class_file() -> None:
    """Neither another file nor a constant that no Java knows."""
    with pytest.raises(ValueError, match="not a class file"):
        list(constants(b"PK\x03\x04"))
    with pytest.raises(ValueError, match="unknown kind 99"):
        list(constants(b"\xca\xfe\xba\xbe" + struct.pack(">HHH", 0, 52, 2) + b"\x63"))


def test_a_key_that_the_release_lacks_is_refused(tmp_path: Path) -> None:
    """RocketMQ itself would ignore it."""
    old = release_with(tmp_path / "lib", "4.9.7", "setBrokerRole", "setHaSlaveFallbehindMax")
    with pytest.raises(PlanError, match=r"4\.9\.7 has no broker setting 'brokerRol'; did you mean 'brokerRole'"):
        translated(old, "broker", {"brokerRol": "SYNC_MASTER"})
    with pytest.raises(PlanError, match="no broker setting 'inSyncReplicas'"):
        translated(old, "broker", {"inSyncReplicas": "2"})


def test_a_plan_for_an_unpacked_release_is_checked_by_what_the_release_is(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its line decides what SEND_OK promises, and its classes which settings there are: all wrong ones are told."""
    java = tmp_path / "bin" / "java"
    java.parent.mkdir()
    java.touch(0o755)
    monkeypatch.setenv("JAVA_HOME", str(tmp_path))
    release_with(tmp_path / "lib", "4.9.7", "setBrokerRole", "setRegisterNameServerPeriod", "setAutoCreateTopicEnable")
    with zipfile.ZipFile(tmp_path / "lib" / "rocketmq-broker-4.9.7.jar", "w") as jar:
        jar.writestr("org/apache/rocketmq/common/namesrv/NamesrvConfig.class", class_file("setKvConfigPath"))
    text = f'''
[cluster]
system = "rocketmq"
version = "{tmp_path}"
[master]
brokerRole = "SYNC_MASTER"
[broker]
brokerRol = "x"
inSyncReplica = 2
'''
    source = source_of(text, "plan.toml")
    with pytest.raises(PlanError) as caught:
        check_tables(source.tables, source)
    assert [line.partition(" has no")[0] for line in str(caught.value).splitlines()] == [
        "2 mistakes in the plan",
        "  plan.toml:8: RocketMQ 4.9.7",
        "  plan.toml:9: RocketMQ 4.9.7",
    ]
    alone = source_of(text.replace("[master]", "replicas = 1\n[master]"), "plan.toml")
    with pytest.raises(PlanError, match="SEND_OK would need 2 copies, but a group has 1 node"):
        plan_of_tables(alone.tables, alone)


def test_spellings_follow_the_line(tmp_path: Path) -> None:
    """One key of a plan serves both lines."""
    old = release_with(tmp_path / "old", "4.9.7", "setHaSlaveFallbehindMax")
    new = release_with(tmp_path / "new", "5.3.3", "setHaMaxGapNotInSync")
    for key in ("haSlaveFallbehindMax", "haMaxGapNotInSync"):
        assert translated(old, "broker", {key: "7"}) == {"haSlaveFallbehindMax": "7"}
        assert translated(new, "broker", {key: "7"}) == {"haMaxGapNotInSync": "7"}


@pytest.mark.parametrize(("version", "copies"), [("4.9.7", 2), ("5.3.3", 1)])
def test_the_promise_of_a_stock_sync_master_depends_on_the_line(version: str, copies: int) -> None:
    """4.9 waits for a slave, 5.x for nobody unless inSyncReplicas says so."""
    plan = Plan(cluster=ClusterTable(system="rocketmq", version=version), master={"brokerRole": "SYNC_MASTER"})
    assert copies_of(values_of(plan)) == copies


def test_in_sync_replicas_of_a_plan_overrules_the_stock_one() -> None:
    """What 5.x does when it is asked to wait."""
    cluster = ClusterTable(system="rocketmq", version="5.3.3")
    plan = Plan(cluster=cluster, broker={"inSyncReplicas": 2}, master={"brokerRole": "SYNC_MASTER"})
    assert copies_of(values_of(plan)) == 2


def test_what_fits_no_broker_is_refused() -> None:
    """A version for our own nodes, a promotion by a call, and one that would change what is promised."""
    for tables, words in (
        ({"cluster": {"version": "5.3.3"}}, "system rocketmq"),
        (
            {
                "cluster": {"system": "rocketmq", "version": "5.3.3", "promote_by": "call"},
                "fault": [{"kind": "promote", "target": "broker-a/slave", "at": "5s"}],
            },
            "promote_by",
        ),
        (
            {
                "cluster": {"promote_by": "reconfigure"},
                "fault": [{"kind": "promote", "target": "broker-a/slave", "at": "5s"}],
            },
            "is for Apache's brokers",
        ),
        (
            {
                "master": {"brokerRole": "SYNC_MASTER", "flushDiskType": "SYNC_FLUSH"},
                "fault": [{"kind": "promote", "target": "broker-a/slave", "at": "5s"}],
            },
            r"flushDiskType in \[master\]: a slave that a call promotes keeps",
        ),
    ):
        plan = build_plan(tables, "plan.toml")
        with pytest.raises(PlanError, match=words):
            refuse_mistakes(plan)


def test_a_broker_that_runs_with_something_else_makes_the_run_unknown(tmp_path: Path) -> None:
    """What was tested is not what the plan asks for: nothing is proven, whatever else was seen."""
    journal = Journal(tmp_path / "lab.jsonl", 0)
    LabJournal(journal).odd_setting("broker-a-0", "broker-a-0: brokerRole is 'SLAVE', its file says 'SYNC_MASTER'")
    journal.close()
    event = json.loads((tmp_path / "lab.jsonl").read_text(encoding="utf-8"))
    story = Story()
    story.add("lab", "info", event["f"], event["value"])
    record = check_process_health(gather(story.history()))
    assert record.valid is Validity.UNKNOWN
    assert any("brokerRole is 'SLAVE'" in anomaly.text for anomaly in record.anomalies)


ACTING = {"enableSlaveActingMaster": True}


@pytest.mark.parametrize(
    ("tables", "word", "copies", "flush"),
    [
        ({"broker": {"transientStorePoolEnable": True}}, "transientStorePoolEnable", 2, "SYNC_FLUSH"),
        ({"broker": {"transientStorePoolEnable": "TRUE"}}, "transientStorePoolEnable", 2, "SYNC_FLUSH"),
        ({"broker": {"enableAutoInSyncReplicas": "True", **ACTING}}, "enableAutoInSyncReplicas", 1, "SYNC_FLUSH"),
        ({"broker": {"enableAutoInSyncReplicas": True}}, "", 2, "SYNC_FLUSH"),
        ({"broker": {"slaveReadEnable": True}}, "slaveReadEnable", 2, "SYNC_FLUSH"),
        ({"broker": {"enableAutoInSyncReplicas": True, **ACTING}}, "enableAutoInSyncReplicas", 1, "SYNC_FLUSH"),
        ({"load": {"wait_store_msg_ok": False}}, "WAIT=false", 1, "ASYNC_FLUSH"),
        ({}, "", 2, "SYNC_FLUSH"),
    ],
)
def test_settings_that_weaken_a_promise_are_named_in_the_verdict(
    tables: dict[str, Any], word: str, copies: int, flush: str
) -> None:
    """And where they touch copies or flushing, what SEND_OK guarantees is less."""
    broker = {"inSyncReplicas": 2, "flushDiskType": "SYNC_FLUSH", **tables.get("broker", {})}
    cluster = {"system": "rocketmq", "version": "5.3.3"}
    all_tables = {**tables, "cluster": cluster, "broker": broker, "master": {"brokerRole": "SYNC_MASTER"}}
    plan = build_plan(all_tables, "plan")
    settings = values_of(plan)
    assert send_ok_guarantee(plan, settings) == (copies, flush)
    weaknesses = weakened(plan, settings)
    text = promise_text(Story(weakened=weaknesses).history())
    assert (word in text) if word else ("Weakened" not in text and weaknesses == [])


def test_a_message_that_waits_for_nothing_is_no_promise_of_groups_that_elect() -> None:
    """Their SEND_OK is judged as committed."""
    plan = build_plan({"cluster": {"mode": "dledger"}, "load": {"wait_store_msg_ok": False}}, "plan")
    with pytest.raises(PlanError, match="wait_store_msg_ok"):
        refuse_mistakes(plan)
