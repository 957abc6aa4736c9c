"""The audit reads files as their servers do, exits as it states, and points at the cause of a finding."""

import json

import pytest

from lab.advice.discovery.reading import read_configuration
from lab.errors import PlanError
from lab.plan.settings.formats.compose_files import services_in
from lab.plan.settings.formats.compose_projects import Projects
from lab.plan.settings.formats.entries import FormatError
from lab.plan.settings.formats.env_files import variables_in
from lab.plan.settings.formats.text_files import TextFile
from lab.plan.settings.formats.valkey_conf import words_of
from tests.unit.lab.advice.audit.applications import beside_cluster
from tests.unit.lab.advice.audit.clusters import EXAMPLES, audited, edited
from tests.unit.lab.advice.audit.folders import kinds_in, written
from tests.unit.lab.advice.audit.screens import flat, screen

SHARING = """services:
  primary: {image: "valkey/valkey:9.1.0", command: valkey-server --appendonly yes, volumes: ["%s:/data"]}
  copy:
    image: valkey/valkey:9.1.0
    command: valkey-server --appendonly yes --replicaof primary 6379
    volumes: ["copies:/data"]
    deploy: {replicas: 2}
"""


@pytest.mark.parametrize(
    "text",
    [
        "RF: 1",
        "export RF = 1 # one",
        "ONE=1\nRF=${ONE}",
        'ONE=1\nRF="$ONE" # one',
        "RF=1\nNOTE='was\nRF=3\n'",
        "RF=3\nRF:'1'\nRF",
    ],
)
def test_a_file_of_variables_is_read_as_compose_reads_it(text):
    assert variables_in(TextFile(".env", text))["RF"].text == "1"


@pytest.mark.parametrize("line", ["RF 1", 'RF="1', "set RF=1", "=1"])
def test_a_line_that_compose_refuses_is_not_dropped(line):
    with pytest.raises(FormatError) as refusal:
        variables_in(TextFile(".env", f"# copies\nA=1\n{line}\n"))
    assert refusal.value.where == ".env:3"


@pytest.mark.parametrize(
    ("line", "words"),
    [
        (r"requirepass 'it\'s'", ["requirepass", "it's"]),
        (r'appendfsync "\x61lways"', ["appendfsync", "always"]),
        (r"dir C:\data ''", ["dir", r"C:\data", ""]),
        ("appendfsync always\u3000", ["appendfsync", "always\u3000"]),
    ],
)
def test_a_line_of_valkey_is_split_as_the_server_splits_it(line, words):
    assert words_of(line) == words


@pytest.mark.parametrize(("variable", "is_read"), [("$DISK", True), ("$disk", False)])
def test_the_variables_of_nats_have_a_case(tmp_path, variable, is_read):
    edits = [("nats.conf", "jetstream {", f"DISK: always\njetstream {{\n  sync_interval: {variable}")]
    groups = audited(edited(tmp_path / "files", "nats", *edits))[1]["groups"]
    assert any("sync_interval=always" in " ".join(group["settings"]) for group in groups) == is_read


def test_nats_takes_no_break_spaces_for_indentation(tmp_path):
    assert kinds_in(edited(tmp_path / "files", "nats", ("nats.conf", "  ", "\xa0\xa0"))) == kinds_in(EXAMPLES / "nats")


@pytest.mark.parametrize(("option", "is_refused"), [("--cluster nats://0.0.0.0:6222", False), ("", True)])
def test_the_option_cluster_clears_the_login_of_routes(tmp_path, option, is_refused):
    conf = """jetstream { store_dir: /data }
cluster {
  name: bus, port: 6222, routes: ["nats://a:6222", "nats://b:6222", "nats://c:6222"]
  authorization { user: route, password: plain }
}"""
    service = '  {0}: {{image: "nats:2.15.3", command: -c /n.conf -n {0} {1}, volumes: ["./n.conf:/n.conf"]}}\n'
    services = "".join(service.format(name, option) for name in "abc")
    folder = written(tmp_path, {"compose.yaml": f"services:\n{services}", "n.conf": conf})
    assert ("not-admitted" in kinds_in(folder)) == is_refused


