"""What the screen of an audit shows, folds and masks."""

import json
from itertools import pairwise

import pytest
from click.testing import CliRunner

from lab.advice.audit.screen.entries import Fold, cache_evidence, select_findings
from lab.advice.audit.screen.quoting import fit_quote, quote_line
from lab.cli.main import main
from tests.unit.lab.advice.audit.clusters import EXAMPLES, SYSTEMS, audit_of_folder, audited, edited
from tests.unit.lab.advice.audit.screens import (
    EVICTS,
    NATS,
    OPERATED_RABBIT,
    POOL,
    REDIS,
    TOPIC,
    entries_in,
    flat,
    screen,
)

ENSEMBLE = """\
apiVersion: kafka.strimzi.io/v1beta2
kind: Kafka
metadata: {name: bus}
spec:
  kafka: {version: 3.8.0, replicas: 3, storage: {type: ephemeral}, config: {default.replication.factor: 3}}
  zookeeper: {replicas: 3, storage: {type: ephemeral}}
"""


def written(folder, files):
    folder.mkdir(exist_ok=True)
    for name, text in files.items():
        (folder / name).write_text(text)
    return folder


def marked_in(text):
    """Return the parts of the quoted lines that have carets below them."""
    lines = text.splitlines()
    pairs = ((line, below) for line, below in pairwise(lines) if below.endswith("^"))
    return [line[below.index("^") : len(below)] for line, below in pairs]


@pytest.mark.parametrize("system", SYSTEMS)
def test_the_audit_of_each_example_fits_30_lines_of_80_columns(system, monkeypatch):
    monkeypatch.chdir(EXAMPLES)
    lines = screen(system).splitlines()
    assert len(lines) <= 30
    assert max(map(len, lines)) <= 80


def test_a_finding_has_its_line_with_the_value_marked(tmp_path):
    text = screen(edited(tmp_path / "conf", "nats", ("ord*", ": 3", ": 1")))
    assert '  --> orders.json:8\n  8 | "num_replicas": 1' in text
    assert marked_in(text) == ["1"]
    assert 'fix: "num_replicas": 3' in text


@pytest.mark.slow
def test_defaults_assumed_clients_and_the_start_of_a_new_group_are_folded(tmp_path):
    folder = written(tmp_path / "conf", {"k.yaml": POOL})
    general = {"unsynced", "early-acknowledgement", "new-group-skips", "shared-zone"}
    assert [*entries_in(folder)] == ["shared-host"]
    assert all(f"warning[{kind}]" in screen(folder, "--all") for kind in general)
    assert general <= {finding["id"] for finding in audited(folder)[1]["findings"]}
    written(folder, {"consumer.properties": "bootstrap.servers=a:9092\ngroup.id=g\nauto.offset.reset=latest\n"})
    assert "new-group-skips" in {finding.kind for finding in select_findings(audit_of_folder(folder)).folded}


def test_a_default_that_only_harms_with_the_owners_choice_is_shown(tmp_path):
    assert "lone-leader" in entries_in(
        written(tmp_path, {"k.yaml": POOL.replace("      min.insync.replicas: 2\n", "")})
    )


@pytest.mark.parametrize(("interval", "is_shown"), [('"1m"', False), ('"10m"', True), ("1m", True)])
def test_only_an_fsync_later_than_the_default_is_shown(tmp_path, interval, is_shown):
    folder = edited(tmp_path / "conf", "nats", ("*.conf", "store_dir", f"sync_interval: {interval}\nstore_dir"))
    assert ("unsynced" in entries_in(folder)) is is_shown


def test_one_cause_is_one_entry_for_all_roles(tmp_path):
    entries = entries_in(written(tmp_path, {"k.yaml": ENSEMBLE}))
    assert {finding.role for finding in entries["ephemeral-store"].findings} == {"broker", "zookeeper"}
    assert "persistent-claim" in entries["ephemeral-store"].first.change


@pytest.mark.slow
def test_an_assumed_error_keeps_its_assumption_and_the_option_that_excuses_it(tmp_path):
    folder = written(tmp_path, {"mq.yaml": OPERATED_RABBIT})
    (entry,) = (entry for entry in entries_in(folder).values() if entry.level == "error")
    assert entry.fold is Fold.ASSUMED
    assert all(words in flat(screen(folder)) for words in ("x-queue-type=classic", f"--accept {entry.ids}"))
    assert ["Details: --all. To excuse:" in screen(folder, *options) for options in ([], ["--all"])] == [True, False]
    assert [audited(folder, *options)[0] for options in ([], ["--accept", entry.ids])] == [1, 0]


@pytest.mark.parametrize(
    ("name", "options", "is_cache"), [("redis", EVICTS, True), ("page-cache", "", True), ("redis", "", False)]
)
def test_a_cache_is_named_and_its_errors_still_count(tmp_path, name, options, is_cache):
    folder = written(tmp_path, {"compose.yml": REDIS.replace("NAME", name).replace("OPTIONS", options)})
    audit = audit_of_folder(folder)
    text = flat(screen(folder))
    assert (bool(cache_evidence(audit)), "unbounded loss" not in text, audit.exit_code) == (is_cache, is_cache, 1)
    assert all(finding.kind in text for finding in audit.findings if finding.is_error)
    assert "unbounded loss" in flat(screen(folder, "--set", "receive=brpop"))


