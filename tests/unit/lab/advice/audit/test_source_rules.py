"""Each rule about source code tells an unsafe snippet from a safe one, and the forecast follows from it."""

import pytest

from lab.advice.advisors import advisor_named, readers
from lab.advice.config_parsing.libraries import Side
from lab.advice.discovery.applications import calls, finder
from lab.advice.discovery.listing import load_listing
from lab.advice.findings.finding import Basis, Severity
from lab.advice.findings.unjudged_item import UnjudgedKind
from lab.errors import ExitCode
from tests.unit.lab.advice.audit.applications import audit_of, beside_cluster, of_clients, written
from tests.unit.lab.advice.audit.clusters import audited, forecast_in
from tests.unit.lab.advice.audit.source_snippets import (
    AMQP_GO,
    CASES,
    EARLY,
    FRAMES,
    FRANZ_GO,
    FRANZ_RESET,
    FRANZ_START,
    IGNORED,
    KAFKA,
    KAFKA_GO,
    NATS,
    NONE,
    ROCKETMQ,
    SENDER,
    WEAK,
    program,
)


def test_every_rule_has_a_case():
    names = {rule.name for system in readers() for library in advisor_named(system).libraries for rule in library.rules}
    assert names == CASES.keys()


@pytest.mark.slow
@pytest.mark.parametrize("name", CASES)
def test_a_rule_tells_its_two_snippets_apart(name, tmp_path):
    system, kind, (extension, _), *_ = CASES[name]
    unsafe, safe = (
        audit_of(written(tmp_path / str(is_safe), program(name, is_safe=is_safe))) for is_safe in (False, True)
    )
    finding = of_clients(unsafe)[kind]
    assert (unsafe.system, finding.where, finding.location.line) == (system, f"shop/a.{extension}:3", 3)
    assert finding.basis in (Basis.STATED, Basis.LIBRARY_DEFAULT)
    assert finding.is_error is (finding.severity is Severity.LOSS)
    assert kind not in of_clients(safe)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "event"), [("amqp-go-auto-ack", "kill-consumer"), ("rocketmq-status-ignored", "isolate-leader")]
)
def test_the_forecast_follows_and_a_baseline_notices(name, event, tmp_path):
    unsafe, safe = (
        beside_cluster(tmp_path / str(is_safe), CASES[name][0], program(name, is_safe=is_safe))
        for is_safe in (False, True)
    )
    assert forecast_in(safe, event)[0] == "none" != forecast_in(unsafe, event)[0]
    assert audited(unsafe, "--baseline", safe)[1]["answer"] == "less"
    assert audited(safe, "--baseline", unsafe)[1]["answer"] == "no-less"


def test_a_send_of_another_type_or_in_a_comment_is_no_finding(tmp_path):
    code = SENDER + "check(p.send(m)); mailProducer.send(m); /* p.send(m); */"
    folder = written(tmp_path, {"A.java": FRAMES["java"].format(ROCKETMQ[1], code)})
    assert IGNORED not in of_clients(audit_of(folder))


@pytest.mark.parametrize(
    "name",
    [
        "sarama-no-response",
        "kafka-go-require-none",
        "kafka-go-require-one",
        "kafka-go-read-message",
        "nats-core-publish",
    ],
)
def test_a_safe_call_does_not_excuse_an_unsafe_one(name, tmp_path):
    (unsafe,) = program(name).values()
    (safe,) = program(name, is_safe=True).values()
    files = {"shop/a/a.go": safe, "shop/b/b.go": unsafe + safe.splitlines()[2]}
    assert CASES[name][1] in of_clients(audit_of(written(tmp_path, files)))