@pytest.mark.parametrize(("fields", "is_early"), [("", True), (", AckPolicy: nats.AckExplicitPolicy", False)])
def test_a_consumer_in_go_without_a_policy_acknowledges_nothing(tmp_path, fields, is_early):
    code = f"""package main
import "github.com/nats-io/nats.go"
func main() {{ js.AddConsumer("ORDERS", &nats.ConsumerConfig{{Durable: "billing"{fields}}}) }}"""
    files = {"app/go.mod": "module app\nrequire github.com/nats-io/nats.go v1.56.0\n", "app/main.go": code}
    assert ("early-acknowledgement" in kinds_in(beside_cluster(tmp_path, "nats", files))) == is_early


def test_an_option_of_librdkafka_from_a_variable_is_not_judged(tmp_path):
    code = 'from confluent_kafka import Consumer\nConsumer({"group.id": "g", "enable.auto.offset.store": stores})\n'
    code, result = audited(beside_cluster(tmp_path, "kafka", {"app/worker.py": code}))
    assert (code, [one["where"] for one in result["not_judged"]]) == (3, ["app/worker.py:2"])


@pytest.mark.parametrize(("groups", "code"), [("a", 1), ("ab", 0)])
def test_a_pair_that_one_failure_stops_fails_the_audit(tmp_path, groups, code):
    folder = edited(tmp_path / "files", "rocketmq", ("*", "ASYNC_FLUSH", "SYNC_FLUSH"))
    for path in folder.glob(f"broker-[!{groups}]-*"):
        path.unlink()
    assert audited(folder)[0] == code


@pytest.mark.parametrize(
    "files",
    [
        {"compose.yaml": "services:\n  broker: {image: registry.example/platform/rocketmq-broker:7}\n"},
        {"redis.conf": "appendonly yes\ncluster-enabled yes\n"},
        {"redis.conf": "appendonly yes\nappendfsync ${FSYNC}\n"},
        {"nats.conf": "jetstream {}\ninclude secret.conf\n"},
        {"rabbitmq.conf": "cluster_partition_handling = pause_if_all_down\n"},
    ],
)
def test_what_the_audit_cannot_interpret_is_not_judged(tmp_path, files):
    code, result = audited(written(tmp_path, files))
    assert (code, result["not_judged"][-1]["id"]) == (3, "not-audited")


@pytest.mark.parametrize(
    "files",
    [
        {"main.tf": 'resource "aws_msk_cluster" "events" {\n  number_of_broker_nodes = 3\n}\n'},
        {"compose.yaml": "services:\n  log: {image: redpandadata/redpanda:v24.2.1}\n"},
    ],
)
def test_a_source_with_only_unread_forms_is_not_judged(tmp_path, files):
    code, result = audited(written(tmp_path, files))
    assert (code, [one["where"].partition(":")[0] for one in result["not_judged"]]) == (3, [*files])


@pytest.mark.parametrize(("volume", "loss"), [("own", "none"), ("copies", "unbounded")])
def test_followers_that_share_a_folder_leave_the_leaders_copy_alone(tmp_path, volume, loss):
    code, result = audited(written(tmp_path, {"compose.yaml": SHARING % volume}))
    paused = next(one for one in result["groups"][0]["forecast"] if one["event"] == "pause-follower")
    assert (code, "shared-store" in result["groups"][0]["findings"], paused["loss"]) == (1, True, loss)


def test_a_run_of_a_folder_names_the_mistake_and_starts_no_containers(tmp_path):
    with pytest.raises(PlanError, match="one folder, copies"):
        read_configuration(written(tmp_path, {"compose.yaml": SHARING % "copies"}), program="lab run partitions")


def test_each_file_that_was_not_read_is_named_with_the_reason(tmp_path):
    files = {"tuning.conf": "a = 1\n", "app/send.php": "<?php\nnew AMQPConnection();\n", "README.md": "# Shop\n"}
    folder = written(edited(tmp_path / "files", "rabbitmq"), files)
    result = audited(folder)[1]
    assert {one["file"] for one in result["unread_files"] if one["why"]} == files.keys()
    assert [one["where"] for one in result["not_judged"]] == ["app/send.php:2"]
    assert "tuning.conf" in flat(screen(folder))


