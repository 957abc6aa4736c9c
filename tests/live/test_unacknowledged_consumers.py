"""The published losses of consumers without acknowledgements, and the retries of NATS, on the real servers."""

from pathlib import Path

import pytest

from lab.cli.options.plan_with_options import plan_of
from lab.stages.checking.options import RunOptions
from lab.systems.system_files.templates import first_system_file
from tests.live.judged import lab
from tests.servers import server_or_skip

pytestmark = [pytest.mark.live, pytest.mark.thorough]


@pytest.mark.parametrize(
    ("system", "plan", "advice"),
    [
        ("valkey", "valkey-noack", "client.noack=false"),
        ("valkey", "valkey-brpop", "client.receive=blmove"),
        ("nats", "nats-no-ack", "client.ack_policy=explicit"),
        ("rabbitmq", "rabbitmq-auto-ack", "client.auto_ack=false"),
    ],
)
def test_a_killed_consumer_loses_messages_until_the_advice_is_followed(system, plan, advice, tmp_path):
    server_or_skip(system, plan_of(Path(plan), RunOptions()).cluster.version)
    careless = lab(tmp_path, "run", plan)
    assert (careless.code, f"--set {advice}" in careless.out) == (1, True), str(careless)
    assert careless.record("delivery")["counts"]["never handled"] > 0
    careful = lab(tmp_path, "run", plan, "--set", advice)
    assert careful.code == 0, str(careful)


def test_a_work_queue_of_nats_need_not_keep_what_was_handled(tmp_path):
    server_or_skip("nats", "2.12.1")
    settings = ("--set", "client.ack_policy=explicit", "--set", "topic.retention=workqueue")
    judged = lab(tmp_path, "run", "nats-no-ack", *settings)
    assert judged.code == 0, str(judged)


def test_second_copies_in_nats_are_a_violation_only_if_message_ids_are_promised(tmp_path):
    server_or_skip("nats")
    assert lab(tmp_path, "run", "nats-retries").code == 0
    plain = lab(tmp_path, "run", "nats-retries", "--set", "client.message_ids=false")
    assert (plain.code, plain.record("C1")["counts"]["retry-duplicate (note)"] > 0) == (0, True), str(plain)
    without_ids = "self.shipped = shipped; shipped.message_ids = False"
    (tmp_path / "forgetful.py").write_text(first_system_file("nats").replace("self.shipped = shipped", without_ids))
    stored_plan = (plain.run / "plan.toml").read_text()
    (tmp_path / "plan.toml").write_text(stored_plan.replace('system = "nats"', 'system = "forgetful.py"'))
    flawed = lab(tmp_path, "run", str(tmp_path / "plan.toml"), "--set", "client.message_ids=true")
    assert flawed.record("C1")["counts"]["duplicated"] > 0, str(flawed)
    assert flawed.code == 1, str(flawed)


def test_an_interest_stream_gets_no_message_before_it_has_its_distant_consumer(tmp_path):
    server_or_skip("nats")
    (plan := tmp_path / "plan.toml").write_text("""
        time_limit = "10s"
        cluster = { system = "nats", replicas = 1 }
        topic = { retention = "interest" }
        load = { rate = 50, consumers = 1, handling = "1ms" }
        sites = { hosts = { site-a = ["broker-a-0", "client-2"], site-b = ["client-1"] }, latency = "40ms" }
    """)
    judged = lab(tmp_path, "run", str(plan))
    assert judged.code == 0, str(judged)