@pytest.mark.parametrize(
    ("code", "is_found"),
    [
        ('Map.of(SERVERS, s, ProducerConfig.ACKS_CONFIG, "0");', True),
        ('Map.entry("acks", "0");', True),
        ('Map.of("acks", "all", "retries", "0");', False),
        ('p.getProperty("acks", "0");', False),
    ],
)
def test_acks_are_found_in_a_literal_map(code, is_found, tmp_path):
    folder = written(tmp_path, {"A.java": FRAMES["java"].format(KAFKA[1], f"new KafkaProducer(p); {code}")})
    assert (NONE in of_clients(audit_of(folder))) is is_found


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "language", "code"),
    [
        (WEAK, KAFKA_GO, "kafka.NewWriter(kafka.WriterConfig{RequiredAcks: 1})"),
        (EARLY, ("py", "pika"), "c.basic_consume(q, f, True)"),
        (NONE, NATS, "js.PublishAsync(s, d)"),
        ("new-group-skips", FRANZ_GO, f"n(kgo.ConsumerGroup(g), {FRANZ_START % 'End'})"),
        ("new-group-skips", FRANZ_GO, f"n(kgo.ConsumerGroup(g), {FRANZ_RESET}); n({FRANZ_START % 'Start'})"),
        (IGNORED, KAFKA, "var p = new KafkaProducer<>(c); all.forEach(r -> p.send(r));"),
        (EARLY, ("py", "celery"), "Celery(task_acks_late=True)\n@app.task(acks_late=False)\ndef f(): pass"),
    ],
)
def test_other_forms_of_an_unsafe_literal_are_found(kind, language, code, tmp_path):
    files = {f"a.{language[0]}": FRAMES[language[0]].format(language[1], code)}
    assert kind in of_clients(audit_of(written(tmp_path, files)))


def test_a_broadcasting_consumer_that_is_orderly_retries(tmp_path):
    (code,) = program("rocketmq-broadcasting").values()
    folder = written(
        tmp_path, {"A.java": code.replace("c.setMessageModel", "MessageListenerOrderly l; c.setMessageModel")}
    )
    assert "failed-message-dropped" not in of_clients(audit_of(folder))


def test_a_method_of_the_application_is_not_taken_for_confirms(tmp_path):
    code = CASES["amqp-go-no-confirms"][3] % "order.Confirm(ctx); db.Tx(ctx);"
    assert NONE in of_clients(audit_of(written(tmp_path, {"a.go": FRAMES["go"].format(AMQP_GO[1], code)})))


@pytest.mark.parametrize(("mode", "values"), [("NOT_PERSISTENT", ["1"]), ("PERSISTENT", [""])])
def test_the_transient_mode_is_not_taken_for_the_persistent_one(mode, values, tmp_path):
    written(tmp_path, {"a.py": FRAMES["py"].format("aio_pika", f"e.publish(M(delivery_mode=DeliveryMode.{mode}))")})
    (use,) = finder.Applications(load_listing(tmp_path), parses=False).system_uses("rabbitmq").uses
    assert [value.text for value in use.values[Side.PRODUCER] if value.setting == "client.delivery_mode"] == values


def test_a_safe_option_in_a_comment_does_not_count(tmp_path):
    (name, text), *_ = program("pika-no-confirms").items()
    assert NONE in of_clients(audit_of(written(tmp_path, {name: f"{text}# c.confirm_delivery()\n"})))


@pytest.mark.parametrize(
    ("name", "head", "is_read"),
    [
        ("vendor/x/a.go", "", False),
        ("internal/testdata/a.go", "", False),
        ("examples/a.go", "", False),
        ("a_test.go", "", False),
        ("a.go", "// Code generated by a tool. DO NOT EDIT.\n", False),
        ("internal/latest/a.go", "", True),
        ("src/main/java/com/example/test/a.go", "", True),
    ],
)
def test_vendored_generated_and_test_code_is_skipped(name, head, is_read, tmp_path):
    (text,) = program("amqp-go-auto-ack").values()
    assert (EARLY in of_clients(audit_of(beside_cluster(tmp_path, "rabbitmq", {name: head + text})))) is is_read


@pytest.mark.parametrize("lack", [(finder, "has_parser", lambda: False), (calls, "PARSED_MAX", 0)])
def test_code_that_is_not_parsed_is_named_and_keeps_the_exit_code(lack, tmp_path, monkeypatch):
    monkeypatch.setattr(*lack)
    folder = beside_cluster(tmp_path / "new", "rabbitmq", program("amqp-go-auto-ack"))
    audit = audit_of(folder)
    assert [(unjudged_item.kind, unjudged_item.place.name) for unjudged_item in audit.unjudged_items] == [
        (UnjudgedKind.SOURCE, "shop/a.go")
    ]
    assert audit.exit_code is ExitCode.VALID
    assert "client.auto_ack=false" in audit.assumed_values
    assert audited(folder, "--baseline", beside_cluster(tmp_path / "old", "rabbitmq", {}))[0] == 3


def test_a_safe_option_in_the_code_remains_an_assumption(tmp_path):
    audit = audit_of(beside_cluster(tmp_path, "kafka", program("sarama-no-response", is_safe=True)))
    assert "client.acks=all" in audit.assumed_values
    assert not audit.unjudged_items