def test_what_is_not_judged_is_never_folded(tmp_path):
    files = {
        "compose.yml": REDIS.replace("NAME", "cache").replace("OPTIONS", "") + "  q: {image: 'nats-streaming:0'}\n"
    }
    audit = audit_of_folder(written(tmp_path, files))
    assert audit.unjudged_items
    assert all(f"not judged[{unjudged_item.kind}]" in screen(tmp_path) for unjudged_item in audit.unjudged_items)


def test_the_forecast_counts_the_harmless_events():
    text = screen(EXAMPLES / "nats")
    everything = screen(EXAMPLES / "nats", "--all")
    assert ["power-all" in text, "kill-leader" in text, "kill-leader" in everything] == [True, False, True]


def test_nodes_that_may_share_a_host_or_a_zone_withhold_the_all_clear(tmp_path):
    folder = written(tmp_path, {"k.yaml": POOL})
    texts = (screen(folder), screen(folder, "--accept", "shared-host"), screen(EXAMPLES / "kafka"))
    assert ["no single point" in text for text in texts] == [False, False, True]


def test_a_piped_chart_is_shown_with_its_template():
    rendered = f"---\n# Source: bus/templates/pool.yaml\n{POOL}".replace("persistent-claim", "ephemeral")
    text = screen("-", piped=rendered)
    assert "--> bus/templates/pool.yaml (rendered: stdin.yaml:10)" in text
    assert marked_in(text) == ["ephemeral"]


@pytest.mark.slow
def test_a_compose_file_gets_fixes_in_its_own_terms(tmp_path):
    variables = "KAFKA_PROCESS_ROLES: 'broker,controller', KAFKA_DEFAULT_REPLICATION_FACTOR: 3, KAFKA_LOG_DIRS: /kafka"
    variables += ", KAFKA_CONTROLLER_QUORUM_VOTERS: '0@k0:9093,1@k1:9093,2@k2:9093'"
    services = (
        f"  k{number}:\n    image: apache/kafka:4.1.0\n    environment: {{KAFKA_NODE_ID: {number}, {variables}}}\n"
        f"    volumes:\n    - data{number}:/store\n"
        for number in range(3)
    )
    entries = entries_in(written(tmp_path, {"compose.yml": "services:\n" + "".join(services)}))
    assert "affinity" not in screen(tmp_path).lower()
    assert entries["lone-leader"].first.change == "KAFKA_MIN_INSYNC_REPLICAS=2"
    assert all(path in entries["ephemeral-store"].first.problem for path in ("/kafka", "/store"))
    assert "- data0:/store" in marked_in(screen(tmp_path))


def test_a_misplaced_volume_of_rocketmq_is_shown_with_both_paths(tmp_path):
    service = (
        "services:\n  mq:\n    image: apache/rocketmq:5.3.1\n    command: sh mqbroker -c /c/b.conf\n    volumes:\n"
    )
    files = {"b.conf": "brokerName=a\n", "compose.yml": f"{service}    - ./b.conf:/c/b.conf\n    - ./data:/store\n"}
    finding = entries_in(written(tmp_path, files))["messages-outside-volume"].first
    assert all(f" {path}" in finding.problem for path in ("/store", "/home/rocketmq/store"))
    assert finding.where == "compose.yml:7"


def test_a_slave_with_another_name_is_one_entry_at_that_line(tmp_path):
    files = {
        "m.conf": "brokerName=a\nbrokerRole=SYNC_MASTER\n",
        "s.conf": "brokerName=b\nbrokerId=1\nbrokerRole=SLAVE\n",
    }
    (entry,) = (entry for ids, entry in entries_in(written(tmp_path, files)).items() if "no-master" in ids)
    assert (entry.first.kind, str(entry.first.places[0])) == ("master-alone", "s.conf:1")
    assert ".conf:10911" not in screen(tmp_path, "--all")


@pytest.mark.parametrize(("line", "level"), [("deletewhen=04", "note"), ("flushdiskType=SYNC_FLUSH", "error")])
def test_a_misspelt_key_that_decides_nothing_is_a_note(tmp_path, line, level):
    folder = edited(tmp_path / "conf", "rocketmq", ("broker-a-0.conf", "", line))
    assert [one.level for one in audit_of_folder(folder).findings if one.kind == "doubtful-line"] == [level]
    folds = [entry.fold for ids, entry in entries_in(folder).items() if ids == "doubtful-line"]
    assert folds == ([Fold.NONE] if level == "error" else [])


@pytest.mark.parametrize(("label", "is_idle"), [("other", True), ("mq", False)])
def test_a_spread_constraint_must_select_its_own_pods(tmp_path, label, is_idle):
    folder = written(tmp_path, {"mq.yaml": OPERATED_RABBIT.replace("io/name: mq", f"io/name: {label}")})
    assert ("idle-selector" in entries_in(folder)) is is_idle


