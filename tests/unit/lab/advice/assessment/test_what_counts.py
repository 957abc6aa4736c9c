"""An assessment tests the weakest topic, and passes only what it has tested."""

from dataclasses import replace

import pytest

from lab.advice.assessment.audited_rows import AuditedRows
from lab.advice.assessment.chosen_candidates import read_candidates
from lab.advice.assessment.event_choice import refuse_unknown_events
from lab.advice.assessment.rendering.first_screen import cautions
from lab.advice.assessment.rendering.opening import opening_text
from lab.advice.assessment.rendering.summary import verdict_text
from lab.advice.assessment.result import Assessment, Candidate
from lab.advice.events.catalogue import EVENTS
from lab.advice.events.row_evidence import Evidence, EvidenceKind
from lab.errors import PlanError
from lab.plan.plan_from_tables import plan_from_tables
from lab.systems.registry import driver_of
from tests.assessments import made_row, row_with
from tests.unit.lab.advice.audit.applications import beside_cluster, pom
from tests.unit.lab.advice.audit.clusters import edited
from tests.unit.lab.advice.audit.folders import written

PASSED = made_row("destroy-leader", "The leader loses its disk", "valid", lost=0, is_promised=True, is_decided=True)


@pytest.fixture(autouse=True)
def without_servers(monkeypatch):
    monkeypatch.setattr("lab.advice.discovery.reading.check_against_server", lambda configuration: configuration)


def streams(folder, replicas):
    stream = f'{{"name": "PAYMENTS", "subjects": ["pay"], "storage": "file", "num_replicas": {replicas}}}'
    return written(edited(folder / "conf", "nats"), {"payments.json": stream})


def assessed(folder, topic=None, rows=(PASSED,), accepted=(), settings=(), **options):
    (configuration,) = read_candidates([folder], None, None, settings, topic, **options)
    plan, _ = plan_from_tables(configuration.tables)
    candidate = Candidate(configuration=configuration, name="", system="", title="", version="", shape="", rows=rows)
    return AuditedRows(configuration, driver_of(plan).with_needs(plan), accepted).add_findings(candidate)


@pytest.mark.parametrize(
    ("replicas", "topic", "tried"), [(1, None, "PAYMENTS"), (3, None, "ORDERS"), (1, "ORDERS", "ORDERS")]
)
def test_the_weakest_topic_is_tried_unless_the_user_names_one(replicas, topic, tried, tmp_path):
    candidate = assessed(streams(tmp_path, replicas), topic)
    assert (candidate.configuration.inventory.tried.name, candidate.verdict) == (tried, "valid")


@pytest.mark.parametrize(
    ("replicas", "row", "verdict"),
    [
        (1, PASSED, "unknown"),
        (3, PASSED, "valid"),
        (1, replace(PASSED, event="late-requests"), "valid"),
        (1, row_with(PASSED, is_accepted=True), "valid"),
    ],
)
def test_only_a_worse_forecast_of_an_untried_topic_keeps_it_from_passing(replicas, row, verdict, tmp_path):
    candidate = assessed(streams(tmp_path, replicas), rows=(row,), has_programs=True)
    assert (candidate.configuration.inventory.tried.name, candidate.verdict) == ("ORDERS", verdict)
    assert ("PAYMENTS" in verdict_text(Assessment((candidate,)))) is (verdict == "unknown")


@pytest.mark.parametrize(
    ("slave_id", "event", "accepted", "verdict"),
    [
        (0, "destroy-leader", (), "unknown"),
        (1, "destroy-leader", (), "valid"),
        (0, "destroy-leader", ("slave-without-id",), "valid"),
        (0, "kill-consumer", (), "valid"),
    ],
)
def test_an_error_that_the_copy_lacks_keeps_it_from_passing(slave_id, event, accepted, verdict, tmp_path):
    folder = edited(tmp_path / "conf", "rocketmq", ("broker-a-1.conf", "brokerId=1", f"brokerId={slave_id}"))
    (configuration,) = read_candidates([folder], None, None, (), None)
    audited = AuditedRows(configuration, plan_from_tables(configuration.tables)[0], accepted)
    row = audited.add_forecast(replace(PASSED, event=event), next(one for one in EVENTS if one.name == event), {})
    candidate = audited.add_findings(replace(assessed(folder), rows=(row,)))
    assert candidate.verdict == verdict
    assert ("slave-without-id" in verdict_text(Assessment((candidate,)))) is (verdict == "unknown")