@pytest.mark.parametrize(
    ("system", "edit", "where"),
    [
        ("valkey", ("sentinel.conf", "5000", "3600000"), "sentinel.conf:2"),
        (
            "valkey",
            ("sentinel.conf", "sentinel down-after-milliseconds jobs 5000", ""),
            "sentinel.conf:2 in the baseline",
        ),
        ("kafka", ("controller*", "", "broker.session.timeout.ms=600000"), "controller.properties:"),
        ("rabbitmq", ("rabbitmq.conf", "", "net_ticktime = 3600"), "rabbitmq.conf:7"),
        ("nats", ("nats.conf", "port: 6222", 'port: 6222\n  ping_interval: "1h"'), "nats.conf:8"),
        ("rocketmq", ("*", "", "haHousekeepingInterval=3600000"), "broker-a-0.conf:11"),
    ],
)
def test_a_baseline_lists_a_changed_setting_that_it_cannot_compare(tmp_path, system, edit, where):
    code, result = audited(edited(tmp_path / "new", system, edit), "--baseline", EXAMPLES / system)
    assert (code, [one["where"].startswith(where) for one in result["not_compared"]]) == (3, [True]), json.dumps(result)


@pytest.mark.parametrize("line", ["net_ticktime = 60", "log.console = true"])
def test_a_baseline_passes_a_default_that_is_written_out_and_an_irrelevant_key(tmp_path, line):
    new = edited(tmp_path / "new", "rabbitmq", ("rabbitmq.conf", "", line))
    assert audited(new, "--baseline", EXAMPLES / "rabbitmq")[0] == 0


@pytest.mark.parametrize(
    ("edit", "what", "where"),
    [
        (("broker-b-0*", "inSyncReplicas=2\n", ""), "inSyncReplicas=2 is removed", "broker-b-0.conf:8 in the baseline"),
        (("*-0.conf", "inSyncReplicas=2\n", ""), "inSyncReplicas=2 is removed", "broker-a-0.conf:8 in the baseline"),
        (("broker-b-0*", "inSyncReplicas=2", "inSyncReplicas=1"), "inSyncReplicas=1 replaces", "broker-b-0.conf:8"),
    ],
)
def test_a_baseline_names_the_line_that_has_changed(tmp_path, edit, what, where):
    result = audited(edited(tmp_path / "new", "rocketmq", edit), "--baseline", EXAMPLES / "rocketmq")[1]
    (finding,) = (one for one in result["regressions"] if one["id"] == "promises-less")
    assert (what in finding["what"], finding["where"]) == (True, where)


@pytest.mark.parametrize(("earlier", "code"), [("no", 0), ("true", 1), ("no # a cache", 1), ("no\u3000", 1)])
def test_valkey_checks_a_line_that_a_later_one_replaces(tmp_path, earlier, code):
    edit = ("valkey.conf", "appendonly yes", f"appendonly {earlier}\nappendonly yes")
    findings = audited(edited(tmp_path / "files", "valkey", edit))[1]["findings"]
    assert sum("appendonly takes only yes or no" in one["what"] for one in findings) == code


@pytest.mark.parametrize(
    ("lines", "code"),
    [("acks=ALL", 3), ("linger.ms=5 # soon", 3), ("enable.idempotence=true\nretries=0", 3), ("linger.ms=5", 0)],
)
def test_a_file_that_the_java_producer_refuses_does_not_pass(tmp_path, lines, code):
    assert audited(edited(tmp_path / "files", "kafka", ("producer*", "", lines)))[0] == code


@pytest.mark.parametrize(("form", "value"), [("", "1"), (", format: raw", '"1" # $one')])
def test_a_raw_env_file_keeps_its_quotes_and_comments(form, value):
    text = f"services:\n  mq: {{image: apache/kafka, env_file: [{{path: mq.env{form}}}]}}\n"
    (service,) = services_in(Projects([TextFile("compose.yml", text), TextFile("mq.env", 'RF="1" # $one\n')]))
    assert service.containers[0].variables["RF"].text == value