@pytest.mark.slow
@pytest.mark.parametrize("manifest", [POOL, POOL + TOPIC, NATS])
@pytest.mark.parametrize("nodes", [1, 2])
def test_a_cluster_that_is_cut_below_its_replicas_fails_and_is_not_refused(tmp_path, manifest, nodes):
    old = written(tmp_path / "old", {"k.yaml": manifest})
    new = written(tmp_path / "new", {"k.yaml": manifest.replace("  replicas: 3", f"  replicas: {nodes}", 1)})
    code, result = audited(new)
    assert (audited(old)[0], code, audited(new, "--baseline", old)[0]) == (0, 1, 1)
    assert "too-few-nodes" in {finding["id"] for finding in result["findings"]}
    assert CliRunner().invoke(main, ["assess", str(new), "--dry-run"]).exit_code == 2


@pytest.mark.slow
def test_accepted_findings_are_not_in_sarif(tmp_path):
    for options, is_listed in (([], True), (["--accept", "failover-loses"], False)):
        screen(EXAMPLES / "valkey", "--sarif", tmp_path / "out.sarif", *options)
        results = json.loads((tmp_path / "out.sarif").read_text())["runs"][0]["results"]
        assert ("failover-loses" in {result["ruleId"] for result in results}) is is_listed


@pytest.mark.parametrize(
    ("line", "key", "shown"),
    [
        ("command: redis-server --requirepass hunter2 --appendfsync no", "appendfsync", "… --appendfsync no"),
        ("command: redis-server -a hunter2 --appendfsync no --x", "appendfsync", "… --appendfsync no …"),
        ("requirepass hunter2", "requirepass", "requirepass ***"),
        ("requirepass hunter2", "", None),
        ("  - RABBITMQ_ERLANG_COOKIE=hunter2", "", "- RABBITMQ_ERLANG_COOKIE=***"),
        ("  - nats://route:hunter2@bus-1:6222", "", None),
        ("routes: [nats://route:hunter2@bus-1:6222]", "routes", "routes: …"),
        ("acks=1 # the password is hunter2", "acks", "acks=1 …"),
        ('{"password": "hunter2", "num_replicas": 1}', "num_replicas", '… "num_replicas": 1 …'),
        ("hunter2", "", None),
        ("appendfsync no\x1b[2J", "appendfsync", "appendfsync no\ufffd[2J"),
    ],
)
def test_a_quoted_line_has_no_secret(line, key, shown):
    quote = quote_line([line], 0, [key], "a sentence")
    assert (quote and quote.text) == shown


def test_even_a_plain_value_of_a_secret_variable_is_masked():
    lines = ["- name: RABBITMQ_ERLANG_COOKIE", "  value: 123", "- name: KAFKA_MIN_INSYNC_REPLICAS", "  value: 1"]
    assert [quote_line(lines, index, [], "").text for index in (1, 3)] == ["value: ***", "value: 1"]


def test_source_code_is_quoted_without_its_strings_and_comments():
    line = 'channel.consume("hunter2", auto_ack=True)  # hunter2'
    text, start, end = quote_line([line], 0, ["auto_ack"], "", is_code=True)
    assert (text, text[start:end]) == ('channel.consume("***", auto_ack=True)', "True")


def test_a_long_line_is_cut_around_its_mark():
    line = "args: " + " ".join(["--port 6379"] * 12) + " --appendfsync no " + " ".join(["--port 6379"] * 12)
    text, start, end = fit_quote(quote_line([line], 0, ["appendfsync"], ""), 70)
    assert (len(text) <= 70, text[start:end]) == (True, "no")


def test_no_password_reaches_the_screen(tmp_path):
    options = "--requirepass hunter2 --appendonly yes --appendfsync no"
    written(tmp_path, {"compose.yml": REDIS.replace("NAME", "queue").replace("OPTIONS", options)})
    text = screen(tmp_path, "--all")
    assert ("hunter2" in text, "no" in marked_in(text)) == (False, True)


@pytest.mark.slow
def test_the_lines_of_passwords_that_differ_are_not_quoted(tmp_path):
    folder = edited(tmp_path / "conf", "valkey", ("valkey.conf", "", "requirepass 123\nmasterauth 456"))
    entry = entries_in(folder)["not-admitted"]
    assert all(place.is_secret for finding in entry.findings for place in finding.places)
    assert not {"123", "456"} & {*screen(folder, "--all").split()}


@pytest.mark.slow
def test_caches_share_one_line_among_several_clusters(tmp_path):
    services = (REDIS.replace("NAME", name).replace("OPTIONS", EVICTS).removeprefix("services:\n") for name in "ab")
    compose = "services:\n" + "".join(services).replace("data:", "./a:", 1) + "  mq: {image: 'rabbitmq:4.1'}\n"
    written(tmp_path, {"compose.yml": compose})
    texts = screen(tmp_path), screen(tmp_path, "--all")
    assert [text.count("--system valkey") for text in texts] == [0, 2]
    assert "2 caches, which fail with eviction" in texts[0]