def java_application(folder, statement):
    code = f"import org.apache.kafka.clients.producer.KafkaProducer;\nclass A {{ void f() {{ {statement}; }} }}"
    return beside_cluster(folder, "kafka", {"pom.xml": pom("org.apache.kafka:kafka-clients:4.1.0"), "A.java": code})


@pytest.mark.parametrize(
    ("call", "unsafe", "safe", "kind"),
    [
        ('new NewTopic("a", 6, (short) %s)', "1", "3", "single-copy"),
        ('new NewTopic("a", 6, (short) %s)', "copies", "3", "code-not-read"),
        ('p.put("acks", %s)', '"0"', '"all"', "no-acknowledgement"),
        ('p.put("acks", %s)', "level", '"all"', "code-not-read"),
        ("admin.%s(c)", "incrementalAlterConfigs", "describeConfigs", "code-not-read"),
    ],
)
def test_code_that_fails_the_audit_keeps_it_from_passing(call, unsafe, safe, kind, tmp_path):
    folder = java_application(tmp_path / "unsafe", call % unsafe)
    candidate = assessed(folder)
    assert (candidate.verdict, assessed(java_application(tmp_path / "safe", call % safe)).verdict) == (
        "unknown",
        "valid",
    )
    assert "A.java:2" in verdict_text(Assessment((candidate,)))
    assert any(f"--accept {kind}." in note for note in cautions(Assessment((candidate,))))
    assert "No run tests A.java:2" in opening_text(read_candidates([folder], None, None, (), None)[0])
    assert [assessed(folder, accepted=[name]).verdict for name in (kind, "not-told")] == ["valid", "unknown"]


@pytest.mark.parametrize("value", ['"1"', "level"])
def test_a_value_of_the_code_counts_as_tested_if_the_runs_have_it(value, tmp_path):
    folder = java_application(tmp_path, f'p.put("acks", {value})')
    assert not assessed(folder, settings=["acks=1"]).untested_code


def test_accept_takes_the_ids_of_the_audit():
    refuse_unknown_events(["kill-leader"], (), ["code-not-read", "single-copy:tmp-*"])
    with pytest.raises(PlanError, match="no event is called 'code-not-red'"):
        refuse_unknown_events(["kill-leader"], (), ["code-not-red"])


def test_an_application_in_java_gets_the_java_client(tmp_path):
    folders = (java_application(tmp_path / "java", "g()"), beside_cluster(tmp_path / "none", "kafka", {}))
    assert [assessed(folder).configuration.tables["load"].get("client") for folder in folders] == ["java", None]


@pytest.mark.parametrize(
    ("shown", "gate"),
    [
        ({}, "valid"),
        ({"exceeds_downtime": True, "producers_down_s": (40.0, 41.0)}, "invalid"),
        ({"verdict": "unknown", "may_exceed_downtime": True}, "unknown"),
        ({"verdict": "not tried"}, "valid"),
        ({"verdict": "unknown"}, "valid"),
        ({"verdict": "unknown", "is_decided": False}, "unknown"),
        ({"verdict": "invalid", "never_recovered": True}, "invalid"),
        ({"verdict": "invalid", "findings": ("replicas differ",)}, "invalid"),
        ({"producers_down_s": (40.0, None)}, "unknown"),
        ({"evidence": Evidence(EvidenceKind.NO_FOLLOWER, 5, 5, 0.4, is_risk=True)}, "unknown"),
        ({"verdict": "invalid", "lost": 1, "gates_only_if_named": True}, "valid"),
        ({"verdict": "invalid", "lost": 1, "gates_only_if_named": True, "exceeds_downtime": True}, "invalid"),
        ({"verdict": "invalid", "lost": 1, "gates_only_if_named": True, "never_recovered": True}, "invalid"),
    ],
)
def test_what_an_event_that_only_does_not_name_may_show(shown, gate):
    row = row_with(PASSED, gates_only_loss=True, **shown)
    assert (row.gate, row_with(row, is_accepted=True).gate) == (gate, "valid")
