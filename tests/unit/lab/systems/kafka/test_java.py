"""Kafka's Java client: what its settings promise, and the requests to its JVM, which a Python program plays."""

import asyncio
import sys
from types import SimpleNamespace

import pytest

from lab.systems.kafka.driver import DRIVER
from lab.systems.kafka.java import process
from lab.systems.kafka.java.clients import JavaMember, JavaProducer
from lab.systems.kafka.java.process import JavaClientError, JavaProcess, shared_process
from lab.systems.system_files.load_clients import clients
from lab.systems.system_files.system_file import CallFailedError
from tests.unit.lab.systems.kafka.samples import plan_with, promise, server  # noqa: F401 - a fixture

JAVA = {"client": "java"}
CONSUMING = JAVA | {"consumers": 1, "handling": "1ms"}
JVM = """
import base64, sys
print("a warning of the JVM", flush=True)
for line in sys.stdin:
    number, verb, *fields = line.rstrip("\\n").split("\\t")
    fields = [base64.b64decode(field) for field in fields]
    if verb == "exit":
        break
    if verb == "send" and fields[3] == b"silence":
        continue
    outcome, answer = {
        "send": ("error", [b"NotEnoughReplicasException"]) if fields[-1:] == [b"refuse"] else ("ok", [b"7"]),
        "receive": ("ok", [b"2", b"5", b"a\\tb\\n", b"2", b"6", b""]),
    }.get(verb, ("ok", fields))
    print(number, outcome, *(base64.b64encode(field).decode() for field in answer), sep="\\t", flush=True)
"""
COMMAND = [sys.executable, "-c", JVM]


@pytest.mark.parametrize(
    ("client", "resends"),
    [
        ({}, False),
        ({"acks": 1}, True),
        ({"producer.acks": 1, "retries": 0}, False),
        ({"enable.idempotence": False}, True),
        ({"producer.max.in.flight.requests.per.connection": 6}, True),
    ],
)
def test_the_producer_is_idempotent_unless_its_settings_rule_that_out(client, resends):
    assert promise(load=JAVA, client=client).resends == resends


def test_auto_commit_is_no_early_acknowledgement_as_it_is_with_librdkafka():
    assert promise(load=CONSUMING).to_acknowledge_late == {}
    assert promise(load=CONSUMING | {"client": "python"}).to_acknowledge_late != {}


def test_advice_and_timers_follow_the_keys_of_one_side():
    client = {"producer.acks": 1, "consumer.auto.offset.reset": "latest", "consumer.session.timeout.ms": 6000}
    found = promise(load=CONSUMING, client=client)
    assert found.to_copy["client.producer.acks"] == "all"
    assert found.to_keep_progress == {"client.consumer.auto.offset.reset": "earliest"}
    assert found.redelivery_s == 12
    assert promise(load=JAVA).stall_s - promise(load=JAVA, client={"metadata.max.age.ms": 1000}).stall_s == 299


def test_only_the_version_of_the_servers_can_be_had():
    assert [*DRIVER.mistakes(plan_with(load=JAVA))] == []
    assert len([*DRIVER.mistakes(plan_with(load=JAVA | {"client_version": "3.9.1"}))]) == 1


@pytest.mark.slow
def test_the_clients_of_a_host_share_a_jvm_that_outlives_their_failures():
    producer = JavaProducer(COMMAND, ["a:1"], {}, "t")
    member = JavaMember(COMMAND, ["a:1"], {}, "t", "g", "one")
    with pytest.raises(JavaClientError, match="NotEnoughReplicas"):
        producer.send("t", b"refuse", 60, 0)
    with pytest.raises(TimeoutError):
        producer.send("t", b"silence", 0.01, 0)
    assert producer.send("t", b"a", 60, 0) == 7
    assert [(one.partition, one.position, one.body) for one in member.receive(1)] == [(2, 5, b"a\tb\n"), (2, 6, b"")]
    java = shared_process(COMMAND, ["a:1"])
    java.close()
    with pytest.raises(ConnectionError):
        producer.send("t", b"a", 60, 0)
    assert JavaProducer(COMMAND, ["a:1"], {}, "t").send("t", b"a", 60, 0) == 7
    shared_process(COMMAND, ["a:1"]).close()


def test_an_open_request_fails_when_the_jvm_ends():
    java = JavaProcess(COMMAND)
    with pytest.raises(ConnectionError, match="has ended"):
        java.ask("exit")
    java.close()


def test_the_clients_of_a_host_compile_one_after_the_other(tmp_path, monkeypatch):
    """The second finds the classes of the first. Without the lock each thread would start a compiler."""
    held = []
    monkeypatch.setattr(process, "server_folder", lambda *_: tmp_path)
    monkeypatch.setattr(process, "compiled", lambda *_, **__: held.append(process._COMPILING.locked()))
    process.java_command(["java"], "4.1.0")
    assert held == [True]


@pytest.mark.parametrize(("library", "calls"), [("java", ["open", "close"]), ("python", [])])
def test_a_jvm_is_started_before_the_load_and_its_failure_is_left_to_the_load(library, calls, monkeypatch):
    made = []

    class Refusing:
        async def open(self):
            made.append("open")
            raise CallFailedError("no broker", is_mistake=False)

        async def close(self):
            made.append("close")

    monkeypatch.setattr(clients, "Connection", lambda *_: Refusing())
    context = SimpleNamespace(plan=plan_with(load={"client": library}))
    asyncio.run(clients.FileClients(SimpleNamespace(context=context, threads=(), overtime_ns=0), None, [], {}).start())
    assert made == calls


@pytest.mark.parametrize("library", ["java", "python"])
def test_progress_is_promised_with_the_settings_that_confirm_it(library):
    load = CONSUMING | {"client": library}
    usual = promise(load=load)
    assert not usual.keeps_progress
    assert promise(usual.to_confirm_progress, load=load).keeps_progress


def test_a_commit_for_each_poll_confirms_no_single_message():
    client = {"enable.auto.commit": False, "consumer.max.poll.records": 2}
    assert not promise(load=CONSUMING, client=client).keeps_progress


@pytest.mark.parametrize(
    ("client", "pauses"), [({}, True), ({"max.poll.records": 1}, False), ({"consumer.max.poll.records": 2}, False)]
)
def test_a_consumer_whose_polls_are_small_does_not_pause_after_each(client, pauses):
    assert DRIVER.has_costly_polls(plan_with(client=client, load=CONSUMING)) == pauses
